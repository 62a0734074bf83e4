/*
 * gossip.c - vinectl gossip: traffic, queues and clocks of the mesh per node; with -o wide also
 * each kind of repair, refusal and drop.
 *
 * Rates come from two requests a second apart. Rare events are counted since each node's start. The
 * offset of a clock is its difference to the median of all nodes' clocks; it is as exact as the
 * nodes' response times are equal.
 */
#include "grapevine/mesh/view.h"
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

/* The status has the counters by name. As members, the compiler checks the names. */
struct counters {
#define MEMBER(name, text) uint64_t name;
    GV_GOSSIP_COUNTER_LIST(MEMBER)
    GV_MESH_COUNTER_LIST(MEMBER)
};

/* Two answers of one node, a second apart. */
struct sample {
    bool is_whole;                  /* both have come */
    struct gv_report_status status; /* the second */
    struct counters total;
    struct counters grown; /* since the first */
    double seconds;
    double offset_ms; /* of its clock */
    uint64_t queued_bytes;
};

struct problems {
    size_t clocks;      /* nodes whose clock is off by CLOCK_BOUND_MS or more */
    size_t refusing;    /* nodes that refused stamps in the last second */
    size_t overflowing; /* nodes whose queues overflowed in the last second */
};

static uint64_t growth(uint64_t before, uint64_t after)
{
    return after > before ? after - before : 0;
}

static struct sample sample_of(json_t *first, json_t *second)
{
    struct gv_report_status before = DECODE(status, first);
    struct sample sample = {.is_whole = first != nullptr && second != nullptr,
                            .status = DECODE(status, second)};
    sample.seconds = ((double)sample.status.wall_ms - (double)before.wall_ms) / 1000;
#define COUNT(name, text)                                                                          \
    sample.total.name = gv_report_count_of(&sample.status.counters, #name);                        \
    sample.grown.name = growth(gv_report_count_of(&before.counters, #name), sample.total.name);
    GV_GOSSIP_COUNTER_LIST(COUNT)
    GV_MESH_COUNTER_LIST(COUNT)
    GV_EACH (session, sample.status.sessions) {
        sample.queued_bytes += session->queued_bytes;
    }
    return sample;
}

static double rate(const struct sample *sample, uint64_t grown)
{
    return sample->seconds > 0 ? (double)grown / sample->seconds : 0;
}

static int by_value(const void *a, const void *b)
{
    const uint64_t *left = a;
    const uint64_t *right = b;
    return *left < *right ? -1 : *left > *right;
}

/* The median of the clocks of all nodes that answered; 0: none did. */
static uint64_t median_clock(const struct sample *samples, size_t sample_count)
{
    uint64_t *clocks = new_array(sample_count, sizeof *clocks);
    size_t count = 0;
    for (size_t i = 0; i < sample_count; i++) {
        clocks[count] = samples[i].status.wall_ms;
        count += clocks[count] > 0;
    }
    qsort(clocks, count, sizeof *clocks, by_value);
    uint64_t median = clocks[count / 2];
    free(clocks);
    return median;
}

static void table_rate(struct table *table, double value)
{
    char text[32];
    snprintf(text, sizeof text, value < 10 ? "%.1f" : "%.0f", value);
    table_text(table, text);
}

/* Each is the sum of some counters since the node's start. */
static const char *const wide_names[] = {"#RANGES",   "#SNAPSHOTS", "#COMPARED",      "#MENDED",
                                         "#DOUBTS",   "#REFUTED",   "#DEATHS",        "#NO-ROOM",
                                         "#NONSENSE", "#FORGED",    "#REFUSED-PEERS", nullptr};

static void add_wide_columns(struct table *table, const struct counters *total)
{
    table_number(table, total->ranges_sent);
    table_number(table, total->snapshots_sent + total->snapshots_received);
    table_number(table, total->comparisons);
    table_number(table, total->operations_mended);
    table_number(table, total->suspicions);
    table_number(table, total->refutations);
    table_number(table, total->deaths);
    table_number(table, total->apply_refused + total->loads_dropped + total->records_refused);
    table_number(table, total->malformed + total->frames_broken + total->sessions_silent);
    table_number(table, total->forged + total->packets_unsealed + total->packets_replayed);
    table_number(table, total->refused_cluster + total->refused_block + total->refused_protocol +
                            total->refused_key + total->refused_clock + total->refused_handshake);
}

static void add_row(struct table *table, const char *node, const struct sample *sample, bool wide)
{
    const struct counters *grown = &sample->grown;
    table_text(table, node);
    if (!sample->is_whole) {
        for (size_t i = 1; i < table->columns; i++) {
            table_text(table, "?");
        }
        return;
    }
    table_rate(table, rate(sample, grown->operations_published));
    table_rate(table, rate(sample, grown->operations_applied));
    table_rate(table, rate(sample, grown->operations_duplicate));
    table_rate(table, rate(sample, grown->bytes_sent + grown->packet_bytes_sent) / 1024);
    table_rate(table, rate(sample, grown->bytes_received + grown->packet_bytes_received) / 1024);
    table_rate(table, rate(sample, grown->packets_sent));
    table_bytes(table, sample->queued_bytes);
    table_number(table, sample->total.queue_overflows + sample->total.publish_dropped);
    table_number(table, sample->total.repairs);
    table_number(table, sample->total.refused_stamps);
    table_text(table, gv_report_print(scratch, "%+.1f s", sample->offset_ms / 1000));
    if (wide) {
        add_wide_columns(table, &sample->total);
    }
}

static struct gv_report_node_gossip describe(const struct answer *answer,
                                             const struct sample *sample)
{
#define RATE(name)                                                                                 \
    {                                                                                              \
        #name, rate(sample, sample->grown.name)                                                    \
    }
    const struct gv_report_named_number rates[] = {
        RATE(operations_published), RATE(operations_applied),   RATE(operations_duplicate),
        RATE(bytes_sent),           RATE(bytes_received),       RATE(packets_sent),
        RATE(packet_bytes_sent),    RATE(packet_bytes_received)};
    const struct gv_report_gossip_figures figures = {
        .per_second = {.items = gv_report_copy(scratch, rates, sizeof rates),
                       .count = sizeof rates / sizeof rates[0]},
        .queued_bytes = sample->queued_bytes,
        .clock_offset_ms = sample->offset_ms,
        .sessions = sample->status.sessions,
        .counters = sample->status.counters};
    return (struct gv_report_node_gossip){
        .node = answer->node,
        .status = answer->status,
        .answered = answer->json != nullptr,
        .figures = sample->is_whole ? GV_REPORT_COPY(scratch, &figures) : nullptr};
}

static void count_problems(const struct sample *sample, struct problems *problems)
{
    if (sample->is_whole) {
        problems->clocks += fabs(sample->offset_ms) >= CLOCK_BOUND_MS;
        problems->refusing += sample->grown.refused_stamps > 0;
        problems->overflowing += sample->grown.queue_overflows + sample->grown.publish_dropped > 0;
    }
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

/* There is one of the `samples` for each of the answers. */
static enum outcome print_samples(const struct context *context, const struct answers *answers,
                                  struct sample *samples)
{
    static const char *const names[] = {
        "NODE",    "#OPS-OUT/s", "#OPS-IN/s", "#DUP/s",   "#KiB-OUT/s", "#KiB-IN/s", "#PACKETS/s",
        "#QUEUED", "#OVERFLOWS", "#REPAIRS",  "#REFUSED", "#CLOCK",     nullptr};
    static const char *const optional[] = {"DUP/s",  "PACKETS/s", "KiB-IN/s", "KiB-OUT/s",
                                           "QUEUED", "OPS-IN/s",  NULL};
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    for (const char *const *name = wide_names; context->wide && *name != nullptr; name++) {
        table_add_column(&table, *name);
    }
    struct problems problems = {};
    struct gv_report_node_gossip_list nodes = {};
    double median_ms = (double)median_clock(samples, answers->count);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        struct sample *sample = &samples[i];
        sample->offset_ms =
            sample->status.wall_ms > 0 ? (double)sample->status.wall_ms - median_ms : 0;
        if (!member_has_status(answer, "left")) {
            struct gv_report_node_gossip node = describe(answer, sample);
            GV_REPORT_APPEND(scratch, &nodes, &node);
            add_row(&table, answer->node, sample, context->wide);
            count_problems(sample, &problems);
        }
    }
    if (context->json) {
        print_verdict_json(answers, json_pack("{s:o}", "nodes",
                                              GV_REPORT_ENCODE_LIST(scratch, node_gossip, &nodes)));
    } else {
        table_print(&table, context->headers);
        for (size_t i = 0; i < answers->count; i++) {
            GV_EACH (alarm, samples[i].status.membership.mesh.alarms) {
                print_line(stdout, "alarm on %s: %s: %s", answers->items[i].node, alarm->alarm,
                           alarm->meaning);
            }
        }
    }
    table_deinit(&table);
    return print_verdict(answers, &problems, context->json);
}

enum outcome gossip_command(const struct context *context)
{
    const struct question status = {.path = "/grapevine/v1/status"};
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_all(context, status.path, status.body, &answers, &outcome)) {
        return outcome;
    }
    json_t **before = new_array(answers.count, sizeof *before);
    struct sample *samples = new_array(answers.count, sizeof *samples);
    for (size_t i = 0; i < answers.count; i++) {
        before[i] = gv_report_keep(scratch, json_incref(answers.items[i].json));
    }
    pause_ms(INTERVAL_MS);
    ask_each(context, status, &answers);
    for (size_t i = 0; i < answers.count; i++) {
        samples[i] = sample_of(before[i], answers.items[i].json);
    }
    outcome = print_samples(context, &answers, samples);
    free(samples);
    free(before);
    answers_deinit(&answers);
    return outcome;
}
