/* agreement.c - see agreement.h. */
#include "diagnosis/agreement.h"

#include "grapevine/diagnosis/differences.h"
#include "grapevine/diagnosis/links.h"

constexpr size_t SHOWN_MAX = 5; /* nodes or values in one observation */

/* Nodes with the same text in `by_node` are one subject, and fewer than `group_count_min` subjects
 * are no finding. */
static void add_groups(struct gv_findings *findings, enum gv_finding_id id, json_t *by_node,
                       size_t group_count_min)
{
    struct gv_report_memory *memory = findings->memory;
    struct gv_report_agreeing_nodes_list groups = gv_differences_group(memory, by_node);
    struct gv_report_observation_list seen = {};
    for (size_t i = 0; groups.count >= group_count_min && i < groups.count; i++) {
        const struct gv_report_agreeing_nodes *group = &groups.items[i];
        gv_observe(memory, &seen, id, gv_report_join(memory, &group->nodes, SHOWN_MAX),
                   group->values.count > 0 ? group->values.items[0].text : "");
    }
    gv_findings_add_observed(findings, id, "Node", &seen);
}

static const struct gv_report_member *find_member(const struct gv_report_surveyed_node *node,
                                                  const char *name)
{
    return node != nullptr ? GV_REPORT_FIND(gv_membership_of(node)->members, name, name) : nullptr;
}

/* Whom `node` takes for dead, although that very process has responded. */
static struct gv_report_line_list list_cut_off(struct gv_report_memory *memory,
                                               const struct gv_report_surveyed_node *node,
                                               const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_report_line_list names = {};
    GV_EACH (member, gv_membership_of(node)->members) {
        const struct gv_report_member *itself =
            gv_text_is(member->status, "dead")
                ? find_member(GV_REPORT_FIND(*nodes, node.name, member->name), member->name)
                : nullptr;
        if (itself != nullptr && itself->boot_id == member->boot_id) {
            gv_report_add_line(memory, &names, member->name);
        }
    }
    return names;
}

struct votes {
    size_t count;
    size_t off_count;
    double offset_s;
};

static void add_vote(struct votes *votes, const struct gv_report_member *member, double sign)
{
    if (member == nullptr || !member->clock_offset_ms.is_known ||
        gv_text_is(member->status, "dead") || gv_text_is(member->status, "left")) {
        return;
    }
    votes->count += 1;
    if (member->clock_off.value) {
        votes->off_count += 1;
        votes->offset_s = sign * (double)member->clock_offset_ms.value / 1000;
    }
}

/* What a node's measurements of other clocks say about its own. */
static struct votes own_votes(const struct gv_report_surveyed_node *node)
{
    struct votes votes = {};
    GV_EACH (member, gv_membership_of(node)->members) {
        add_vote(&votes, member, -1);
    }
    return votes;
}

/* A node that has told too few measurements is judged by the nodes whose clocks are not known to be
 * wrong. */
static struct votes votes_on_clock(const struct gv_report_surveyed_node *node,
                                   const struct gv_report_surveyed_node_list *nodes)
{
    struct votes votes = own_votes(node);
    if (votes.count < 2) {
        votes = (struct votes){};
        GV_EACH (other, *nodes) {
            struct votes its = own_votes(other);
            if (its.count < 2 || 2 * its.off_count <= its.count) {
                add_vote(&votes, find_member(other, node->node.name), 1);
            }
        }
    }
    return votes;
}

void gv_agreement_judge_views(struct gv_findings *findings,
                              const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_report_memory *memory = findings->memory;
    json_t *cuts = gv_differences_open(memory);
    json_t *digests = gv_differences_open(memory);
    struct gv_report_observation_list clocks = {};
    GV_EACH (node, *nodes) {
        const char *name = node->node.name;
        const char *digest =
            node->digest != nullptr ? node->digest : gv_membership_of(node)->mesh.settled_digest;
        struct gv_report_line_list cut_off = list_cut_off(memory, node, nodes);
        struct votes votes = votes_on_clock(node, nodes);
        if (cut_off.count > 0) {
            gv_differences_add_text(gv_differences_part(cuts, name),
                                    gv_report_print(memory, "(cut off from %s)",
                                                    gv_report_join(memory, &cut_off, SHOWN_MAX)));
        }
        if (2 * votes.off_count >
            votes.count) { /* A clock is wrong if it differs from most others. */
            gv_observe(memory, &clocks, GV_FINDING_WRONG_CLOCK, name,
                       gv_report_print(memory, "by %+.0f s", votes.offset_s));
        }
        if (!gv_text_is(digest, "")) {
            gv_differences_add_text(gv_differences_part(digests, name),
                                    gv_report_print(memory, "(digest %s)", digest));
        }
    }
    add_groups(findings, GV_FINDING_PARTITION, cuts, 1);
    gv_findings_add_observed(findings, GV_FINDING_WRONG_CLOCK, "Node", &clocks);
    add_groups(findings, GV_FINDING_OTHER_STATE, digests, 2);
}

void gv_agreement_judge_options(struct gv_findings *findings,
                                const struct gv_report_differences *differences)
{
    struct gv_report_memory *memory = findings->memory;
    struct gv_report_observation_list options = {};
    struct gv_report_observation_list rings = {};
    struct gv_report_observation_list gaps = {};
    GV_EACH (difference, differences->differences) {
        if (!gv_difference_is_fault(difference)) {
            continue;
        }
        bool is_ring =
            gv_text_is(difference->name, "mesh-keyring") && gv_text_is(difference->kind, "keys");
        GV_EACH (group, difference->groups) {
            const char *values = gv_report_join(memory, &group->values, SHOWN_MAX);
            gv_observe(memory, is_ring ? &rings : &options,
                       is_ring ? GV_FINDING_OTHER_KEY_RING : GV_FINDING_OTHER_OPTIONS,
                       difference->name,
                       gv_report_print(memory, "%s on %s", values[0] != '\0' ? values : "not that",
                                       gv_report_join(memory, &group->nodes, SHOWN_MAX)));
        }
    }
    GV_EACH (note, differences->notes) {
        gv_observe(memory, &gaps, GV_FINDING_NOT_COMPARED, "the cluster", note->text);
    }
    gv_findings_add_observed(findings, GV_FINDING_OTHER_OPTIONS, "Option", &options);
    gv_findings_add_observed(findings, GV_FINDING_OTHER_KEY_RING, "Option", &rings);
    gv_findings_add_observed(findings, GV_FINDING_NOT_COMPARED, "Gap", &gaps);
}
