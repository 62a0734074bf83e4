/*
 * catalogue.h - what can be wrong, and the two forms in which it is reported.
 *
 * An observation is one problem of one subject, such as an engine; the doctor lists these. A
 * finding sums up like observations for the dashboard, `status`, `top` and the events. Pure.
 */
#ifndef GV_DIAGNOSIS_CATALOGUE_H
#define GV_DIAGNOSIS_CATALOGUE_H

#include "grapevine/report/report.h"

enum gv_finding_id {
#define X(id, ...) GV_FINDING_##id,
#include "grapevine/diagnosis/catalogue.def"
#undef X
    GV_FINDING_COUNT
};

#define X(...)
#define DETAIL(name, text) constexpr char GV_DETAIL_##name[] = text;
#include "grapevine/diagnosis/catalogue.def"
#undef DETAIL
#undef X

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

/* The texts are borrowed, so they must be static or lie in the memory of the findings. */
struct gv_finding {
    enum gv_severity severity;
    enum gv_finding_id id;
    const char *subject;  /* names the trouble without figures, so that it lasts; NULL: the title */
    const char *title;    /* what clients get, or what is wrong; without a full stop */
    const char *evidence; /* whole sentences, or NULL; as the next two */
    const char *culprit;
    const char *remedy;
    struct gv_maybe_count since_ms;
};

/* What has been found so far, in that order. Only `memory` needs to be set at first. */
struct gv_findings {
    struct gv_report_memory *memory;
    struct gv_report_named_finding_list list;
    struct gv_report_observation_list observations; /* behind the findings, for the doctor */
};

const char *gv_severity_name(enum gv_severity severity);

/** NOTICE if the name is unknown. */
enum gv_severity gv_severity_named(const char *level);

static inline enum gv_severity gv_severity_of(const struct gv_report_finding *finding)
{
    return gv_severity_named(finding->level);
}

/** Add a finding. One whose subject is there already raises the count of that. */
void gv_findings_add(struct gv_findings *findings, struct gv_finding finding);

/** The findings without their subjects, the most severe first. */
struct gv_report_finding_list gv_findings_by_severity(const struct gv_findings *findings);

/** Add `finding` to such a list, behind those that are as severe. */
void gv_findings_insert(struct gv_report_memory *memory, struct gv_report_finding_list *list,
                        const struct gv_report_finding *finding);

/** The problem `id` of `subject`, at which `detail` was seen. Both are copied. */
struct gv_report_observation gv_observation(struct gv_report_memory *memory, enum gv_finding_id id,
                                            const char *subject, const char *detail);

/** Append that to `list`. */
void gv_observe(struct gv_report_memory *memory, struct gv_report_observation_list *list,
                enum gv_finding_id id, const char *subject, const char *detail);

/** Add the observations `seen`, and a finding that names their subjects, unless there are none.
 * They share one remedy. `noun` says what a subject is, such as "Worker". */
void gv_findings_add_observed(struct gv_findings *findings, enum gv_finding_id id, const char *noun,
                              const struct gv_report_observation_list *seen);

/** The severity that the catalogue gives. */
enum gv_severity gv_catalogue_severity(enum gv_finding_id id);

#endif
