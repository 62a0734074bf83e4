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

const char *gv_session_counts_report(struct gv_report_memory *memory, struct gv_turn_log *log,
                                     struct gv_session_clock clock)
{
    struct report report = {.clock = clock};
    const char *text = nullptr;
    gv_buf_init(&report.entries, GV_MEM_GENERAL, (size_t)GV_RESPONSE_BYTES_MAX);
    if (log != NULL && gv_turn_log_each(log, 0, clock.now_ms, add_entry, &report) == GV_OK &&
        report.err == GV_OK) {
        text = gv_arena_copy(&memory->arena, gv_buf_slice(&report.entries));
    }
    gv_buf_deinit(&report.entries);
    return text;
}

static int compare_entries(const void *a, const void *b)
{
    return memcmp(a, b, ENTRY_BYTES);
}

static struct gv_report_session_counts count_entries(char *entries, size_t bytes)
{
    uint64_t counts[GV_SESSION_ENDED] = {};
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
    return (struct gv_report_session_counts){.running = counts[GV_SESSION_RUNNING],
                                             .queued = counts[GV_SESSION_QUEUED],
                                             .provider = counts[GV_SESSION_PROVIDER],
                                             .idle = counts[GV_SESSION_IDLE]};
}

struct gv_report_session_counts
gv_session_counts_describe(struct gv_report_memory *memory,
                           const struct gv_report_part_list *reports)
{
    size_t room = 0;
    GV_EACH (report, *reports) {
        room += strlen(gv_or_empty(report->sessions));
    }
    char *entries = gv_report_take(memory, room);
    if (entries == NULL) {
        return (struct gv_report_session_counts){};
    }
    size_t bytes = 0;
    uint64_t node_count = 0;
    GV_EACH (report, *reports) {
        struct gv_slice own = gv_slice_text(gv_or_empty(report->sessions));
        if (report->sessions != nullptr && own.len % ENTRY_BYTES == 0) {
            memcpy(entries + bytes, own.data, own.len);
            bytes += own.len;
            node_count += 1;
        }
    }
    struct gv_report_session_counts counts = count_entries(entries, bytes);
    counts.node_count = node_count;
    return counts;
}
