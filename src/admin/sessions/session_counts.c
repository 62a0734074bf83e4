/*
 * session_counts.c - see session_counts.h.
 *
 * A report is one string with an entry of fixed length for each session: id, rank and state in
 * hexadecimal digits. So it takes one allocation, and entries can be sorted as they are.
 */
#include "admin/sessions/session_counts.h"

#include "admin/admin_internal.h"
#include "grapevine/base/session_id.h"

#define RANK_DIGITS 13
#define ENTRY_BYTES (GV_SESSION_ID_DIGITS + RANK_DIGITS + 1)
#define NUMBER_BITS 8 /* of the turn's number, which orders turns within a millisecond */
#define IN_FLIGHT   (UINT64_C(1) << (4 * RANK_DIGITS - 1))

struct gv_session_clock gv_session_clock_now(void)
{
    return (struct gv_session_clock){.now_ms = gv_clock_us() / 1000, .wall_ms = gv_clock_wall_ms()};
}

uint64_t gv_session_rank(const struct gv_turn_facts *turn, struct gv_session_clock clock)
{
    bool is_open = turn->outcome == NULL;
    uint64_t at_ms =
        clock.wall_ms + turn->noted_at_ms - clock.now_ms - (is_open ? turn->total_ms : 0);
    uint64_t order = at_ms << NUMBER_BITS | turn->number % (1U << NUMBER_BITS);
    return (is_open ? IN_FLIGHT : 0) | order % IN_FLIGHT;
}

struct report {
    struct gv_buf entries;
    struct gv_session_clock clock;
    enum gv_err err;
};

static void add_entry(void *owner, const struct gv_turn_view *view)
{
    struct report *report = owner;
    enum gv_session_state state = gv_turn_session_state(&view->turn, report->clock.now_ms);
    char entry[ENTRY_BYTES];
    if (state == GV_SESSION_ENDED || report->err != GV_OK) {
        return;
    }
    gv_text_hex(view->turn.session, GV_SESSION_ID_DIGITS, entry);
    gv_text_hex(gv_session_rank(&view->turn, report->clock), RANK_DIGITS,
                entry + GV_SESSION_ID_DIGITS);
    gv_text_hex(state, 1, entry + ENTRY_BYTES - 1);
    report->err = gv_buf_append(&report->entries, gv_slice_of(entry, sizeof entry));
}

json_t *gv_session_counts_report(struct gv_turn_log *log, struct gv_session_clock clock)
{
    struct report report = {.clock = clock};
    json_t *json = NULL;
    gv_buf_init(&report.entries, GV_MEM_GENERAL, (size_t)GV_RESPONSE_BYTES_MAX);
    if (log != NULL && gv_turn_log_each(log, 0, clock.now_ms, add_entry, &report) == GV_OK &&
        report.err == GV_OK) {
        struct gv_slice text = gv_buf_slice(&report.entries);
        json = json_stringn(text.len > 0 ? (const char *)text.data : "", text.len);
    }
    gv_buf_deinit(&report.entries);
    return json;
}

static bool is_report(const json_t *report)
{
    return json_is_string(report) && json_string_length(report) % ENTRY_BYTES == 0;
}

static int compare_entries(const void *a, const void *b)
{
    return memcmp(a, b, ENTRY_BYTES);
}

static json_t *count_entries(char *entries, size_t bytes)
{
    json_int_t counts[GV_SESSION_ENDED] = {0};
    qsort(entries, bytes / ENTRY_BYTES, ENTRY_BYTES, compare_entries);
    for (size_t end = ENTRY_BYTES; end <= bytes; end += ENTRY_BYTES) {
        const char *next = entries + end;
        bool is_highest =
            end == bytes || memcmp(next - ENTRY_BYTES, next, GV_SESSION_ID_DIGITS) != 0;
        unsigned state = (unsigned)(next[-1] - '0');
        if (is_highest && state < GV_SESSION_ENDED) {
            counts[state] += 1;
        }
    }
    json_t *json = json_object();
    for (enum gv_session_state state = 0; state < GV_SESSION_ENDED; state++) {
        json_object_set_new(json, gv_session_state_name(state), json_integer(counts[state]));
    }
    return json;
}

json_t *gv_session_counts_describe(const json_t *reports)
{
    size_t room = 1;
    for (size_t i = 0; i < json_array_size(reports); i++) {
        room += json_string_length(json_array_get(reports, i));
    }
    char *entries = gv_mem_new(GV_MEM_GENERAL, room);
    if (entries == NULL) {
        return NULL;
    }
    size_t bytes = 0;
    json_int_t node_count = 0;
    for (size_t i = 0; i < json_array_size(reports); i++) {
        const json_t *report = json_array_get(reports, i);
        if (is_report(report)) {
            memcpy(entries + bytes, json_string_value(report), json_string_length(report));
            bytes += json_string_length(report);
            node_count += 1;
        }
    }
    json_t *json = count_entries(entries, bytes);
    json_object_set_new(json, "node_count", json_integer(node_count));
    gv_mem_free(GV_MEM_GENERAL, entries);
    return json;
}
