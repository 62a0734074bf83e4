/* lab_fixture.h - runs of the laboratory's agents. A case changes `options` before a run. */
#ifndef GV_TESTS_SIM_LAB_FIXTURE_H
#define GV_TESTS_SIM_LAB_FIXTURE_H

#include "replay/lab/lab.h"
#include "support/suite.h"
#include <stdio.h>

static struct lab_options options;

static inline void init_coding(uint32_t users, double ramp_s, double warm_up_s, double end_s)
{
    lab_options_init(&options);
    CU_ASSERT_TRUE_FATAL(lab_agents_named("coding", &options));
    options.agents.users = users;
    options.agents.ramp_s = ramp_s;
    options.agents.warm_up_s = warm_up_s;
    options.end_s = end_s;
}

static inline struct lab_result run_contender(const char *name)
{
    struct lab_contender contender;
    struct lab_result result;
    CU_ASSERT_TRUE_FATAL(lab_contender_parse(name, &contender));
    contender.routers = contender.routers == 0 ? options.routers : contender.routers;
    CU_ASSERT_TRUE_FATAL(lab_run_agents(&options, &contender, &result));
    CU_ASSERT_STRING_EQUAL(result.violation, "");
    return result;
}

static inline double longest_s(const struct lab_result *result)
{
    return (double)result->turns.longest_wait_us / 1e6;
}

#endif
