/*
 * test_model_verbs.c - an operator sets aliases, splits and fallbacks with vinectl, and stops
 * nodes.
 */
#include "grapevine/routing/names/names.h"
#include "vinectl_run.h"

static struct gv_world_node *const a = &world.nodes[0];
static struct gv_world_node *const b = &world.nodes[1];
static char state_dirs[2][200];

static const char *const *with_state(const struct gv_world_node *node)
{
    static const char *flags[] = {"--state-dir", NULL, NULL};
    flags[1] = state_dirs[node - a];
    return flags;
}

static void start(struct gv_world_node *node)
{
    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, node, with_state(node)));
}

/* Members that are down make the exit code 4, which does not matter here. */
static bool lists(struct gv_world_node *node, const char *text)
{
    (void)run(node->port, ARGS("models", "--timeout", "2"));
    return strstr(all, text) != NULL;
}

static void edits_are_checked_and_override_the_options(void)
{
    (void)gv_world_start(&world, 1,
                         ARGS("--model-alias", "chat=mock-model", "--state-dir", "/dev/null/none"));
    GV_AWAIT(lists(a, "mock-model      1"));
    CU_ASSERT(printed("option") && said("the same 1 rules"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "unset", "chat")), 2);
    CU_ASSERT(said("from the options"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "x", "mock-modle")), 2);
    CU_ASSERT(said("'mock-modle' is unknown; the nearest name is 'mock-model'"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "x", "chat")), 0);
    CU_ASSERT(printed("full stop"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "chat", "x")), 2);
    CU_ASSERT(said("chat -> x -> chat"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "fallback", "y", "x", "--after", "1.5")), 0);
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "unset", "x")), 2);
    CU_ASSERT(said("'y' needs 'x'"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "split", "chat", "x")), 2);
    CU_ASSERT(said("TARGET:WEIGHT"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "\033[2J", "chat")), 2);
    CU_ASSERT_PTR_NULL(strchr(all, '\033'));
    CU_ASSERT_EQUAL(
        run(a->port, ARGS("models", "split", "chat", "mock-model:9", "o/n:8b:1", "--force")), 0);
    CU_ASSERT_EQUAL(run(a->port, ARGS("models")), 0);
    CU_ASSERT(printed("mock-model 90%, o/n:8b 10%"));
    CU_ASSERT(printed("x after 1.5 s"));
    CU_ASSERT(printed("no worker serves o/n:8b"));
    GV_ASSERT_LACKS(all, "option");
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "--filter", "name=y")), 0);
    CU_ASSERT(printed("x after"));
    GV_ASSERT_LACKS(all, "90%");
    CU_ASSERT(said("the same 3 rules"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "unset", "chat")), 0);
    CU_ASSERT(lists(a, "option"));
    gv_world_end(&world);
}

static int ask_for(const char *model)
{
    char body[200];
    snprintf(body, sizeof body, "{\"model\":\"%s\",\"prompt\":\"a\",\"max_tokens\":1}", model);
    return gv_talk_status(a->port, "POST", "/v1/completions", "Content-Type: application/json\r\n",
                          body);
}

static void requests_follow_edits_and_reloads_at_once(void)
{
    const char *file = gv_test_file("rules.yaml", "model_alias: [one=mock-model]\n");
    (void)gv_world_start(&world, 1, ARGS("--config", file, "--unknown-model", "refuse"));
    GV_AWAIT_THAT(ask_for("one"), ==, 200);
    CU_ASSERT_EQUAL(ask_for("set"), 404);
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "set", "mock-model", "--no-wait")), 0);
    CU_ASSERT_EQUAL(ask_for("set"), 200);
    gv_test_write(file, "model_alias: [two=mock-model, set=nothing]\n");
    CU_ASSERT_EQUAL(run(a->port, ARGS("reload")), 0);
    CU_ASSERT_EQUAL(ask_for("one"), 404);
    CU_ASSERT_EQUAL(ask_for("two"), 200);
    CU_ASSERT_EQUAL(ask_for("set"), 200);
    gv_test_write(file, "model_alias: [x=y, y=x]\n");
    CU_ASSERT_EQUAL(run(a->port, ARGS("reload")), 1);
    CU_ASSERT(printed("x -> y -> x"));
    CU_ASSERT_EQUAL(ask_for("two"), 200);
    static const char *const bad[] = {
        "[]",
        "{}",
        "{\"name\":\"n\",\"target\":\"two\"}",
        "{\"name\":\"n\",\"targets\":[\"two\"]}",
        "{\"name\":\"n\",\"fallbacks\":[1]}",
        "{\"name\":\"n\",\"targets\":[{\"model\":\"two\",\"weight\":0}]}",
        "{\"name\":\"n\"}"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        CU_ASSERT_EQUAL(gv_talk_status(a->port, "POST", "/grapevine/v1/models",
                                       "Content-Type: application/json\r\n", bad[i]),
                        400);
    }
    CU_ASSERT(gv_talk_says(a->port, "/grapevine/v1/overview", "\"two\""));
    gv_world_end(&world);
}

static void one_rule_more_than_the_limit_is_refused(void)
{
    static char list[GV_NAMES_RULES_MAX * 10];
    size_t len = 0;
    for (unsigned i = 1; i < GV_NAMES_RULES_MAX; i++) {
        len += (size_t)snprintf(list + len, sizeof list - len, "a%u=m,", i);
    }
    (void)gv_world_start_alone(&world, ARGS("--model-alias", list));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "last", "a1")), 0);
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "more", "a1")), 2);
    CU_ASSERT(said("the limit"));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "a2", "a1")), 0);
    gv_world_end(&world);
}

static void rules_survive_kills_and_merge_with_what_a_stale_node_has(void)
{
    gv_world_init(&world, 1, NULL);
    for (int i = 0; i < 2; i++) {
        snprintf(state_dirs[i], sizeof state_dirs[i], "%s/state-%d", gv_test_folder(), i);
        (void)gv_world_add_node(&world, with_state(&world.nodes[i]));
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "doomed", "m", "--force")), 0);
    CU_ASSERT(said("set on 2 of 2 nodes"));
    GV_ASSERT_LACKS(all, "full stop");
    CU_ASSERT_EQUAL(
        run(b->port, ARGS("models", "fallback", "doomed", "f", "--force", "--after", "2")), 0);
    gv_process_kill(&a->process);
    gv_process_kill(&b->process);
    start(a);
    CU_ASSERT(lists(a, "f after 2 s"));
    (void)run(a->port, ARGS("models", "unset", "doomed", "--no-wait"));
    (void)run(a->port, ARGS("models", "alias", "p", "q", "--force", "--no-wait"));
    gv_process_kill(&a->process);
    start(b);
    CU_ASSERT(lists(b, "doomed"));
    (void)run(b->port, ARGS("models", "alias", "q", "p", "--force", "--no-wait"));
    start(a);
    GV_AWAIT(lists(b, "q -> p -> q") && lists(a, "p -> q -> p"));
    GV_AWAIT_THAT(run(b->port, ARGS("models")), ==, 1);
    CU_ASSERT(said("2 of 2 rules have a fault"));
    GV_ASSERT_LACKS(all, "doomed");
    CU_ASSERT_EQUAL(run(a->port, ARGS("models", "alias", "q", "m", "--force")), 0);
    CU_ASSERT_EQUAL(run(b->port, ARGS("models")), 0);

    char path[300];
    gv_process_kill(&b->process);
    snprintf(path, sizeof path, "%s/models.json", state_dirs[1]);
    FILE *file = fopen(path, "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    GV_ASSERT_THAT_FATAL(fputs("{\"version\": 2, \"records\": []}", file), >=, 0);
    CU_ASSERT_EQUAL_FATAL(fclose(file), 0);
    start(b);
    snprintf(path, sizeof path, "%s/models.json.unusable", state_dirs[1]);
    CU_ASSERT(gv_process_has_said(&b->process, "models.unrestored"));
    CU_ASSERT_EQUAL(access(path, F_OK), 0);
    GV_AWAIT(lists(b, "2 nodes have the same 2 rules"));
    gv_world_end(&world);
}

GV_SUITE("integration/model_verbs", GV_CASE(edits_are_checked_and_override_the_options),
         GV_CASE(requests_follow_edits_and_reloads_at_once),
         GV_CASE(one_rule_more_than_the_limit_is_refused),
         GV_CASE(rules_survive_kills_and_merge_with_what_a_stale_node_has))
