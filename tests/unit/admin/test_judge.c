/* test_judge.c - the overview, `status` and `doctor` get the same findings from the judge. */
#include "grapevine/diagnosis/judge.h"
#include "grapevine/diagnosis/stalls.h"
#include "grapevine/diagnosis/traffic.h"
#include "reports.h"
#include "support/suite.h"

#define NODES_MAX 7

static const char *const names[NODES_MAX] = {"a", "b", "c", "d", "e", "f", "g"};

/* Sets of nodes have a bit for each. */
struct scene {
    unsigned count;
    unsigned ahead; /* by an hour */
    unsigned cut_off;
    unsigned restarted; /* since the others have heard of them */
    unsigned other_state;
    unsigned other_option;
    unsigned other_key;
    unsigned silent; /* they have sent no status */
};

static int has(unsigned set, unsigned node)
{
    return (int)(set >> node & 1U);
}

static json_t *members_of(struct scene scene, unsigned at)
{
    json_t *members = json_array();
    for (unsigned i = 0; i < scene.count; i++) {
        json_int_t hours = has(scene.ahead, i) - has(scene.ahead, at);
        json_array_append_new(
            members,
            json_pack("{s:s, s:s, s:i, s:o*, s:b}", "name", names[i], "status",
                      has(scene.cut_off, i) == has(scene.cut_off, at) ? "alive" : "dead", "boot_id",
                      i == at && has(scene.restarted, i), "clock_offset_ms",
                      i != at ? json_integer(hours * 3600000) : NULL, "clock_off", hours != 0));
    }
    return members;
}

static json_t *overview_of(struct scene scene)
{
    json_t *nodes = json_array();
    for (unsigned i = 0; i < scene.count; i++) {
        json_t *node =
            json_pack("{s:s, s:s, s:{}}", "name", names[i], "state",
                      has(scene.cut_off, i) == has(scene.cut_off, 0) ? "ready" : "dead", "traffic");
        if (!has(scene.silent, i)) {
            json_object_update_new(
                node, json_pack("{s:{s:o, s:{s:s}}, s:{s:[{s:s, s:s}]}, s:{s:[s]}}", "status",
                                "members", members_of(scene, i), "mesh", "settled_digest",
                                has(scene.other_state, i) ? "2" : "1", "config", "options", "name",
                                "policy", "value", has(scene.other_option, i) ? "odd" : "usual",
                                "keys", "keys", has(scene.other_key, i) ? "odd" : "usual"));
        }
        json_array_append_new(nodes, node);
    }
    return json_pack("{s:o}", "nodes", nodes);
}

static struct gv_findings judged(const json_t *json)
{
    struct gv_findings findings = {.memory = memory()};
    struct gv_report_surveyed_node_list nodes = surveyed(json);
    (void)gv_judge_nodes(&findings, &nodes);
    return findings;
}

static bool are_equal(const struct gv_report_finding_list *a,
                      const struct gv_report_finding_list *b)
{
    return json_equal(gv_report_keep(memory(), GV_REPORT_ENCODE_LIST(memory(), finding, a)),
                      gv_report_keep(memory(), GV_REPORT_ENCODE_LIST(memory(), finding, b)));
}

/* All views begin with the finding `id`, whose culprit contains `before`, `name` and `after`. */
static void expect(struct scene scene, enum gv_finding_id id, const char *before, const char *name,
                   const char *after)
{
    char culprit[100];
    (void)snprintf(culprit, sizeof culprit, "%s%s%s", before, name, after);
    bool is_fault = gv_catalogue[id].impact == GV_IMPACT_FAULT;
    json_t *json = overview_of(scene);
    struct gv_report_overview overview = DECODED(overview, json);
    struct gv_findings findings = judged(json_object_get(json, "nodes"));
    gv_judge_conclude(&findings, false, &overview);
    struct gv_report_finding_list list = gv_judge_list(&findings, &overview);
    CU_ASSERT(are_equal(&list, &overview.alarms));
    CU_ASSERT_EQUAL_FATAL(list.count, 1);
    CU_ASSERT_STRING_EQUAL(list.items[0].kind, gv_catalogue[id].kind);
    GV_ASSERT_CONTAINS(gv_or_empty(list.items[0].culprit), culprit);
    CU_ASSERT_STRING_EQUAL(findings.observations.items[0].check, gv_catalogue[id].check);
    CU_ASSERT_STRING_EQUAL(overview.state, is_fault ? "degraded" : "healthy");
    const struct gv_worker_counts workers = {.total = 1, .ready = 1};
    CU_ASSERT_EQUAL(gv_judge_complaint(&findings, &overview, workers)[0] != '\0', is_fault);
}

static void the_odd_node_is_named_in_clusters_of_any_size(void)
{
    for (unsigned count = 3; count <= NODES_MAX; count++) {
        for (unsigned i = 0; i < count; i++) {
            unsigned odd = 1U << i;
            const char *name = names[i];
            expect((struct scene){count, .ahead = odd}, GV_FINDING_WRONG_CLOCK, "Node ", name,
                   " by +3600 s.");
            expect((struct scene){count, .ahead = ~odd, .silent = odd}, GV_FINDING_WRONG_CLOCK,
                   "Node ", name, " by -3600 s.");
            expect((struct scene){count, .ahead = odd, .silent = ~odd}, GV_FINDING_WRONG_CLOCK,
                   "Node ", name, " by +3600 s.");
            expect((struct scene){count, .other_state = odd}, GV_FINDING_OTHER_STATE, "), ", name,
                   " (digest 2).");
            expect((struct scene){count, .other_option = odd}, GV_FINDING_OTHER_OPTIONS,
                   "policy odd on ", name, ".");
            expect((struct scene){count, .other_key = odd}, GV_FINDING_OTHER_OPTIONS,
                   "mesh-keyring odd on ", name, ".");
            expect((struct scene){count, .cut_off = odd}, GV_FINDING_PARTITION, "(cut off from ",
                   name, ")");
        }
    }
}

static void a_partition_has_two_sides_and_a_restart_is_none(void)
{
    expect((struct scene){5, .cut_off = 3}, GV_FINDING_PARTITION, "c, d, e (cut off from a, b), ",
           "a, b", " (cut off from c, d, e)");
    expect((struct scene){5, .cut_off = 3, .restarted = ~0U}, GV_FINDING_NOT_ALIVE, "", "", "");
}

static void the_remedy_of_links_has_their_ports_and_the_node_that_all_share(void)
{
    static const struct {
        const char *links; /* two letters for each */
        const char *remedy;
    } rows[] = {{"ab", "Open the mesh port 7000 between"},
                {"abba", "Open the mesh port 7000 between"},
                {"acbc", "c is part of all these links, so look at its host first. Open the mesh "
                         "port 7000 between"},
                {"abacbc", "Open the mesh port 7000 between"},
                {"abcd", "Open the mesh port 7000, 7001 between"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        json_t *nodes = json_array();
        for (const char *link = rows[i].links; link[0] != '\0'; link += 2) {
            json_array_append_new(nodes,
                                  json_pack("{s:s#, s:{s:[{s:s#, s:s, s:{s:s}}]}}", "name", link, 1,
                                            "status", "members", "name", link + 1, 1, "address",
                                            link[1] == 'd' ? "[::1]:7001" : "10.0.0.1:7000", "link",
                                            "udp", "failing"));
        }
        struct gv_findings findings = judged(nodes);
        const char *remedy = findings.observations.items[0].remedy;
        CU_ASSERT_EQUAL(strncmp(remedy, rows[i].remedy, strlen(rows[i].remedy)), 0);
        CU_ASSERT_STRING_EQUAL(findings.list.items[0].subject,
                               gv_catalogue[GV_FINDING_LINK_NO_UDP].title);
        CU_ASSERT_STRING_EQUAL(findings.list.items[0].finding.remedy, remedy);
        json_decref(nodes);
    }
}

/* A node finds `id`, and `status` has found nothing by itself. */
static void check_row(enum gv_finding_id id)
{
    json_t *json = overview_of((struct scene){.count = 3});
    struct gv_report_overview overview = DECODED(overview, json);
    struct gv_report_observation_list seen = {};
    gv_observe(memory(), &seen, id, "w", "");
    const struct gv_report_observation *doctor = seen.items;
    struct gv_findings node = judged(json_object_get(json, "nodes"));
    struct gv_findings status = judged(json_object_get(json, "nodes"));
    gv_findings_add_observed(&node, id, "Worker", &seen);
    gv_judge_conclude(&node, false, &overview);
    struct gv_report_finding_list list = gv_judge_list(&status, &overview);
    CU_ASSERT_EQUAL_FATAL(overview.alarms.count, 1);
    const struct gv_report_finding *shown = overview.alarms.items;
    /* What a node could not compare, `status` has compared. */
    CU_ASSERT_EQUAL(are_equal(&list, &overview.alarms), id != GV_FINDING_NOT_COMPARED);
    CU_ASSERT_EQUAL(strcmp(overview.state, "degraded") == 0,
                    gv_catalogue[id].impact <= GV_IMPACT_FAULT);
    GV_ASSERT_CONTAINS(doctor->problem, shown->title);
    GV_ASSERT_CONTAINS(shown->remedy, doctor->remedy);
    CU_ASSERT_STRING_EQUAL(shown->evidence, doctor->lost);
    CU_ASSERT_STRING_EQUAL(shown->culprit, "Worker w.");
}

static void the_views_agree_on_every_finding_of_the_catalogue(void)
{
    for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
        if (gv_catalogue[id].kind[0] == '\0') {
            CU_ASSERT_NOT_EQUAL(gv_catalogue[id].check[0], '\0');
        }
        check_row(id);
    }
}

static void a_list_counts_the_texts_that_it_has_no_room_for(void)
{
    for (int len = 1990; len < 2060; len++) {
        struct gv_report_line items[] = {{"a"}, {gv_report_print(memory(), "%0*d", len, 0)}, {"c"}};
        const struct gv_report_line_list texts = {.items = items, .count = 3};
        GV_ASSERT_CONTAINS(gv_report_join(memory(), &texts, 2),
                           len <= 2007 ? "0 and 1 more" : "a and 2 more");
    }
}

static void the_network_is_blamed_only_if_the_engine_has_worked_for_another_node_since(void)
{
    static const struct {
        struct gv_maybe_flag heard_elsewhere; /* unknown beside 0.7.0 */
        const char *fault, *remedy;
    } rows[] = {{{true, true}, nullptr, "firewall"},
                {{}, nullptr, "firewall"},
                {{false, true}, nullptr, "engine's log"},
                {{true, true}, GV_STALLS_FROZEN, "engine's log"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_report_worker worker = {.url = "http://e",
                                          .state = "failing",
                                          .heard_elsewhere = rows[i].heard_elsewhere,
                                          .fault = rows[i].fault};
        GV_REPORT_APPEND(memory(), &worker.not_ready_on,
                         (&(struct gv_report_named_text){"b", "silent"}));
        struct gv_report_group group = {
            .model = "m", .pool = "regular", .workers = {.items = &worker, .count = 1}};
        struct gv_findings findings = {.memory = memory()};
        gv_judge_workers(&findings, &(struct gv_report_group_list){.items = &group, .count = 1});
        CU_ASSERT_EQUAL_FATAL(findings.list.count, 1);
        GV_ASSERT_CONTAINS(findings.list.items[0].finding.remedy, rows[i].remedy);
    }
}

static void a_rank_is_out_of_service_if_any_node_finds_that(void)
{
    struct gv_report_rank ranks[] = {{4, "ready", 0}, {5, "ready", 0}, {6, "ready", 0}};
    struct gv_report_stall stalls[] = {{"e", {5, true}, false},
                                       {"e", {5, true}, false},
                                       {"e", {6, true}, true},
                                       {"e", {6, true}, false},
                                       {"e", {}, false}};
    static const char *const faults[] = {"",
                                         "1 of 3 ranks frozen",
                                         "1 of 3 ranks frozen",
                                         "2 of 3 ranks frozen or lost",
                                         "2 of 3 ranks frozen or lost",
                                         GV_STALLS_FROZEN};
    for (size_t count = 0; count < sizeof faults / sizeof faults[0]; count++) {
        struct gv_report_worker worker = {.ranks = {.items = ranks, .count = 3}};
        gv_stalls_mark(memory(), &worker,
                       &(struct gv_report_stall_list){.items = stalls, .count = count});
        CU_ASSERT_STRING_EQUAL(gv_or_empty(worker.fault), faults[count]);
    }
    CU_ASSERT_STRING_EQUAL(ranks[0].state, "ready");
    CU_ASSERT_STRING_EQUAL(ranks[1].state, "frozen");
    CU_ASSERT_STRING_EQUAL(ranks[2].state, "lost");
}

static void nodes_that_have_left_are_a_notice_for_an_hour(void)
{
    struct gv_report_left_node nodes[] = {
        {.name = "a", .since_ms = gv_known_count(GV_JUDGE_DEPARTURE_MS)},
        {.name = "b"},
        {.name = "c", .since_ms = gv_known_count(GV_JUDGE_DEPARTURE_MS - 1)},
        {.name = "d", .since_ms = gv_known_count(0)}};
    static const char *const titles[] = {"", "", "", "Node c has left the cluster",
                                         "Nodes c, d have left the cluster"};
    for (size_t count = 0; count < sizeof titles / sizeof titles[0]; count++) {
        struct gv_findings findings = {.memory = memory()};
        gv_judge_departures(&findings,
                            &(struct gv_report_left_node_list){.items = nodes, .count = count});
        struct gv_report_overview overview =
            DECODED(overview, overview_of((struct scene){.count = 1}));
        gv_judge_conclude(&findings, false, &overview);
        CU_ASSERT_STRING_EQUAL(overview.alarms.count > 0 ? overview.alarms.items[0].title : "",
                               titles[count]);
        CU_ASSERT_STRING_EQUAL(overview.verdict, "healthy");
    }
}

static void a_token_limit_is_advised_only_for_the_tenant_that_uses_the_most(void)
{
    for (unsigned heaviest = 0; heaviest < 2; heaviest++) {
        struct gv_report_overview overview = DECODED(
            overview, json_pack("{s:[{s:s, s:{s:s, s:s}}], s:[{s:s}, {s:s}]}", "groups", "model",
                                "m", "saturation", "key", "regular::m", "remedy", "Add engines.",
                                "tenants", "name", names[heaviest], "name", names[1 - heaviest]));
        struct gv_report_named_count sender = {"tenant a", 9};
        struct gv_report_wait_counts waiting = {.count = 10,
                                                .senders = {.items = &sender, .count = 1}};
        struct gv_report_model_waits waits = {.model = "m", .places.node = &waiting};
        struct gv_findings findings = {.memory = memory()};
        gv_findings_of_waits(&findings, &overview,
                             &(struct gv_report_model_waits_list){.items = &waits, .count = 1});
        CU_ASSERT_EQUAL_FATAL(findings.list.count, 1);
        CU_ASSERT_EQUAL(strstr(findings.list.items[0].finding.remedy, "--tenant-token-limit") !=
                            nullptr,
                        heaviest == 0);
    }
}

GV_SUITE("admin/judge",
         GV_CASE(the_network_is_blamed_only_if_the_engine_has_worked_for_another_node_since),
         GV_CASE(a_rank_is_out_of_service_if_any_node_finds_that),
         GV_CASE(nodes_that_have_left_are_a_notice_for_an_hour),
         GV_CASE(a_token_limit_is_advised_only_for_the_tenant_that_uses_the_most),
         GV_CASE(the_odd_node_is_named_in_clusters_of_any_size),
         GV_CASE(a_partition_has_two_sides_and_a_restart_is_none),
         GV_CASE(the_remedy_of_links_has_their_ports_and_the_node_that_all_share),
         GV_CASE(the_views_agree_on_every_finding_of_the_catalogue),
         GV_CASE(a_list_counts_the_texts_that_it_has_no_room_for))
