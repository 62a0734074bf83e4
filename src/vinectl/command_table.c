/*
 * command_table.c - the commands of vinectl, each with its help text; see help.h.
 */
#include "vinectl/help.h"

#include <string.h>

static const struct command commands[] = {
    {"status", "", "health summary of the cluster's nodes, workers and models",
     "Queries every node. The verdict and the findings come first, and the last line repeats the "
     "verdict. "
     "-o wide adds the size of each node's tries and a DIGEST, which is the same on nodes that "
     "hold the same "
     "routing state. A line 'differs' "
     "names an option or a set of keys that is not the same on all nodes; 'vinectl diff' has the "
     "details. A line 'alarms' names alarms of the mesh, which 'vinectl gossip' explains. Workers "
     "or nodes that are not ready for the same reason share one line.\n"
     "Each finding about the traffic of the last minute has its cause (why), its source (who), and "
     "the next step. The exit code is 1 while at least 5 % of requests, and at least five, get a "
     "5xx status, an incomplete response or an engine's 401. SATURATED and WARNING leave it at 0, "
     "so no probe fails because the cluster is busy or a client misbehaves.\n",
     false, status_command},
    {"doctor", "[URL|MODEL]", "test the engines and nodes, and name each missing flag",
     "One node sends tiny requests to every ready engine, or to those with this URL or model, for "
     "up to --timeout seconds [60]. All nodes are checked for seeds, clocks, differing options, "
     "workers that they cannot use, limits that apply to nobody, and aliases that tenants cannot "
     "use. Each finding says where it "
     "is, what is lost, and what to do; -o wide lists more than five places. Nothing is changed or "
     "billed, and providers get no request.\n"
     "Engines that behave alike share a row, in which '-' means not tested or not needed.\n"
     "  KEY  the engine accepts the node's API key, or needs none\n"
     "  CACHE  prefix caching is on\n"
     "  USAGE  responses report how many tokens were cached\n"
     "  SIZE, LOAD  the engine reports the size of its KV cache, and its load\n"
     "  EVENTS  its KV cache events arrive\n"
     "  HANDOVER  the KV transfer between prefill and decode works\n"
     "  STORE  with a shared KV store: it loads a prompt that another member has computed\n"
     "  STREAMS  the APIs in which it supports mid-stream failover without regenerating\n"
     "Exit: 1 with a finding; otherwise 4 when a node or an engine could not be tested. A note "
     "changes no exit code.\n",
     true, doctor_command},
    {"top", "[-o wide]", "live traffic: throughput, load, cache hit rate and TTFT",
     "Shows the dashboard as text. On a terminal it refreshes until you press q; otherwise it "
     "prints once, unless --watch is given. It lists the 20 busiest ready workers of each model, "
     "the five heaviest tenants and the last five events; -o wide lists more.\n"
     "  LOAD  requests in flight\n"
     "  FAIL  5xx, incomplete responses and engines' 401; at a worker, also what a retry hid\n"
     "  HITS  cache hit rate: the share of prompt tokens that the engines had cached\n"
     "  TTFT, P95  time to first token: median and 95th percentile, including requests that have "
     "no token yet\n"
     "  ITL  inter-token latency: median\n"
     "  TOK/s  output tokens per second; here and in HITS, ~ marks a figure that includes "
     "estimates\n"
     "  NEEDED  engines that the demand for a model needs; (assumed): by a default speed or size\n"
     "  QUEUE  requests queued in an engine; for a model, also those queued in nodes\n"
     "  WAIT  requests queued in a node by admission control\n"
     "  TOKENS  tokens that a tenant with queued requests was served in about the last minute\n"
     "  WORKING-SET  the prompts that are likely to return to a worker, as a share of its cache\n"
     "  FAULT  what is frozen or lost at a worker, if any is\n"
     "  CACHED  the share of the prompt that the chosen worker had cached\n"
     "  COUNT  the number of similar events, or of equal decisions, in one row\n",
     false, top_command},
    {"events", "", "recent events: failed workers, nodes and links, saturated models",
     "Lists the last 50 events, newest first, that the queried node has seen since its start. "
     "A fault of another node's own link or route is listed only there. "
     "Similar events within 30 seconds share a row, which shows the first of them and their COUNT. "
     "The end of a problem has the LEVEL 'over'.\n",
     false, events_command},
    {"nodes", "[-o wide] [forget NAME...]",
     "list the nodes of the cluster; remove those that are gone",
     "  nodes forget NAME...  remove nodes that are dead or have left from the lists of all nodes\n"
     "  nodes forget --gone  remove all such nodes, as after a scale-down\n"
     "STATUS is alive, suspect (it does not respond), dead or left. SESSION says whether the "
     "queried node has a connection to it; in a cluster of more than 32 nodes, each has only 8 to "
     "12. With -o wide every node is queried, and the table adds when each was last heard, how "
     "many of its operations are applied and missing, its clock, and what the others say of it.\n"
     "A dead node stays listed for a day. Meanwhile commands that query all nodes exit with 4, and "
     "'wait --for ready' does not succeed, so forget a node whose host is gone for good. All nodes "
     "then drop it, also those that are cut off now, and it can join again later. The command "
     "exits with 2 while the node responds, or while any node sees it alive or suspect.\n"
     "Exit: 1 when a node is suspect or dead, or its clock is half a minute off.\n",
     true, nodes_command},
    {"reachability", "", "which nodes can reach each other; finds network partitions",
     "Each row is one node's view of the nodes in the columns: 'open' means alive and connected, "
     "'alive' means alive without a connection. On a link to a node that is alive, 'no-tcp' and "
     "'no-udp' name "
     "the transport that does not pass, 'cut' means neither, and 'mtu' that large packets are "
     "lost. "
     "Nodes that others call dead are queried as well.\n"
     "Exit: 1 when two nodes do not see each other alive, a link fails, or a node is refused or "
     "alone.\n",
     false, reachability_command},
    {"gossip", "[-o wide]", "traffic, queues, repairs, clocks and alarms of the mesh",
     "Queries every node twice, a second apart. OVERFLOWS, REPAIRS and REFUSED (timestamps) count "
     "from each node's start. With -o wide it lists every kind of repair, refusal and drop. Each "
     "alarm comes with its meaning.\n",
     false, gossip_command},
    {"wait", "--for STATE", "wait until all nodes are 'converged' or 'ready'; for scripts",
     "  --for converged  the nodes that are alive hold the same state\n"
     "  --for ready  no node is dead or suspect, and all accept requests\n"
     "  --nodes N  and at least N nodes are alive [1]\n"
     "  --timeout SECONDS  give up after this time [60]\n"
     "Keeps retrying while no node responds.\n"
     "Exit: 0 when the condition holds, 4 when it holds but a node is dead, 124 after the "
     "timeout.\n",
     false, wait_command},
    {"workers", "[add|drain|undrain|remove|wait]",
     "list the workers and their load; add, drain or remove one",
     "  workers [-o wide]  list the workers, as the queried node sees them\n"
     "  workers --all-nodes  list them as each node sees them\n"
     "  workers add URL [FIELD=VALUE...]  add it on all nodes, and wait until it is ready\n"
     "  workers drain URL  send it no new requests, and wait until the engine may be stopped\n"
     "  workers undrain URL  send it requests again, and wait until it is ready\n"
     "  workers remove URL  drain it, and then remove it\n"
     "  workers wait URL  only wait: --for drained, the default, or --for ready\n"
     "CACHE-TOKENS, BATCH-LIMIT and TPOT (time per output token of a lone request) are the "
     "estimates that routing uses, each with its source: default, peers, operator, engine, "
     "measured, events or memory. With -o wide, a second table lists the data-parallel ranks of "
     "engines.\n"
     "URL may be HOST:PORT or a worker's id. Fields: pool=regular|prefill|decode, model=NAME and "
     "label=NAME=VALUE (both repeatable), runtime=KIND, bootstrap-port=PORT, priority=N and cost=N "
     "(both without effect), key-file=FILE.\n"
     "Exit: 4 when the change is done but some nodes were not reached, 124 when it is not done "
     "within --timeout [600]; the change stays in force.\n",
     true, workers_command},
    {"tree", "", "the prefix trie of each pool::model, with its size per worker",
     "Shows the tries (prefix trees) of the queried node. They record which worker is expected to "
     "hold which prompts in its KV cache. Prompts cannot be shown, since nodes store only their "
     "fingerprints.\n",
     false, tree_command},
    {"explain", "[--one-node] FILE|-",
     "dry run: which worker a request (a JSON body) would get, and why",
     "  --one-node  query only one node\n"
     "  --request-path PATH  the path of the request [guessed from its body]\n"
     "  --routing-key KEY  as if it were sent with X-SMG-Routing-Key\n"
     "  --target-worker W  as if it were sent with X-SMG-Target-Worker\n"
     "  --priority CLASS  as if it were sent with X-SMG-Priority\n"
     "  --slo-ttft-ms MS  as if it were sent with x-llm-d-slo-ttft-ms\n"
     "  --dp-rank N  as if it were sent with X-Data-Parallel-Rank\n"
     "  --tenant NAME  as if it were sent with a key of this tenant\n"
     "No engine gets the request. The output also says whether it would be queued, and which model "
     "an alias, split or fallback resolves to. It lists the 20 best candidates, or all with "
     "--limit 0. -o wide adds the scores that decide, and the choice of each node.\n"
     "  CACHED  the share of the prompt that the worker has cached\n"
     "  LOAD  its requests in flight\n"
     "  PREFILL  the time in which it would compute the rest, if it were idle\n"
     "  CHOSEN  the rule that has chosen it\n"
     "  DIFFERS  * marks a node that sees the worker differently from the first\n",
     true, explain_command},
    {"diff", "[--deep]", "what differs between the nodes: state, options, keys",
     "  --deep  also compare the prefix trees, not only the operations that were applied to them\n"
     "Queries up to five times while nodes differ, since they are not queried at the same instant. "
     "HAVE shows what the nodes of a row have and others lack. KIND is one of these:\n"
     "  option  an option with different values. Names, addresses, paths, the log and limits that "
     "depend on the host's size are left out; of TLS files it only counts whether they are given\n"
     "  keys  API keys of clients, tenants, operators or workers, or the cluster keys\n"
     "  workers  the workers that each node lists, by options or discovery. They differ during a "
     "rollout, and do not change the exit code\n"
     "  state  workers, settings, applied operations or blocks in the prefix trees\n"
     "API keys appear as digests, keyed with a secret that is derived from the active cluster key "
     "(without one, a random value that is shared on the mesh port only). So an outsider cannot "
     "test guesses against them. A note names the nodes whose keys could only be counted: those "
     "with another secret.\n"
     "Exit: 0 all agree, 1 they differ, 4 some nodes were not reached.\n",
     false, diff_command},
    {"keys", "generate|list|install|use|retire|edit",
     "generate and rotate the cluster key, which encrypts the mesh",
     "  keys generate [FILE]  write a key ring file with one new key, mode 0600\n"
     "  keys list  show which keys each node has, and which it uses\n"
     "  keys install NEW --mesh-keyring PRESENT  send the key in the file NEW to all nodes, "
     "encrypted with their current key\n"
     "  keys use ID  make all nodes encrypt with this key from now on\n"
     "  keys retire ID  delete this key on all nodes\n"
     "  keys edit FILE add|use ID|retire ID  take a step in FILE, for nodes that cannot write "
     "their key ring\n"
     "To rotate the key, run generate, install, use and retire, in this order. A step that was "
     "interrupted can be repeated. The nodes must have an API key. docs/deploy/security.md says "
     "what the cluster key protects.\n",
     true, keys_command},
    {"cache", "[1m|10m|1h]", "diagnose cache misses, by cause and by client",
     "Sums the last 10 minutes, or the time given, over all nodes. It begins with advice, and with "
     "the hits that more KV memory would bring. "
     "The sender whose prompts were recomputed the most comes first. -o wide lists more than 20 "
     "senders.\n"
     "  SENDER  the tenant, or else the key or kind of client with its address\n"
     "  CACHED  cache hit rate: the share of prompt tokens that engines had cached; ~ marks one "
     "that includes predictions\n"
     "  LOADED  the cached tokens that came from a shared KV store or a peer, if any\n"
     "  COMPUTED  the other prompt tokens; the next six columns are shares of these\n"
     "  NEW  no worker has had them\n"
     "  CHANGED  the client has changed something before them\n"
     "  EVICTED  a worker had them, and has evicted them for lack of memory\n"
     "  ELSEWHERE  they were lost to load balancing, a failure, a drain, or admission control\n"
     "  UNEXPLAINED  the engine should have had them\n"
     "  PARTIAL  the engine has had them, but caches only whole blocks\n"
     "  WHY  the main cause other than NEW, if it has a tenth of the computed tokens\n"
     "  CAUSE  with -o wide and for --filter: the name of that cause in logs and metrics\n",
     true, cache_command},
    {"sessions", "[ID]", "list sessions; show the turns of one, and why each was slow",
     "Lists the sessions that had a turn in the last 10 minutes, those that were queued longest "
     "first. It shows 50, or all with -o wide or --limit 0.\n"
     "  ID  the same on all nodes; the access log and spans have it too\n"
     "  WORKER  that of the latest turn; with PD disaggregation, the decode worker\n"
     "  STATE  running, queued, provider (the latest turn went to one) or idle\n"
     "  CONTEXT  the tokens of the latest prompt and its response\n"
     "  CACHED  the share of prompt tokens that were cached; ~ marks a prediction\n"
     "  QUEUED  the total queue time of its turns in nodes\n"
     "  IDLE  the time since its last turn ended\n"
     "With ID, it lists the turns in flight and the last 8 at each node, newest first; --filter, "
     "--sort and --limit then choose among these.\n"
     "  LOAD  the other requests at the worker when it got the prompt\n"
     "  WHY  what has delayed the turn: queueing, retries, a move, a fallback, and prefill with "
     "its causes\n"
     "Exit: 1 when no node knows the ID; 4 when a node is not reached or has "
     "--listed-sessions 0.\n",
     true, sessions_command},
    {"tenants", "[NAME]", "requests and token usage of each tenant, over all nodes",
     "Lists the heaviest tenant first. Each node counts from its own start, so use the access log "
     "for billing. With NAME, it shows one tenant by model and by key; --filter, --sort and "
     "--limit then choose among its keys.\n"
     "  LIMITED  requests that the tenant's rate limits have rejected\n"
     "  CACHED  the part of PROMPT that engines have reported as cached\n"
     "  ESTIMATED  the part of PROMPT and OUTPUT that no engine has reported\n"
     "  TOKENS/MIN  tokens of the requests that ended in about the last minute\n"
     "  IDLE  the time since the last request; shows whether a key is still in use\n"
     "  LIMIT/MIN, LEFT  the token limit over all models, and what remains of it now\n"
     "  PROVIDERS  the part of PROMPT and OUTPUT that went to providers\n"
     "  TODAY  the tokens of all callers at a provider since 00:00 UTC, with those reserved; "
     "unlike the other counts, it survives restarts\n"
     "The tenant (none) has the requests with an --api-key. The model - has the requests that "
     "ended before their model was known.\n",
     true, tenants_command},
    {"models", "[alias|split|fallback|unset]",
     "list the models; set aliases, weighted splits and fallbacks",
     "  models  list the models with their workers, and all rules\n"
     "  models alias NAME TARGET  send the requests for NAME to TARGET\n"
     "  models split NAME TARGET:WEIGHT...  divide the conversations by weight, e.g. old:90 "
     "new:10\n"
     "  models fallback NAME [TARGET...]  use these while NAME has no ready worker; without a "
     "TARGET, remove the fallbacks\n"
     "  models unset NAME  delete the rule, so that the options of each node apply again\n"
     "  --after SECONDS  fallback: also for sessions whose queue time would be this long\n"
     "  --force  allow a target that has no worker yet\n"
     "  --revoke  allow a tenant to lose the name, because its list lacks the new target\n"
     "  --no-wait  return before the other nodes have the change\n"
     "A rule applies on all nodes, overrides their options for that name, and is saved in their "
     "--state-dir. Of concurrent changes to one name, the later one by the clock wins. A cycle, an "
     "unknown target, the removal of a name that another rule needs, and a change that would take "
     "a name or its fallback from a tenant are refused. "
     "docs/serve/model-aliases.md has examples.\n"
     "Exit: 4 when some nodes did not get the change; they are named.\n",
     true, models_command},
    {"settings", "list|set|unset", "list and change settings, which override options on all nodes",
     "  settings list  show the settings and their values\n"
     "  settings set NAME VALUE  override the option NAME on all nodes, without a restart\n"
     "  settings unset NAME  go back to the option of each node\n"
     "One node gets a change, and the mesh spreads it. That node refuses a threshold that its "
     "routing policies do not use. Exit: 4 when a node is not alive.\n",
     true, settings_command},
    {"config", "[--all-nodes] [WORD...]", "the effective options of a node, and the source of each",
     "  --all-nodes  show those of every node, with keyed digests of the keys\n"
     "Shows the options that were set, or all with -o wide, or those that have one of the words in "
     "their name. SOURCE is default, file, environment, flag, or a setting of the cluster. Keys "
     "are only counted.\n",
     true, config_command},
    {"reload", "[--all-nodes]", "reload the configuration of a node, as SIGHUP does",
     "  --all-nodes  every node reads its own files\n"
     "A node applies all changes or none, and keeps its connections.\n"
     "Exit: 1 when a node refuses; it names the error, or the option that needs a restart.\n",
     false, reload_command},
    {"demo", "[pd|ask|request|traffic|kill|nodes]",
     "run three nodes and four simulated engines on this machine",
     "  demo [-- OPTION...]  run them until Ctrl-C; every node gets these options of grapevine\n"
     "  demo pd [-- OPTION...]  the same with PD disaggregation: two prefill and two decode "
     "engines\n"
     "  demo ask  send a long prompt to a running demo; shows how much of it was cached\n"
     "  demo request  print that request, for 'vinectl explain -'\n"
     "  demo traffic [SECONDS]  play 12 agents, which send each turn to another node [30]\n"
     "  demo kill  ask, and kill the engine in the middle of its response, to show mid-stream "
     "failover\n"
     "  demo nodes -- OPTION...  run only the nodes, in front of the workers that the options "
     "name\n"
     "The nodes listen on 127.0.0.1, from port 30000 on, with dashboards from 29000 on, or on "
     "other ports if those are taken. They ignore GRAPEVINE_ variables, use no keys, write no "
     "file, and log warnings to stderr. An engine or node that is killed starts again after 10 "
     "seconds. The binaries grapevine and grapevine-mockworker must be beside vinectl, or in the "
     "folder $VINECTL_DEMO_BIN.\n"
     "Exit: 0 after Ctrl-C, 1 when a process or a request fails, 124 when the nodes and their "
     "workers are not ready within a minute.\n",
     true, demo_command},
};

const struct command *command_table(size_t *count)
{
    *count = sizeof commands / sizeof commands[0];
    return commands;
}

const struct command *command_of(const char *name)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}
