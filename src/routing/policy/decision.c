/*
 * decision.c - names and meanings of the rules.
 */
#include "grapevine/routing/policy/decision.h"

#include "grapevine/base/assert.h"

static const char *const names[GV_RULE_COUNT] = {
#define GV_RULE_TEXT(name, text, meaning) [GV_RULE_##name] = (text),
    GV_RULE_LIST(GV_RULE_TEXT)
#undef GV_RULE_TEXT
};

static const char *const meanings[GV_RULE_COUNT] = {
#define GV_RULE_MEANING(name, text, meaning) [GV_RULE_##name] = (meaning),
    GV_RULE_LIST(GV_RULE_MEANING)
#undef GV_RULE_MEANING
};

const char *gv_rule_name(enum gv_rule rule)
{
    GV_ASSERT(rule < GV_RULE_COUNT);
    return names[rule];
}

const char *gv_rule_meaning(enum gv_rule rule)
{
    GV_ASSERT(rule < GV_RULE_COUNT);
    return meanings[rule];
}

const char *gv_hold_name(enum gv_hold_reason reason)
{
#define HOLD_NAME(name, text, meaning) text,
    static const char *const hold_names[] = {GV_HOLD_LIST(HOLD_NAME)};
#undef HOLD_NAME
    GV_ASSERT(reason < GV_HOLD_COUNT);
    return hold_names[reason];
}

const char *gv_hold_meaning(enum gv_hold_reason reason)
{
#define HOLD_MEANING(name, text, meaning) meaning,
    static const char *const hold_meanings[] = {GV_HOLD_LIST(HOLD_MEANING)};
#undef HOLD_MEANING
    GV_ASSERT(reason < GV_HOLD_COUNT);
    return hold_meanings[reason];
}
