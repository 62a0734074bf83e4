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

struct figure_text figure(const json_t *json, const char *name, enum unit unit)
{
    struct figure_text out = {"-"};
    const json_t *member = json_object_get(json, name);
    double value = json_number_value(member);
    if (!json_is_number(member)) {
        return out;
    }
    const char *mark = json_object_get(json_object_get(json, "estimated"), name) != NULL ? "~" : "";
    if (unit == UNIT_SHARE && value > 0 && value < 0.01) {
        snprintf(out.text, sizeof out.text, "%s<1%%", mark);
    } else if (unit == UNIT_SHARE) {
        snprintf(out.text, sizeof out.text, "%s%.0f%%", mark, 100 * value);
    } else if (unit == UNIT_MS && value >= 1000) {
        snprintf(out.text, sizeof out.text, "%.1fs", value / 1000);
    } else {
        snprintf(out.text, sizeof out.text, value < 10 ? "%s%.2g%s" : "%s%.0f%s", mark, value,
                 unit == UNIT_MS ? "ms" : "");
    }
    return out;
}

void overview_add_figure(struct table *table, const json_t *json, const char *name, enum unit unit)
{
    const json_t *member = json_object_get(json, name);
    table_figure(table, figure(json, name, unit).text,
                 json_is_number(member) ? json_number_value(member) : NAN);
}

uint64_t overview_describe_sessions(const json_t *counts, char text[SESSION_COUNTS_BYTES])
{
    uint64_t running = number_of(counts, "running");
    uint64_t queued = number_of(counts, "queued");
    uint64_t provider = number_of(counts, "provider");
    uint64_t idle = number_of(counts, "idle");
    uint64_t total = running + queued + provider + idle;
    snprintf(text, SESSION_COUNTS_BYTES,
             "%" PRIu64 " session%s: %" PRIu64 " running, %" PRIu64 " queued, %" PRIu64
             " at a provider, %" PRIu64 " idle",
             total, total == 1 ? "" : "s", running, queued, provider, idle);
    return total;
}

const char *address_of(const char *url)
{
    return strncmp(url, "http://", 7) == 0 ? url + 7 : url;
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

static bool is_ready(const json_t *item)
{
    return strcmp(text_of(item, "state"), "ready") == 0;
}

/* ---- models and tenants ---- */

static void add_model(struct table *table, const json_t *group)
{
    const json_t *workers = json_object_get(group, "workers");
    const json_t *traffic = json_object_get(group, "traffic");
    size_t ready_count = 0;
    uint64_t load = 0;
    char ready[48];
    for (size_t i = 0; i < json_array_size(workers); i++) {
        ready_count += is_ready(json_array_get(workers, i));
        load += number_of(json_array_get(workers, i), "in_flight");
    }
    snprintf(ready, sizeof ready, "%zu/%zu", ready_count, json_array_size(workers));
    table_text(table, text_of(group, "model"));
    table_text(table, text_of(group, "pool"));
    table_text(table, ready);
    char needed[48];
    snprintf(needed, sizeof needed, "%s%s", figure(group, "engines_needed", UNIT_AMOUNT).text,
             flag_of(group, "engines_needed_assumed") ? " (assumed)" : "");
    table_text(table, needed);
    table_number(table, load);
    table_number(table, number_of(group, "engine_waiting") + number_of(group, "queued"));
    table_text(table, figure(group, "kv_usage", UNIT_SHARE).text);
    table_text(table, figure(traffic, "requests_per_s", UNIT_AMOUNT).text);
    table_text(table, figure(traffic, "first_token_p50_ms", UNIT_MS).text);
    table_text(table, figure(traffic, "first_token_p95_ms", UNIT_MS).text);
    table_text(table, figure(traffic, "between_tokens_p50_ms", UNIT_MS).text);
}

void overview_print_models(const struct context *context, const json_t *overview)
{
    static const char *const names[] = {"MODEL", "POOL",   "#READY", "#NEEDED", "#LOAD", "#QUEUE",
                                        "#KV",   "#REQ/s", "#TTFT",  "#P95",    "#ITL",  NULL};
    const json_t *groups = json_object_get(overview, "groups");
    size_t count = json_array_size(groups);
    size_t room = context->wide ? count : MODEL_ROWS;
    if (count > room) {
        print_line(stdout, "%zu of %zu models follow; -o wide lists all", room, count);
    }
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < 2 * count && room > 0; i++) {
        const json_t *group = json_array_get(groups, i < count ? i : i - count);
        if ((json_object_get(group, "saturation") != NULL) == (i < count)) {
            add_model(&table, group);
            room -= 1;
        }
    }
    overview_print_table(context, &table);
}

void overview_print_capacity(const struct context *context, const json_t *overview)
{
    const json_t *groups = json_object_get(overview, "groups");
    size_t room = context->wide ? SIZE_MAX : MODEL_ROWS;
    for (size_t i = 0; i < json_array_size(groups) && room > 0; i++) {
        const json_t *group = json_array_get(groups, i);
        if (number_of(group, "active_sessions") > 0) {
            print_line(stdout,
                       "sessions: %s::%s has about %" PRIu64 ", and its engines carry %" PRIu64
                       " like them",
                       text_of(group, "pool"), text_of(group, "model"),
                       number_of(group, "active_sessions"), number_of(group, "carried_sessions"));
            room -= 1;
        }
    }
}

static bool wastes_prefill(const json_t *overview, const char *tenant)
{
    size_t at;
    json_t *sender;
    json_array_foreach(json_object_get(json_object_get(overview, "prefill"), "senders"), at, sender)
    {
        if (flag_of(sender, "is_wasteful") && strcmp(text_of(sender, "tenant"), tenant) == 0) {
            return true;
        }
    }
    return false;
}

void overview_print_tenants(const struct context *context, const json_t *overview)
{
    static const char *const names[] = {"HEAVIEST TENANT", "#TOKENS/min", "#LIMIT", "#REQUESTS",
                                        "#LIMITED",        "NOTE",        NULL};
    const json_t *tenants = json_object_get(overview, "tenants");
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(tenants) && (context->wide || i < TENANT_ROWS); i++) {
        const json_t *tenant = json_array_get(tenants, i);
        table_text(&table, text_of(tenant, "name"));
        table_number(&table, number_of(tenant, "tokens_per_min"));
        table_text(&table, figure(tenant, "token_limit", UNIT_AMOUNT).text);
        table_number(&table, number_of(tenant, "requests"));
        table_number(&table, number_of(tenant, "limited"));
        table_text(&table,
                   wastes_prefill(overview, text_of(tenant, "name")) ? "wastes prefill" : "");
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

/* State and reason, without the addresses by which like reasons differ. A new reference. */
static json_t *kind_of(const json_t *item)
{
    char reason[REASON_BYTES];
    size_t used = 0;
    for (const char *word = text_of(item, "reason"); word[0] != '\0';) {
        size_t len = strcspn(word, " ");
        len += word[len] == ' ';
        if (!is_address(word, len, text_of(item, "url")) && used + len < sizeof reason) {
            memcpy(reason + used, word, len);
            used += len;
        }
        word += len;
    }
    reason[used] = '\0';
    return json_sprintf("%s %s", text_of(item, "state"), reason);
}

/* `faults` has an array of items for each kind. */
static void add_faults(json_t *faults, const json_t *items)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        json_t *kind = is_ready(item) ? NULL : kind_of(item);
        const char *key = json_string_value(kind);
        if (key != NULL && json_object_get(faults, key) == NULL) {
            json_object_set_new(faults, key, json_array());
        }
        json_array_append(json_object_get(faults, key), item);
        json_decref(kind);
    }
}

static void print_fault(const json_t *items, const char *noun, const char *name_member)
{
    const json_t *first = json_array_get(items, 0);
    const char *state = text_of(first, "state");
    const char *reason = text_of(first, "reason");
    size_t count = json_array_size(items);
    json_t *names = json_array();
    uint64_t oldest_ms = 0;
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(items, i);
        uint64_t age_ms = number_of(item, "since_ms");
        oldest_ms = age_ms > oldest_ms ? age_ms : oldest_ms;
        json_array_append_new(names, json_string(address_of(text_of(item, name_member))));
    }
    char age[AGE_TEXT_BYTES] = "";
    if (oldest_ms > 0) {
        age_text(oldest_ms / 1000, age);
    }
    print_line(stdout, "%zu %s%s %s%s%s (%s)%s%s", count, noun, count == 1 ? "" : "s",
               strcmp(state, "not_ready") == 0 ? "not ready" : state,
               oldest_ms == 0 ? ""
               : count == 1   ? " for "
                              : " for up to ",
               age, gv_json_join(names, EXAMPLES).text, reason[0] != '\0' ? ": " : "", reason);
    json_decref(names);
}

/* The largest first. `faults` is moved. */
static void print_faults(const struct context *context, json_t *faults, const char *noun,
                         const char *name_member)
{
    for (size_t line_count = 0;
         json_object_size(faults) > 0 && (context->wide || line_count < FAULT_LINES);
         line_count++) {
        const char *largest = NULL;
        size_t most = 0;
        const char *key;
        json_t *items;
        json_object_foreach(faults, key, items)
        {
            if (largest == NULL || json_array_size(items) > most) {
                largest = key;
                most = json_array_size(items);
            }
        }
        print_fault(json_object_get(faults, largest), noun, name_member);
        json_object_del(faults, largest);
    }
    if (json_object_size(faults) > 0) {
        print_line(stdout, "%ss have %zu more kinds of fault; -o wide lists all", noun,
                   json_object_size(faults));
    }
    json_decref(faults);
}

void overview_print_faults(const struct context *context, const json_t *overview)
{
    const json_t *groups = json_object_get(overview, "groups");
    json_t *nodes = json_object();
    json_t *workers = json_object();
    add_faults(nodes, json_object_get(overview, "nodes"));
    for (size_t i = 0; i < json_array_size(groups); i++) {
        add_faults(workers, json_object_get(json_array_get(groups, i), "workers"));
    }
    print_faults(context, nodes, "node", "name");
    print_faults(context, workers, "worker", "url");
}

/* ---- events and verdicts ---- */

void overview_list_events(struct table *table, const json_t *events, size_t count_max)
{
    static const char *const names[] = {"#AGE", "LEVEL", "#COUNT", ">EVENT", NULL};
    table_init(table, names);
    for (size_t i = 0; i < json_array_size(events) && i < count_max; i++) {
        const json_t *event = json_array_get(events, i);
        table_age(table, number_of(event, "age_ms") / 1000);
        table_text(table, text_of(event, "level"));
        table_number(table, number_of(event, "count"));
        table_text(table, text_of(event, "text"));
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

static void print_alarm(const json_t *alarm)
{
    static const char *const parts[][2] = {
        {"why:", "evidence"}, {"who:", "culprit"}, {"next:", "remedy"}};
    char more[64] = "";
    if (number_of(alarm, "count") > 1) {
        snprintf(more, sizeof more, " (and %" PRIu64 " more)", number_of(alarm, "count") - 1);
    } else if (number_of(alarm, "since_ms") > 0) {
        char age[AGE_TEXT_BYTES];
        age_text(number_of(alarm, "since_ms") / 1000, age);
        snprintf(more, sizeof more, " (for %s)", age);
    }
    print_line(stdout, "%s: %s%s", text_of(alarm, "level"), text_of(alarm, "title"), more);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        overview_print_part(parts[i][0], text_of(alarm, parts[i][1]));
    }
}

static bool is_about_state(const json_t *alarm)
{
    const char *kind = text_of(alarm, "kind");
    /* The line of a worker's state has no room for the nodes that are at fault. */
    bool is_of_worker = strcmp(kind, "worker") == 0 && text_of(alarm, "culprit")[0] == '\0';
    return kind[0] == '\0' || is_of_worker || strncmp(kind, "node", 4) == 0 ||
           strcmp(kind, "version") == 0 || strcmp(kind, "incomplete") == 0;
}

void overview_print_alarms(const struct context *context, const json_t *alarms, bool is_brief)
{
    size_t count = 0;
    size_t at;
    json_t *alarm;
    json_array_foreach(alarms, at, alarm)
    {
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

struct headline overview_headline(const json_t *overview)
{
    const json_t *worst = json_array_get(json_object_get(overview, "alarms"), 0);
    struct headline headline = {.word = "healthy"};
    if (worst != NULL && strcmp(text_of(worst, "level"), "notice") != 0) {
        headline.word = flag_of(overview, "saturated") ? "SATURATED" : "WARNING";
        snprintf(headline.text, sizeof headline.text, "%.790s; ", text_of(worst, "title"));
    }
    return headline;
}
