/* test_api.c - what the rows of all APIs must keep to, and the verdicts on their events. */
#include "api/formats/format.h"
#include "grapevine/api/stream_event.h"
#include "grapevine/api/usage.h"
#include "support/suite.h"

static void every_path_of_an_api_leads_to_it(void)
{
    enum gv_api api;
    for (int i = 0; i < GV_API_COUNT; i++) {
        const struct gv_api_spec *spec = gv_api_specs[i];
        CU_ASSERT_EQUAL(spec->is_opaque, i == GV_API_COUNT - 1);
        for (const struct gv_api_path *row = spec->paths; row->path != NULL; row++) {
            (void)gv_api_find(gv_slice_text(row->path), &api);
            CU_ASSERT_EQUAL((int)api, i);
        }
    }
}

/* A path without these would be free, or be billed by a guess. */
static void every_path_that_a_tenant_reaches_says_what_it_computes(void)
{
    for (int i = 0; i < GV_API_COUNT; i++) {
        for (const struct gv_api_path *row = gv_api_specs[i]->paths; row->path != NULL; row++) {
            if (row->tenant_methods != NONE) {
                CU_ASSERT_NOT_EQUAL(row->work, GV_WORK_UNKNOWN);
            }
            CU_ASSERT_EQUAL(row->usage == NULL, row->work == GV_WORK_NONE);
            CU_ASSERT_EQUAL(gv_route_of(GV_METHOD_GET, gv_slice_text(row->path))->work,
                            GV_WORK_NONE);
        }
    }
    CU_ASSERT_EQUAL(gv_route_of(GV_METHOD_POST, gv_slice_text("/new"))->work, GV_WORK_UNKNOWN);
}

/* Read a text that has 7 at `path`, inside a member `outer` if that is not empty. */
static struct gv_usage read_place(const struct gv_usage_format *format, const char *outer,
                                  struct gv_slice path)
{
    struct gv_usage usage = {0};
    gv_usage_feed(&usage, format, gv_slice_text(outer));
    gv_usage_feed(&usage, format, gv_slice_text("{\""));
    for (size_t i = 0; i < path.len; i++) {
        gv_usage_feed(&usage, format,
                      path.data[i] == '.' ? gv_slice_text("\":{\"")
                                          : gv_slice_of(path.data + i, 1));
    }
    gv_usage_feed(&usage, format, gv_slice_text("\":7}"));
    return usage;
}

static void check_places(const struct gv_usage_format *format)
{
    for (const struct gv_walk_place *place = format->places; place->path.len > 0; place++) {
        GV_ASSERT_THAT(place->path.len, <, GV_WALK_PLACE_BYTES);
        if (place->meaning < GV_USAGE_COUNT) {
            CU_ASSERT_EQUAL(read_place(format, "", place->path).tokens[place->meaning], 7);
            CU_ASSERT_FALSE(
                read_place(format, "{\"metadata\":", place->path).found[place->meaning]);
        }
    }
}

static void every_token_count_of_a_path_is_found_at_its_place_only(void)
{
    for (int i = 0; i < GV_API_COUNT; i++) {
        for (const struct gv_api_path *row = gv_api_specs[i]->paths; row->path != NULL; row++) {
            if (row->usage != NULL) {
                check_places(row->usage);
            }
        }
    }
}

static void an_event_is_a_part_an_end_or_an_error(void)
{
    static const struct {
        const char *event;
        enum gv_event_kind kind;
    } rows[] = {
        {"data: {\"choices\":[],\"meta_info\":{}}\n\n", GV_EVENT_PART},
        {"data: {\"error\":null,\"choices\":[],\"meta_info\":{}}\n\n", GV_EVENT_PART},
        {"data: {\"other\":1}\n\n", GV_EVENT_UNKNOWN},
        {"data:[DONE]\r\n\r\n", GV_EVENT_END},
        {"data: {\"error\":{\"code\":500}}\n\n", GV_EVENT_ERROR},
        {"data: {\"error\":\"dead\"}\n\n", GV_EVENT_ERROR},
    };
    static const enum gv_api apis[] = {GV_API_CHAT, GV_API_COMPLETIONS, GV_API_GENERATE};
    for (size_t a = 0; a < sizeof apis / sizeof apis[0]; a++) {
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            struct gv_slice bytes = gv_slice_text(rows[i].event);
            struct gv_stream_event event;
            CU_ASSERT(gv_stream_event_read(gv_api_get(apis[a])->stream, bytes, &event));
            CU_ASSERT_EQUAL(event.kind, rows[i].kind);
        }
    }
}

GV_SUITE("api/api", GV_CASE(every_path_of_an_api_leads_to_it),
         GV_CASE(every_path_that_a_tenant_reaches_says_what_it_computes),
         GV_CASE(every_token_count_of_a_path_is_found_at_its_place_only),
         GV_CASE(an_event_is_a_part_an_end_or_an_error))
