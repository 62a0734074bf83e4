/*
 * gossip.c - vinectl gossip: traffic, queues and clocks of the mesh per node; with -o wide also
 * each kind of repair, refusal and drop.
 *
 * Rates come from two requests a second apart. Rare events are counted since each node's start. The
 * offset of a clock is its difference to the median of all nodes' clocks; it is as exact as the
 * nodes' response times are equal.
 */
#include "vinectl/ask.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define INTERVAL_MS    1000
#define CLOCK_BOUND_MS 30000 /* stamps are refused from 60 s on */

/* Two answers of one node, a second apart. */
struct sample {
    const struct answer *first;
    const struct answer *second;
};

struct problems {
    size_t clocks;      /* nodes whose clock is off by CLOCK_BOUND_MS or more */
    size_t refusing;    /* nodes that refused stamps in the last second */
    size_t overflowing; /* nodes whose queues overflowed in the last second */
};

static uint64_t counter(const struct answer *answer, const char *name)
{
    return number_of(json_object_get(answer->json, "counters"), name);
}

static double rate(const struct sample *sample, const char *name)
{
    uint64_t before = counter(sample->first, name);
    uint64_t after = counter(sample->second, name);
    uint64_t from_ms = number_of(sample->first->json, "wall_ms");
    uint64_t to_ms = number_of(sample->second->json, "wall_ms");
    return after < before || to_ms <= from_ms
               ? 0
               : (double)(after - before) * 1000 / (double)(to_ms - from_ms);
}

static bool has_grown(const struct sample *sample, const char *name)
{
    return counter(sample->second, name) > counter(sample->first, name);
}

static uint64_t queued_bytes(const struct answer *answer)
{
    uint64_t sum = 0;
    size_t at;
    json_t *session;
    json_array_foreach(json_object_get(answer->json, "sessions"), at, session)
    {
        sum += number_of(session, "queued_bytes");
    }
    return sum;
}

static int by_value(const void *a, const void *b)
{
    const uint64_t *left = a;
    const uint64_t *right = b;
    return *left < *right ? -1 : *left > *right;
}

/* The median of the clocks of all nodes that answered; 0: none did. */
static uint64_t median_clock(const struct answers *answers)
{
    uint64_t *clocks = calloc(answers->count + 1, sizeof *clocks);
    size_t count = 0;
    for (size_t i = 0; clocks != NULL && i < answers->count; i++) {
        uint64_t wall_ms = number_of(answers->items[i].json, "wall_ms");
        if (wall_ms > 0) {
            clocks[count++] = wall_ms;
        }
    }
    qsort(clocks, count, sizeof *clocks, by_value);
    uint64_t median = count == 0 ? 0 : clocks[count / 2];
    free(clocks);
    return median;
}

static double offset_ms(const struct answer *answer, uint64_t median_ms)
{
    uint64_t wall_ms = number_of(answer->json, "wall_ms");
    return wall_ms == 0 ? 0 : (double)wall_ms - (double)median_ms;
}

static void table_rate(struct table *table, double value)
{
    char text[32];
    snprintf(text, sizeof text, value < 10 ? "%.1f" : "%.0f", value);
    table_text(table, text);
}

/* Columns of -o wide: each is the sum of some counters since the node's start. */
struct counter_column {
    const char *column;
    const char *counters[6];
};

static const struct counter_column counter_columns[] = {
    {"#RANGES", {"ranges_sent"}},
    {"#SNAPSHOTS", {"snapshots_sent", "snapshots_received"}},
    {"#COMPARED", {"comparisons"}},
    {"#MENDED", {"operations_mended"}},
    {"#DOUBTS", {"suspicions"}},
    {"#REFUTED", {"refutations"}},
    {"#DEATHS", {"deaths"}},
    {"#NO-ROOM", {"apply_refused", "loads_dropped", "records_refused"}},
    {"#NONSENSE", {"malformed", "frames_broken", "sessions_silent"}},
    {"#FORGED", {"forged", "packets_unsealed", "packets_replayed"}},
    {"#REFUSED-PEERS",
     {"refused_cluster", "refused_block", "refused_protocol", "refused_key", "refused_clock",
      "refused_handshake"}},
};
#define COUNTER_COLUMN_COUNT (sizeof counter_columns / sizeof counter_columns[0])

static void add_counter_columns(struct table *table, const struct answer *answer)
{
    for (size_t i = 0; i < COUNTER_COLUMN_COUNT; i++) {
        uint64_t sum = 0;
        for (size_t j = 0; j < 6 && counter_columns[i].counters[j] != NULL; j++) {
            sum += counter(answer, counter_columns[i].counters[j]);
        }
        table_number(table, sum);
    }
}

/* The alarms of each node, with their meaning. */
static void print_alarms(const struct answers *answers)
{
    for (size_t i = 0; i < answers->count; i++) {
        const json_t *mesh = json_object_get(answers->items[i].json, "mesh");
        size_t at;
        json_t *alarm;
        json_array_foreach(json_object_get(mesh, "alarms"), at, alarm)
        {
            print_line(stdout, "alarm on %s: %s: %s", answers->items[i].node,
                       text_of(alarm, "alarm"), text_of(alarm, "meaning"));
        }
    }
}

static void add_row(struct table *table, const struct sample *sample, uint64_t median_ms, bool wide)
{
    const struct answer *now = sample->second;
    table_text(table, now->node);
    if (now->json == NULL || sample->first->json == NULL) {
        for (size_t i = 1; i < table->columns; i++) {
            table_text(table, "?");
        }
        return;
    }
    table_rate(table, rate(sample, "operations_published"));
    table_rate(table, rate(sample, "operations_applied"));
    table_rate(table, rate(sample, "operations_duplicate"));
    table_rate(table, (rate(sample, "bytes_sent") + rate(sample, "packet_bytes_sent")) / 1024);
    table_rate(table,
               (rate(sample, "bytes_received") + rate(sample, "packet_bytes_received")) / 1024);
    table_rate(table, rate(sample, "packets_sent"));
    table_bytes(table, queued_bytes(now));
    table_number(table, counter(now, "queue_overflows") + counter(now, "publish_dropped"));
    table_number(table, counter(now, "repairs"));
    table_number(table, counter(now, "refused_stamps"));
    char text[32];
    snprintf(text, sizeof text, "%+.1f s", offset_ms(now, median_ms) / 1000);
    table_text(table, text);
    if (wide) {
        add_counter_columns(table, now);
    }
}

static json_t *row_json(const struct sample *sample, uint64_t median_ms)
{
    const struct answer *now = sample->second;
    json_t *json = json_pack("{s:s, s:s, s:b}", "node", now->node, "status", now->status,
                             "answered", now->json != NULL);
    if (now->json == NULL || sample->first->json == NULL || json == NULL) {
        return json;
    }
    static const char *const rates[] = {"operations_published", "operations_applied",
                                        "operations_duplicate", "bytes_sent",
                                        "bytes_received",       "packets_sent",
                                        "packet_bytes_sent",    "packet_bytes_received"};
    json_t *per_second = json_object();
    for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
        json_object_set_new(per_second, rates[i], json_real(rate(sample, rates[i])));
    }
    json_object_set_new(json, "per_second", per_second);
    json_object_set_new(json, "queued_bytes", json_integer((json_int_t)queued_bytes(now)));
    json_object_set_new(json, "clock_offset_ms", json_real(offset_ms(now, median_ms)));
    json_object_set(json, "sessions", json_object_get(now->json, "sessions"));
    json_object_set(json, "counters", json_object_get(now->json, "counters"));
    return json;
}

static void count_problems(const struct sample *sample, uint64_t median_ms,
                           struct problems *problems)
{
    if (sample->first->json == NULL || sample->second->json == NULL) {
        return;
    }
    problems->clocks += fabs(offset_ms(sample->second, median_ms)) >= CLOCK_BOUND_MS;
    problems->refusing += has_grown(sample, "refused_stamps");
    problems->overflowing +=
        has_grown(sample, "queue_overflows") || has_grown(sample, "publish_dropped");
}

static enum outcome print_verdict(const struct answers *answers, const struct problems *problems,
                                  bool json)
{
    bool good = problems->clocks == 0 && problems->refusing == 0 && problems->overflowing == 0;
    if (!json && good) {
        print_verdict_line(
            answers,
            "%s: %zu nodes responded; clocks within %d s, no queue overflowed in the last second",
            verdict_word(answers), answers->answered, CLOCK_BOUND_MS / 1000);
    } else if (!json) {
        print_verdict_line(
            answers,
            "DEGRADED: %zu nodes with a clock more than %d s off, %zu refused stamps in the "
            "last second, %zu had a queue overflow",
            problems->clocks, CLOCK_BOUND_MS / 1000, problems->refusing, problems->overflowing);
    }
    return answers_outcome(answers, good);
}

static enum outcome print_comparison(const struct context *context, const struct answer *before,
                                     const struct answers *after)
{
    static const char *const narrow[] = {"NODE",       "#OPS-OUT/s", "#OPS-IN/s",  "#DUP/s",
                                         "#KiB-OUT/s", "#KiB-IN/s",  "#PACKETS/s", "#QUEUED",
                                         "#OVERFLOWS", "#REPAIRS",   "#REFUSED",   "#CLOCK"};
    enum {
        NARROW = sizeof narrow / sizeof narrow[0]
    };
    const char *names[NARROW + COUNTER_COLUMN_COUNT + 1] = {NULL};
    memcpy(names, narrow, sizeof narrow);
    for (size_t i = 0; context->wide && i < COUNTER_COLUMN_COUNT; i++) {
        names[NARROW + i] = counter_columns[i].column;
    }
    struct table table;
    struct problems problems = {.clocks = 0};
    uint64_t median_ms = median_clock(after);
    json_t *list = json_array();
    table_init(&table, names);
    static const char *const optional[] = {"DUP/s",  "PACKETS/s", "KiB-IN/s", "KiB-OUT/s",
                                           "QUEUED", "OPS-IN/s",  NULL};
    table.optional = optional;
    for (size_t i = 0; i < after->count; i++) {
        const struct answer *now = &after->items[i];
        struct sample sample = {.first = &before[i], .second = now};
        if (member_has_status(now, "left")) {
            continue;
        }
        add_row(&table, &sample, median_ms, context->wide);
        json_array_append_new(list, row_json(&sample, median_ms));
        count_problems(&sample, median_ms, &problems);
    }
    if (context->json) {
        print_verdict_json(after, json_pack("{s:o}", "nodes", list));
    } else {
        table_print(&table, context->headers);
        print_alarms(after);
        json_decref(list);
    }
    table_deinit(&table);
    return print_verdict(after, &problems, context->json);
}

enum outcome gossip_command(const struct context *context)
{
    const struct question status = {.path = "/grapevine/v1/status"};
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    ask_each(context, status, &answers);
    struct answers before = {.items = new_array(answers.count, sizeof *before.items),
                             .count = answers.count};
    for (size_t i = 0; i < answers.count; i++) {
        before.items[i].json = json_incref(answers.items[i].json);
    }
    pause_ms(INTERVAL_MS);
    ask_each(context, status, &answers);
    outcome = print_comparison(context, before.items, &answers);
    answers_deinit(&before);
    answers_deinit(&answers);
    return outcome;
}
