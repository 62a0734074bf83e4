/*
 * help.c - see help.h.
 */
#include "vinectl/help.h"

#include "vinectl/terminal.h"
#include "vinectl/visible.h"

#include "grapevine/config/option.h"

#include <stdlib.h>
#include <string.h>

#define HELP_WIDTH   80
#define ENTRY_INDENT 25
#define TYPOS_MAX    2

static const struct command commands[] = {
    {"status", "", "the whole cluster on one screen, and a verdict",
     "Asks all nodes. DIGEST is the beginning and the end of what 'diff' shows: who has the same "
     "holds the same state. Lines 'differs' name options and key sets that are not the same on all "
     "nodes. A line 'alarms' says what to look at; 'gossip' says what each means.\n",
     false, status_command},
    {"top", "[-o wide]",
     "traffic of the whole cluster, live: rates, load, cache hits, first-token times",
     "The dashboard as text. On a terminal it is renewed until q; otherwise it is printed once, "
     "unless --watch is given.\n"
     "  LOAD  requests in flight\n"
     "  FAIL  5xx answers of a node; failed attempts at a worker\n"
     "  HITS  prompt tokens that the engines report as cached\n"
     "  TTFT, P95  time to the first token: median, 95th percentile\n"
     "  ITL  time between tokens: median\n"
     "  TOK/s  output tokens\n"
     "  NEEDED  engines that the demand for a model needs\n"
     "  QUEUE  requests that wait in an engine; of a model, also those in routers\n"
     "  WAIT  requests that wait for room at a worker\n"
     "  TOKENS  what a waiting tenant was given in about the last minute\n"
     "  WSET  a worker's working set, as a share of its cache\n"
     "  BLOCKS-HELD  how much of the prompt the chosen worker had\n"
     "  COUNT  like events; equal decisions, of which the newest is shown\n",
     false, top_command},
    {"events", "", "what has happened: workers and nodes that failed, models that were saturated",
     "The last 50, newest first, as the node asked saw them since its start. COUNT: like events "
     "within 30 seconds, of which the first is shown. The LEVEL of an end is 'over'.\n",
     false, events_command},
    {"nodes", "[-o wide] [forget NAME]",
     "the router nodes, as the node asked sees them; forget one that is gone",
     "  nodes forget NAME  take a node that is dead or has left off the lists of all nodes; it can "
     "join again\n"
     "STATUS: alive, suspect (does not answer), dead, left. SESSION: a connection of the node "
     "asked "
     "with it; beyond 32 nodes each has 8 to 12 of them. Wide: when it was heard last, how many "
     "of "
     "its operations are applied, how many are missing, its clock, and what the others say of it.\n"
     "Exit: 1 when a node that has not left is not alive, or its clock is half a minute off.\n",
     true, nodes_command},
    {"reachability", "", "what every node thinks of every other; finds one-sided views",
     "A row is who says it, a column whom it is about. open: alive and in session; alive: "
     "without.\n"
     "Nodes that are said to be dead are asked as well. Exit: 1 when a pair does not agree.\n",
     false, reachability_command},
    {"gossip", "[-o wide]", "what the mesh does: rates, queues, repairs, refusals, clocks",
     "Asks twice, a second apart; OVERFLOWS, REPAIRS and REFUSED (stamps) count from each node's "
     "start. Wide: every kind of repair, refusal and drop. Alarms come with what they mean.\n",
     false, gossip_command},
    {"wait", "--for STATE", "until all nodes are 'converged' or 'ready'; 124 when not in time",
     "  --for converged      the nodes that are alive hold the same state\n"
     "  --for ready          no node is dead or in doubt, all take requests\n"
     "  --nodes N            and at least so many are alive [1]\n"
     "  --timeout SECONDS    [60]\n"
     "Goes on while nobody answers. Exit: 0 when it holds, 4 when it holds but a node is dead, 124 "
     "when not in time.\n",
     false, wait_command},
    {"workers", "[add|drain|undrain|remove|wait]",
     "the workers: pool, state, load, prompt blocks held; add, drain or remove one",
     "  workers [-o wide]  list them\n"
     "  workers add URL [FIELD=VALUE...]  on all nodes; waits until it is ready\n"
     "  workers drain URL  no new requests; waits until the engine may be stopped\n"
     "  workers undrain URL  requests again; waits until it is ready\n"
     "  workers remove URL  as drain, and then it is gone\n"
     "  workers wait URL  only waits: --for drained, the default, or --for ready\n"
     "URL may be HOST:PORT or a worker's id. Fields: pool=regular|prefill|decode, model=NAME and "
     "label=NAME=VALUE (both repeatable), runtime=KIND, bootstrap-port=PORT, priority=N and cost=N "
     "(both without effect), "
     "key-file=FILE.\n"
     "Exit: 4 when it holds but some nodes were not reached, 124 when not within --timeout [600]; "
     "the change stays in force.\n",
     true, workers_command},
    {"tree", "", "the tries: one per pool::model, who holds how much", "", false, tree_command},
    {"explain", "[--one-node] FILE|-",
     "where a request (JSON body) would go on every node, and why",
     "  --one-node           only on the node asked\n"
     "  --request-path PATH  what the request would be sent to [/v1/chat/completions]\n"
     "  --routing-key KEY    as if it were sent with X-SMG-Routing-Key\n"
     "  --target-worker W    as if it were sent with X-SMG-Target-Worker\n"
     "  --priority CLASS     as if it were sent with X-SMG-Priority\n"
     "  --tenant NAME        as if it were sent with a key of this tenant\n",
     true, explain_command},
    {"diff", "[--deep]", "what differs between the nodes: state, options, keys",
     "  --deep               the tries themselves, too, not only what was applied to them\n"
     "Asks up to five times while nodes differ: they are not asked at the same instant.\n"
     "HAVE: what these nodes have and others lack; keys appear as keyed digests. Options that name "
     "a node or fit it to its host are left out. Other lists of workers are shown, but are no "
     "fault.\n"
     "Exit: 0 all agree, 1 they differ, 4 some nodes were not reached.\n",
     false, diff_command},
    {"keys", "generate|list|install|use|retire|edit", "make the mesh's keys, and rotate them",
     "  keys generate [FILE]                       a ring with one new key, mode 0600\n"
     "  keys list                                  which keys each node has, which it uses\n"
     "  keys install NEW --mesh-keyring PRESENT    give the key of the ring NEW to all nodes, "
     "sealed under that of the ring they have\n"
     "  keys use ID                                all nodes seal with it from now on\n"
     "  keys retire ID                             all nodes forget it\n"
     "  keys edit FILE add|use ID|retire ID        take a step in FILE, for nodes that cannot "
     "write their ring\n"
     "Rotate by generate, install, use, retire, in this order; a step that was interrupted can be "
     "taken again. Needs nodes with an API key. docs/security.md says what it is worth.\n",
     true, keys_command},
    {"tenants", "[NAME]", "the requests and tokens of each tenant, over all nodes",
     "With NAME, those of one tenant by model and by key; --filter, --sort and --limit then choose "
     "among its keys. LIMITED: requests that its limits refused. CACHED is a part of PROMPT, and "
     "ESTIMATED of PROMPT and OUTPUT. TOKENS/MIN: of the requests that ended in about the last "
     "minute. IDLE: the time since the last request. LIMIT/MIN: the token limit over all models, "
     "of which LEFT remains. The tenant (none) has the requests with an --api-key.\n",
     true, tenants_command},
    {"models", "[alias|split|fallback|unset]",
     "models and the names that clients use: look, change",
     "  models                                     models with their workers, and all rules\n"
     "  models alias NAME TARGET                   NAME stands for TARGET\n"
     "  models split NAME TARGET:WEIGHT...         shares of the conversations, e.g. old:90 "
     "new:10\n"
     "  models fallback NAME [TARGET...]           used while NAME has no worker; none: remove "
     "them\n"
     "  models unset NAME                          as the options of each node say\n"
     "  --after SECONDS                            fallback: also for requests that wait so long\n"
     "  --force                                    allow a target that has no worker yet\n"
     "  --no-wait                                  return before the other nodes have the change\n"
     "A change holds on all nodes, and is kept in their --state-dir. Nodes of 0.1.0 and 0.2.0 do "
     "not "
     "know the rules. docs/models.md has more.\n",
     true, models_command},
    {"settings", "list|set|unset", "values that hold on all nodes while they run: look, change",
     "  settings list\n"
     "  settings set NAME VALUE\n"
     "  settings unset NAME                        as each node was started\n",
     true, settings_command},
    {"config", "[--all-nodes] [WORD...]",
     "the options in force on the node asked, and where each is from",
     "  --all-nodes  of every node, with keyed digests of the keys\n"
     "Shows the options that were set; with -o wide all; with words those that have one in their "
     "name. SOURCE: default, file, environment, flag, or a setting of the cluster. Keys are only "
     "counted.\n",
     true, config_command},
    {"reload", "[--all-nodes]", "let the node read its configuration again, as SIGHUP does",
     "  --all-nodes  every node reads its own files\n"
     "A node applies all changes or none, and keeps its connections. Exit: 1 when one refuses; it "
     "names the mistake, or what needs a restart.\n",
     false, reload_command},
};

static const struct {
    const char *call;
    const char *what;
} flags[] = {
    {"--endpoint URL", "the data or admin port of any node, a name for many, or a load balancer; "
                       "also HOST:PORT, HOST or :PORT "
                       "[$GRAPEVINE_ENDPOINT, else 127.0.0.1:30000]"},
    {"--api-key-file FILE",
     "the key, when the cluster asks for one: the first in the file [$VINECTL_API_KEY_FILE, else "
     "$GRAPEVINE_API_KEY_FILE, which also sets the keys of a router started with it]"},
    {"--cacert FILE", "https: the authority of the nodes' certificates [$GRAPEVINE_CACERT, else "
                      "those of the system]"},
    {"--cert FILE", "https: a certificate for nodes that ask for one [$GRAPEVINE_CERT]"},
    {"--key FILE", "https: its key [$GRAPEVINE_KEY]"},
    {"--tls-name NAME", "https: the name to verify in all certificates [$VINECTL_TLS_NAME, else "
                        "the nodes' --cluster-tls-name, else the host of each URL]"},
    {"--timeout SECONDS",
     "for an answer [5; reload: 60]; for all of wait [60] and of changes to workers [600]"},
    {"-o, --output FORMAT", "table, wide (all columns) or json [table]"},
    {"-w, --watch", "repeat the command until q or Ctrl-C"},
    {"--interval SECONDS", "between the runs of --watch and top [2]"},
    {"--color WHEN",
     "colour: 'always', 'never', or 'auto': on a terminal, unless $NO_COLOR is set [auto]"},
    {"--width COLUMNS", "fit tables to this width [that of the terminal]"},
    {"--filter FILTER", "in lists, only rows that contain a text, or with COLUMN=VALUE or "
                        "COLUMN!=VALUE, where * stands for anything; repeatable"},
    {"--sort COLUMN", "in lists, order the rows: numbers from the largest, or as COLUMN:asc or "
                      "COLUMN:desc says"},
    {"--limit N", "in lists, only the first rows; 0 shows all"},
    {"--no-headers", "tables without their first line"},
    {"--all-nodes",
     "explain: on all nodes, side by side, the default; config, reload: on all nodes"},
    {"--one-node", "explain: only on the node asked"},
    {"--deep", "diff: compare the tries themselves, too"},
    {"--for STATE",
     "wait: 'converged': the nodes that are alive hold the same state; 'ready': no "
     "node is dead or in doubt, all take requests. workers wait: 'drained', or ready"},
    {"--no-wait", "workers: return once the change is accepted"},
    {"--nodes N", "wait: and there are at least so many [1]"},
    {"--mesh-keyring FILE", "keys install: the ring that the nodes have now"},
    {"--request-path PATH", "explain: what the request would be sent to [/v1/chat/completions]"},
    {"--routing-key KEY", "explain: as if it were sent with X-SMG-Routing-Key"},
    {"--target-worker W", "explain: as if it were sent with X-SMG-Target-Worker"},
    {"--priority CLASS", "explain: as if it were sent with X-SMG-Priority"},
    {"--tenant NAME", "explain: as if it were sent with a key of this tenant"},
    {"-h, --help", "this text; COMMAND --help: more of the command"},
    {"--version", "the version"},
};

const struct command *command_of(const char *name)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}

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
    for (size_t i = 0; word[0] != '-' && i < sizeof commands / sizeof commands[0]; i++) {
        compare(&search, commands[i].name);
    }
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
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

/* packaging/manual/parse.awk reads this layout. */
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

void help_command(FILE *out, const struct command *command)
{
    char title[200];
    snprintf(title, sizeof title, "vinectl %s - %s", command->name, command->what);
    print_wrapped(out, 0, title);
    fprintf(out, "\nUsage: vinectl [flags] %s%s%s\n\n", command->name,
            command->arguments[0] == '\0' ? "" : " ", command->arguments);
    print_details(out, command->more);
    fprintf(out, "%sFlags of all commands, exit codes: vinectl --help\n",
            command->more[0] == '\0' ? "" : "\n");
}

void help_all(FILE *out)
{
    fputs("vinectl - look at a grapevine cluster through any of its nodes\n\n"
          "Usage: vinectl [flags] COMMAND [arguments]\n\n"
          "Examples:\n"
          "  vinectl status\n"
          "  vinectl --endpoint router-1:30000 workers --watch\n"
          "  vinectl workers --filter 'state!=ready'\n"
          "  vinectl wait --for ready --nodes 3 --timeout 60\n"
          "  vinectl explain request.json\n"
          "  vinectl keys generate mesh.keys\n"
          "  vinectl settings set cache-threshold 0.5\n\n"
          "Commands:\n",
          out);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        char call[HELP_WIDTH];
        snprintf(call, sizeof call, "%s %s", commands[i].name, commands[i].arguments);
        print_entry(out, call, commands[i].what);
    }
    fputs("\nFlags:\n", out);
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        print_entry(out, flags[i].call, flags[i].what);
    }
    fputs("\nExit codes: 0 healthy, 1 degraded, 2 usage, 3 node unreachable,\n"
          "4 some nodes not reached, 5 key refused, 124 wait: not in time\n",
          out);
}
