/* test_records.c - the codec and the merge, over every declared record and JSON drawn from seeds.
 */
#include "grapevine/base/prng.h"
#include "grapevine/report/report.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static const struct gv_report_record *(*const records[])(void) = {
#define RECORD(record, ...) gv_report_##record##_record,
#define VALUE(...)
#define OBJECT(...)
#define FLAT(...)
#define MAYBE_FLAT(...)
#define SOURCE
#define LIST(...)
#define VALUES(...)
#define MAP(...)
#define END
#include "grapevine/report/records/all.def"
};
constexpr size_t RECORD_COUNT = sizeof records / sizeof records[0];

static struct gv_report_memory memory;

struct drawing {
    struct gv_prng prng;
    bool is_faulty; /* some values have another type, or are absent */
};

static uint64_t below(struct drawing *drawing, uint64_t end)
{
    return gv_prng_next(&drawing->prng) % end;
}

static json_t *draw_record(struct drawing *drawing, const struct gv_report_record *record);

static json_t *draw_fault(struct drawing *drawing)
{
    static const char *const texts[] = {"null", "-1", "9007199254740993", "0.5", "\"x\"",
                                        "true", "[]", "[1,{},[]]",        "{}",  "{\"a\":[]}"};
    return json_loads(texts[below(drawing, sizeof texts / sizeof texts[0])], JSON_DECODE_ANY,
                      nullptr);
}

static json_t *draw_value(struct drawing *drawing, const struct gv_report_field *field)
{
    if (drawing->is_faulty && below(drawing, 4) == 0) {
        return draw_fault(drawing);
    }
    switch (field->type) {
    case GV_REPORT_TEXT:
        return json_sprintf("t%u", (unsigned)below(drawing, 3));
    case GV_REPORT_FLAG:
        return json_boolean(below(drawing, 2) == 0);
    case GV_REPORT_COUNT:
    case GV_REPORT_INTEGER:
    case GV_REPORT_ID:
        return json_integer((json_int_t)below(drawing, 3) *
                            (json_int_t)(GV_REPORT_EXACT_COUNT / 2));
    case GV_REPORT_NUMBER:
        return json_real((double)below(drawing, 3) / 4);
    case GV_REPORT_JSON:
        return json_pack("{s:[i]}", "any", 1);
    case GV_REPORT_SOURCE:
        return nullptr; /* it is no member of the JSON */
    case GV_REPORT_OBJECT:
    case GV_REPORT_FLAT:
        return draw_record(drawing, field->record());
    case GV_REPORT_LIST:
    case GV_REPORT_VALUES:
    case GV_REPORT_MAP:
        break;
    }
    const struct gv_report_record *record = field->record();
    json_t *json = field->type == GV_REPORT_MAP ? json_object() : json_array();
    for (uint64_t count = below(drawing, 3); count > 0; count--) {
        if (field->type == GV_REPORT_MAP) {
            json_object_set_new(json, count == 1 ? "a" : "",
                                draw_value(drawing, &record->fields[1]));
        } else {
            json_array_append_new(json, field->type == GV_REPORT_LIST
                                            ? draw_record(drawing, record)
                                            : draw_value(drawing, record->fields));
        }
    }
    return json;
}

static json_t *draw_record(struct drawing *drawing, const struct gv_report_record *record)
{
    json_t *json = json_object();
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->type == GV_REPORT_FLAT) {
            json_object_update_new(json, draw_value(drawing, field));
        } else if ((field->presence == GV_REPORT_ALWAYS && !drawing->is_faulty) ||
                   below(drawing, 3) > 0) {
            json_object_set_new(json, field->name, draw_value(drawing, field));
        } else if (field->presence == GV_REPORT_OR_NULL) {
            json_object_set_new(json, field->name, json_null());
        }
    }
    return json;
}

static json_t *draw(uint64_t seed, bool is_faulty, const struct gv_report_record *record)
{
    struct drawing drawing = {.is_faulty = is_faulty};
    gv_prng_init(&drawing.prng, seed);
    return gv_report_keep(&memory, draw_record(&drawing, record));
}

static json_t *round_trip(const struct gv_report_record *record, json_t *json)
{
    void *item = gv_report_decode(&memory, record, json, gv_report_take(&memory, record->bytes));
    return gv_report_keep(&memory, gv_report_encode(&memory, record, item));
}

static void valid_json_returns_unchanged_and_other_json_becomes_valid(void)
{
    for (uint64_t seed = 0; seed < 40 * RECORD_COUNT; seed++) {
        const struct gv_report_record *record = records[seed % RECORD_COUNT]();
        gv_report_memory_init(&memory);
        json_t *valid = draw(seed, false, record);
        CU_ASSERT(json_equal(round_trip(record, valid), valid));
        json_t *mended = round_trip(record, draw(seed, true, record));
        CU_ASSERT(json_equal(round_trip(record, mended), mended));
        gv_report_memory_deinit(&memory);
    }
}

static size_t count_names(const struct gv_report_record *record, const char *name)
{
    size_t count = 0;
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        count += field->type == GV_REPORT_FLAT ? count_names(field->record(), name)
                                               : strcmp(field->name, name) == 0;
    }
    return count;
}

static void check_row(const struct gv_report_record *record, const struct gv_report_field *field)
{
    bool is_figure = field->type == GV_REPORT_COUNT || field->type == GV_REPORT_NUMBER;
    bool is_list = field->type >= GV_REPORT_LIST;
    const bool allows[] = {[GV_MERGE_FIRST] = true,
                           [GV_MERGE_KEY] = field->type == GV_REPORT_TEXT,
                           [GV_MERGE_SUM] = is_figure,
                           [GV_MERGE_MAX] = is_figure,
                           [GV_MERGE_MIN] = is_figure,
                           [GV_MERGE_ANY] =
                               field->type == GV_REPORT_FLAG && field->presence == GV_REPORT_ALWAYS,
                           [GV_MERGE_JOIN] = is_list};
    CU_ASSERT(allows[field->merge]);
    if (is_list || field->type == GV_REPORT_JSON) {
        CU_ASSERT_PTR_NULL(field->column);
    }
    if (field->type == GV_REPORT_MAP) {
        CU_ASSERT_EQUAL(field->record()->field_count, 2);
        CU_ASSERT_EQUAL(field->record()->fields[0].merge, GV_MERGE_KEY);
    } else if (field->type == GV_REPORT_VALUES) {
        CU_ASSERT_EQUAL(field->record()->field_count, 1);
    } else if (field->type == GV_REPORT_FLAT) {
        for (size_t i = 0; i < field->record()->field_count; i++) {
            const struct gv_report_field *inner = &field->record()->fields[i];
            if (inner->type != GV_REPORT_FLAT) {
                CU_ASSERT_EQUAL(count_names(record, inner->name), 1);
            }
        }
    }
}

/* These are the rules of all.def that the compiler does not check. */
static void the_options_of_each_row_fit_its_type(void)
{
    for (size_t i = 0; i < RECORD_COUNT; i++) {
        const struct gv_report_record *record = records[i]();
        for (size_t k = 0; k < record->field_count; k++) {
            check_row(record, &record->fields[k]);
        }
    }
}

static json_t *parse(const char *text)
{
    return gv_report_keep(&memory, json_loads(text, 0, nullptr));
}

static void an_absent_figure_differs_from_zero_and_a_malformed_one_is_absent(void)
{
    static const struct {
        const char *json;
        bool is_known;
    } rows[] = {{"{\"queued\":0}", true},
                {"{\"queued\":9007199254740992}", true},
                {"{\"queued\":9007199254740993}", false},
                {"{\"queued\":-1}", false},
                {"{\"queued\":\"1\"}", false},
                {"{\"queuedd\":1}", false},
                {"[]", false}};
    gv_report_memory_init(&memory);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_report_node node = GV_REPORT_DECODE(&memory, node, parse(rows[i].json));
        CU_ASSERT_EQUAL(node.queued.is_known, rows[i].is_known);
        CU_ASSERT_STRING_EQUAL(node.name, "");
        CU_ASSERT_PTR_NULL(node.traffic);
    }
    gv_report_memory_deinit(&memory);
}

static void an_id_keeps_all_its_bits_and_an_integer_its_sign(void)
{
    gv_report_memory_init(&memory);
    json_t *json = parse("{\"boot_id\":9223372036854775807,\"clock_offset_ms\":-9007199254740992}");
    struct gv_report_member member = GV_REPORT_DECODE(&memory, member, json);
    member = GV_REPORT_DECODE(&memory, member,
                              gv_report_keep(&memory, GV_REPORT_ENCODE(&memory, member, &member)));
    CU_ASSERT_EQUAL(member.boot_id, INT64_MAX);
    CU_ASSERT_EQUAL(member.clock_offset_ms.value, -(int64_t)GV_REPORT_EXACT_COUNT);
    CU_ASSERT_FALSE(member.clock_off.is_known);
    member = GV_REPORT_DECODE(&memory, member,
                              parse("{\"boot_id\":-1,\"clock_offset_ms\":-9007199254740993}"));
    CU_ASSERT_EQUAL(member.boot_id, 0);
    CU_ASSERT_FALSE(member.clock_offset_ms.is_known);
    gv_report_memory_deinit(&memory);
}

static void a_text_that_is_no_utf8_is_written_with_escapes(void)
{
    const struct gv_report_alarm alarm = {.text = "a\xff"};
    json_t *json = GV_REPORT_ENCODE(nullptr, alarm, &alarm);
    GV_ASSERT_CONTAINS(json_string_value(json_object_get(json, "text")), "a\\");
    json_decref(json);
}

static void each_field_is_merged_by_its_rule_and_lists_keep_their_order(void)
{
    static const char *const nodes[] = {
        "{\"tenants\":[{\"tenant\":\"z\",\"class\":\"bulk\",\"waiting\":2,\"longest_wait_ms\":9,"
        "\"weight\":3},"
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"waiting\":9007199254740992}]}",
        "{\"tenants\":[{\"tenant\":\"a\",\"class\":\"system\",\"waiting\":1},"
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"waiting\":7},"
        "{\"tenant\":\"z\",\"class\":\"bulk\",\"waiting\":3,\"longest_wait_ms\":4,\"weight\":5}]}"};
    gv_report_memory_init(&memory);
    struct gv_report_queue_list queues = {};
    for (size_t i = 0; i < 2; i++) {
        GV_REPORT_APPEND(&memory, &queues, &GV_REPORT_DECODE(&memory, queue, parse(nodes[i])));
    }
    struct gv_report_waiting_tenant_list sums = GV_REPORT_MERGE(&memory, queue, &queues).tenants;
    CU_ASSERT_EQUAL_FATAL(sums.count, 3);
    CU_ASSERT_STRING_EQUAL(sums.items[0].tenant, "z");
    CU_ASSERT_EQUAL(sums.items[0].waiting, 5);
    CU_ASSERT_EQUAL(sums.items[0].longest_wait_ms, 9);
    CU_ASSERT_EQUAL(sums.items[0].weight, 3);
    CU_ASSERT_EQUAL(sums.items[1].waiting, GV_REPORT_EXACT_COUNT);
    CU_ASSERT_STRING_EQUAL(sums.items[2].class, "system");
    struct gv_report_levels levels[] = {{.in_flight = gv_known_number(0)}, {}};
    const struct gv_report_levels_list both = {.items = levels, .count = 2};
    struct gv_report_levels merged = GV_REPORT_MERGE(&memory, levels, &both);
    CU_ASSERT(merged.in_flight.is_known && !merged.waiting.is_known && !merged.kv_usage.is_known);
    gv_report_memory_deinit(&memory);
}

static void the_least_known_figure_and_any_true_flag_win(void)
{
    gv_report_memory_init(&memory);
    struct gv_report_usage_sum sums[] = {{.idle_s = gv_known_count(7)},
                                         {},
                                         {.idle_s = gv_known_count(3)},
                                         {.idle_s = gv_known_count(5)}};
    const struct gv_report_usage_sum_list all = {.items = sums, .count = 4};
    CU_ASSERT_EQUAL(GV_REPORT_MERGE(&memory, usage_sum, &all).idle_s.value, 3);
    struct gv_report_session rows[] = {{}, {.estimated = true}, {}};
    struct gv_report_session_list some = {.items = rows, .count = 3};
    CU_ASSERT(GV_REPORT_MERGE(&memory, session, &some).estimated);
    some.count = 1;
    CU_ASSERT_FALSE(GV_REPORT_MERGE(&memory, session, &some).estimated);
    gv_report_memory_deinit(&memory);
}

static void a_key_in_a_flat_field_joins_items(void)
{
    gv_report_memory_init(&memory);
    struct gv_report_merged_sessions all =
        GV_REPORT_DECODE(&memory, merged_sessions,
                         parse("{\"sessions\":[{\"id\":\"b\",\"requests\":1},{\"id\":\"a\"},{"
                               "\"id\":\"b\",\"requests\":2}]}"));
    all = GV_REPORT_JOIN(&memory, merged_sessions, &all);
    CU_ASSERT_EQUAL_FATAL(all.sessions.count, 2);
    CU_ASSERT_EQUAL(all.sessions.items[0].session.requests, 3);
    gv_report_memory_deinit(&memory);
}

static json_t *merge(const struct gv_report_record *record, json_t *first, json_t *second)
{
    char *items = gv_report_take(&memory, 3 * record->bytes);
    (void)gv_report_decode(&memory, record, first, items);
    (void)gv_report_decode(&memory, record, second, items + record->bytes);
    const struct gv_report_list list = {.items = items, .count = 2};
    void *sum = gv_report_merge(&memory, record, &list, items + 2 * record->bytes);
    return gv_report_keep(&memory, gv_report_encode(&memory, record, sum));
}

static void merging_in_steps_gives_the_same_however_nodes_are_grouped(void)
{
    for (uint64_t seed = 0; seed < 10 * RECORD_COUNT; seed++) {
        const struct gv_report_record *record = records[seed % RECORD_COUNT]();
        gv_report_memory_init(&memory);
        json_t *a = draw(3 * seed, true, record);
        json_t *b = draw(3 * seed + 1, false, record);
        json_t *c = draw(3 * seed + 2, true, record);
        CU_ASSERT(json_equal(merge(record, merge(record, a, b), c),
                             merge(record, a, merge(record, b, c))));
        gv_report_memory_deinit(&memory);
    }
}

static bool is_larger(const void *first, const void *second)
{
    return ((const struct gv_report_named_count *)first)->count >
           ((const struct gv_report_named_count *)second)->count;
}

static void a_sorted_list_keeps_its_best_items_and_equal_ones_in_order(void)
{
    static const struct gv_report_named_count items[] = {{"a", 1}, {"b", 5}, {"c", 1},
                                                         {"d", 5}, {"e", 0}, {"f", 9}};
    gv_report_memory_init(&memory);
    for (size_t count_max = 0; count_max <= 7; count_max++) {
        struct gv_report_named_count_list list = {};
        for (size_t i = 0; i < 6; i++) {
            GV_REPORT_INSERT(&memory, &list, &items[i], is_larger, count_max);
        }
        CU_ASSERT_EQUAL(list.count, count_max < 6 ? count_max : 6);
        for (size_t i = 0; i < list.count; i++) {
            CU_ASSERT_EQUAL(list.items[i].name[0], "fbdace"[i]);
        }
    }
    gv_report_memory_deinit(&memory);
}

static void a_report_for_which_memory_ran_out_is_not_encoded(void)
{
    gv_report_memory_init(&memory);
    json_t *json = json_incref(draw(1, false, gv_report_part_record()));
    gv_report_memory_deinit(&memory);
    uint64_t failing = 0;
    for (bool has_failed = true; has_failed;) {
        struct gv_report_part_list reports = {};
        gv_report_memory_init(&memory);
        gv_mem_fail_nth(++failing);
        for (size_t i = 0; i < 30; i++) {
            GV_REPORT_APPEND(&memory, &reports, &GV_REPORT_DECODE(&memory, part, json));
        }
        struct gv_report_part sum = GV_REPORT_MERGE(&memory, part, &reports);
        sum.reason = gv_report_text(&memory, gv_report_print(&memory, "%9000d", 1));
        gv_mem_fail_nth(0);
        has_failed = memory.has_failed;
        CU_ASSERT_EQUAL(gv_report_keep(&memory, GV_REPORT_ENCODE(&memory, part, &sum)) == nullptr,
                        has_failed);
        gv_report_memory_deinit(&memory);
    }
    GV_ASSERT_THAT(failing, >, 4);
    json_decref(json);
}

GV_SUITE("report/records", GV_CASE(valid_json_returns_unchanged_and_other_json_becomes_valid),
         GV_CASE(the_options_of_each_row_fit_its_type),
         GV_CASE(an_absent_figure_differs_from_zero_and_a_malformed_one_is_absent),
         GV_CASE(an_id_keeps_all_its_bits_and_an_integer_its_sign),
         GV_CASE(a_text_that_is_no_utf8_is_written_with_escapes),
         GV_CASE(each_field_is_merged_by_its_rule_and_lists_keep_their_order),
         GV_CASE(the_least_known_figure_and_any_true_flag_win),
         GV_CASE(a_key_in_a_flat_field_joins_items),
         GV_CASE(merging_in_steps_gives_the_same_however_nodes_are_grouped),
         GV_CASE(a_sorted_list_keeps_its_best_items_and_equal_ones_in_order),
         GV_CASE(a_report_for_which_memory_ran_out_is_not_encoded))
