/*
 * links.h - judges the links of the mesh by the health records that the nodes keep of them.
 *
 * `nodes` is as in judge.h; of each "status", only "members" and "mesh" are read. Pure.
 */
#ifndef GV_DIAGNOSIS_LINKS_H
#define GV_DIAGNOSIS_LINKS_H

#include "grapevine/diagnosis/catalogue.h"

/** Add what is wrong to `findings`, and to the array `observations`. */
void gv_links_judge(json_t *findings, json_t *observations, const json_t *nodes);

#endif
