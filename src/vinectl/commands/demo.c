/*
 * demo.c - vinectl demo: reads its verbs, and says what to try. The folder demo/ does the work.
 */
#include "vinectl/demo/client.h"
#include "vinectl/demo/cluster.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>

#define TRAFFIC_S 30
/* Limit of administration, in seconds: One run of `vinectl demo traffic`. Beyond: The command is
 * refused. */
#define TRAFFIC_S_MAX 86400

/* Print `word` so that a shell reads it as it is. */
static void print_quoted(const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-";
    if (word[strspn(word, plain)] == '\0') {
        fputs(word, stdout);
        return;
    }
    char *shown = visible_text(word, GV_ENCODING_LINE);
    putchar('\'');
    for (const char *at = shown; *at != '\0'; at++) {
        if (*at == '\'') {
            fputs("'\\'", stdout);
        }
        putchar(*at);
    }
    putchar('\'');
    free(shown);
}

/* The command has its path, since another terminal may not have the virtual environment. */
static void suggest(const struct demo_node *node, const char *words)
{
    fputs("  ", stdout);
    print_quoted(children_own_path());
    printf(" --endpoint " DEMO_URL "%s %s\n", node->port, words);
}

static void suggest_first_request(const struct demo_node *nodes, const char *model)
{
    json_t *chat = json_pack("{s:s, s:[{s:s, s:s}]}", "model", model, "messages", "role", "user",
                             "content", "Who are you?");
    char *body = json_dumps(chat, JSON_ENSURE_ASCII);
    json_decref(chat);
    if (body == NULL) {
        return;
    }
    bool has_proxy =
        getenv("http_proxy") != NULL || getenv("all_proxy") != NULL || getenv("ALL_PROXY") != NULL;
    puts("In another terminal, ask any node, and look at the cluster:\n");
    printf("  curl %s" DEMO_URL "%s/v1/chat/completions -H 'content-type: application/json' \\\n"
           "    -d ",
           has_proxy ? "--noproxy " DEMO_HOST " " : "", nodes[0].port);
    print_quoted(body);
    free(body);
    putchar('\n');
    suggest(&nodes[1], "status");
    putchar('\n');
}

static void suggest_verbs(const struct demo_node *nodes)
{
    puts("Send a long prompt to one node, and see another one find it cached:\n");
    suggest(&nodes[0], "demo ask");
    suggest(&nodes[1], "demo ask");
    puts("\n"
         "Give the dashboard some traffic to show, and kill an engine while it streams:\n");
    suggest(&nodes[0], "demo traffic");
    suggest(&nodes[0], "demo kill");
    putchar('\n');
}

static const char *label_of(const char *pool)
{
    return strcmp(pool, "regular") == 0 ? "worker" : pool;
}

static void introduce_simulated_engines(const struct cluster *cluster)
{
    for (size_t i = 0; i < cluster->engine_count; i++) {
        printf("  %-13s " DEMO_URL "%s\n", label_of(cluster_role(cluster, i).name),
               cluster->engine_ports[i]);
    }
    putchar('\n');
    suggest_first_request(cluster->nodes, DEMO_MODEL);
    suggest_verbs(cluster->nodes);
}

static void introduce_given_engines(const struct cluster *cluster)
{
    struct gv_report_worker_details_list workers = cluster_fetch_workers(cluster);
    GV_EACH (worker, workers) {
        print_line(stdout, "  %-13s %s", label_of(worker->info.worker_type), worker->info.url);
    }
    putchar('\n');
    if (workers.count > 0) {
        suggest_first_request(cluster->nodes, workers.items[0].info.model_id);
    }
}

/* tools/demo reads the lines of the nodes, and waits for the last line. */
static void introduce(const struct cluster *cluster)
{
    printf("Three nodes are running in front of %s engines.\n\n",
           cluster->engine_count > 0 ? "four simulated" : "your");
    for (size_t i = 0; i < DEMO_NODES; i++) {
        printf("  node %-8s " DEMO_URL "%s   dashboard " DEMO_URL "%s/\n", demo_node_names[i],
               cluster->nodes[i].port, cluster->nodes[i].admin_port);
    }
    if (cluster->engine_count > 0) {
        introduce_simulated_engines(cluster);
    } else {
        introduce_given_engines(cluster);
    }
    puts("Ctrl-C stops everything.");
}

static enum outcome run_cluster(const struct context *context, struct cluster cluster)
{
    cluster.options = context->node_options;
    cluster.option_count = context->node_option_count;
    enum outcome outcome = cluster_start(&cluster);
    if (outcome == OUTCOME_OK) {
        introduce(&cluster);
        cluster_supervise(&cluster);
        outcome = OUTCOME_DEGRADED;
    }
    children_stop();
    return outcome;
}

static enum outcome send_traffic(const struct context *context)
{
    uint64_t seconds = TRAFFIC_S;
    if (context->arg_count == 2 && (!gv_slice_to_u64(gv_slice_text(context->args[1]), &seconds) ||
                                    seconds < 1 || seconds > TRAFFIC_S_MAX)) {
        print_error("'%s' is not a number of seconds from 1 to %d", context->args[1],
                    TRAFFIC_S_MAX);
        return OUTCOME_USAGE;
    }
    return client_send_traffic(context, seconds);
}

/* Whether the words are `verb`, with up to `extra_max` more. */
static bool is_verb(const struct context *context, const char *verb, int extra_max)
{
    return strcmp(context->args[0], verb) == 0 && context->arg_count <= 1 + extra_max;
}

enum outcome demo_command(const struct context *context)
{
    if (context->json) {
        print_error("demo prints only text; run it without -o json");
        return OUTCOME_USAGE;
    }
    if (context->arg_count == 0) {
        return run_cluster(context, (struct cluster){.engine_count = DEMO_ENGINES});
    }
    if (is_verb(context, "pd", 0)) {
        return run_cluster(context,
                           (struct cluster){.engine_count = DEMO_ENGINES, .has_pools = true});
    }
    if (context->node_option_count > 0) {
        if (is_verb(context, "nodes", 0)) {
            return run_cluster(context, (struct cluster){.engine_count = 0});
        }
    } else if (is_verb(context, "ask", 0) || is_verb(context, "kill", 0)) {
        return client_ask(context, is_verb(context, "kill", 0));
    } else if (is_verb(context, "traffic", 1)) {
        return send_traffic(context);
    } else if (is_verb(context, "request", 0)) {
        client_print_request();
        return OUTCOME_OK;
    }
    print_error("demo takes ask, request, kill, traffic [SECONDS], or [pd|nodes] -- OPTION...; see "
                "vinectl demo --help");
    return OUTCOME_USAGE;
}
