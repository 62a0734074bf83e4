/*
 * test_settings.c - settings of the whole cluster, changed over the admin API of real nodes: they
 * apply to all nodes, change decisions, and survive the node that wrote them.
 */
#include "support/harness.h"

static int ask(struct gv_world_node *node, const char *method, const char *name, const char *body,
               char *text, size_t size)
{
    char path[200];
    (void)snprintf(path, sizeof path, "/grapevine/v1/settings%s%s", name[0] == '\0' ? "" : "/",
                   name);
    struct gv_reply reply = gv_talk_ask(node->port, method, path, NULL, body);
    if (text != NULL) {
        (void)snprintf(text, size, "%s", reply.body == NULL ? "" : reply.body);
    }
    return reply.status;
}

static bool reports(struct gv_world_node *node, const char *words)
{
    char text[8000];
    return ask(node, "GET", "", NULL, text, sizeof text) == 200 && strstr(text, words) != NULL;
}

static void explain(struct gv_world_node *node, const char *prompt, char *text, size_t size)
{
    struct gv_reply reply = gv_world_ask(node, "/grapevine/v1/explain", NULL, prompt);
    (void)snprintf(text, size, "%s", reply.body == NULL ? "" : reply.body);
}

/* A node lists what it was told to write at once, and applies it some milliseconds later. */
static bool decides(struct gv_world_node *node, const char *prompt, const char *rule)
{
    return strstr(gv_world_ask(node, "/grapevine/v1/explain", NULL, prompt).body, rule) != NULL;
}

/* With the policy whose decisions show the effect of the threshold. */
static void start_three(void)
{
    static const char *const flags[] = {"--policy", "cache_aware", NULL};
    gv_world_add_worker(&world, "regular");
    gv_world_add_worker(&world, "regular");
    gv_world_add_cluster(&world, 3, flags);
}

#define HELD "\"name\":\"cache-threshold\",\"value\":\"1\""

static void a_setting_changes_decisions_on_all_nodes_until_it_is_unset(void)
{
    char text[8000];
    char prompt[3000];
    start_three();
    gv_world_prompt(prompt, sizeof prompt, 1);
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[0], prompt, NULL, 0), 200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    explain(&world.nodes[2], prompt, text, sizeof text);
    GV_ASSERT_CONTAINS(text, "\"prefix\"");

    /* No prompt can match more than completely, so the prefix no longer decides. */
    CU_ASSERT_EQUAL(
        ask(&world.nodes[0], "PUT", "cache-threshold", "{\"value\":1}", text, sizeof text), 200);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(reports(&world.nodes[i], HELD));
        GV_AWAIT(decides(&world.nodes[i], prompt, "\"rule\":\"miss\""));
    }
    CU_ASSERT_EQUAL(ask(&world.nodes[2], "DELETE", "cache-threshold", NULL, text, sizeof text),
                    200);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(reports(&world.nodes[i], "\"name\":\"cache-threshold\",\"value\":\"0.3\""));
        GV_AWAIT(decides(&world.nodes[i], prompt, "\"rule\":\"prefix\""));
    }
    CU_ASSERT_EQUAL(ask(&world.nodes[2], "DELETE", "cache-threshold", NULL, NULL, 0), 400);
    gv_world_end(&world);
}

static void a_setting_survives_its_writer_and_reaches_new_nodes(void)
{
    start_three();
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "PUT", "cache-threshold", "{\"value\":\"1\"}", NULL, 0),
                    200);
    CU_ASSERT_EQUAL(ask(&world.nodes[0], "PUT", "log-level", "{\"value\":\"debug\"}", NULL, 0),
                    200);
    GV_AWAIT(reports(&world.nodes[1], HELD));
    GV_AWAIT(reports(&world.nodes[1], "\"value\":\"debug\""));
    gv_process_kill(&world.nodes[0].process);
    struct gv_world_node *late = gv_world_add_node(&world, NULL);
    GV_AWAIT(reports(late, HELD));
    GV_AWAIT(reports(late, "\"value\":\"debug\""));
    gv_world_end(&world);
}

static void invalid_settings_are_refused_and_named(void)
{
    char text[8000];
    gv_world_add_node(&world, NULL);
    struct gv_world_node *node = &world.nodes[0];
    CU_ASSERT_EQUAL(ask(node, "PUT", "cache-threshold", "{\"value\":\"2\"}", text, sizeof text),
                    400);
    GV_ASSERT_CONTAINS(text, "cache-threshold: '2' is not a number in 0..1");
    CU_ASSERT_EQUAL(ask(node, "PUT", "cash", "{\"value\":\"2\"}", text, sizeof text), 400);
    GV_ASSERT_CONTAINS(text, "there is no setting 'cash'");
    CU_ASSERT_EQUAL(ask(node, "PUT", "log-level", "{\"worth\":1}", text, sizeof text), 400);
    GV_ASSERT_CONTAINS(text, "'value'");
    CU_ASSERT_EQUAL(ask(node, "POST", "log-level", "{\"value\":\"info\"}", NULL, 0), 405);
    CU_ASSERT_EQUAL(ask(node, "GET", "", NULL, text, sizeof text), 200);
    GV_ASSERT_LACKS(text, "\"source\":\"setting\"");
    gv_world_end(&world);
}

/* The first threshold belongs to cache_aware, and the other two to all policies that avoid
 * overloaded workers by them. */
static void a_threshold_that_no_policy_of_the_node_uses_is_refused(void)
{
    static const struct {
        const char *flags[5];
        bool uses_cache, uses_balance;
    } rows[] = {{{NULL}, false, false},
                {{"--policy", "passthrough"}, false, false},
                {{"--policy", "cache_aware"}, true, true},
                {{"--policy", "round_robin"}, false, true},
                {{"--policy", "manual"}, false, true},
                {{"--routing-key-override"}, false, true},
                {{"--pd-disaggregation", "--prefill-policy", "cache_aware"}, true, true}};
    static const char *const names[] = {"cache-threshold", "balance-abs-threshold",
                                        "balance-rel-threshold"};
    char text[8000];
    for (size_t row = 0; row < sizeof rows / sizeof rows[0]; row++) {
        struct gv_world_node *node = gv_world_add_node(&world, rows[row].flags);
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            bool is_used = i == 0 ? rows[row].uses_cache : rows[row].uses_balance;
            CU_ASSERT_EQUAL(ask(node, "PUT", names[i], "{\"value\":1}", text, sizeof text),
                            is_used ? 200 : 400);
            CU_ASSERT_EQUAL(strstr(text, "--policy cache_aware") == NULL, is_used);
        }
        CU_ASSERT_EQUAL(reports(node, "\"set_to\""), rows[row].uses_balance);
        CU_ASSERT_EQUAL(reports(node, "\"has_effect\":false"), !rows[row].uses_cache);
        CU_ASSERT_EQUAL(ask(node, "PUT", "log-level", "{\"value\":\"info\"}", NULL, 0), 200);
        gv_world_end(&world);
    }
}

GV_SUITE("integration/settings",
         GV_CASE(a_setting_changes_decisions_on_all_nodes_until_it_is_unset),
         GV_CASE(a_setting_survives_its_writer_and_reaches_new_nodes),
         GV_CASE(invalid_settings_are_refused_and_named),
         GV_CASE(a_threshold_that_no_policy_of_the_node_uses_is_refused))
