/*
 * agent_options.c - see agent_options.h.
 */
#include "agent_options.h"
#include "common/flags.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define LIST_BYTES  512
#define WEIGHT_MAX  1000
#define BEGIN_MAX_S 1000000
#define SET_LIMIT_S 86400 /* for a fixed set of sessions, unless --seconds is given */

void agent_flags_choose_load(struct agent_flags *flags, struct lab_options *options)
{
    if (strcmp(flags->name, AGENTS_DRAWN) == 0) {
        lab_agents_draw(options->trace.seed, options);
    } else if (!lab_agents_named(flags->name, options)) {
        if (flags->library.count == 0 &&
            !sessions_read(&flags->library, flags->name, flags->half)) {
            flags_refuse("--agents takes an agentic trace or a name; not: %s", flags->name);
        }
        lab_agents_of_trace(&flags->library, options);
        options->agents.name = flags->name;
        options->look_ms = LAB_LOOK_QUICK_MS;
    }
    options->sweep_ms = LAB_SWEEP_QUICK_MS;
}

/* Read the number behind `mark` if the text goes on with that. False: it is out of range. */
static bool take_number(const char **text, const char *mark, uint32_t max, uint32_t *number)
{
    char *end;
    if (strncmp(*text, mark, strlen(mark)) != 0) {
        return true;
    }
    const char *digits = *text + strlen(mark);
    unsigned long value = strtoul(digits, &end, 10);
    *text = end;
    *number = (uint32_t)value;
    return *digits >= '0' && *digits <= '9' && value <= max;
}

/* Read ":CLASS" if the text goes on with that. An unknown name stays in the text. */
static void take_class(const char **text, struct lab_tenant *tenant)
{
    for (enum gv_priority priority = 0; priority < GV_PRIORITY_COUNT; priority++) {
        const char *name = gv_priority_name(priority);
        if (**text == ':' && strncmp(*text + 1, name, strlen(name)) == 0) {
            tenant->class_offset = (int32_t)priority - GV_PRIORITY_DEFAULT;
            *text += 1 + strlen(name);
            return;
        }
    }
}

bool lab_tenant_parse(const char *text, struct lab_tenant *tenant)
{
    uint32_t first = LAB_NONE;
    *tenant = (struct lab_tenant){.users = 1};
    bool good = take_number(&text, "", WEIGHT_MAX, &tenant->weight) &&
                take_number(&text, "x", WEIGHT_MAX, &tenant->users) &&
                take_number(&text, "@", LAB_ROUTERS_MAX - 1, &first);
    uint32_t last = first;
    if (good && first != LAB_NONE) {
        good = take_number(&text, "-", LAB_ROUTERS_MAX - 1, &last) && last >= first;
        tenant->first_router = first;
        tenant->router_count = last - first + 1;
    }
    take_class(&text, tenant);
    good = good && take_number(&text, "+", BEGIN_MAX_S, &tenant->begins_at_s);
    return good && *text == '\0' && tenant->weight > 0 && tenant->users > 0;
}

static void read_tenants(const char *list, struct lab_agents *agents)
{
    char text[LIST_BYTES];
    char *rest = NULL;
    (void)snprintf(text, sizeof text, "%s", list);
    for (char *at = strtok_r(text, ",", &rest); at != NULL; at = strtok_r(NULL, ",", &rest)) {
        if (agents->tenant_count == LAB_TENANTS_MAX ||
            !lab_tenant_parse(at, &agents->tenants[agents->tenant_count++])) {
            flags_refuse("--tenants takes up to %d of "
                         "WEIGHT[xPART][@FIRST[-LAST]][:CLASS][+SECONDS]; not: %s",
                         LAB_TENANTS_MAX, list);
        }
    }
}

static void read_spread(const char *name, const char *text, struct spread *spread)
{
    if (text != NULL && !spread_parse(text, spread)) {
        flags_refuse("%s takes LOW[-HIGH][~SIGMA], as 300, 100-500 or 300~1; not: %s", name, text);
    }
}

static void apply_resize(struct lab_options *options)
{
    struct lab_fleet *fleet = &options->fleet;
    enum lab_situation situation = options->situation;
    if (fleet->resize_to == 0 && fleet->roll_s <= 0) {
        return;
    }
    if (fleet->roll_s > 0 &&
        (fleet->resize_to > 0 || options->pairs.prefill_engines > 0 || options->engines < 2)) {
        flags_refuse("--roll-s needs two engines, and takes no --resize-to or --prefill-engines");
    }
    fleet->resize_at_s = fleet->resize_at_s > 0 ? fleet->resize_at_s : options->agents.warm_up_s;
    if (fleet->resize_at_s >= options->end_s) {
        flags_refuse("--resize-at-s must be below --seconds, which is %g", options->end_s);
    }
    if (fleet->most > 0 || situation == LAB_WORKER_CHURN || situation == LAB_ROUTER_CHURN ||
        situation == LAB_FRESH_ROUTERS) {
        flags_refuse(
            "--resize-to takes no --fleet, and no --situation that stops engines or routers");
    }
}

/* A fixed set is measured whole, and a tenant that comes later from its first second. */
static void apply_times(const struct agent_flags *flags, struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    if (options->end_s < flags->usual_end_s) {
        agents->ramp_s *= options->end_s / flags->usual_end_s;
        agents->warm_up_s *= options->end_s / flags->usual_end_s;
    }
    uint32_t latest_s = 0;
    for (uint32_t i = 0; i < agents->tenant_count; i++) {
        latest_s =
            agents->tenants[i].begins_at_s > latest_s ? agents->tenants[i].begins_at_s : latest_s;
    }
    agents->warm_up_s = latest_s > 0 ? latest_s : agents->warm_up_s;
    if (agents->sessions > 0) {
        agents->warm_up_s = 0;
        options->end_s = flags->has_end ? options->end_s : SET_LIMIT_S;
    }
    if (latest_s >= options->end_s) {
        flags_refuse("a tenant must begin before --seconds, which is %g", options->end_s);
    }
    if (latest_s > 0 && agents->visitors_per_s > 0) {
        flags_refuse("a tenant that begins later takes no --visitors");
    }
    if (agents->sessions > 0 && (agents->visitors_per_s > 0 || flags->warm_up_s > 0)) {
        flags_refuse("--sessions takes no --visitors and no --warm-up-s");
    }
    agents->warm_up_s = flags->has_warm_up ? flags->warm_up_s : agents->warm_up_s;
    if (agents->warm_up_s >= options->end_s) {
        flags_refuse("--warm-up-s must be below --seconds, which is %g", options->end_s);
    }
    agents->ramp_s = flags->has_ramp ? flags->ramp_s : agents->ramp_s;
}

void agent_flags_apply(const struct agent_flags *flags, struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    struct session_shape *shape = &agents->source.shape;
    read_spread("--first-tokens", flags->first_tokens, &shape->first_tokens);
    read_spread("--growth-tokens", flags->growth_tokens, &shape->growth_tokens);
    read_spread("--answer-tokens", flags->answer_tokens, &shape->answer_tokens);
    read_spread("--pause-s", flags->pause_s, &shape->pause_s);
    read_spread("--turns", flags->turns, &shape->turns);
    if (flags->tenants != NULL) {
        read_tenants(flags->tenants, agents);
    }
    apply_times(flags, options);
    apply_resize(options);
    if (agents->source.library != NULL && shape->shared_tokens > 0) {
        flags_refuse("the sessions of a trace have no --shared-tokens");
    }
    if (shape->shared_tokens >= shape->context_tokens) {
        flags_refuse("--shared-tokens must be below --context-tokens, which is %u",
                     shape->context_tokens);
    }
    if (flags->half != SESSIONS_ALL && agents->source.library == NULL) {
        flags_refuse("--half needs the sessions of a trace");
    }
    if (agents->tries > 0 && agents->patience_s == 0) {
        flags_refuse("--tries needs --patience-s");
    }
    if (agents->adapters > 1 && options->fleet.most > 0) {
        flags_refuse("--fleet takes no --adapters");
    }
    if (options->overflow.after_ms > 0 &&
        (agents->adapters > 1 || options->fleet.most > 0 || options->situation != LAB_CALM ||
         options->knowledge == LAB_TRUTH)) {
        flags_refuse(
            "--overflow-ms takes no --adapters, --fleet, --situation or --knowledge truth");
    }
    if (flags->users != NULL && flags->fill != NULL) {
        flags_refuse("give either --users or --fill");
    }
}

/* The numbers of users to run with. Returns how many. */
static uint32_t read_sizes(const struct agent_flags *flags, const struct lab_options *options,
                           uint32_t users[AGENT_SIZES_MAX])
{
    const char *list = flags->users != NULL ? flags->users : flags->fill;
    double unit = flags->users != NULL ? 1 : lab_agents_that_fit(options);
    uint32_t count = 0;
    if (list == NULL && options->agents.users > 0) {
        users[0] = options->agents.users;
        return 1;
    }
    for (const char *at = list == NULL ? "1" : list; at != NULL; count++) {
        char *end;
        double value = round(strtod(at, &end) * unit);
        if (count == AGENT_SIZES_MAX || (*end != ',' && *end != '\0') ||
            !(value >= 1 && value <= LAB_USERS_MAX)) {
            flags_refuse("--users and --fill take up to %d numbers, for 1 to %d users; not: %s",
                         AGENT_SIZES_MAX, LAB_USERS_MAX, at);
        }
        users[count] = (uint32_t)value;
        at = *end == ',' ? end + 1 : NULL;
    }
    return count;
}

void agent_flags_set_users(const struct agent_flags *flags, struct lab_options *options)
{
    uint32_t users[AGENT_SIZES_MAX];
    if (read_sizes(flags, options, users) != 1) {
        flags_refuse("this comparison takes one number in --users or --fill");
    }
    options->agents.users = users[0];
}

/* Run the load with one number of users, and print the results. False: out of memory. */
static bool run_size(const struct lab_options *options, struct lab_result *results, bool is_first)
{
    bool good = true;
    if (options->fleet.most > 0) {
        good = lab_run_fleets(options, results);
        if (good) {
            lab_print_fleets(options, results);
        }
    } else if (options->overflow.after_ms > 0) {
        good = lab_run_overflows(options, results);
        if (good) {
            lab_print_overflows(options, results);
        }
    } else {
        for (uint32_t i = 0; good && i < options->contender_count; i++) {
            good = lab_run_agents(options, &options->contenders[i], &results[i]);
        }
        if (good) {
            lab_print_agents(options, results, options->contender_count, is_first);
        }
    }
    return good;
}

int agent_flags_run(const struct agent_flags *flags, struct lab_options *options,
                    struct lab_result results[LAB_CONTENDERS_MAX])
{
    uint32_t users[AGENT_SIZES_MAX];
    uint32_t count = read_sizes(flags, options, users);
    bool good = true;
    for (uint32_t size = 0; good && size < count; size++) {
        options->agents.users = users[size];
        good = run_size(options, results, size == 0);
        if (!good) {
            (void)fprintf(stderr, "replay lab: out of memory\n");
        }
    }
    return good ? 0 : 2;
}
