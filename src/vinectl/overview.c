/* overview.c - see overview.h. */
#include "vinectl/overview.h"

#include "vinectl/terminal.h"
#include "vinectl/visible.h"

#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define MODEL_ROWS   10
#define ALARMS_SHOWN 8
#define TENANT_ROWS  5
#define FAULT_LINES  5   /* for nodes, and as many for workers */
#define REASON_BYTES 512 /* that are compared */
#define EXAMPLES     3   /* names in a line */

struct overview overview_of(json_t *json)
{
    json = gv_report_keep(scratch, json);
    return (struct overview){.json = json, .report = DECODE(overview, json)};
}

uint64_t overview_describe_sessions(const struct gv_report_session_counts *counts,
                                    char text[SESSION_COUNTS_BYTES])
{
    uint64_t total = counts->running + counts->queued + counts->provider + counts->idle;
    snprintf(text, SESSION_COUNTS_BYTES,
             "%" PRIu64 " session%s: %" PRIu64 " running, %" PRIu64 " queued, %" PRIu64
             " at a provider, %" PRIu64 " idle",
             total, total == 1 ? "" : "s", counts->running, counts->queued, counts->provider,
             counts->idle);
    return total;
}

void overview_print_table(const struct context *context, struct table *table)
{
    static const char *const optional[] = {"TOKENS", "WEIGHT", "TOK/s", "P95",   "FAIL",
                                           "KV",     "QUEUE",  "ITL",   "REQ/s", NULL};
    table->optional = optional;
    if (table->cell_count > 0) {
        table_print(table, context->headers);
        putchar('\n');
    }
    table_deinit(table);
}

/* ---- models and tenants ---- */

static void add_model(struct table *table, const struct gv_report_group *group)
{
    size_t ready_count = 0;
    uint64_t load = 0;
    char text[48];
    GV_EACH (worker, group->workers) {
        ready_count += strcmp(worker->state, "ready") == 0;
        load += worker->in_flight;
    }
    COLUMNS_ADD(table, group, group);
    snprintf(text, sizeof text, "%zu/%zu", ready_count, group->workers.count);
    table_text(table, text);
    snprintf(text, sizeof text, "%" PRIu64 "%s", group->engines_needed,
             group->engines_needed_assumed ? " (assumed)" : "");
    table_text(table, text);
    table_number(table, load);
    table_number(table, group->engine_waiting.value + group->queued.value);
    table_text(table, FIGURE(group, group, kv_usage));
    table_text(table, FIGURE(traffic, &group->traffic, requests_per_s));
    table_text(table, FIGURE(traffic, &group->traffic, first_token_p50_ms));
    table_text(table, FIGURE(traffic, &group->traffic, first_token_p95_ms));
    table_text(table, FIGURE(traffic, &group->traffic, between_tokens_p50_ms));
}

void overview_print_models(const struct context *context, const struct gv_report_overview *overview)
{
    static const char *const more[] = {"#READY", "#NEEDED", "#LOAD", "#QUEUE", "#KV",
                                       "#REQ/s", "#TTFT",   "#P95",  "#ITL",   NULL};
    size_t count = overview->groups.count;
    size_t room = context->wide ? count : MODEL_ROWS;
    if (count > room) {
        print_line(stdout, "%zu of %zu models follow; -o wide lists all", room, count);
    }
    struct table table;
    COLUMNS_INIT(&table, group, more);
    for (size_t i = 0; i < 2 * count && room > 0; i++) {
        const struct gv_report_group *group = &overview->groups.items[i < count ? i : i - count];
        if ((group->saturation != nullptr) == (i < count)) {
            add_model(&table, group);
            room -= 1;
        }
    }
    overview_print_table(context, &table);
}

void overview_print_capacity(const struct context *context,
                             const struct gv_report_overview *overview)
{
    size_t room = context->wide ? SIZE_MAX : MODEL_ROWS;
    GV_EACH (group, overview->groups) {
        if (group->active_sessions > 0 && room > 0) {
            print_line(stdout,
                       "sessions: %s::%s has about %" PRIu64 ", and its engines carry %" PRIu64
                       " like them",
                       group->pool, group->model, group->active_sessions, group->carried_sessions);
            room -= 1;
        }
    }
}

static bool wastes_prefill(const struct gv_report_overview *overview, const char *tenant)
{
    GV_EACH (sender, overview->prefill.senders) {
        if (sender->is_wasteful && strcmp(sender->tenant, tenant) == 0) {
            return true;
        }
    }
    return false;
}

void overview_print_tenants(const struct context *context,
                            const struct gv_report_overview *overview)
{
    static const char *const names[] = {"HEAVIEST TENANT", "#TOKENS/min", "#LIMIT", "#REQUESTS",
                                        "#LIMITED",        "NOTE",        NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < overview->tenants.count && (context->wide || i < TENANT_ROWS); i++) {
        const struct gv_report_tenant *tenant = &overview->tenants.items[i];
        table_text(&table, tenant->name);
        table_number(&table, tenant->spending.tokens_per_min);
        table_text(&table, FIGURE(token_limit, &tenant->limit, token_limit));
        table_number(&table, tenant->spending.requests);
        table_number(&table, tenant->spending.limited);
        table_text(&table, wastes_prefill(overview, tenant->name) ? "wastes prefill" : "");
    }
    overview_print_table(context, &table);
}

/* ---- faults ---- */

/* Is the word of `len` bytes an address with a port, or the host of `url`? */
static bool is_address(const char *word, size_t len, const char *url)
{
    for (size_t i = 0; i + 1 < len; i++) {
        if (word[i] == ':' && isdigit((unsigned char)word[i + 1])) {
            return true;
        }
    }
    const char *scheme_end = strstr(url, "://");
    const char *host = scheme_end != NULL ? scheme_end + 3 : url;
    size_t host_len = strcspn(host, ":/");
    return host_len > 0 && host_len == strcspn(word, " :,") && strncmp(word, host, host_len) == 0;
}

/* A node or a worker. */
struct subject {
    const char *name, *url, *state, *reason;
    uint64_t since_ms;
};

/* The subjects that are not ready for the same reason. */
struct fault {
    struct subject first;
    struct gv_report_line_list names;
    uint64_t oldest_ms;
};

struct faults {
    struct fault *items;
    size_t count;
    json_t *places; /* of the items, by kind */
};

/* State and reason, without the addresses by which like reasons differ. */
static const char *kind_of(struct subject subject)
{
    char reason[REASON_BYTES];
    size_t used = 0;
    for (const char *word = subject.reason; word[0] != '\0';) {
        size_t len = strcspn(word, " ");
        len += word[len] == ' ';
        if (!is_address(word, len, subject.url) && used + len < sizeof reason) {
            memcpy(reason + used, word, len);
            used += len;
        }
        word += len;
    }
    reason[used] = '\0';
    return gv_report_print(scratch, "%s %s", subject.state, reason);
}

static struct faults new_faults(size_t room)
{
    return (struct faults){.items = new_array(room, sizeof(struct fault)), .places = json_object()};
}

static void add_fault(struct faults *faults, struct subject subject)
{
    if (strcmp(subject.state, "ready") == 0) {
        return;
    }
    const char *kind = kind_of(subject);
    const json_t *place = json_object_get(faults->places, kind);
    size_t at = place != nullptr ? (size_t)json_integer_value(place) : faults->count++;
    struct fault *fault = &faults->items[at];
    if (place == nullptr) {
        *fault = (struct fault){.first = subject};
        json_object_set_new(faults->places, kind, json_integer((json_int_t)at));
    }
    gv_report_add_line(scratch, &fault->names, address_of(subject.name));
    fault->oldest_ms = subject.since_ms > fault->oldest_ms ? subject.since_ms : fault->oldest_ms;
}

static void print_fault(const struct fault *fault, const char *noun)
{
    const char *state = fault->first.state;
    const char *reason = fault->first.reason;
    size_t count = fault->names.count;
    char age[AGE_TEXT_BYTES] = "";
    if (fault->oldest_ms > 0) {
        age_text(fault->oldest_ms / 1000, age);
    }
    print_line(stdout, "%zu %s%s %s%s%s (%s)%s%s", count, noun, count == 1 ? "" : "s",
               strcmp(state, "not_ready") == 0 ? "not ready" : state,
               fault->oldest_ms == 0 ? ""
               : count == 1          ? " for "
                                     : " for up to ",
               age, gv_report_join(scratch, &fault->names, EXAMPLES), reason[0] != '\0' ? ": " : "",
               reason);
}

/* The largest first. `faults` is freed. */
static void print_faults(const struct context *context, struct faults faults, const char *noun)
{
    size_t line_count = 0;
    for (; line_count < faults.count && (context->wide || line_count < FAULT_LINES); line_count++) {
        struct fault *largest = faults.items;
        GV_EACH (fault, faults) {
            largest = fault->names.count > largest->names.count ? fault : largest;
        }
        print_fault(largest, noun);
        largest->names.count = 0;
    }
    if (faults.count > line_count) {
        print_line(stdout, "%ss have %zu more kinds of fault; -o wide lists all", noun,
                   faults.count - line_count);
    }
    json_decref(faults.places);
    free(faults.items);
}

void overview_print_faults(const struct context *context, struct overview *overview)
{
    const struct gv_report_overview *report = &overview->report;
    struct faults faults = new_faults(report->nodes.count);
    GV_EACH (node, report->nodes) {
        add_fault(&faults, (struct subject){node->name, node->url, node->state,
                                            gv_or_empty(node->reason), node->since_ms.value});
    }
    print_faults(context, faults, "node");
    size_t worker_count = 0;
    GV_EACH (group, report->groups) {
        worker_count += group->workers.count;
    }
    faults = new_faults(worker_count);
    GV_EACH (group, report->groups) {
        GV_EACH (worker, group->workers) {
            add_fault(&faults, (struct subject){worker->url, worker->url, worker->state,
                                                worker->reason, worker->since_ms.value});
        }
    }
    print_faults(context, faults, "worker");
}

/* ---- events and verdicts ---- */

void overview_list_events(struct table *table, const struct gv_report_event_list *events,
                          size_t count_max)
{
    COLUMNS_INIT(table, event, nullptr);
    for (size_t i = 0; i < events->count && i < count_max; i++) {
        COLUMNS_ADD(table, event, &events->items[i]);
    }
}

void overview_print_part(const char *label, const char *text)
{
    const size_t indent = 8;
    size_t width = terminal_width() > indent ? terminal_width() - indent : terminal_width();
    char *shown = visible_text(text, GV_ENCODING_LINE);
    for (const char *rest = shown; rest[0] != '\0'; rest += strspn(rest, " ")) {
        size_t len = terminal_line_bytes(rest, width);
        printf("  %-6s", rest == shown ? label : "");
        terminal_print(STYLE_PLAIN, rest, len);
        putchar('\n');
        rest += len;
    }
    free(shown);
}

static void print_alarm(const struct gv_report_finding *alarm)
{
    char more[64] = "";
    if (alarm->count > 1) {
        snprintf(more, sizeof more, " (and %" PRIu64 " more)", alarm->count - 1);
    } else if (alarm->since_ms.value > 0) {
        snprintf(more, sizeof more, " (for %s)", FIGURE(finding, alarm, since_ms));
    }
    print_line(stdout, "%s: %s%s", alarm->level, alarm->title, more);
    overview_print_part("why:", gv_or_empty(alarm->evidence));
    overview_print_part("who:", gv_or_empty(alarm->culprit));
    overview_print_part("next:", gv_or_empty(alarm->remedy));
}

static bool is_about_state(const struct gv_report_finding *alarm)
{
    const char *kind = alarm->kind;
    /* The line of a worker's state has no room for the nodes that are at fault. */
    bool is_of_worker = strcmp(kind, "worker") == 0 && gv_or_empty(alarm->culprit)[0] == '\0';
    return kind[0] == '\0' || is_of_worker || strncmp(kind, "node", 4) == 0 ||
           strcmp(kind, "version") == 0 || strcmp(kind, "incomplete") == 0;
}

void overview_print_alarms(const struct context *context,
                           const struct gv_report_finding_list *alarms, bool is_brief)
{
    size_t count = 0;
    GV_EACH (alarm, *alarms) {
        if (is_brief && is_about_state(alarm)) {
            continue;
        }
        count += 1;
        if (context->wide || count <= ALARMS_SHOWN) {
            print_alarm(alarm);
        }
    }
    if (!context->wide && count > ALARMS_SHOWN) {
        print_line(stdout, "%zu more findings; -o wide lists all", count - ALARMS_SHOWN);
    }
}

struct headline overview_headline(const struct gv_report_finding_list *alarms, bool is_saturated)
{
    struct headline headline = {.word = "healthy"};
    if (alarms->count > 0 && strcmp(alarms->items[0].level, "notice") != 0) {
        headline.word = is_saturated ? "SATURATED" : "WARNING";
        snprintf(headline.text, sizeof headline.text, "%.790s; ", alarms->items[0].title);
    }
    return headline;
}
