/* links.c - see links.h. */
#include "grapevine/diagnosis/links.h"

#define MESH_PORT   "mesh port" /* the words of a remedy after which the number belongs */
#define PORTS_SHOWN 4

/* What has been seen of each problem. */
struct seen {
    struct gv_report_memory *memory;
    struct problem {
        json_t *subjects; /* a set, so that what both ends of a link report counts once */
        struct gv_report_observation_list observations;
        struct gv_report_named_text_list ends; /* two for each link: node and mesh address */
    } of[GV_FINDING_COUNT];
};

const struct gv_report_membership *gv_membership_of(const struct gv_report_surveyed_node *node)
{
    static const struct gv_report_membership untold = {.mesh = {.bound = "", .advertised = ""}};
    return node->survey.status != nullptr ? node->survey.status : &untold;
}

bool gv_links_is_alone(const struct gv_report_surveyed_node *node)
{
    return GV_REPORT_FIND(gv_membership_of(node)->mesh.alarms, alarm, "alone") != nullptr;
}

/* The length of "10.0.0.1:39527" or "[fd00::1]:39527" without the port. */
static int host_len(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon != NULL ? (int)(colon - address) : 0;
}

static bool was_observed(const struct seen *seen, enum gv_finding_id id, const char *subject)
{
    return json_object_get(seen->of[id].subjects, subject) != nullptr;
}

/* Returns whether the subject is new. */
static bool observe(struct seen *seen, enum gv_finding_id id, const char *subject,
                    const char *detail)
{
    struct problem *problem = &seen->of[id];
    if (was_observed(seen, id, subject)) {
        return false;
    }
    if (problem->subjects == nullptr) {
        problem->subjects = gv_report_keep(seen->memory, json_object());
    }
    json_object_set_new(problem->subjects, subject, json_true());
    gv_observe(seen->memory, &problem->observations, id, subject, detail);
    return true;
}

/* ---- addresses ---- */

static void check_family(struct seen *seen, const struct gv_report_surveyed_node *node)
{
    const struct gv_report_mesh *mesh = &gv_membership_of(node)->mesh;
    if (mesh->advertised[0] == '[' && strchr(mesh->bound, '.') != NULL && mesh->bound[0] != '[') {
        observe(seen, GV_FINDING_NO_IPV6, node->node.name,
                gv_report_print(seen->memory, "(advertises %s, listens on %s)", mesh->advertised,
                                mesh->bound));
    }
}

/* An address is wrong if no datagram gets there, while its node's connections are at another one.
 * Either alone is usual: with a firewall, and with several interfaces or a proxy. */
static void check_addresses(struct seen *seen, const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_report_named_text_list doubtful = {};
    json_t *reached = gv_report_keep(seen->memory, json_object());
    GV_EACH (node, *nodes) {
        check_family(seen, node);
        GV_EACH (member, gv_membership_of(node)->members) {
            if (member->link == nullptr) {
                continue;
            }
            const char *observed = gv_or_empty(member->link->observed_address);
            int len = host_len(observed);
            if (gv_text_is(member->link->udp, "ok")) {
                json_object_set_new(reached, member->name, json_true());
            } else if (gv_text_is(member->link->udp, "failing") && len > 0 &&
                       strncmp(member->address, observed, (size_t)len + 1) != 0) {
                const struct gv_report_named_text doubt = {
                    member->name,
                    gv_report_print(seen->memory, "(advertises %s, but is seen at %.*s)",
                                    member->address, len, observed)};
                GV_REPORT_APPEND(seen->memory, &doubtful, &doubt);
            }
        }
    }
    GV_EACH (doubt, doubtful) {
        if (json_object_get(reached, doubt->name) == nullptr) {
            observe(seen, GV_FINDING_WRONG_ADDRESS, doubt->name, doubt->text);
        }
    }
}

static bool has_bad_address(const struct seen *seen, const char *name)
{
    return was_observed(seen, GV_FINDING_WRONG_ADDRESS, name) ||
           was_observed(seen, GV_FINDING_NO_IPV6, name);
}

/* ---- links ---- */

static void observe_link(struct seen *seen, enum gv_finding_id id,
                         const struct gv_report_surveyed_node *node,
                         const struct gv_report_member *member, const char *detail)
{
    const struct gv_report_named_text ends[] = {
        {node->node.name, gv_membership_of(node)->mesh.advertised},
        {member->name, member->address}};
    bool is_swapped = strcmp(ends[0].name, ends[1].name) > 0;
    const char *pair =
        gv_report_print(seen->memory, "%s <-> %s", ends[is_swapped].name, ends[!is_swapped].name);
    if (observe(seen, id, pair, detail)) {
        GV_REPORT_APPEND(seen->memory, &seen->of[id].ends, &ends[0]);
        GV_REPORT_APPEND(seen->memory, &seen->of[id].ends, &ends[1]);
    }
}

static void check_link(struct seen *seen, const struct gv_report_surveyed_node *node,
                       const struct gv_report_member *member)
{
    const struct gv_report_link *link = member->link;
    bool lacks_udp = gv_text_is(link->udp, "failing");
    bool is_misaddressed =
        has_bad_address(seen, node->node.name) || has_bad_address(seen, member->name);
    if (gv_text_is(link->tcp, "failing")) {
        observe_link(
            seen,
            is_misaddressed ? GV_FINDING_LINK_MISADDRESSED
            : lacks_udp     ? GV_FINDING_LINK_CUT
                            : GV_FINDING_LINK_NO_TCP,
            node, member,
            gv_report_print(seen->memory, "(to %s: %s)", member->address,
                            gv_text_is(link->last_error, "") ? "no response" : link->last_error));
        return;
    }
    if (lacks_udp && !is_misaddressed) {
        observe_link(seen, GV_FINDING_LINK_NO_UDP, node, member, "");
    }
    if (gv_text_is(link->large_messages, "failing")) {
        observe_link(seen, GV_FINDING_LINK_MTU, node, member, "");
    }
}

/* The node that is an end of all links, or NULL. A single link does not tell its ends apart. */
static const char *find_common_end(const struct gv_report_named_text_list *ends)
{
    for (size_t i = 0; ends->count >= 4 && i < 2; i++) {
        size_t count = 0;
        GV_EACH (end, *ends) {
            count += strcmp(end->name, ends->items[i].name) == 0;
        }
        if (2 * count == ends->count) {
            return ends->items[i].name;
        }
    }
    return nullptr;
}

/* Each port at the ends, once. */
static const char *list_ports(struct gv_report_memory *memory,
                              const struct gv_report_named_text_list *ends)
{
    struct gv_report_line_list ports = {};
    GV_EACH (end, *ends) {
        const char *colon = strrchr(end->text, ':');
        if (colon != nullptr && GV_REPORT_FIND(ports, text, colon + 1) == nullptr) {
            gv_report_add_line(memory, &ports, colon + 1);
        }
    }
    return gv_report_join(memory, &ports, PORTS_SHOWN);
}

/* Add to the remedy of like observations what their ends show: where to look, and which port. */
static void advise(struct gv_report_memory *memory, struct problem *problem, const char *general)
{
    const char *common = find_common_end(&problem->ends);
    const char *ports = list_ports(memory, &problem->ends);
    const char *port = ports[0] != '\0' ? strstr(general, MESH_PORT) : NULL;
    int len = port != NULL ? (int)(port - general) + (int)strlen(MESH_PORT) : 0;
    const char *remedy = gv_report_print(
        memory, "%s%s%.*s%s%s%s", gv_or_empty(common),
        common != NULL ? " is part of all these links, so look at its host first. " : "", len,
        general, port != NULL ? " " : "", port != NULL ? ports : "", general + len);
    GV_EACH (observation, problem->observations) {
        observation->remedy = remedy;
    }
}

/* A node that is alone has its own finding, and what it refuses is the cluster. */
static void check_refused(struct seen *seen, const struct gv_report_surveyed_node *node)
{
    if (gv_links_is_alone(node)) {
        return;
    }
    GV_EACH (peer, gv_membership_of(node)->mesh.refused) {
        observe(seen, GV_FINDING_NODE_REFUSED,
                gv_report_print(seen->memory, "%s at %.*s", peer->node, host_len(peer->address),
                                peer->address),
                gv_report_print(seen->memory, "(%s: %s)", peer->reason, peer->advice));
    }
}

static void check_joining(struct seen *seen, const struct gv_report_surveyed_node *node)
{
    const char *name = node->node.name;
    const char *error = gv_or_empty(gv_membership_of(node)->mesh.join_error);
    if (gv_text_is(node->node.state, "unknown") && error[0] != '\0' &&
        !has_bad_address(seen, name)) {
        observe(seen, GV_FINDING_NOT_JOINED, name, gv_report_print(seen->memory, "(to %s)", error));
    }
}

void gv_links_judge(struct gv_findings *findings, const struct gv_report_surveyed_node_list *nodes)
{
    static const struct {
        enum gv_finding_id id;
        const char *noun;
    } rows[] = {{GV_FINDING_NO_IPV6, "Node"},     {GV_FINDING_WRONG_ADDRESS, "Node"},
                {GV_FINDING_NOT_JOINED, "Node"},  {GV_FINDING_LINK_MISADDRESSED, "Link"},
                {GV_FINDING_LINK_CUT, "Link"},    {GV_FINDING_LINK_NO_TCP, "Link"},
                {GV_FINDING_LINK_MTU, "Link"},    {GV_FINDING_LINK_NO_UDP, "Link"},
                {GV_FINDING_NODE_REFUSED, "Node"}};
    struct seen seen = {.memory = findings->memory};
    check_addresses(&seen, nodes);
    GV_EACH (node, *nodes) {
        check_joining(&seen, node);
        check_refused(&seen, node);
        GV_EACH (member, gv_membership_of(node)->members) {
            if (member->link != nullptr) {
                check_link(&seen, node, member);
            }
        }
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct problem *problem = &seen.of[rows[i].id];
        advise(findings->memory, problem, gv_catalogue[rows[i].id].remedy);
        gv_findings_add_observed(findings, rows[i].id, rows[i].noun, &problem->observations);
    }
}

struct gv_report_finding_list gv_links_list(struct gv_report_memory *memory,
                                            const struct gv_report_surveyed_node_list *nodes)
{
    struct gv_findings findings = {.memory = memory};
    struct gv_report_observation_list alone = {};
    gv_links_judge(&findings, nodes);
    GV_EACH (node, *nodes) {
        if (findings.list.count == 0 && gv_links_is_alone(node)) {
            gv_observe(memory, &alone, GV_FINDING_ALONE, node->node.name, "");
        }
    }
    gv_findings_add_observed(&findings, GV_FINDING_ALONE, "Node", &alone);
    return gv_findings_by_severity(&findings);
}
