/*
 * catalogue.h - what can be wrong, and the two forms in which it is reported.
 *
 * An observation is one problem of one subject, such as an engine; the doctor lists these. A
 * finding sums up like observations for the dashboard, `status`, `top` and the events. `findings`
 * is always a JSON object with a finding for each of their subjects. Pure.
 */
#ifndef GV_DIAGNOSIS_CATALOGUE_H
#define GV_DIAGNOSIS_CATALOGUE_H

#include "grapevine/diagnosis/json.h"
#include "grapevine/report/report.h"

enum gv_finding_id {
#define X(id, ...) GV_FINDING_##id,
#include "grapevine/diagnosis/catalogue.def"
#undef X
    GV_FINDING_COUNT
};

enum gv_impact {
    GV_IMPACT_OUTAGE = 0, /* this and the next degrade the cluster */
    GV_IMPACT_FAULT,
    GV_IMPACT_WARNING,
    GV_IMPACT_NOTICE,
    GV_IMPACT_NOTE, /* no setting mends it, so it does not even fail the doctor */
    GV_IMPACT_UNTRIED
};

/* A text that a row does not have is empty. */
struct gv_wording {
    enum gv_impact impact;
    const char *kind;  /* its name in findings */
    const char *check; /* its name in the doctor's report */
    const char *title;
    const char *consequence;
    const char *remedy;
    const char *option; /* of the nodes, which mends it */
};

extern const struct gv_wording gv_catalogue[GV_FINDING_COUNT];

enum gv_severity {
    GV_SEVERITY_CRITICAL = 0,
    GV_SEVERITY_WARNING,
    GV_SEVERITY_NOTICE, /* it changes no verdict, and is no event */
    GV_SEVERITY_COUNT
};

/* The texts are JSON strings, which are moved. Without a subject or a title, nothing is added. */
struct gv_finding {
    enum gv_severity severity;
    enum gv_finding_id id;
    json_t *subject;  /* names the trouble without figures, so it stays the same while that lasts */
    json_t *title;    /* what clients get, or what is wrong; without a full stop */
    json_t *evidence; /* whole sentences, or NULL; as the next two */
    json_t *culprit;
    json_t *remedy;
    struct gv_maybe_count since_ms;
};

const char *gv_severity_name(enum gv_severity severity);

/** NOTICE if the name is unknown. */
enum gv_severity gv_severity_named(const char *level);

static inline enum gv_severity gv_severity_of(const struct gv_report_finding *finding)
{
    return gv_severity_named(finding->level);
}

/** Add a finding. One whose subject is there already raises the "count" of that. */
void gv_findings_add(json_t *findings, struct gv_finding finding);

/** The findings with their subjects, in the order in which they were added. */
struct gv_report_named_finding_list gv_findings_report(struct gv_report_memory *memory,
                                                       json_t *findings);

/** The problem `id` of `subject`, at which `detail` was seen. A new reference, or NULL. */
json_t *gv_observation_new(enum gv_finding_id id, const char *subject, const char *detail);

/** Add a finding that names the subjects of the array `observations`, unless that is empty. They
 * share one remedy. `noun` says what a subject is, such as "Worker". */
void gv_findings_add_observed(json_t *findings, enum gv_finding_id id, const char *noun,
                              const json_t *observations);

/** The severity that the catalogue gives. */
enum gv_severity gv_catalogue_severity(enum gv_finding_id id);

#endif
