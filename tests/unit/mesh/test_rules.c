/*
 * test_rules.c - rules for model names: their forms, the edits that are refused, and models.json.
 */
#include "grapevine/mesh/model_rules.h"
#include "grapevine/routing/workers/departed_models.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/rule_faults.h"
#include "mesh/sync/rule_forms.h"
#include "support/files.h"
#include "support/log_capture.h"
#include "support/test_mesh.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static struct gv_test_mesh_node node;
static char why[GV_NAMES_WHY_BYTES];
static uint64_t version_ms;

/* JSON is written with single quotes here. */
static char *double_quoted(const char *text)
{
    static char copy[1024];
    (void)snprintf(copy, sizeof copy, "%s", text);
    for (char *at = strchr(copy, '\''); at != NULL; at = strchr(at, '\'')) {
        *at = '"';
    }
    return copy;
}

static json_t *parse(const char *text)
{
    json_t *json = json_loads(double_quoted(text), 0, NULL);
    CU_ASSERT_PTR_NOT_NULL_FATAL(json);
    return json;
}

/* ---- the form of a rule ---- */

static bool reads(const char *text)
{
    struct gv_name_rule rule = {.name = NULL};
    json_t *json = parse(text);
    bool is_read = gv_rule_read(json, &rule, why);
    json_decref(json);
    return is_read;
}

#define SEVEN_TARGETS                                                                              \
    "{'model':'1'},{'model':'2'},{'model':'3'},{'model':'4'},{'model':'5'},{'model':'6'},"         \
    "{'model':'7'}"

static void a_rule_is_read_up_to_its_limits(void)
{
    static const char *const refused[][2] = {
        {"{'name':1}", "'name' must be a string"},
        {"{'name':'r','targets':{}}", "'targets' must list up to 8"},
        {"{'name':'r','targets':[{'weight':1},{'model':'m'}]}", "'targets'"},
        {"{'name':'r','targets':[{'model':'m','weight':-1}]}", "'targets'"},
        {"{'name':'r','targets':[{'model':'m','weight':'1'}]}", "'targets'"},
        {"{'name':'r','targets':[{'model':'m','weight':1000001}]}", "0 to 1000000"},
        {"{'name':'r','targets':[" SEVEN_TARGETS ",{'model':'8'},{'model':'9'}]}", "'targets'"},
        {"{'name':'r','fallbacks':'m'}", "'fallbacks' must list up to 4"},
        {"{'name':'r','fallbacks':[1,'m']}", "'fallbacks'"},
        {"{'name':'r','fallbacks':['1','2','3','4','5']}", "'fallbacks'"},
        {"{'name':'r','fallbacks':['m'],'fallback_wait_ms':3600001}", "must be 0 to 3600000"},
        {"{'name':'r','targets':[{'model':'m','weight':0}]}", "weight"}};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        CU_ASSERT_FALSE(reads(refused[i][0]));
        GV_ASSERT_CONTAINS(why, refused[i][1]);
    }
    CU_ASSERT_TRUE(reads("{'name':'r','targets':[" SEVEN_TARGETS ",{'model':'8','weight':0}]}"));
    CU_ASSERT_TRUE(reads("{'name':'r','targets':[{'model':'m','weight':1000000}]}"));
    CU_ASSERT_TRUE(reads("{'name':'r','fallbacks':['1','2','3','4'],'fallback_wait_ms':3600000}"));
}

/* ---- a node whose workers serve `llama`, `mistral` and `qwen` ---- */

static void prepare(void)
{
    static int count;
    gv_test_mesh_prepare(&node, "a");
    node.config.enable_mesh = 0;
    (void)snprintf(node.state_dir, sizeof node.state_dir, "%s/%d", gv_test_folder(), ++count);
    CU_ASSERT_EQUAL(mkdir(node.state_dir, 0700), 0);
}

static const char *path_of(const char *file)
{
    static char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", node.state_dir, file);
    return path;
}

static void start(void)
{
    static const char *const models[] = {"llama", "mistral", "qwen"};
    gv_test_mesh_open(&node, NULL);
    for (uint32_t i = 0; i < 2; i++) {
        struct gv_worker worker = gv_test_mesh_worker(i == 0 ? "http://w:1" : "http://w:2");
        worker.models = models + i;
        worker.model_count = i + 1;
        CU_ASSERT_EQUAL(gv_registry_put(node.registry, &worker), GV_OK);
    }
    CU_ASSERT_EQUAL_FATAL(gv_loop_start(node.loop), GV_OK);
}

static enum gv_err edit(const char *text)
{
    json_t *json = parse(text);
    enum gv_err err = gv_mesh_edit_rule(node.mesh, json, &version_ms, why);
    json_decref(json);
    return err;
}

static enum gv_err alias(const char *name, const char *target)
{
    char text[128];
    (void)snprintf(text, sizeof text, "{'name':'%s','targets':[{'model':'%s'}]}", name, target);
    return edit(text);
}

#define ASSERT_REFUSED(call, reason)                                                               \
    do {                                                                                           \
        CU_ASSERT_EQUAL(call, GV_EINVAL);                                                          \
        GV_ASSERT_CONTAINS(why, reason);                                                           \
    } while (0)

/* The rules that the node lists, with sorted members and single quotes, until the next call. */
static const char *listed(void)
{
    static char text[2048];
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    const struct gv_report_model_rule_list list = gv_mesh_model_rules(node.mesh, &memory);
    json_t *rules = GV_REPORT_ENCODE_LIST(&memory, model_rule, &list);
    gv_report_memory_deinit(&memory);
    size_t len = json_dumpb(rules, text, sizeof text - 1, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(rules);
    GV_ASSERT_THAT_FATAL(len, <, sizeof text);
    text[len] = '\0';
    for (char *at = strchr(text, '"'); at != NULL; at = strchr(at, '"')) {
        *at = '\'';
    }
    return text;
}

static uint32_t rules_in_force(void)
{
    const struct gv_registry_view *view = gv_registry_acquire(node.registry);
    uint32_t count = gv_names_count(view->names);
    gv_registry_release(node.registry, view);
    return count;
}

static void an_edit_changes_only_its_members_and_survives_a_restart(void)
{
    char wanted[512];
    prepare();
    start();
    uint64_t before_ms = gv_clock_wall_ms();
    CU_ASSERT_EQUAL(alias("gone", "qwen"), GV_OK);
    CU_ASSERT_EQUAL(edit("{'name':'gone','unset':true}"), GV_OK);
    CU_ASSERT_EQUAL(edit("{'name':'r','targets':[{'model':'llama','weight':9},{'model':'qwen'}]}"),
                    GV_OK);
    CU_ASSERT_EQUAL(edit("{'name':'r','fallbacks':['mistral','qwen'],'fallback_wait_ms':20}"),
                    GV_OK);
    CU_ASSERT_STRING_EQUAL(why, "");
    GV_ASSERT_THAT(version_ms, >=, before_ms);
    (void)snprintf(wanted, sizeof wanted,
                   "[{'fallback_wait_ms':20,'fallbacks':['mistral','qwen'],'name':'r','origin':'a',"
                   "'source':'setting','targets':[{'model':'llama','weight':9},{'model':'qwen',"
                   "'weight':1}],'version_ms':%llu}]",
                   (unsigned long long)version_ms);
    CU_ASSERT_STRING_EQUAL(listed(), wanted);
    CU_ASSERT_EQUAL(rules_in_force(), 1);
    gv_test_mesh_kill(&node);
    start();
    *strrchr(wanted, ':') = '\0'; /* a version that is ahead of the clock is restored as now */
    GV_ASSERT_CONTAINS(listed(), wanted);
    CU_ASSERT_EQUAL(rules_in_force(), 1);
    CU_ASSERT_EQUAL(gv_test_count_lines(path_of("models.json"), "\"gone\""), 1);
    CU_ASSERT_EQUAL(access(path_of("models.json.unusable"), F_OK), -1);
    CU_ASSERT_EQUAL(edit("{'name':'r','fallbacks':[]}"), GV_OK);
    gv_test_mesh_kill(&node);
}

static void a_setting_replaces_the_option_of_its_name_until_it_is_unset(void)
{
    char *aliases[] = {gv_record_text("r=llama"), gv_record_text("s=qwen")};
    struct gv_config reloaded = {.model_aliases = {aliases, 1}};
    prepare();
    node.config.model_aliases = (struct gv_config_list){aliases, 2};
    start();
    ASSERT_REFUSED(edit("{'name':'r','unset':true}"), "'r' comes from the options");
    ASSERT_REFUSED(edit("{'name':'t','unset':true}"), "'t' is not set");
    CU_ASSERT_EQUAL(alias("r", "mistral"), GV_OK);
    GV_ASSERT_LACKS(listed(), "llama");
    CU_ASSERT_EQUAL(rules_in_force(), 2);
    CU_ASSERT_EQUAL(edit("{'name':'r','unset':true}"), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_set_option_rules(node.mesh, &reloaded), GV_OK);
    CU_ASSERT_STRING_EQUAL(listed(), "[{'fallback_wait_ms':0,'fallbacks':[],'name':'r','source':"
                                     "'option','targets':[{'model':'llama','weight':1}]}]");
    reloaded.model_aliases.count = 0;
    CU_ASSERT_EQUAL(gv_mesh_set_option_rules(node.mesh, &reloaded), GV_OK);
    CU_ASSERT_EQUAL(rules_in_force(), 0);
    gv_test_mesh_kill(&node);
}

static void an_edit_must_name_a_rule_and_leave_something_of_it(void)
{
    prepare();
    start();
    ASSERT_REFUSED(edit("{}"), "the 'name' of a rule");
    ASSERT_REFUSED(edit("{'name':'r','targets':1}"), "'targets' must list");
    ASSERT_REFUSED(edit("{'name':'llama','fallbacks':[]}"), "would have no rule left");
    CU_ASSERT_EQUAL(edit("{'name':'llama','fallbacks':['qwen']}"), GV_OK);
    ASSERT_REFUSED(edit("{'name':'llama','fallbacks':[]}"), "would have no rule left");
    CU_ASSERT_EQUAL(edit("{'name':'llama','fallbacks':[],'targets':[{'model':'qwen'}]}"), GV_OK);
    gv_test_mesh_kill(&node);
}

static void an_unknown_target_is_refused_with_the_nearest_name_unless_it_is_forced(void)
{
    prepare();
    start();
    ASSERT_REFUSED(alias("r", "mistrel"), "'mistrel' is unknown; the nearest name is 'mistral';");
    ASSERT_REFUSED(alias("r", "lama"), "the nearest name is 'llama';");
    ASSERT_REFUSED(alias("r", "r"), "'r' is unknown");
    CU_ASSERT_EQUAL(alias("coder", "qwen"), GV_OK);
    ASSERT_REFUSED(edit("{'name':'r','targets':[{'model':'coder'}],'fallbacks':['qwen','codr']}"),
                   "'codr' is unknown; the nearest name is 'coder';");
    CU_ASSERT_EQUAL(edit("{'name':'r','fallbacks':['qwen','later'],'force':true}"), GV_OK);
    GV_ASSERT_CONTAINS(listed(), "'unknown_target':'later'");
    CU_ASSERT_EQUAL(alias("r", "llama"), GV_OK); /* the old fault does not count */
    gv_test_mesh_kill(&node);
    prepare();
    gv_test_mesh_start(&node);
    ASSERT_REFUSED(alias("r", "qwen"), "'qwen' is unknown; no worker lists a model; --force");
    gv_test_mesh_kill(&node);
}

static void models_of_providers_and_of_workers_that_have_gone_are_known(void)
{
    struct gv_providers *providers = gv_providers_new();
    const struct gv_provider *provider = gv_providers_add(providers, "p", "https://p.test/v1");
    CU_ASSERT_PTR_NOT_NULL(gv_providers_add_model(providers, provider, gv_slice_text("paid"),
                                                  gv_slice_text("remote")));
    prepare();
    node.config.providers = providers;
    node.config.model_memory_ms = 3600000;
    start();
    gv_departed_models_add(gv_registry_departed_models(node.registry), GV_POOL_REGULAR,
                           gv_slice_text("former"));
    CU_ASSERT_EQUAL(alias("r", "paid"), GV_OK);
    CU_ASSERT_EQUAL(alias("r", "former"), GV_OK);
    gv_test_mesh_kill(&node);
    gv_providers_free(providers);
}

static void an_edit_must_not_break_other_rules(void)
{
    prepare();
    start();
    CU_ASSERT_EQUAL(alias("4", "qwen"), GV_OK);
    CU_ASSERT_EQUAL(alias("3", "4"), GV_OK);
    ASSERT_REFUSED(alias("4", "3"), "a circle: 4 -> 3 -> 4");
    CU_ASSERT_EQUAL(alias("2", "3"), GV_OK);
    CU_ASSERT_EQUAL(alias("1", "2"), GV_OK);
    ASSERT_REFUSED(alias("qwen", "llama"), "1 -> 2 -> 3 -> 4");
    ASSERT_REFUSED(edit("{'name':'4','unset':true}"), "'3' needs '4'; change that rule first");
    CU_ASSERT_EQUAL(edit("{'name':'4','unset':true,'force':true}"), GV_OK);
    CU_ASSERT_EQUAL(alias("llama", "qwen"), GV_OK);
    CU_ASSERT_EQUAL(alias("r", "llama"), GV_OK);
    CU_ASSERT_EQUAL(edit("{'name':'llama','unset':true}"), GV_OK); /* the model is still there */
    gv_test_mesh_kill(&node);
}

static void no_name_is_added_to_a_full_table(void)
{
    static char texts[GV_NAMES_RULES_MAX][16], *aliases[GV_NAMES_RULES_MAX];
    for (uint32_t i = 0; i < GV_NAMES_RULES_MAX; i++) {
        (void)snprintf(texts[i], sizeof texts[i], "%u=qwen", i);
        aliases[i] = texts[i];
    }
    struct gv_config reloaded = {.model_aliases = {aliases, GV_NAMES_RULES_MAX}};
    prepare();
    node.config.model_aliases = (struct gv_config_list){aliases, GV_NAMES_RULES_MAX - 1};
    gv_capture_open();
    start();
    CU_ASSERT_EQUAL(alias("last", "qwen"), GV_OK);
    ASSERT_REFUSED(alias("beyond", "qwen"), "1024 names have rules");
    CU_ASSERT_EQUAL(alias("last", "llama"), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_set_option_rules(node.mesh, &reloaded), GV_OK);
    CU_ASSERT_EQUAL(rules_in_force(), GV_NAMES_RULES_MAX);
    CU_ASSERT_EQUAL(gv_capture_lines("models.left_out", "", ""), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("models.left_out", "rules=1 ", ""), 1);
    gv_test_mesh_kill(&node);
    gv_capture_close();
}

/* ---- models.json ---- */

static void an_edit_that_is_not_saved_holds_with_a_warning(void)
{
    prepare();
    CU_ASSERT_EQUAL(mkdir(path_of("models.json.new"), 0700), 0);
    gv_capture_open();
    start();
    CU_ASSERT_EQUAL(alias("r", "qwen"), GV_OK);
    GV_ASSERT_CONTAINS(why, "saves it, the change will not survive a full stop");
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).state_failed, >, 0);
    CU_ASSERT_EQUAL(gv_capture_lines("models.unsaved", "directory", ""), 1);
    CU_ASSERT_EQUAL(rmdir(path_of("models.json.new")), 0);
    gv_test_mesh_kill(&node);
    CU_ASSERT_EQUAL(access(path_of("models.json"), F_OK), 0);
    gv_capture_close();
    node.state_dir[0] = '\0';
    start();
    CU_ASSERT_EQUAL(alias("r", "qwen"), GV_OK);
    GV_ASSERT_CONTAINS(why, "this node has no --state-dir");
    gv_test_mesh_kill(&node);
}

#define SAVED(name, target)                                                                        \
    "{'name':'" name "','targets':[{'model':'" target "'}],'version_ms':5,'origin':'b'}"

static void a_damaged_record_is_left_out_and_its_file_is_kept(void)
{
    prepare();
    gv_test_write(path_of("models.json"),
                  double_quoted("{'version':1,'records':[{'version_ms':5,'origin':'b'},"
                                "{'name':'s','fallbacks':['qwen'],'origin':'b'},"
                                "{'name':'t','targets':1,'version_ms':5,'origin':'b'}," SAVED(
                                    "r", "qwen") "]}"));
    gv_capture_open();
    start();
    CU_ASSERT_EQUAL(rules_in_force(), 1);
    GV_ASSERT_CONTAINS(listed(), "'name':'r','origin':'b'");
    GV_ASSERT_CONTAINS(listed(), "'version_ms':5}");
    CU_ASSERT_EQUAL(gv_capture_lines("models.unrestored", "record=1 ", "models.json.unusable"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("models.unrestored", "record=2 ", "name, version or"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("models.unrestored", "record=3 ", "'targets' must"), 1);
    CU_ASSERT_EQUAL(access(path_of("models.json.unusable"), F_OK), 0);
    gv_test_mesh_kill(&node);
    gv_capture_close();
}

static void a_circle_from_merged_edits_is_shown_and_does_not_block_other_edits(void)
{
    prepare();
    gv_test_write(path_of("models.json"), double_quoted("{'version':1,'records':[" SAVED(
                                              "r", "s") "," SAVED("s", "r") "]}"));
    start();
    GV_ASSERT_CONTAINS(listed(), "'fault':'a circle: r -> s -> r");
    CU_ASSERT_EQUAL(alias("t", "qwen"), GV_OK);
    CU_ASSERT_EQUAL(alias("s", "qwen"), GV_OK);
    GV_ASSERT_LACKS(listed(), "fault");
    gv_test_mesh_kill(&node);
}

static void faults_are_logged_when_they_change(void)
{
    static const struct gv_name_rule rules[] = {
        {.name = "a", .target_count = 1, .targets = {{"qwen", 1}}},
        {.name = "b", .target_count = 1, .targets = {{"missing", 1}}},
        {.name = "c", .target_count = 1, .targets = {{"d", 1}}},
        {.name = "d", .target_count = 1, .targets = {{"c", 1}}}};
    static const uint32_t counts[] = {1, 2, 2, 4, 1, 4};
    uint64_t hash = 0;
    prepare();
    gv_capture_open();
    start();
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        struct gv_names *table = NULL;
        CU_ASSERT_EQUAL_FATAL(gv_names_new(rules, counts[i], &table), GV_OK);
        gv_rule_log_faults(node.registry, table, &hash);
        gv_names_free(table);
    }
    CU_ASSERT_EQUAL(gv_capture_lines("models.faulty", "name=b", "no worker serves 'missing'"), 3);
    CU_ASSERT_EQUAL(gv_capture_lines("models.faulty", "rules=3", ""), 2);
    CU_ASSERT_EQUAL(gv_capture_lines("models.faulty", "", ""), 3);
    gv_test_mesh_kill(&node);
    gv_capture_close();
}

GV_SUITE("mesh/rules", GV_CASE(a_rule_is_read_up_to_its_limits),
         GV_CASE(an_edit_changes_only_its_members_and_survives_a_restart),
         GV_CASE(a_setting_replaces_the_option_of_its_name_until_it_is_unset),
         GV_CASE(an_edit_must_name_a_rule_and_leave_something_of_it),
         GV_CASE(an_unknown_target_is_refused_with_the_nearest_name_unless_it_is_forced),
         GV_CASE(models_of_providers_and_of_workers_that_have_gone_are_known),
         GV_CASE(an_edit_must_not_break_other_rules), GV_CASE(no_name_is_added_to_a_full_table),
         GV_CASE(an_edit_that_is_not_saved_holds_with_a_warning),
         GV_CASE(a_damaged_record_is_left_out_and_its_file_is_kept),
         GV_CASE(a_circle_from_merged_edits_is_shown_and_does_not_block_other_edits),
         GV_CASE(faults_are_logged_when_they_change))
