/* reports.h - one memory for the reports of a suite, which lasts until its program ends. */
#ifndef GV_TESTS_UNIT_ADMIN_REPORTS_H
#define GV_TESTS_UNIT_ADMIN_REPORTS_H

#include "grapevine/report/report.h"

static inline struct gv_report_memory *memory(void)
{
    static struct gv_report_memory kept;
    static bool is_ready;
    if (!is_ready) {
        gv_report_memory_init(&kept);
        is_ready = true;
    }
    return &kept;
}

/* The struct for `json`, which is moved. */
#define DECODED(record, json) GV_REPORT_DECODE(memory(), record, gv_report_keep(memory(), json))

/* The reports of nodes that have only the field `name`, one for each of the array `values`, which
 * is moved. */
static inline struct gv_report_part_list reports_with(const char *name, json_t *values)
{
    struct gv_report_part_list reports = {};
    for (size_t i = 0; i < json_array_size(values); i++) {
        struct gv_report_part report =
            DECODED(part, json_pack("{s:O}", name, json_array_get(values, i)));
        GV_REPORT_APPEND(memory(), &reports, &report);
    }
    json_decref(values);
    return reports;
}

static inline struct gv_report_surveyed_node_list surveyed(const json_t *json)
{
    struct gv_report_surveyed_node_list nodes = {};
    for (size_t i = 0; i < json_array_size(json); i++) {
        GV_REPORT_APPEND(memory(), &nodes,
                         &GV_REPORT_DECODE(memory(), surveyed_node, json_array_get(json, i)));
    }
    return nodes;
}

#endif
