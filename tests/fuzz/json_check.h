/* json_check.h - compares both JSON scanners, and the tests that stand in for them, with simdjson.
 */
#ifndef GV_TESTS_FUZZ_JSON_CHECK_H
#define GV_TESTS_FUZZ_JSON_CHECK_H

#include "grapevine/base/slice.h"

/** Abort if they differ about `text`, which may be anything. Returns whether it is valid JSON. */
bool gv_json_check(struct gv_slice text);

#endif
