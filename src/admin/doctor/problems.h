/* problems.h - what the doctor can find, each with what is lost and what to do. */
#ifndef GV_ADMIN_DOCTOR_PROBLEMS_H
#define GV_ADMIN_DOCTOR_PROBLEMS_H

#include "grapevine/engines/engine.h"

enum gv_doctor_problem {
    GV_DOCTOR_KEY = 0,
    GV_DOCTOR_NOT_READY,
    GV_DOCTOR_NO_WORKERS,
    GV_DOCTOR_PROVIDER,
    GV_DOCTOR_FAILS,
    GV_DOCTOR_NO_CACHE,
    GV_DOCTOR_NO_CACHED_TOKENS,
    GV_DOCTOR_NO_SIZE,
    GV_DOCTOR_NO_LOAD,
    GV_DOCTOR_NO_METRICS,
    GV_DOCTOR_RANKS,
    GV_DOCTOR_NO_EVENTS,
    GV_DOCTOR_SILENT_EVENTS,
    GV_DOCTOR_IGNORES_IDS,
    GV_DOCTOR_NO_TOKENIZER,
    GV_DOCTOR_NO_PARTNER,
    GV_DOCTOR_HANDOVER_FAILS,
    GV_DOCTOR_NO_HANDOVER,
    GV_DOCTOR_LIMIT_WITHOUT_TENANT,
    GV_DOCTOR_LIMIT_WITHOUT_MODEL,
    GV_DOCTOR_NOT_CONTINUED,
    GV_DOCTOR_UNCERTAIN,
    GV_DOCTOR_LEFT_OUT,
    GV_DOCTOR_UNTRIED,
    GV_DOCTOR_PROBLEM_COUNT
};

/**
 * Describe `problem` of `subject`, such as an engine's URL. `detail` is what was seen there.
 * Returns a new reference, or NULL without memory.
 *
 * `flag` is the engine's flag that mends the problem, or NULL if that is not a matter of one flag.
 * A flag without a name makes a finding a note, since an operator can do nothing about it.
 */
json_t *gv_doctor_describe(enum gv_doctor_problem problem, const struct gv_engine_flag *flag,
                           const char *subject, const char *detail);

#endif
