/*
 * vinectl - inspects a grapevine cluster through any of its nodes.
 *
 * main.c parses the flags, command_table.c lists the commands, and each command is a file in
 * commands/. Data goes to stdout, messages to stderr. The last line of a table is a verdict, and
 * the exit code is 0 only if that is good (vinectl.h lists the others).
 */
#include "vinectl/command_flags.h"
#include "vinectl/help.h"
#include "vinectl/request.h"
#include "vinectl/terminal.h"
#include "vinectl/visible.h"
#include "vinectl/watch.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/config/components.h"
#include "grapevine/config/variable.h"
#include "grapevine/http/uri.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

/* Limit of administration: Seconds of the --timeout or --interval of vinectl. Beyond: The command
 * is refused. */
#define SECONDS_MAX 86400

GV_PRINTF(1, 2) static enum outcome usage(const char *format, ...)
{
    va_list args;
    char what[400];
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    print_error("%s; see vinectl --help", what);
    return OUTCOME_USAGE;
}

/* `kind` is "command" or "flag". */
static enum outcome refuse_unknown(const char *kind, const char *word)
{
    char nearest[HELP_WORD_BYTES];
    if (!help_find_nearest(word, nearest)) {
        return usage("there is no %s '%s'", kind, word);
    }
    print_error("there is no %s '%s'; did you mean %s?", kind, word, nearest);
    return OUTCOME_USAGE;
}

/* A flag with a value, and where to store that. */
struct flag {
    const char *name;
    const char **value;
};

struct values {
    const char *endpoint;
    const char *key_file;
    const char *timeout;
    const char *output;
    const char *path;
    const char *routing_key;
    const char *target;
    const char *priority;
    const char *slo_ttft_ms;
    const char *dp_rank;
    const char *tenant;
    const char *after;
    const char *until;
    const char *nodes;
    const char *keyring;
    const char *ca;
    const char *cert;
    const char *key;
    const char *tls_name;
    const char *interval;
    const char *color;
    const char *width;
    const char *filter; /* the one that was read last */
    const char *sort;
    const char *limit;
    char url[GV_URI_BYTES_MAX]; /* `endpoint` with scheme and port */
    json_t *given;              /* owned; the long names of the flags, as keys */
};

static void note_given(struct values *values, const char *arg)
{
    const char *name = strcmp(arg, "-w") == 0 ? "--watch" : arg;
    json_object_setn_new(values->given, name, strcspn(name, "="), json_true());
}

/* If argv[*at] is a flag with a value, store the value and return 1. 0: it is not; -1: the value is
 * missing. */
static int take_value(struct values *values, int argc, char **argv, int *at)
{
    const struct flag flags[] = {{"--endpoint", &values->endpoint},
                                 {"--api-key-file", &values->key_file},
                                 {"--timeout", &values->timeout},
                                 {"--output", &values->output},
                                 {"-o", &values->output},
                                 {"--interval", &values->interval},
                                 {"--color", &values->color},
                                 {"--width", &values->width},
                                 {"--filter", &values->filter},
                                 {"--sort", &values->sort},
                                 {"--limit", &values->limit},
                                 {"--request-path", &values->path},
                                 {"--routing-key", &values->routing_key},
                                 {"--target-worker", &values->target},
                                 {"--priority", &values->priority},
                                 {"--slo-ttft-ms", &values->slo_ttft_ms},
                                 {"--dp-rank", &values->dp_rank},
                                 {"--tenant", &values->tenant},
                                 {"--after", &values->after},
                                 {"--mesh-keyring", &values->keyring},
                                 {"--for", &values->until},
                                 {"--nodes", &values->nodes},
                                 {"--cacert", &values->ca},
                                 {"--cert", &values->cert},
                                 {"--key", &values->key},
                                 {"--tls-name", &values->tls_name}};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        size_t len = strlen(flags[i].name);
        if (strcmp(argv[*at], flags[i].name) == 0) {
            if (*at + 1 >= argc) {
                return -1;
            }
            *at += 1;
            *flags[i].value = argv[*at];
            return 1;
        }
        if (strncmp(argv[*at], flags[i].name, len) == 0 && argv[*at][len] == '=') {
            *flags[i].value = argv[*at] + len + 1;
            return 1;
        }
    }
    return 0;
}

static enum outcome apply_wait(const struct values *values, const char *command,
                               struct context *context)
{
    char *end = NULL;
    unsigned long count = strtoul(values->nodes, &end, 10);
    if (end == values->nodes || *end != '\0' || count < 1 || count > 2048) {
        return usage("--nodes '%s' is not a number from 1 to 2048", values->nodes);
    }
    bool waits = strcmp(command, "wait") == 0;
    if (waits && (values->until == NULL || (strcmp(values->until, "converged") != 0 &&
                                            strcmp(values->until, "ready") != 0))) {
        return usage("wait needs --for converged or --for ready");
    }
    context->node_count = count;
    context->until = values->until;
    return OUTCOME_OK;
}

/* An endpoint without a scheme is HOST:PORT, HOST or :PORT. */
static enum outcome apply_endpoint(struct values *values, struct context *context)
{
    const char *text = values->endpoint;
    const char *colon = strrchr(text, ':');
    bool has_scheme = strstr(text, "://") != NULL;
    bool needs_port = !has_scheme && (colon == NULL || strchr(colon, ']') != NULL);
    int len =
        snprintf(values->url, sizeof values->url, "%s%s%s%s", has_scheme ? "" : "http://",
                 text[0] == ':' ? "127.0.0.1" : "", text, needs_port ? ":" REQUEST_USUAL_PORT : "");
    struct gv_uri uri;
    /* Only URLs of workers may name a rank. A number alone is more likely a port than a host. */
    if ((size_t)len >= sizeof values->url || (needs_port && strchr(text, '/') != NULL) ||
        text[strspn(text, "0123456789")] == '\0' ||
        gv_uri_parse(gv_slice_text(values->url), &uri) != GV_OK || uri.dp_rank >= 0) {
        return usage("--endpoint '%.200s' is not HOST:PORT, http://HOST:PORT or https://HOST:PORT",
                     text);
    }
    context->endpoint = values->url;
    return OUTCOME_OK;
}

/* false: a message was printed. */
static bool read_seconds(const char *flag, const char *text, uint64_t *ms)
{
    char *end = NULL;
    double seconds = strtod(text, &end);
    if (end == text || *end != '\0' || !(seconds >= 0.1 && seconds <= SECONDS_MAX)) {
        (void)usage("%s '%s' is not a number of seconds from 0.1 to %d", flag, text, SECONDS_MAX);
        return false;
    }
    *ms = (uint64_t)(seconds * 1000);
    return true;
}

static enum outcome apply_terminal(const struct values *values, const struct context *context)
{
    struct terminal_options options = {.color = values->color,
                                       .has_width = context->wide || values->width != NULL};
    if (strcmp(options.color, "auto") != 0 && strcmp(options.color, "always") != 0 &&
        strcmp(options.color, "never") != 0) {
        return usage("--color '%s' is not auto, always or never", options.color);
    }
    if (values->width != NULL) {
        char *end = NULL;
        options.width = strtoul(values->width, &end, 10);
        if (*end != '\0' || options.width < 20 || options.width > 10000) {
            return usage("--width '%s' is not a number from 20 to 10000", values->width);
        }
    }
    terminal_init(options);
    return OUTCOME_OK;
}

static enum outcome apply_selection(const struct values *values, struct selection *selection)
{
    uint64_t limit = 0;
    if (values->limit != NULL && !gv_slice_to_u64(gv_slice_text(values->limit), &limit)) {
        return usage("--limit '%s' is not a number of rows, or 0 for all", values->limit);
    }
    selection->sort = values->sort;
    selection->limit = values->limit != NULL && limit == 0 ? SIZE_MAX : (size_t)limit;
    return OUTCOME_OK;
}

static enum outcome apply(struct values *values, struct context *context)
{
    if (!read_seconds("--timeout", values->timeout, &context->timeout_ms) ||
        !read_seconds("--interval", values->interval, &context->interval_ms)) {
        return OUTCOME_USAGE;
    }
    context->wide = strcasecmp(values->output, "wide") == 0;
    if (strcasecmp(values->output, "json") != 0 && strcasecmp(values->output, "table") != 0 &&
        !context->wide) {
        return usage("--output '%s' is not table, wide or json", values->output);
    }
    context->json = strcasecmp(values->output, "json") == 0;
    context->path = values->path;
    context->keyring = values->keyring;
    context->routing_key = values->routing_key;
    context->target = values->target;
    context->priority = values->priority;
    context->slo_ttft_ms = values->slo_ttft_ms;
    context->dp_rank = values->dp_rank;
    context->tenant = values->tenant;
    context->after = values->after;
    context->ca = values->ca;
    context->cert = values->cert;
    context->key = values->key;
    context->tls_name =
        values->tls_name != NULL && values->tls_name[0] != '\0' ? values->tls_name : NULL;
    if (apply_endpoint(values, context) != OUTCOME_OK ||
        apply_terminal(values, context) != OUTCOME_OK) {
        return OUTCOME_USAGE;
    }
    if ((values->cert == NULL) != (values->key == NULL)) {
        return usage("--cert and --key go together");
    }
    if (values->key_file != NULL && values->key_file[0] != '\0') {
        context->api_key = read_key(values->key_file);
        if (context->api_key == NULL) {
            return OUTCOME_USAGE;
        }
    }
    return OUTCOME_OK;
}

/* Is there such a command, and does it act on all its words and flags? */
static enum outcome check(const struct values *values, const struct context *context,
                          const char *name)
{
    const struct command *command = command_of(name);
    if (command == NULL) {
        return refuse_unknown("command", name);
    }
    if (context->arg_count > 0 && !command->takes_words) {
        return usage("%s takes no argument: '%s'", name, context->args[0]);
    }
    bool takes_all = true;
    for (void *at = json_object_iter(values->given); at != NULL;
         at = json_object_iter_next(values->given, at)) {
        takes_all &= command_takes_flag(name, context, json_object_iter_key(at));
    }
    if (!takes_all) {
        return OUTCOME_USAGE;
    }
    if (json_object_get(values->given, "--interval") != NULL && !context->watch &&
        command->run != top_command) {
        return usage("--interval is the time between the runs of --watch; add that flag");
    }
    return OUTCOME_OK;
}

static enum outcome run(const struct context *context, const struct command *command)
{
    bool is_live = command->run == top_command && terminal_is_screen() && !context->json;
    if (!context->watch && !is_live) {
        return command->run(context);
    }
    print_json_in_one_line();
    return watch_command(context, command->run);
}

#define SETTINGS_MAX 7 /* calls of setting() */

/* The value of a variable, read as a router reads it; it lasts until the program ends. */
static const char *setting(const char *variable, const char *otherwise)
{
    static char values[SETTINGS_MAX][PATH_MAX];
    static size_t count;
    const char *given = getenv(variable);
    struct gv_slice value = gv_variable_unquote(gv_slice_text(given != NULL ? given : ""));
    if (value.len == 0) {
        return otherwise;
    }
    GV_ASSERT(count < SETTINGS_MAX);
    char *copy = values[count++];
    return gv_slice_copy_text(value, copy, PATH_MAX) ? copy : given;
}

/* Flags without a value. */
static bool take_switch(const char *arg, struct context *context)
{
    if (strcmp(arg, "--deep") == 0) {
        context->deep = true;
    } else if (strcmp(arg, "--gone") == 0) {
        context->gone = true;
    } else if (strcmp(arg, "--one-node") == 0) {
        context->one_node = true;
    } else if (strcmp(arg, "--all-nodes") == 0) {
        context->one_node = false;
        context->all_nodes = true;
    } else if (strcmp(arg, "--watch") == 0 || strcmp(arg, "-w") == 0) {
        context->watch = true;
    } else if (strcmp(arg, "--force") == 0) {
        context->force = true;
    } else if (strcmp(arg, "--revoke") == 0) {
        context->revoke = true;
    } else if (strcmp(arg, "--no-wait") == 0) {
        context->no_wait = true;
    } else if (strcmp(arg, "--no-headers") == 0) {
        context->headers = false;
    } else {
        return false;
    }
    return true;
}

static bool is_demo(const char *command)
{
    return command != NULL && strcmp(command, "demo") == 0;
}

/* What the command line asks for with -h, --help and --help=TOPIC. */
struct help_flags {
    const char *first; /* the first -h or --help; NULL: none */
    const char *topic; /* of --help=TOPIC; NULL: none */
};

static bool take_help(const char *arg, struct help_flags *help)
{
    if (strcmp(arg, "--help") == 0 || strcmp(arg, "-h") == 0) {
        help->first = help->first != NULL ? help->first : arg;
    } else if (strncmp(arg, "--help=", strlen("--help=")) == 0) {
        help->topic = arg + strlen("--help=");
    } else {
        return false;
    }
    return true;
}

static enum outcome print_help(struct help_flags help, const struct context *context,
                               const char *command)
{
    if (command != NULL && strcmp(command, "help") == 0) {
        command = context->arg_count > 0 ? context->args[0] : NULL;
    }
    const char *topic = help.topic != NULL ? help.topic : command;
    if (topic != NULL) {
        return help_topic(stdout, topic) ? OUTCOME_OK : OUTCOME_USAGE;
    }
    if (help.first != NULL && strcmp(help.first, "--help") == 0) {
        help_all(stdout);
    } else {
        help_brief(stdout);
    }
    return OUTCOME_OK;
}

/* Run the command, or print help, once the command line is parsed. */
static enum outcome carry_out(struct values *values, struct context *context, const char *command,
                              struct help_flags help)
{
    if (help.first != NULL || help.topic != NULL ||
        (command != NULL && strcmp(command, "help") == 0)) {
        return print_help(help, context, command);
    }
    if (command == NULL) {
        help_brief(stderr);
        return OUTCOME_USAGE;
    }
    if (values->timeout == NULL) {
        bool is_slow = strcmp(command, "wait") == 0 || strcmp(command, "reload") == 0 ||
                       strcmp(command, "doctor") == 0;
        bool moves_worker = strcmp(command, "workers") == 0 && context->arg_count > 0;
        values->timeout = moves_worker ? "600" : is_slow ? "60" : "5";
    }
    if (is_demo(command)) {
        /* Variables that were set for a real cluster must not keep the demo from running. */
        values->key_file = values->cert = values->key = NULL;
    }
    enum outcome outcome = check(values, context, command);
    if (outcome == OUTCOME_OK) {
        outcome = apply(values, context);
    }
    if (outcome == OUTCOME_OK) {
        outcome = apply_wait(values, command, context);
    }
    if (outcome == OUTCOME_OK) {
        outcome = apply_selection(values, &context->selection);
    }
    if (outcome == OUTCOME_OK) {
        outcome = run(context, command_of(command));
    }
    free(context->api_key);
    return outcome;
}

static enum outcome parse_and_run(struct values *values, int argc, char **argv)
{
    struct context context = {.headers = true, .args = argv};
    const char *command = NULL;
    struct help_flags help = {0};
    for (int at = 1; at < argc; at++) {
        const char *arg = argv[at];
        if (strcmp(arg, "--") == 0 && is_demo(command)) {
            context.node_options = argv + at + 1;
            context.node_option_count = (size_t)(argc - at - 1);
            break;
        }
        int taken = take_value(values, argc, argv, &at);
        if (taken < 0) {
            return usage("%s needs a value", arg);
        }
        if (values->filter != NULL) {
            if (context.selection.filter_count == SELECTION_FILTERS_MAX) {
                return usage("--filter may be given %d times", SELECTION_FILTERS_MAX);
            }
            context.selection.filters[context.selection.filter_count++] = values->filter;
            values->filter = NULL;
        }
        if (taken > 0 || take_switch(arg, &context)) {
            note_given(values, arg);
            continue;
        }
        if (take_help(arg, &help)) {
            continue;
        }
        bool lists_components = strcmp(arg, "--version-verbose") == 0;
        if (lists_components || strcmp(arg, "--version") == 0) {
            printf("vinectl " GV_VERSION "\n%s", lists_components ? gv_components_text() : "");
            return OUTCOME_OK;
        }
        if (arg[0] == '-' && arg[1] != '\0') {
            return refuse_unknown("flag", arg);
        } else if (command == NULL) {
            command = arg;
        } else {
            context.args[context.arg_count++] = argv[at]; /* args is argv; overwrites parsed ones */
        }
    }
    return carry_out(values, &context, command, help);
}

int main(int argc, char **argv)
{
    struct values values = {
        .endpoint = setting("GRAPEVINE_ENDPOINT", "127.0.0.1"),
        .key_file = setting("VINECTL_API_KEY_FILE", setting("GRAPEVINE_API_KEY_FILE", NULL)),
        .ca = setting("GRAPEVINE_CACERT", NULL),
        .cert = setting("GRAPEVINE_CERT", NULL),
        .key = setting("GRAPEVINE_KEY", NULL),
        .tls_name = setting("VINECTL_TLS_NAME", NULL),
        .output = "table",
        .interval = "2",
        .color = "auto",
        .nodes = "1",
        .given = json_object()};
    gv_log_set_level(GV_LOG_ERROR);
    gv_report_memory_init(scratch);
    enum outcome outcome = parse_and_run(&values, argc, argv);
    scratch_clear();
    json_decref(values.given);
    return (int)outcome;
}
