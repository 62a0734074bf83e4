/*
 * help.c - see help.h.
 */
#include "vinectl/help.h"

#include "vinectl/command_flags.h"
#include "vinectl/terminal.h"
#include "vinectl/visible.h"

#include "grapevine/config/option.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HELP_WIDTH   80
#define ENTRY_INDENT 25
#define BRIEF_INDENT 16 /* of the summaries of commands and topics in -h */
#define TYPOS_MAX    2

enum topic {
    CONNECTION = 0,
    OUTPUT,
    FILTERS,
    FLAGS,
    EXIT_CODES,
    TOPIC_COUNT
};

/* Besides these, each command is a topic. */
static const struct {
    const char *name;
    const char *title;
} topics[TOPIC_COUNT] = {
    [CONNECTION] = {"connection", "Endpoint, API key, TLS, and which nodes are queried"},
    [OUTPUT] = {"output", "Output formats, watching and colour"},
    [FILTERS] = {"filters", "Filtering, sorting and limiting lists"},
    [FLAGS] = {"flags", "Flags of individual commands, help and version"},
    [EXIT_CODES] = {"exit-codes", "Exit codes, for scripts and probes"},
};

struct entry {
    enum topic topic;
    const char *brief; /* half a line for -h, which shows the essential flags; NULL: none */
    const char *call;
    const char *what;
};

static const struct entry flags[] = {
    {CONNECTION, "any node of the cluster [127.0.0.1:30000]", "--endpoint URL",
     "the data or admin port of any node, the cluster's DNS name, or a load balancer; "
     "also HOST:PORT, HOST or :PORT "
     "[$GRAPEVINE_ENDPOINT, else 127.0.0.1:30000]"},
    {CONNECTION, "an operator's key; on a node's host, vinectl finds one", "--api-key-file FILE",
     "an operator's key: the first in the file. On a node's host, vinectl finds the node's own "
     "if it may read the state directory [$VINECTL_API_KEY_FILE, else "
     "$GRAPEVINE_API_KEY_FILE, which also sets the keys of a node started with it]"},
    {CONNECTION, NULL, "--cacert FILE",
     "https: the certificate authority of the nodes' certificates [$GRAPEVINE_CACERT, else "
     "those of the system]"},
    {CONNECTION, NULL, "--cert FILE",
     "https: a client certificate for nodes that require one [$GRAPEVINE_CERT]"},
    {CONNECTION, NULL, "--key FILE", "https: the private key of that certificate [$GRAPEVINE_KEY]"},
    {CONNECTION, NULL, "--tls-name NAME",
     "https: the name to verify in all certificates [$VINECTL_TLS_NAME, else "
     "the nodes' --cluster-tls-name, else the host of each URL]"},
    {CONNECTION, NULL, "--timeout SECONDS",
     "how long to wait for a response [5; doctor, reload: 60], for wait [60], and for changes to "
     "workers [600]"},
    {OUTPUT, "table, wide or json [table]", "-o, --output FORMAT",
     "table, wide (all columns) or json [table]"},
    {OUTPUT, "repeat the command until q or Ctrl-C", "-w, --watch",
     "repeat the command until q or Ctrl-C, also while a node does not respond; not for commands "
     "that change something"},
    {OUTPUT, NULL, "--interval SECONDS", "time between the runs of --watch and top [2]"},
    {OUTPUT, NULL, "--color WHEN",
     "colour: 'always', 'never', or 'auto': on a terminal, unless $NO_COLOR is set [auto]"},
    {OUTPUT, NULL, "--width COLUMNS", "fit tables to this width [that of the terminal]"},
    {FILTERS, NULL, "--filter FILTER",
     "in lists, only rows that contain a string, or with COLUMN=VALUE or COLUMN!=VALUE, where * "
     "stands for anything; repeatable"},
    {FILTERS, NULL, "--sort COLUMN",
     "in lists, order the rows: numbers from the largest, or as COLUMN:asc or "
     "COLUMN:desc says"},
    {FILTERS, NULL, "--limit N", "in lists, only the first rows; 0 shows all"},
    {OUTPUT, NULL, "--no-headers", "tables without their header row"},
    {FLAGS, NULL, "--all-nodes",
     "explain: on all nodes, side by side, the default; config, reload, workers: on all nodes"},
    {FLAGS, NULL, "--one-node", "explain: only on the queried node"},
    {FLAGS, NULL, "--gone", "nodes forget: all nodes that are dead or have left"},
    {FLAGS, NULL, "--deep", "diff: also compare the prefix trees"},
    {FLAGS, NULL, "--for STATE",
     "wait: 'converged': the nodes that are alive hold the same state; 'ready': no node is dead or "
     "suspect, and all accept requests. workers wait: 'drained', or ready"},
    {FLAGS, NULL, "--no-wait",
     "changes to workers and models: return once one node has accepted the change"},
    {FLAGS, NULL, "--after SECONDS",
     "models fallback: also for sessions whose queue time would be this long"},
    {FLAGS, NULL, "--force", "models: allow a target that has no worker yet"},
    {FLAGS, NULL, "--revoke", "models: allow a tenant to lose a name, or its fallback"},
    {FLAGS, NULL, "--nodes N", "wait: at least N nodes must be alive [1]"},
    {FLAGS, NULL, "--mesh-keyring FILE", "keys install: the key ring that the nodes have now"},
    {FLAGS, NULL, "--request-path PATH",
     "explain: the path of the request [guessed from its body]"},
    {FLAGS, NULL, "--routing-key KEY", "explain: as if it were sent with X-SMG-Routing-Key"},
    {FLAGS, NULL, "--target-worker W", "explain: as if it were sent with X-SMG-Target-Worker"},
    {FLAGS, NULL, "--priority CLASS", "explain: as if it were sent with X-SMG-Priority"},
    {FLAGS, NULL, "--slo-ttft-ms MS", "explain: as if it were sent with x-llm-d-slo-ttft-ms"},
    {FLAGS, NULL, "--dp-rank N", "explain: as if it were sent with X-Data-Parallel-Rank"},
    {FLAGS, NULL, "--tenant NAME", "explain: as if it were sent with a key of this tenant"},
    {FLAGS, NULL, "-h, --help",
     "an overview (-h) or everything (--help); with a command, a topic or the name of a flag, only "
     "that"},
    {FLAGS, NULL, "--version", "the version"},
    {FLAGS, NULL, "--version-verbose", "the version, and the libraries of this build"},
};

/* What holds for all commands. */
static const struct entry notes[] = {
    {CONNECTION, NULL, "Finding nodes",
     "vinectl asks the endpoint for the members, at up to 16 addresses of a name. It then queries "
     "each node at its --advertise-url (by default its address and data port), and checks its name "
     "and boot id, so a node of another cluster that has taken the address is left alone. Where "
     "that fails, it uses an address of the endpoint that leads to the same "
     "node."},
    {CONNECTION, NULL, "Which nodes are queried",
     "By default, nodes, workers, tree, events, config and reload query one node. top queries one "
     "node, which queries the others. A setting, or a change with --no-wait, is sent to one node "
     "and spread by the mesh. The other commands query every node."},
    {CONNECTION, NULL, "Unreachable nodes",
     "They are named in the last line and in \"unreached\" of the JSON, and make the exit code 4. "
     "Nodes that others call dead are queried too, since they may only be cut off, and get 2 "
     "seconds longer than the first node that responds. Such an address gets the API key only if "
     "it asks for one as a node does; only TLS protects the key from a program that imitates a "
     "node."},
    {CONNECTION, NULL, "Certificates",
     "Nodes advertise addresses. If their certificates are for the cluster's DNS name only, start "
     "the nodes with --cluster-tls-name NAME, which vinectl learns from the endpoint."},
    {FLAGS, NULL, "Global flags",
     "All commands take the flags of the connection, and those for the format, colour and width of "
     "the output. A command refuses any other flag that it would not act on."},
    {FILTERS, NULL, "Lists",
     "--filter, --sort and --limit apply to events, cache, sessions, workers, nodes, "
     "explain, models and "
     "tenants, and change no exit code. A row must pass every filter, of up to 16. Letter "
     "case does not matter, and node-2 is sorted before node-10."},
    {OUTPUT, NULL, "Output",
     "On a terminal, tables fit the window: minor columns are left out, and long cells wrap. In a "
     "pipe, a row is one line with every column. Scripts should read -o json, whose fields are "
     "stable; with --watch it prints one document per line."},
};

#define FLAG_COUNT (sizeof flags / sizeof flags[0])
#define NOTE_COUNT (sizeof notes / sizeof notes[0])

#define SUMMARY "inspect and manage a Grapevine cluster through any of its nodes"
#define USAGE   "vinectl [flags] COMMAND [arguments]"

static const char intro[] = "vinectl - " SUMMARY "\n\nUsage: " USAGE "\n\nExamples:\n";

static const char examples[] =
    "  vinectl demo                                    # try a cluster without GPUs\n"
    "  vinectl status                                  # the node on this machine\n"
    "  vinectl --endpoint routers.example:30000 top    # a cluster, by any node\n";

static const char more_examples[] = "  vinectl workers --watch --filter 'state!=ready'\n"
                                    "  vinectl wait --for ready --nodes 3 --timeout 60\n"
                                    "  vinectl explain request.json\n"
                                    "  vinectl keys generate mesh.keys\n"
                                    "  vinectl settings set log-level debug\n";

static const char exit_codes[] = "Exit codes: 0 healthy or done, 1 degraded, 2 usage error,\n"
                                 "3 the endpoint did not respond, 4 some nodes were unreachable,\n"
                                 "5 the API key was rejected, 124 a wait timed out\n";

struct search {
    struct gv_slice word;
    size_t distance; /* a name must be nearer than this */
    char *nearest;
};

/* `name` ends at a space. */
static void compare(struct search *search, const char *name)
{
    char word[HELP_WORD_BYTES];
    snprintf(word, sizeof word, "%.*s", (int)strcspn(name, " "), name);
    size_t distance = gv_option_distance(search->word, word);
    if (search->word.len >= 4 &&
        strncmp(word, (const char *)search->word.data, search->word.len) == 0) {
        distance = 1; /* an abbreviation */
    }
    if (distance < search->distance) {
        search->distance = distance;
        memcpy(search->nearest, word, sizeof word);
    }
}

bool help_find_nearest(const char *word, char nearest[HELP_WORD_BYTES])
{
    struct search search = {gv_slice_of(word, strcspn(word, "=")), TYPOS_MAX + 1, nearest};
    size_t count;
    const struct command *commands = command_table(&count);
    for (size_t i = 0; word[0] != '-' && i < count; i++) {
        compare(&search, commands[i].name);
    }
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        compare(&search, strstr(flags[i].call, "--"));
    }
    return search.distance <= TYPOS_MAX;
}

/* Print `text` from the column `indent`, where the cursor is, and wrap it there. */
static void print_wrapped(FILE *out, size_t indent, const char *text)
{
    do {
        size_t len = terminal_line_bytes(text, HELP_WIDTH - indent);
        fprintf(out, "%.*s\n", (int)len, text);
        text += len + strspn(text + len, " ");
        fprintf(out, "%*s", *text != '\0' ? (int)indent : 0, "");
    } while (*text != '\0');
}

static void print_entry(FILE *out, const char *call, const char *what)
{
    if (strlen(call) + 4 > ENTRY_INDENT) {
        fprintf(out, "  %s\n%*s", call, ENTRY_INDENT, "");
    } else {
        fprintf(out, "  %-*s", ENTRY_INDENT - 2, call);
    }
    print_wrapped(out, ENTRY_INDENT, what);
}

/* Each line is a paragraph, or an entry: indented, with two spaces before its description. */
static void print_details(FILE *out, const char *details)
{
    char *copy = visible_text(details, GV_ENCODING_LINES);
    char *rest = NULL;
    for (char *line = strtok_r(copy, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        char *gap = line[0] == ' ' ? strstr(line + strspn(line, " "), "  ") : NULL;
        if (gap != NULL) {
            *gap++ = '\0';
            print_entry(out, line + strspn(line, " "), gap + strspn(gap, " "));
        } else {
            print_wrapped(out, 0, line);
        }
    }
    free(copy);
}

/* The flags of each form of `command`, or of all commands with NULL. */
static void print_forms(FILE *out, const char *command)
{
    size_t count;
    const struct command_form *forms = command_forms(&count);
    for (const struct command_form *form = forms; form < forms + count; form++) {
        struct gv_slice name = gv_slice_of(form->call, strcspn(form->call, " "));
        if (command == NULL || gv_slice_is(name, command)) {
            char list[256];
            size_t len = strlen(form->flags);
            snprintf(list, sizeof list, "%.*s", len > 0 ? (int)len - 1 : 0, form->flags);
            print_entry(out, form->call, len > 0 ? list : "only global flags");
        }
    }
}

static void print_command(FILE *out, const struct command *command)
{
    char title[200];
    snprintf(title, sizeof title, "vinectl %s - %s", command->name, command->what);
    print_wrapped(out, 0, title);
    fprintf(out, "\nUsage: vinectl [flags] %s%s%s\n\n", command->name,
            command->arguments[0] == '\0' ? "" : " ", command->arguments);
    print_details(out, command->more);
    fputs("\nAccepted flags:\n", out);
    print_forms(out, command->name);
    fputs("\nGlobal flags and exit codes: vinectl --help\n", out);
}

static void print_topics(FILE *out)
{
    fputs("\nHelp topics:\n", out);
    for (size_t i = 0; i < TOPIC_COUNT; i++) {
        fprintf(out, "  %-*s%s\n", BRIEF_INDENT - 2, topics[i].name, topics[i].title);
    }
}

void help_brief(FILE *out)
{
    size_t count;
    const struct command *commands = command_table(&count);
    fprintf(out, "%s%s\nCommands:\n", intro, examples);
    for (size_t i = 0; i < count; i++) {
        fprintf(out, "  %-*s", BRIEF_INDENT - 2, commands[i].name);
        print_wrapped(out, BRIEF_INDENT, commands[i].what);
    }
    fputs("\nEssential flags:\n", out);
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        if (flags[i].brief != NULL) {
            print_entry(out, flags[i].call, flags[i].brief);
        }
    }
    print_topics(out);
    fputs("\nMore: vinectl COMMAND --help, vinectl --help TOPIC, or --help for everything.\n", out);
}

void help_all(FILE *out)
{
    size_t count;
    const struct command *commands = command_table(&count);
    fprintf(out, "%s%s%s\nCommands:\n", intro, examples, more_examples);
    for (size_t i = 0; i < count; i++) {
        char call[HELP_WIDTH];
        snprintf(call, sizeof call, "%s %s", commands[i].name, commands[i].arguments);
        print_entry(out, call, commands[i].what);
    }
    fputs("\nFlags:\n", out);
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        print_entry(out, flags[i].call, flags[i].what);
    }
    fputs("\nFlags by command:\n", out);
    print_forms(out, NULL);
    fputs("\nNotes:\n", out);
    for (size_t i = 0; i < NOTE_COUNT; i++) {
        print_entry(out, notes[i].call, notes[i].what);
    }
    print_topics(out);
    fprintf(out, "\n%s", exit_codes);
}

static void print_topic(FILE *out, enum topic topic)
{
    if (topic == EXIT_CODES) {
        fputs(exit_codes, out);
        return;
    }
    fprintf(out, "%s:\n", topics[topic].title);
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        if (flags[i].topic == topic) {
            print_entry(out, flags[i].call, flags[i].what);
        }
    }
    for (size_t i = 0; i < NOTE_COUNT; i++) {
        if (notes[i].topic == topic) {
            fputc('\n', out);
            print_entry(out, notes[i].call, notes[i].what);
        }
    }
}

/* A row for each line of `text`, without its first `indent` bytes. */
static void print_tsv_lines(FILE *out, const char *kind, const char *text, int indent)
{
    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        fprintf(out, "%s\t%.*s\n", kind, (int)(end - text) - indent, text + indent);
    }
}

/* The rows of --help=tsv, which packaging/manual/make describes. */
static void print_tsv(FILE *out)
{
    size_t command_count, form_count;
    const struct command *commands = command_table(&command_count);
    const struct command_form *forms = command_forms(&form_count);
    fputs("about\tvinectl\t" SUMMARY "\nusage\t" USAGE "\n", out);
    print_tsv_lines(out, "example", examples, 2);
    print_tsv_lines(out, "example", more_examples, 2);
    fputs("heading\tCommands\n", out);
    for (size_t i = 0; i < command_count; i++) {
        fprintf(out, "command\t%s\t%s\t%s\n", commands[i].name, commands[i].what,
                commands[i].arguments);
    }
    fputs("heading\tFlags\n", out);
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        fprintf(out, "flag\t%s\t%s\n", flags[i].call, flags[i].what);
    }
    fputs("heading\tFlags by command\n", out);
    for (size_t i = 0; i < form_count; i++) {
        fprintf(out, "form\t%s\t%s\n", forms[i].call, forms[i].flags);
    }
    fputs("heading\tNotes\n", out);
    for (size_t i = 0; i < NOTE_COUNT; i++) {
        fprintf(out, "entry\t%s\t%s\n", notes[i].call, notes[i].what);
    }
    fputs("heading\tHelp topics\n", out);
    for (size_t i = 0; i < TOPIC_COUNT; i++) {
        fprintf(out, "entry\t%s\t%s\n", topics[i].name, topics[i].title);
    }
    fputs("heading\tExit status\n", out);
    print_tsv_lines(out, "text", exit_codes, 0);
}

/* The flag of that name, with or without its dashes, in any letter case; or NULL. */
static const struct entry *find_flag(const char *name)
{
    name += strspn(name, "-");
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        const char *flag = strstr(flags[i].call, "--") + 2;
        size_t len = strcspn(flag, " ");
        if (len == strlen(name) && strncasecmp(flag, name, len) == 0) {
            return &flags[i];
        }
    }
    return NULL;
}

static void report_unknown_topic(const char *name)
{
    size_t count;
    const struct command *commands = command_table(&count);
    char names[512];
    size_t len = 0;
    for (size_t i = 0; i < TOPIC_COUNT + count && len < sizeof names; i++) {
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", i == 0 ? "" : ", ",
                                i < TOPIC_COUNT ? topics[i].name : commands[i - TOPIC_COUNT].name);
    }
    print_error("'%.64s' is not a topic or a flag; the topics are %s", name, names);
}

bool help_topic(FILE *out, const char *name)
{
    if (strcmp(name, "tsv") == 0) {
        print_tsv(out);
        return true;
    }
    size_t count;
    const struct command *commands = command_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (strcasecmp(commands[i].name, name) == 0) {
            print_command(out, &commands[i]);
            return true;
        }
    }
    for (size_t i = 0; i < TOPIC_COUNT; i++) {
        if (strcasecmp(topics[i].name, name) == 0) {
            print_topic(out, (enum topic)i);
            return true;
        }
    }
    const struct entry *flag = find_flag(name);
    if (flag == NULL) {
        report_unknown_topic(name);
        return false;
    }
    print_entry(out, flag->call, flag->what);
    return true;
}
