/*
 * links.h - judges the links of the mesh by the health records that the nodes keep of them. Pure.
 */
#ifndef GV_DIAGNOSIS_LINKS_H
#define GV_DIAGNOSIS_LINKS_H

#include "grapevine/diagnosis/catalogue.h"

/** What `node` has told of the mesh; empty if nothing. */
const struct gv_report_membership *gv_membership_of(const struct gv_report_surveyed_node *node);

/** Has `node` not joined its cluster? */
bool gv_links_is_alone(const struct gv_report_surveyed_node *node);

/** Of each node, only the name, the state and the status are read. */
void gv_links_judge(struct gv_findings *findings, const struct gv_report_surveyed_node_list *nodes);

/** The same as a list. If no link explains why nodes are alone, that is a finding itself. */
struct gv_report_finding_list gv_links_list(struct gv_report_memory *memory,
                                            const struct gv_report_surveyed_node_list *nodes);

#endif
