/*
 * doctor_report.h - collects and prints what `vinectl doctor` has found.
 *
 * Nodes report each problem of each subject, such as an engine. Here, equal problems become one
 * finding that lists its subjects in "where", so the output stays short with many engines and
 * nodes.
 */
#ifndef GV_VINECTL_DOCTOR_REPORT_H
#define GV_VINECTL_DOCTOR_REPORT_H

#include "vinectl/ask.h"

struct doctor_report {
    json_t *findings; /* owned object, by problem and remedy */
    json_t *places;   /* owned object: the items of all "where", by finding, subject and detail */
    json_t *run;      /* owned: the answer of the node that has tried the engines; NULL: none has */
};

void doctor_report_init(struct doctor_report *report);
void doctor_report_deinit(struct doctor_report *report);

/** Add a finding in the form that nodes use. `node` has it in its own state, or is NULL. */
void doctor_report_add(struct doctor_report *report, json_t *item, const char *node);

/** Print the report as text or JSON, and return the exit code. */
enum outcome doctor_report_print(const struct doctor_report *report, const struct context *context,
                                 const struct answers *answers);

#endif
