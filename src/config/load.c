/*
 * load.c - parses the command line and the environment, and combines all sources.
 */
#include "config/config_internal.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/components.h"
#include "grapevine/config/variable.h"
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define OUTPUT_BYTES_MAX (4 * 1024 * 1024)

enum command {
    COMMAND_RUN = 0,
    COMMAND_HELP,
    COMMAND_BRIEF_HELP,
    COMMAND_TOPIC, /* --help=TOPIC */
    COMMAND_MARKDOWN,
    COMMAND_VERSION,
    COMMAND_COMPONENTS,
    COMMAND_TEST,
    COMMAND_PRINT
};

/* The command line, with the results of a first pass that must be known before options are set. */
struct command_line {
    int argc;
    char **argv;
    enum command command;
    const char *file;  /* the value of --config; borrowed; NULL: none */
    const char *topic; /* what help is wanted for; borrowed; NULL: nothing in particular */
};

/* ---- flags ---- */

static bool is_flag(const char *arg)
{
    return arg[0] == '-' && arg[1] != '\0' && !(arg[1] >= '0' && arg[1] <= '9');
}

/* Flags that are not options but select what the program does. */
static bool read_command(const char *arg, enum command *command)
{
    static const struct {
        const char *flag;
        enum command command;
    } commands[] = {
        {"--help", COMMAND_HELP},
        {"-h", COMMAND_BRIEF_HELP},
        {"--help-markdown", COMMAND_MARKDOWN},
        {"--version", COMMAND_VERSION},
        {"-V", COMMAND_VERSION},
        {"--version-verbose", COMMAND_COMPONENTS},
        {"--config-test", COMMAND_TEST},
        {"--print-config", COMMAND_PRINT},
    };
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(arg, commands[i].flag) == 0) {
            *command = commands[i].command;
            return true;
        }
    }
    return false;
}

/* The value of --name=value or --name value; NULL when the argument is another flag. `*at` is
 * advanced over a separate value. */
static const char *value_of(const struct command_line *line, int *at, const char *name)
{
    const char *arg = line->argv[*at];
    size_t len = strlen(name);
    if (strncmp(arg, name, len) != 0) {
        return NULL;
    }
    if (arg[len] == '=') {
        return arg + len + 1;
    }
    if (arg[len] != '\0') {
        return NULL;
    }
    if (*at + 1 >= line->argc) {
        return "";
    }
    *at += 1;
    return line->argv[*at];
}

static bool is_help(enum command command)
{
    return command == COMMAND_HELP || command == COMMAND_BRIEF_HELP;
}

/* Take the command at argv[at]. The first --help or --version takes precedence over all others. */
static void take_command(struct command_line *line, int at, enum command command)
{
    if (is_help(line->command) || line->command == COMMAND_VERSION ||
        line->command == COMMAND_COMPONENTS) {
        return;
    }
    line->command = command;
    if (is_help(command) && at + 1 < line->argc && !is_flag(line->argv[at + 1])) {
        line->topic = line->argv[at + 1];
    }
}

static void find_commands(struct gv_loading *loading, struct command_line *line)
{
    const char *topic = NULL;
    for (int i = 1; i < line->argc; i++) {
        enum command command;
        if (read_command(line->argv[i], &command)) {
            take_command(line, i, command);
            continue;
        }
        if (strncmp(line->argv[i], "--help=", strlen("--help=")) == 0) {
            topic = line->argv[i] + strlen("--help=");
            continue;
        }
        const char *compat = value_of(line, &i, "--compat");
        if (compat != NULL) {
            loading->compat_warns = strcmp(compat, "warn") == 0;
            if (!loading->compat_warns && strcmp(compat, "strict") != 0) {
                gv_config_error(loading, "--compat: '%s' is not strict or warn", compat);
            }
            continue;
        }
        const char *file = value_of(line, &i, "--config");
        if (file != NULL) {
            line->file = file;
        }
    }
    /* --help=TOPIC can fail, so it yields to the commands that always succeed. */
    if (topic != NULL && (line->command == COMMAND_RUN || line->command == COMMAND_TEST ||
                          line->command == COMMAND_PRINT)) {
        line->command = COMMAND_TOPIC;
        line->topic = topic;
    }
}

/* Of an --api-key with a blank the second part must not become a key of its own. */
static bool takes_many(const struct gv_option *option)
{
    return option->type == GV_OPTION_LIST ||
           (option->type == GV_OPTION_KEYS &&
            option->offset != offsetof(struct gv_config, api_keys));
}

/* Set an option from the arguments behind its flag. Returns the index of the last one used. */
static int set_following(struct gv_loading *loading, const struct gv_option *option,
                         const struct command_line *line, int at)
{
    const char *flag = line->argv[at];
    if (option->type == GV_OPTION_SWITCH) {
        gv_config_set(loading, option, "true", GV_ORIGIN_FLAG, flag);
        return at;
    }
    if (at + 1 >= line->argc || is_flag(line->argv[at + 1])) {
        gv_config_error(loading, "%s: needs a value", flag);
        return at;
    }
    at += 1;
    if (option->type == GV_OPTION_PREFILLS && at + 1 < line->argc && !is_flag(line->argv[at + 1]) &&
        strstr(line->argv[at + 1], "://") == NULL) {
        char both[1024];
        if ((size_t)snprintf(both, sizeof both, "%s %s", line->argv[at], line->argv[at + 1]) >=
            sizeof both) {
            gv_config_error(loading, "%s: too long", flag);
        } else {
            gv_config_add_item(loading, option, both, GV_ORIGIN_FLAG, flag);
        }
        return at + 1;
    }
    gv_config_set(loading, option, line->argv[at], GV_ORIGIN_FLAG, flag);
    while (takes_many(option) && at + 1 < line->argc && !is_flag(line->argv[at + 1])) {
        at += 1;
        gv_config_set(loading, option, line->argv[at], GV_ORIGIN_FLAG, flag);
    }
    return at;
}

/* Skip the values of an unsupported flag. */
static int skip_values(const struct command_line *line, int at, bool has_value)
{
    while (!has_value && at + 1 < line->argc && !is_flag(line->argv[at + 1])) {
        at += 1;
    }
    return at;
}

/* The value of an unsupported flag; "": it has none. */
static const char *value_at(const struct command_line *line, int at)
{
    const char *equals = strchr(line->argv[at], '=');
    return equals != NULL ? equals + 1 : at + 1 < line->argc ? line->argv[at + 1] : "";
}

static void report_unknown(struct gv_loading *loading, struct gv_slice name)
{
    const char *nearest = gv_option_nearest(name);
    gv_config_error(loading, "--%.*s: no such flag%s%s%s", (int)name.len, (const char *)name.data,
                    nearest == NULL ? "; see --help" : "; did you mean --",
                    nearest == NULL ? "" : nearest, nearest == NULL ? "" : "?");
}

static int read_unsupported(struct gv_loading *loading, const struct command_line *line, int at,
                            struct gv_slice name, bool has_value)
{
    const struct gv_compat *compat = gv_compat_find(name);
    if (compat == NULL) {
        report_unknown(loading, name);
        return skip_values(line, at, has_value);
    }
    char named[GV_OPTION_NAME_BYTES + 2];
    (void)snprintf(named, sizeof named, "--%.*s", (int)name.len, (const char *)name.data);
    gv_compat_take(loading, compat, named,
                   gv_slice_text(compat->is_switch ? "" : value_at(line, at)));
    return compat->is_switch ? at : skip_values(line, at, has_value);
}

static int read_flag(struct gv_loading *loading, const struct command_line *line, int at)
{
    const char *arg = line->argv[at];
    if (strncmp(arg, "--", 2) != 0) {
        gv_config_error(loading, "%s: no such flag; see --help", arg);
        return at;
    }
    const char *equals = strchr(arg, '=');
    size_t len = equals == NULL ? strlen(arg) - 2 : (size_t)(equals - arg) - 2;
    struct gv_slice name = gv_slice_of(arg + 2, len);
    const struct gv_option *option = gv_option_find(name);
    if (option != NULL && equals != NULL) {
        char named[GV_OPTION_NAME_BYTES + 2];
        (void)snprintf(named, sizeof named, "--%.*s", (int)len, arg + 2);
        gv_config_set(loading, option, equals + 1, GV_ORIGIN_FLAG, named);
        return at;
    }
    if (option != NULL) {
        return set_following(loading, option, line, at);
    }
    if (gv_slice_starts_with(name, "no-") && equals == NULL) {
        option = gv_option_find(gv_slice_of(name.data + 3, name.len - 3));
        if (option != NULL && option->type == GV_OPTION_SWITCH) {
            gv_config_set(loading, option, "false", GV_ORIGIN_FLAG, arg);
            return at;
        }
    }
    return read_unsupported(loading, line, at, name, equals != NULL);
}

/* The first argument may be a command of another router: "smg launch --port 1". Returns the index
 * of the first flag. */
static int read_first(struct gv_loading *loading, const struct command_line *line)
{
    const char *first = line->argc > 1 ? line->argv[1] : "";
    if (gv_compat_starts_engines(first)) {
        gv_config_error(loading,
                        "'%s': engines are not started here; start them on their own, and give "
                        "their URLs with --worker-urls",
                        first);
        return line->argc; /* the other flags are those of an engine */
    }
    return gv_compat_is_start(first) ? 2 : 1;
}

static void read_flags(struct gv_loading *loading, const struct command_line *line)
{
    for (int i = read_first(loading, line); i < line->argc; i++) {
        enum command ignored;
        if (read_command(line->argv[i], &ignored) || value_of(line, &i, "--compat") != NULL ||
            value_of(line, &i, "--config") != NULL) {
            continue;
        }
        if (is_flag(line->argv[i])) {
            i = read_flag(loading, line, i);
        } else {
            gv_config_error(loading, "'%s': a value without a flag", line->argv[i]);
        }
    }
}

/* ---- environment ---- */

/* SMG and vllm-router protect themselves by these variables. Somebody who replaces one of them must
 * not get an open node without a word. */
static void read_foreign_variables(struct gv_loading *loading, char **environment)
{
    static const char client_keys[] = "API_KEY_VALIDATION_URLS";
    static const char *const unread[] = {"JWT_ISSUER", client_keys};
    static const char keys[] = "CONTROL_PLANE_API_KEYS";
    const char *value = gv_config_variable(environment, keys);
    if (value != NULL && value[0] != '\0' &&
        gv_config_variable(environment, "GRAPEVINE_CONTROL_PLANE_API_KEYS") == NULL) {
        gv_config_set(loading, gv_option_find(gv_slice_text("control-plane-api-keys")), value,
                      GV_ORIGIN_ENVIRONMENT, keys);
    }
    for (size_t i = 0; i < sizeof unread / sizeof unread[0]; i++) {
        value = gv_config_variable(environment, unread[i]);
        if (value != NULL && value[0] != '\0') {
            loading->lost_keys = unread[i] == client_keys ? client_keys : loading->lost_keys;
            gv_config_notice(loading,
                             "WARNING: %s is set but has no effect: use --api-key-file for clients "
                             "and --control-plane-api-keys-file for operators",
                             unread[i]);
        }
    }
}

static void read_environment(struct gv_loading *loading, char **environment)
{
    gv_config_check_variables(loading, environment);
    read_foreign_variables(loading, environment);
    gv_compat_take_variables(loading, environment);
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        char name[GV_OPTION_NAME_BYTES];
        gv_option_variable(&table[i], name);
        const char *value = gv_config_variable(environment, name);
        if (value == NULL || (gv_variable_unquote(gv_slice_text(value)).len == 0 &&
                              !gv_option_needs_value(&table[i]))) {
            continue; /* an empty variable counts as unset, except for access restrictions */
        }
        if (table[i].type == GV_OPTION_PORT && strstr(value, "://") != NULL) {
            /* Kubernetes sets GRAPEVINE_PORT=tcp://... for a service named grapevine. */
            gv_config_notice(loading, "%s='%s' is a service link, not a port; ignored", name,
                             value);
            continue;
        }
        gv_config_set(loading, &table[i], value, GV_ORIGIN_ENVIRONMENT, name);
    }
}

/* ---- loading ---- */

/* A warning is not enough where a node that was meant to need keys would serve everybody. */
static void refuse_lost_keys(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    if (loading->lost_keys != NULL && config->api_keys.count + config->tenant_api_keys.count == 0) {
        gv_config_error(loading,
                        "%s gives no key, so the node would serve everybody; give the keys with "
                        "--api-key-file, or remove it if the node is to be open",
                        loading->lost_keys);
    }
}

static enum gv_config_outcome finish(struct gv_loading *loading, const struct command_line *line)
{
    if (loading->is_bad) {
        gv_config_notice(loading, "see grapevine --help");
        return GV_CONFIG_BAD;
    }
    if (line->command == COMMAND_TEST) {
        return GV_CONFIG_TEST;
    }
    if (line->command == COMMAND_PRINT) {
        gv_config_print_yaml(loading, loading->out);
        return GV_CONFIG_DONE;
    }
    return GV_CONFIG_RUN;
}

/* The path of the configuration file; empty: there is none. */
static struct gv_slice find_file(const struct command_line *line, char **environment)
{
    const char *value = gv_config_variable(environment, "GRAPEVINE_CONFIG");
    return line->file != NULL ? gv_slice_text(line->file)
                              : gv_variable_unquote(gv_slice_text(value != NULL ? value : ""));
}

/* A node starts with a file that sets nothing, and the installed file has only comments. But a
 * blank one is what a full disk or a failed template leaves. Called before other sources are read.
 */
static void test_file_has_options(struct gv_loading *loading, bool is_blank)
{
    const char *path = loading->config->config_file;
    bool has_options = false;
    for (size_t i = 0; i < GV_OPTION_MAX; i++) {
        has_options = has_options || loading->origins[i] == GV_ORIGIN_FILE;
    }
    if (is_blank) {
        gv_config_error(loading, "%s: the file is empty; if that is meant, write a comment in it",
                        path);
    } else if (!has_options && !loading->is_bad) {
        gv_config_notice(loading, "WARNING: %s sets no option", path);
    }
}

static enum gv_config_outcome print_help(struct gv_loading *loading,
                                         const struct command_line *line)
{
    if (line->topic != NULL) {
        return gv_config_print_topic(loading, line->topic) ? GV_CONFIG_DONE : GV_CONFIG_BAD;
    }
    enum gv_err err = line->command == COMMAND_HELP ? gv_config_print_help(loading->out)
                                                    : gv_config_print_brief_help(loading->out);
    return err == GV_OK ? GV_CONFIG_DONE : GV_CONFIG_BAD;
}

static enum gv_config_outcome load(struct gv_loading *loading, struct command_line *line,
                                   char **environment)
{
    enum gv_err err = GV_OK;
    find_commands(loading, line);
    switch (line->command) {
    case COMMAND_HELP:
    case COMMAND_BRIEF_HELP:
    case COMMAND_TOPIC:
        return print_help(loading, line);
    case COMMAND_MARKDOWN:
        gv_config_print_markdown(loading->out);
        return GV_CONFIG_DONE;
    case COMMAND_VERSION:
    case COMMAND_COMPONENTS:
        err = gv_buf_append_text(loading->out, "grapevine " GV_VERSION "\n");
        if (err == GV_OK && line->command == COMMAND_COMPONENTS) {
            err = gv_buf_append_text(loading->out, gv_components_text());
        }
        return err == GV_OK ? GV_CONFIG_DONE : GV_CONFIG_BAD;
    case COMMAND_RUN:
    case COMMAND_TEST:
    case COMMAND_PRINT:
        break;
    }
    if (gv_config_set_defaults(loading) != GV_OK) {
        return GV_CONFIG_BAD;
    }
    struct gv_slice path = find_file(line, environment);
    if (path.len > 0) {
        char *copy = gv_mem_new(GV_MEM_GENERAL, path.len + 1);
        if (copy == NULL) {
            gv_config_error(loading, "out of memory");
            return GV_CONFIG_BAD;
        }
        memcpy(copy, path.data, path.len);
        gv_mem_free(GV_MEM_GENERAL, loading->config->config_file);
        loading->config->config_file = copy;
        bool is_blank = gv_config_read_file(loading, copy);
        if (line->command == COMMAND_TEST) {
            test_file_has_options(loading, is_blank);
        }
    } else if (line->file != NULL) {
        gv_config_error(loading, "--config: needs a path");
    }
    read_environment(loading, environment);
    read_flags(loading, line);
    gv_config_check_placeholders(loading);
    if (!loading->is_bad) {
        gv_config_check(loading);
        refuse_lost_keys(loading);
    }
    return finish(loading, line);
}

enum gv_config_outcome gv_config_load_into(int argc, char **argv, char **environment,
                                           struct gv_config *config, struct gv_buf *out,
                                           struct gv_buf *err)
{
    memset(config, 0, sizeof *config);
    struct gv_loading loading = {
        .config = config, .environment = environment, .out = out, .err = err};
    struct command_line line = {.argc = argc, .argv = argv};
    enum gv_config_outcome outcome = load(&loading, &line, environment);
    for (size_t i = 0; i < GV_OPTION_MAX; i++) {
        config->origins[i] = (uint8_t)loading.origins[i];
    }
    if (outcome != GV_CONFIG_RUN && outcome != GV_CONFIG_TEST) {
        gv_config_deinit(config);
    }
    return outcome;
}

static void write_out(FILE *to, const struct gv_buf *text)
{
    struct gv_slice bytes = gv_buf_slice(text);
    if (bytes.len > 0) {
        (void)fwrite(bytes.data, 1, bytes.len, to);
    }
    (void)fflush(to);
}

enum gv_config_outcome gv_config_load(int argc, char **argv, char **environment,
                                      struct gv_config *config)
{
    struct gv_buf out;
    struct gv_buf err;
    gv_buf_init(&out, GV_MEM_GENERAL, OUTPUT_BYTES_MAX);
    gv_buf_init(&err, GV_MEM_GENERAL, OUTPUT_BYTES_MAX);
    enum gv_config_outcome outcome =
        gv_config_load_into(argc, argv, environment, config, &out, &err);
    write_out(stdout, &out);
    write_out(stderr, &err);
    gv_buf_deinit(&out);
    gv_buf_deinit(&err);
    return outcome;
}
