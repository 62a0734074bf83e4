/* test_waiting_paths.c - of all paths in the table of APIs, only those wait that need the model. */
#include "api/formats/format.h"
#include "grapevine/proxy/explain.h"

#undef POST /* the rig has its own */
#include "waiting_fixture.h"

/* The names by which engines call what needs no model. A new path with one has to be marked. */
static bool is_named_as_light(const char *path)
{
    static const char *const words[] = {"_tokens", "tokenize", "template",           "render",
                                        "parse_",  "/show",    "separate_reasoning", "/ping",
                                        "/decode"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strstr(path, words[i]) != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_explained_as_waiting(enum gv_api api, const char *path, const char *body)
{
    static struct gv_explain explain;
    struct gv_explain_headers head = {.path = gv_slice_text(path),
                                      .priority = gv_slice_text("bulk")};
    CU_ASSERT_EQUAL_FATAL(gv_explain_init(&explain, &rig.shared, api, gv_slice_text(body), head),
                          GV_OK);
    gv_explain_deinit(&explain);
    return explain.wait.reason != NULL;
}

/* The first of the queue waits for a slot, and then every request of the class bulk has to. */
static void close_slots(void)
{
    static struct gv_queue_notice notice = {.key = "regular::m",
                                            .waiting = {[GV_PRIORITY_SYSTEM] = 1},
                                            .first_flow = GV_PRIORITY_SYSTEM,
                                            .first_since_ms = 1,
                                            .reason = GV_HOLD_SLOTS};
    gv_queues_apply_notice(rig.shared.queues, OTHER_NODE, &notice, gv_clock_wall_ms());
}

/* A request that waits is refused for its time limit. */
static void check_path(enum gv_api api, const char *path)
{
    static const char headers[] = "x-smg-priority: bulk\r\nx-llm-d-inference-ttl: 1ms\r\n";
    bool is_light = !gv_route_needs_slot(gv_route_of(GV_METHOD_POST, gv_slice_text(path)));
    const char *body = body_of((struct ask){.user = 1});
    CU_ASSERT_EQUAL(is_light, is_named_as_light(path));
    if (api == GV_API_OTHER || api == GV_API_CHAT) { /* the others have their prompts elsewhere */
        CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", path, headers, body),
                        is_light ? 200 : 429);
        CU_ASSERT_EQUAL(is_explained_as_waiting(api, path, body), !is_light);
    }
}

static void request_that_computes_nothing_waits_neither_for_room_nor_for_a_slot(void)
{
    void (*const closings[])(void) = {close_queue, close_slots};
    for (size_t way = 0; way < 2; way++) {
        init(1);
        start();
        closings[way]();
        for (enum gv_api api = 0; api < GV_API_COUNT; api++) {
            for (const struct gv_api_path *row = gv_api_get(api)->paths; row->path != NULL; row++) {
                if ((row->tenant_methods & 1u << GV_METHOD_POST) != 0 &&
                    strchr(row->path, '{') == NULL) {
                    check_path(api, row->path);
                }
            }
        }
        GV_ASSERT_THAT(arrival_count, >=, 20);
        stop();
    }
}

GV_SUITE("integration/waiting_paths",
         GV_CASE(request_that_computes_nothing_waits_neither_for_room_nor_for_a_slot))
