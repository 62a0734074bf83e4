/*
 * yaml_cause.h - why a YAML file does not mean what it looks like, for error messages.
 *
 * Each function returns a static phrase, or NULL if it finds no cause. Private to config. Pure.
 */
#ifndef GV_CONFIG_YAML_CAUSE_H
#define GV_CONFIG_YAML_CAUSE_H

#include "grapevine/base/slice.h"

#include <yaml.h>

/** Why what begins at `mark` cannot be read. */
const char *gv_yaml_cause_at(struct gv_slice file, yaml_mark_t mark);

/** Why `parser` has failed. `*mark` becomes the place to name, also without a cause. */
const char *gv_yaml_cause_of_problem(struct gv_slice file, const yaml_parser_t *parser,
                                     yaml_mark_t *mark);

/** A key or value begins or ends with a character that only looks like a blank. */
const char *gv_yaml_cause_in_scalar(struct gv_slice text);

#endif
