/* checkup.c - see checkup.h. */
#include "grapevine/diagnosis/checkup.h"

#include "grapevine/diagnosis/judge.h"
#include "grapevine/diagnosis/links.h"

void gv_checkup_add(struct gv_report_memory *memory, struct gv_report_checkup *checkup,
                    const struct gv_report_observation_list *observations, const char *node)
{
    GV_EACH (seen, *observations) {
        struct gv_report_problem problem = {.first = *seen};
        struct gv_report_problem_place place = {.subject = seen->subject, .detail = seen->detail};
        if (node != nullptr && !gv_text_is(node, seen->subject)) {
            gv_report_add_line(memory, &place.nodes, node);
        }
        GV_REPORT_APPEND(memory, &problem.where, &place);
        if (gv_text_is(seen->level, "finding")) {
            GV_REPORT_APPEND(memory, &checkup->findings, &problem);
        } else if (gv_text_is(seen->level, "untried")) {
            GV_REPORT_APPEND(memory, &checkup->untried, &problem);
        } else if (gv_text_is(seen->level, "note")) {
            GV_REPORT_APPEND(memory, &checkup->notes, &problem);
        }
    }
}

void gv_checkup_add_nodes(struct gv_report_memory *memory, struct gv_report_checkup *checkup,
                          const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_findings findings = {.memory = memory};
    GV_EACH (node, *nodes) {
        if (gv_links_is_alone(node)) {
            gv_observe(memory, &findings.observations, GV_FINDING_ALONE, node->node.name,
                       GV_DETAIL_NO_SEED);
        }
    }
    (void)gv_judge_nodes(&findings, nodes);
    gv_checkup_add(memory, checkup, &findings.observations, nullptr);
}

/* The least is lost without KV cache events. */
static void put_events_last(struct gv_report_memory *memory,
                            struct gv_report_problem_list *problems)
{
    struct gv_report_problem_list others = {};
    struct gv_report_problem_list events = {};
    GV_EACH (problem, *problems) {
        GV_REPORT_APPEND(memory, gv_text_is(problem->first.check, "events") ? &events : &others,
                         problem);
    }
    GV_EACH (problem, events) {
        GV_REPORT_APPEND(memory, &others, problem);
    }
    *problems = others;
}

void gv_checkup_conclude(struct gv_report_memory *memory, struct gv_report_checkup *checkup)
{
    const struct gv_report_checkup_list all = {.items = checkup, .count = 1};
    *checkup = GV_REPORT_MERGE(memory, checkup, &all);
    put_events_last(memory, &checkup->findings);
    put_events_last(memory, &checkup->notes);
}
