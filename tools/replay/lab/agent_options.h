/*
 * agent_options.h - `replay lab --agents`: the flags that need more than a number, and the runs
 * that they ask for. A flag that makes no sense ends the program, as in common/flags.h.
 */
#ifndef REPLAY_LAB_AGENT_OPTIONS_H
#define REPLAY_LAB_AGENT_OPTIONS_H

#include "lab.h"

#define AGENTS_DRAWN    "drawn" /* for --agents: the load of --seed */
#define AGENT_SIZES_MAX 32      /* numbers in --users or --fill */

/* The texts are borrowed from the command line; NULL: not given. */
struct agent_flags {
    const char *name;
    const char *users, *fill, *tenants;
    const char *first_tokens, *growth_tokens, *answer_tokens, *pause_s, *turns;
    enum session_half half;
    double warm_up_s, ramp_s;
    bool has_warm_up, has_ramp, has_end;
    double usual_end_s;             /* of the load */
    struct session_library library; /* owned; for sessions_free() */
};

/** Set the options of the load that is named. */
void agent_flags_choose_load(struct agent_flags *flags, struct lab_options *options);

/** Override them with the other flags. */
void agent_flags_apply(const struct agent_flags *flags, struct lab_options *options);

/** Set the number of users, of which only one may be given. */
void agent_flags_set_users(const struct agent_flags *flags, struct lab_options *options);

/** Run and print all contenders for each number of users. Returns an exit code. */
int agent_flags_run(const struct agent_flags *flags, struct lab_options *options,
                    struct lab_result results[LAB_CONTENDERS_MAX]);

/** "3x2@0-1:bulk+600": weight, part of the users, routers, class, beginning. False: not valid. */
bool lab_tenant_parse(const char *text, struct lab_tenant *tenant);

#endif
