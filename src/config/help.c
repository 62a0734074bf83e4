/*
 * help.c - prints -h, --help, --help TOPIC and docs/reference/options.md from the option table.
 *
 * `--help=tsv` prints the same as rows, from which packaging/manual/make writes the manual page,
 * the completions and the example of a configuration file. That script describes the rows.
 */
#include "config/config_internal.h"
#include "grapevine/routing/policy/policy.h"
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define WIDTH        80
#define INDENT       6
#define BRIEF_COLUMN 26 /* where the description of an entry of -h begins */

/* Each group of options is a topic, and so are the general flags, which are no options. */
#define GENERAL     GV_OPTION_GROUP_COUNT
#define TOPIC_COUNT (GENERAL + 1)

static const struct {
    const char *name;
    const char *title;
} topics[TOPIC_COUNT] = {
    [GV_OPTION_SERVING] = {"serving", "Serving"},
    [GV_OPTION_WORKERS] = {"workers", "Workers and models"},
    [GV_OPTION_ACCESS] = {"auth", "API keys, tenants and paths"},
    [GV_OPTION_TIMEOUTS] = {"timeouts", "Timeouts"},
    [GV_OPTION_LIMITS] = {"limits", "Size, concurrency and rate limits"},
    [GV_OPTION_DISCOVERY] = {"discovery", "Service discovery"},
    [GV_OPTION_TLS] = {"tls", "TLS"},
    [GV_OPTION_ROUTING] = {"routing", "Routing and load balancing"},
    [GV_OPTION_WAITING] = {"admission", "Admission control, priorities and autoscaling"},
    [GV_OPTION_PROVIDERS] = {"providers", "Providers and other clusters"},
    [GV_OPTION_RETRYING] = {"retries", "Retries, mid-stream failover and circuit breakers"},
    [GV_OPTION_PAIRS] = {"pd", "Prefill/decode (PD) disaggregation"},
    [GV_OPTION_PROBES] = {"health", "Health checks and load reports"},
    [GV_OPTION_ENDING] = {"shutdown", "Draining and graceful shutdown"},
    [GV_OPTION_MESH] = {"cluster", "Cluster and gossip mesh"},
    [GV_OPTION_MONITORING] = {"monitoring", "Metrics, dashboard, tracing and logging"},
    [GENERAL] = {"general", "Configuration file, help and version"},
};

static const struct {
    const char *call;
    const char *help;
    bool is_essential; /* -h shows it, so its help fits behind BRIEF_COLUMN */
} general_flags[] = {
    {"--config FILE", "Read options from this YAML file.", true},
    {"--config-test",
     "Validate the configuration and exit, with 0 if it is valid and 2 if it is not.", false},
    {"--print-config",
     "Print the effective configuration and the source of each value. Keys are replaced by a "
     "placeholder, with which no node starts.",
     false},
    {"--compat strict|warn",
     "Whether an unsupported flag of the SMG router is an error or a warning.", false},
    {"--help, -h",
     "Print all options, or with -h only the essential ones. Followed by a topic or the name of an "
     "option, either prints only that.",
     false},
    {"--help-markdown", "Print all options as Markdown tables.", false},
    {"--version, -V", "Print the version.", false},
    {"--version-verbose", "Print the version, and the libraries of this build with their versions.",
     false},
};

#define GENERAL_FLAG_COUNT (sizeof general_flags / sizeof general_flags[0])

#define SUMMARY "routes LLM requests to the engine that has their prefix cached."
#define USAGE   "grapevine [FLAG...]"
#define PRECEDENCE                                                                                 \
    "  A flag overrides the environment (GRAPEVINE_PORT), which overrides the\n"                   \
    "  configuration file (port: 30000).\n"

static const char intro[] = "grapevine: " SUMMARY "\n\nUsage: " USAGE "\n" PRECEDENCE;

static const char syntax[] =
    "  --flag VALUE and --flag=VALUE are the same; a switch is --flag, --no-flag or\n"
    "  --flag=false. Sizes may be written 64MiB, durations 500ms, 10s, 5m or 1h.\n"
    "  GRAPEVINE_DNS_SERVERS=HOST:PORT,... replaces the servers of resolv.conf.\n"
    "  --help TOPIC prints one of the topics below, and -h only the essentials.\n";

static const char examples[] =
    "  One node in front of two engines:\n"
    "      grapevine --worker-urls http://10.0.0.1:8000 http://10.0.0.2:8000\n"
    "  A cluster; run this on each node, after one 'vinectl keys generate mesh.keys':\n"
    "      grapevine --worker-urls http://10.0.0.1:8000 http://10.0.0.2:8000 \\\n"
    "          --seeds routers.example:39527 --mesh-keyring mesh.keys\n";

static const char more_examples[] =
    "  Prefill/decode (PD) disaggregation:\n"
    "      grapevine --pd-disaggregation --prefill http://p1:8000 8998 \\\n"
    "          --decode http://d1:8000\n"
    "  Show the effective configuration:\n"
    "      grapevine --config node.yaml --print-config\n";

static const char *value_word(const struct gv_option *option)
{
    switch (option->type) {
    case GV_OPTION_SWITCH:
        return "";
    case GV_OPTION_TEXT:
    case GV_OPTION_KEYS:
        return " TEXT";
    case GV_OPTION_LIST:
        return " VALUE...";
    case GV_OPTION_PREFILLS:
        return " URL [PORT|none]";
    case GV_OPTION_PORT:
        return " PORT";
    case GV_OPTION_COUNT:
    case GV_OPTION_LIMIT:
    case GV_OPTION_REAL:
        return " NUMBER";
    case GV_OPTION_SIZE:
    case GV_OPTION_SIZE32:
        return " BYTES";
    case GV_OPTION_SECONDS:
        return " SECONDS";
    case GV_OPTION_MILLIS:
        return " MS";
    case GV_OPTION_LEVEL:
        return " LEVEL";
    case GV_OPTION_KEY_FILE:
        return " FILE";
    }
    return "";
}

/* Write the allowed values: a range, or the names of the policies. */
static void limits(const struct gv_option *option, char *text, size_t size)
{
    char range[GV_OPTION_NAME_BYTES];
    gv_option_range(option, range);
    if (!option->is_policy) {
        (void)snprintf(text, size, "%s", option->type == GV_OPTION_TEXT ? "" : range);
        return;
    }
    size_t len = 0;
    text[0] = '\0';
    for (const char *const *name = gv_policy_names(); *name != NULL && len < size; name++) {
        len += (size_t)snprintf(text + len, size - len, "%s%s", len == 0 ? "" : ", ", *name);
    }
}

/* Append `text`, wrapped at WIDTH. */
static enum gv_err wrap(struct gv_buf *out, const char *text)
{
    size_t column = 0;
    enum gv_err err = GV_OK;
    while (*text != '\0' && err == GV_OK) {
        size_t len = strcspn(text, " ");
        bool breaks = column > 0 && column + 1 + len > WIDTH;
        if (column == 0 || breaks) {
            err = gv_buf_append_format(out, "%s%*s%.*s", breaks ? "\n" : "", INDENT, "", (int)len,
                                       text);
            column = INDENT + len;
        } else {
            err = gv_buf_append_format(out, " %.*s", (int)len, text);
            column += 1 + len;
        }
        text += len;
        text += strspn(text, " ");
    }
    return err == GV_OK ? gv_buf_append_text(out, "\n") : err;
}

static enum gv_err print_option(struct gv_buf *out, const struct gv_option *option)
{
    char text[768];
    char allowed[384];
    limits(option, allowed, sizeof allowed);
    bool has_default = option->default_text[0] != '\0';
    enum gv_err err = gv_buf_append_format(out, "  --%s%s\n", option->name, value_word(option));
    const char *open = has_default || allowed[0] != '\0' ? " [" : "";
    (void)snprintf(text, sizeof text, "%s%s%s%s%s%s%s", option->help, open,
                   has_default ? "default " : "", option->default_text,
                   has_default && allowed[0] != '\0' ? "; " : "", allowed,
                   open[0] != '\0' ? "]" : "");
    if (err == GV_OK) {
        err = wrap(out, text);
    }
    if (err == GV_OK && option->aliases != NULL) {
        err = gv_buf_append_format(out, "%*s(also --%s)\n", INDENT, "", option->aliases);
    }
    return err;
}

static enum gv_err print_general_flag(struct gv_buf *out, size_t index)
{
    enum gv_err err = gv_buf_append_format(out, "  %s\n", general_flags[index].call);
    return err == GV_OK ? wrap(out, general_flags[index].help) : err;
}

static enum gv_err print_topic(struct gv_buf *out, int topic)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    enum gv_err err = gv_buf_append_format(out, "%s\n", topics[topic].title);
    for (size_t i = 0; topic == GENERAL && i < GENERAL_FLAG_COUNT && err == GV_OK; i++) {
        err = print_general_flag(out, i);
    }
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        if ((int)table[i].group == topic) {
            err = print_option(out, &table[i]);
        }
    }
    return err;
}

static enum gv_err print_line(struct gv_buf *out, const char *call, const char *text)
{
    return gv_buf_append_format(out, "  %-*s  %s\n", BRIEF_COLUMN - 4, call, text);
}

static enum gv_err print_essential(struct gv_buf *out, const struct gv_option *option)
{
    char call[GV_OPTION_NAME_BYTES + 32];
    char text[2 * WIDTH];
    bool has_default = option->default_text[0] != '\0';
    (void)snprintf(call, sizeof call, "--%s%s", option->name, value_word(option));
    (void)snprintf(text, sizeof text, "%s%s%s%s", option->brief, has_default ? " [" : "",
                   option->default_text, has_default ? "]" : "");
    return print_line(out, call, text);
}

/* One line for each essential option and each topic. */
static enum gv_err print_overview(struct gv_buf *out)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    enum gv_err err = gv_buf_append_text(out, "\nEssential options\n");
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        err = table[i].brief != NULL ? print_essential(out, &table[i]) : GV_OK;
    }
    for (size_t i = 0; i < GENERAL_FLAG_COUNT && err == GV_OK; i++) {
        if (general_flags[i].is_essential) {
            err = print_line(out, general_flags[i].call, general_flags[i].help);
        }
    }
    if (err == GV_OK) {
        err = gv_buf_append_text(out, "\nHelp topics\n");
    }
    for (int topic = 0; topic < TOPIC_COUNT && err == GV_OK; topic++) {
        err = print_line(out, topics[topic].name, topics[topic].title);
    }
    return err;
}

enum gv_err gv_config_print_brief_help(struct gv_buf *out)
{
    static const char more[] =
        "\nMore: grapevine --help TOPIC, grapevine --help OPTION, or --help for everything.\n";
    enum gv_err err = gv_buf_append_format(out, "%s\nExamples\n%s", intro, examples);
    err = err == GV_OK ? print_overview(out) : err;
    return err == GV_OK ? gv_buf_append_text(out, more) : err;
}

enum gv_err gv_config_print_help(struct gv_buf *out)
{
    enum gv_err err =
        gv_buf_append_format(out, "%s%s\nExamples\n%s%s", intro, syntax, examples, more_examples);
    err = err == GV_OK ? print_overview(out) : err;
    for (int topic = 0; topic < TOPIC_COUNT && err == GV_OK; topic++) {
        err = gv_buf_append_text(out, "\n");
        err = err == GV_OK ? print_topic(out, topic) : err;
    }
    return err;
}

/* ---- --help=tsv ---- */

/* A row for each line of `text`, without the two spaces that indent it. */
static enum gv_err print_tsv_lines(struct gv_buf *out, const char *kind, const char *text)
{
    enum gv_err err = GV_OK;
    for (const char *end; err == GV_OK && (end = strchr(text, '\n')) != NULL; text = end + 1) {
        err = gv_buf_append_format(out, "%s\t%.*s\n", kind, (int)(end - text - 2), text + 2);
    }
    return err;
}

static enum gv_err print_tsv_option(struct gv_buf *out, const struct gv_option *option)
{
    char allowed[384];
    char key[GV_OPTION_NAME_BYTES];
    limits(option, allowed, sizeof allowed);
    gv_option_key(option, key);
    const char *offered = "";
    if (option->has_paths || option->type == GV_OPTION_KEY_FILE) {
        offered = "FILE";
    } else if (option->is_policy || option->type == GV_OPTION_LEVEL) {
        offered = allowed;
    }
    return gv_buf_append_format(out, "flag\t--%s%s\t%s\t%s\t%s\t%s\t%s\t%s\n", option->name,
                                value_word(option), option->help, offered, option->default_text,
                                allowed, option->aliases != NULL ? option->aliases : "", key);
}

static enum gv_err print_tsv(struct gv_buf *out)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    enum gv_err err = gv_buf_append_text(out, "about\tgrapevine\t" SUMMARY "\nusage\t" USAGE "\n");
    err = err == GV_OK ? print_tsv_lines(out, "text", PRECEDENCE) : err;
    err = err == GV_OK ? print_tsv_lines(out, "text", syntax) : err;
    err = err == GV_OK ? print_tsv_lines(out, "example", examples) : err;
    err = err == GV_OK ? print_tsv_lines(out, "example", more_examples) : err;
    err = err == GV_OK ? gv_buf_append_text(out, "heading\tHelp topics\n") : err;
    for (int topic = 0; topic < TOPIC_COUNT && err == GV_OK; topic++) {
        err = gv_buf_append_format(out, "entry\t%s\t%s\n", topics[topic].name, topics[topic].title);
    }
    for (int topic = 0; topic < TOPIC_COUNT && err == GV_OK; topic++) {
        err = gv_buf_append_format(out, "heading\t%s\n", topics[topic].title);
        for (size_t i = 0; i < count && err == GV_OK; i++) {
            err = (int)table[i].group == topic ? print_tsv_option(out, &table[i]) : GV_OK;
        }
    }
    for (size_t i = 0; i < GENERAL_FLAG_COUNT && err == GV_OK; i++) { /* GENERAL is the last */
        err = gv_buf_append_format(out, "flag\t%s\t%s\n", general_flags[i].call,
                                   general_flags[i].help);
    }
    return err;
}

/* ---- --help TOPIC ---- */

/* Is `word` one of the words of `text`, in any letter case? */
static bool has_word(const char *text, const char *separators, const char *word)
{
    for (text += strspn(text, separators); *text != '\0'; text += strspn(text, separators)) {
        size_t len = strcspn(text, separators);
        if (len == strlen(word) && strncasecmp(text, word, len) == 0) {
            return true;
        }
        text += len;
    }
    return false;
}

/* An option by itself, with its other names and the topic that has related ones. */
static enum gv_err print_details(struct gv_buf *out, const struct gv_option *option)
{
    char variable[GV_OPTION_NAME_BYTES];
    char key[GV_OPTION_NAME_BYTES];
    gv_option_variable(option, variable);
    gv_option_key(option, key);
    enum gv_err err = print_option(out, option);
    if (err != GV_OK) {
        return err;
    }
    return gv_buf_append_format(out,
                                "\nEnvironment: %s\nFile:        %s\nA change:    needs a %s\nSee "
                                "also:    grapevine --help %s\n",
                                variable, key,
                                option->reload == GV_RELOAD_RESTART ? "restart" : "reload",
                                topics[option->group].name);
}

/* GV_ENOTFOUND: no flag has this name, which is in lower case and has no dashes in front. */
static enum gv_err print_flag_named(struct gv_buf *out, const char *name)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    if (option != NULL) {
        return print_details(out, option);
    }
    char flag[GV_OPTION_NAME_BYTES + 2];
    (void)snprintf(flag, sizeof flag, "--%s", name);
    for (size_t i = 0; i < GENERAL_FLAG_COUNT; i++) {
        if (has_word(general_flags[i].call, " ,", flag)) {
            return print_general_flag(out, i);
        }
    }
    return GV_ENOTFOUND;
}

/* A topic's name wins over an option's, and that over a word of a title, such as "failover". */
static enum gv_err print_named(struct gv_buf *out, const char *given)
{
    char name[GV_OPTION_NAME_BYTES];
    if (!gv_slice_copy_text(gv_slice_text(given), name, sizeof name)) {
        return GV_ENOTFOUND;
    }
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    for (int topic = 0; topic < TOPIC_COUNT; topic++) {
        if (strcmp(topics[topic].name, name) == 0) {
            return print_topic(out, topic);
        }
    }
    enum gv_err err = print_flag_named(out, name + strspn(name, "-"));
    for (int topic = 0; topic < TOPIC_COUNT && err == GV_ENOTFOUND; topic++) {
        if (strcmp(name, "and") != 0 && has_word(topics[topic].title, " ,/()", name)) {
            err = print_topic(out, topic);
        }
    }
    return err;
}

bool gv_config_print_topic(struct gv_loading *loading, const char *name)
{
    enum gv_err err =
        strcmp(name, "tsv") == 0 ? print_tsv(loading->out) : print_named(loading->out, name);
    if (err != GV_ENOTFOUND) {
        return err == GV_OK;
    }
    char names[TOPIC_COUNT * 16];
    size_t len = 0;
    for (int topic = 0; topic < TOPIC_COUNT && len < sizeof names; topic++) {
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", topic == 0 ? "" : ", ",
                                topics[topic].name);
    }
    gv_config_error(loading, "--help: '%.64s' is not a topic or an option; the topics are %s", name,
                    names);
    return false;
}

/* ---- docs/reference/options.md ---- */

static enum gv_err print_row(struct gv_buf *out, const struct gv_option *option)
{
    char allowed[384];
    char variable[GV_OPTION_NAME_BYTES];
    char key[GV_OPTION_NAME_BYTES];
    limits(option, allowed, sizeof allowed);
    gv_option_variable(option, variable);
    gv_option_key(option, key);
    bool has_default = option->default_text[0] != '\0';
    return gv_buf_append_format(
        out, "| `--%s`%s%s%s | `%s` | `%s` | %s%s%s | %s | %s | %s |\n", option->name,
        option->aliases == NULL ? "" : "<br>`--", option->aliases == NULL ? "" : option->aliases,
        option->aliases == NULL ? "" : "`", key, variable, has_default ? "`" : "",
        option->default_text, has_default ? "`" : "", allowed,
        option->reload == GV_RELOAD_RESTART ? "" : "yes", option->help);
}

void gv_config_print_markdown(struct gv_buf *out)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    enum gv_err err = gv_buf_append_text(
        out,
        "# Options\n\n"
        "Generated by `tools/reference` from `src/config/option_table.c`; do not edit.\n\n"
        "A flag overrides the environment, the environment overrides the file, and the file "
        "overrides the default.\n"
        "Times are in seconds unless they have a unit (`500ms`, `10s`, `5m`, `1h`), and sizes "
        "are in bytes (`64MiB`).\n"
        "An option with \"yes\" under Reload changes on SIGHUP or `vinectl reload`; the others "
        "need a restart.\n\n"
        "A list is a YAML list in the file. In the environment, commas, spaces or line ends "
        "separate its items,\n"
        "except within the path of a file, or a list of models such as `acme=one,two`.\n"
        "Blanks and quotes around a variable's value are ignored, but quotes around a key are "
        "refused. A variable\n"
        "whose name is nearly that of an option gets a warning.\n\n"
        "In the options below, a file's path may begin with `~/`, and contain `$NAME` or "
        "`${NAME}` for an environment variable.\n"
        "It is taken literally, with a warning, if the variable is not set or a file of that very "
        "name exists.\n\n"
        "`GRAPEVINE_CONFIG` names the file, as `--config` does. "
        "`GRAPEVINE_DNS_SERVERS=host:port,...` replaces the\n"
        "name servers of resolv.conf.\n");
    for (int group = 0; group < GV_OPTION_GROUP_COUNT && err == GV_OK; group++) {
        err = gv_buf_append_format(out,
                                   "\n## %s\n\n| Flag | File | Environment | Default | Range | "
                                   "Reload | Meaning |\n|---|---|---|---|---|---|---|\n",
                                   topics[group].title);
        for (size_t i = 0; i < count && err == GV_OK; i++) {
            if ((int)table[i].group == group) {
                err = print_row(out, &table[i]);
            }
        }
    }
}
