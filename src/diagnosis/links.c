/* links.c - see links.h. */
#include "grapevine/diagnosis/links.h"

#define MESH_PORT   "mesh port" /* the words of a remedy after which the number belongs */
#define PORTS_SHOWN 4

static json_t *status_of(const json_t *node, const char *name)
{
    return json_object_get(json_object_get(node, "status"), name);
}

static bool has_result(const json_t *member, const char *check, const char *result)
{
    return gv_json_is(json_object_get(member, "link"), check, result);
}

/* The length of "10.0.0.1:39527" or "[fd00::1]:39527" without the port. */
static int host_len(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon != NULL ? (int)(colon - address) : 0;
}

/* `seen` has an object for each title, with an observation for each subject. So what both ends of
 * a link report counts once. `subject` and `detail` are moved. */
static void observe(json_t *seen, enum gv_finding_id id, json_t *subject, json_t *detail)
{
    json_t *by_subject = gv_json_child(seen, gv_catalogue[id].title);
    const char *key = json_string_value(subject);
    if (key != NULL && json_object_get(by_subject, key) == NULL) {
        json_object_set_new(by_subject, key,
                            gv_observation_new(id, key, detail ? json_string_value(detail) : ""));
    }
    json_decref(subject);
    json_decref(detail);
}

static bool was_observed(const json_t *seen, enum gv_finding_id id, const char *subject)
{
    return json_object_get(json_object_get(seen, gv_catalogue[id].title), subject) != NULL;
}

/* ---- addresses ---- */

static void check_family(json_t *seen, const json_t *node)
{
    const char *bound = gv_json_text(status_of(node, "mesh"), "bound");
    const char *advertised = gv_json_text(status_of(node, "mesh"), "advertised");
    if (advertised[0] == '[' && strchr(bound, '.') != NULL && bound[0] != '[') {
        observe(seen, GV_FINDING_NO_IPV6, json_string(gv_json_text(node, "name")),
                json_sprintf("(advertises %s, listens on %s)", advertised, bound));
    }
}

/* An address is wrong if no datagram gets there, while its node's connections are at another one.
 * Either alone is usual: with a firewall, and with several interfaces or a proxy. */
static void check_addresses(json_t *seen, const json_t *nodes)
{
    json_t *doubtful = json_object();
    json_t *reached = json_object();
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        size_t at;
        json_t *member;
        check_family(seen, json_array_get(nodes, i));
        json_array_foreach(status_of(json_array_get(nodes, i), "members"), at, member)
        {
            const char *name = gv_json_text(member, "name");
            const char *advertised = gv_json_text(member, "address");
            const char *observed =
                gv_json_text(json_object_get(member, "link"), "observed_address");
            int len = host_len(observed);
            if (has_result(member, "udp", "ok")) {
                json_object_set_new(reached, name, json_true());
            } else if (has_result(member, "udp", "failing") && len > 0 &&
                       strncmp(advertised, observed, (size_t)len + 1) != 0) {
                json_object_set_new(doubtful, name,
                                    json_sprintf("(advertises %s, but is seen at %.*s)", advertised,
                                                 len, observed));
            }
        }
    }
    const char *name;
    json_t *detail;
    json_object_foreach(doubtful, name, detail)
    {
        if (json_object_get(reached, name) == NULL) {
            observe(seen, GV_FINDING_WRONG_ADDRESS, json_string(name), json_incref(detail));
        }
    }
    json_decref(doubtful);
    json_decref(reached);
}

static bool has_bad_address(const json_t *seen, const char *name)
{
    return was_observed(seen, GV_FINDING_WRONG_ADDRESS, name) ||
           was_observed(seen, GV_FINDING_NO_IPV6, name);
}

/* ---- links ---- */

/* An observation about a link has the "ends" of it until advise() has read them: the mesh address
 * of both nodes, by name. `detail` is moved. */
static void observe_link(json_t *seen, enum gv_finding_id id, const json_t *node,
                         const json_t *member, json_t *detail)
{
    const char *own = gv_json_text(node, "name");
    const char *other = gv_json_text(member, "name");
    bool is_first = strcmp(own, other) < 0;
    json_t *pair = json_sprintf("%s <-> %s", is_first ? own : other, is_first ? other : own);
    observe(seen, id, json_incref(pair), detail);
    json_object_set_new(
        json_object_get(json_object_get(seen, gv_catalogue[id].title), json_string_value(pair)),
        "ends",
        json_pack("{s:s, s:s}", own, gv_json_text(status_of(node, "mesh"), "advertised"), other,
                  gv_json_text(member, "address")));
    json_decref(pair);
}

static void check_link(json_t *seen, const json_t *node, const json_t *member)
{
    const char *own = gv_json_text(node, "name");
    const char *other = gv_json_text(member, "name");
    const char *error = gv_json_text(json_object_get(member, "link"), "last_error");
    bool lacks_udp = has_result(member, "udp", "failing");
    bool is_misaddressed = has_bad_address(seen, own) || has_bad_address(seen, other);
    if (has_result(member, "tcp", "failing")) {
        observe_link(seen,
                     is_misaddressed ? GV_FINDING_LINK_MISADDRESSED
                     : lacks_udp     ? GV_FINDING_LINK_CUT
                                     : GV_FINDING_LINK_NO_TCP,
                     node, member,
                     json_sprintf("(to %s: %s)", gv_json_text(member, "address"),
                                  error[0] != '\0' ? error : "no response"));
    } else if (lacks_udp && !is_misaddressed) {
        observe_link(seen, GV_FINDING_LINK_NO_UDP, node, member, NULL);
    }
    if (has_result(member, "large_messages", "failing") && !has_result(member, "tcp", "failing")) {
        observe_link(seen, GV_FINDING_LINK_MTU, node, member, NULL);
    }
}

/* The node that is an end of all `links`, or NULL. A single link does not tell its ends apart. */
static const char *find_common_end(const json_t *links)
{
    const char *name;
    json_t *address;
    json_object_foreach(json_object_get(json_array_get(links, 1), "ends"), name, address)
    {
        size_t at = 0;
        while (json_object_get(json_object_get(json_array_get(links, at), "ends"), name) != NULL) {
            at += 1;
        }
        if (at == json_array_size(links)) {
            return name;
        }
    }
    return NULL;
}

/* Each port at the ends of the `links`, once. */
static struct gv_json_list list_ports(const json_t *links)
{
    json_t *known = json_object();
    json_t *ports = json_array();
    for (size_t i = 0; i < json_array_size(links); i++) {
        const char *name;
        json_t *address;
        json_object_foreach(json_object_get(json_array_get(links, i), "ends"), name, address)
        {
            const char *colon = strrchr(json_string_value(address), ':');
            if (colon != NULL && json_object_get(known, colon) == NULL) {
                json_object_set_new(known, colon, json_true());
                json_array_append_new(ports, json_string(colon + 1));
            }
        }
    }
    struct gv_json_list list = gv_json_join(ports, PORTS_SHOWN);
    json_decref(ports);
    json_decref(known);
    return list;
}

/* Add to the remedy of like observations what their ends show: where to look, and which port. */
static void advise(json_t *observations)
{
    const char *general = gv_json_text(json_array_get(observations, 0), "remedy");
    const char *common = find_common_end(observations);
    struct gv_json_list ports = list_ports(observations);
    const char *port = ports.text[0] != '\0' ? strstr(general, MESH_PORT) : NULL;
    int len = port != NULL ? (int)(port - general) + (int)strlen(MESH_PORT) : 0;
    json_t *remedy = json_sprintf(
        "%s%s%.*s%s%s%s", common != NULL ? common : "",
        common != NULL ? " is part of all these links, so look at its host first. " : "", len,
        general, port != NULL ? " " : "", port != NULL ? ports.text : "", general + len);
    for (size_t i = 0; i < json_array_size(observations); i++) {
        json_object_set(json_array_get(observations, i), "remedy", remedy);
        json_object_del(json_array_get(observations, i), "ends");
    }
    json_decref(remedy);
}

/* A node that is alone has its own finding, and what it refuses is the cluster. */
static void check_refused(json_t *seen, const json_t *mesh)
{
    size_t at;
    json_t *peer;
    if (gv_json_find(json_object_get(mesh, "alarms"), "alarm", "alone") != NULL) {
        return;
    }
    json_array_foreach(json_object_get(mesh, "refused"), at, peer)
    {
        const char *address = gv_json_text(peer, "address");
        observe(
            seen, GV_FINDING_NODE_REFUSED,
            json_sprintf("%s at %.*s", gv_json_text(peer, "node"), host_len(address), address),
            json_sprintf("(%s: %s)", gv_json_text(peer, "reason"), gv_json_text(peer, "advice")));
    }
}

static void check_joining(json_t *seen, const json_t *node)
{
    const char *name = gv_json_text(node, "name");
    const char *error = gv_json_text(status_of(node, "mesh"), "join_error");
    if (gv_json_is(node, "state", "unknown") && error[0] != '\0' && !has_bad_address(seen, name)) {
        observe(seen, GV_FINDING_NOT_JOINED, json_string(name), json_sprintf("(to %s)", error));
    }
}

void gv_links_judge(json_t *findings, json_t *observations, const json_t *nodes)
{
    static const struct {
        enum gv_finding_id id;
        const char *noun;
    } rows[] = {{GV_FINDING_NO_IPV6, "Node"},     {GV_FINDING_WRONG_ADDRESS, "Node"},
                {GV_FINDING_NOT_JOINED, "Node"},  {GV_FINDING_LINK_MISADDRESSED, "Link"},
                {GV_FINDING_LINK_CUT, "Link"},    {GV_FINDING_LINK_NO_TCP, "Link"},
                {GV_FINDING_LINK_MTU, "Link"},    {GV_FINDING_LINK_NO_UDP, "Link"},
                {GV_FINDING_NODE_REFUSED, "Node"}};
    json_t *seen = json_object();
    size_t at;
    json_t *item;
    check_addresses(seen, nodes);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        check_joining(seen, node);
        check_refused(seen, status_of(node, "mesh"));
        json_array_foreach(status_of(node, "members"), at, item)
        {
            if (json_object_get(item, "link") != NULL) {
                check_link(seen, node, item);
            }
        }
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        json_t *list = json_array();
        const char *subject;
        json_object_foreach(json_object_get(seen, gv_catalogue[rows[i].id].title), subject, item)
        {
            json_array_append(list, item);
        }
        advise(list);
        gv_findings_add_observed(findings, rows[i].id, rows[i].noun, list);
        json_array_extend(observations, list);
        json_decref(list);
    }
    json_decref(seen);
}
