/*
 * ask.h - requests to the admin API of one node, or of every node of the cluster.
 *
 * The endpoint may be a name with many addresses or a load balancer, so two requests to it need not
 * reach the same node. A command that speaks for the cluster takes three steps:
 *
 *     1. The endpoint lists the members (members.h).
 *     2. Each member that has not left is asked for its name and boot id at its own URL. So
 *        nothing is changed at an address where another node answers, even one of the same name.
 *        The endpoint stands in for a URL that fails, if it leads to that very node again.
 *     3. The nodes that were reached get the command's requests. Each names the node that it is
 *        for, and the name in the answer is checked.
 *
 * A node without an answer is named, and makes the exit code 4.
 */
#ifndef GV_VINECTL_ASK_H
#define GV_VINECTL_ASK_H

#include "vinectl/members.h"

struct question {
    const char *path;
    struct gv_slice body; /* data NULL: GET, else POST */
};

/** Ask the endpoint. Returns a new reference; NULL: the reason is on stderr and `*outcome` is set.
 */
json_t *ask_one(const struct context *context, const char *path, struct gv_slice body,
                enum outcome *outcome);

/** The same with the method PUT or DELETE. A change that the node refuses is a usage error. */
json_t *ask_to(const struct context *context, const char *method, const char *path,
               struct gv_slice body, enum outcome *outcome);

/** Steps 1 and 2. False: as members_list(). Members that do not answer are no failure. */
bool ask_names(const struct context *context, struct answers *answers, enum outcome *outcome);

/** Step 3; it replaces the earlier answers. A node that could not be reached is not asked again. */
void ask_each(const struct context *context, struct question question, struct answers *answers);

/** All three steps. */
bool ask_all(const struct context *context, const char *path, struct gv_slice body,
             struct answers *answers, enum outcome *outcome);

/** Say on stderr why each node without an answer has none, as is done at once unless the context is
 * quiet. */
void ask_complain_of_all(const struct answers *answers);

/** The answer of the node that listed the members, else any; borrowed. NULL: there is none. */
json_t *answers_own(const struct answers *answers);

/** A new array of the answers that came. */
json_t *answers_json(const struct answers *answers);

/** The answers that came to GET /grapevine/v1/nodes. */
struct gv_report_nodes_list answers_members(const struct answers *answers);

/** The member of this name; NULL: there is none. */
const struct answer *answers_find(const struct answers *answers, const char *name);

/** The exit code of a command that found everything in order on the nodes that answered, or not. */
enum outcome answers_outcome(const struct answers *answers, bool is_good);

/** The first word of a good verdict: "healthy", or "PARTIAL" if a member did not answer. */
const char *verdict_word(const struct answers *answers);

/** Print the last line of a command, and in it the nodes that did not answer. */
void print_verdict_line(const struct answers *answers, const char *format, ...) GV_PRINTF(2, 3);

/** As print_json(), with the names of the nodes that did not answer in "unreached". */
void print_verdict_json(const struct answers *answers, json_t *json);

#endif
