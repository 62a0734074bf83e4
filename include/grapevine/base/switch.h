/*
 * switch.h - the words for on and off in a value that may also be something else.
 *
 * YAML 1.1 takes "off" and "no" for a boolean, so Helm and Ansible write them back as "false".
 * Letter case is ignored. Any thread.
 */
#ifndef GV_BASE_SWITCH_H
#define GV_BASE_SWITCH_H

#include "grapevine/base/slice.h"

static inline bool gv_switch_is_off(struct gv_slice text)
{
    return gv_slice_equal_nocase(text, gv_slice_text("off")) ||
           gv_slice_equal_nocase(text, gv_slice_text("false")) ||
           gv_slice_equal_nocase(text, gv_slice_text("no"));
}

static inline bool gv_switch_is_on(struct gv_slice text)
{
    return gv_slice_equal_nocase(text, gv_slice_text("on")) ||
           gv_slice_equal_nocase(text, gv_slice_text("true")) ||
           gv_slice_equal_nocase(text, gv_slice_text("yes"));
}

#endif
