/*
 * assert.h - assertions that are also active in release builds.
 *
 * GV_ASSERT states an invariant that no input may break. When it fails, the program prints the
 * condition with its file and line and the flight recorder of the thread (flight.h), and aborts.
 *
 * GV_NEVER is for code that handles input from outside, where a bug of ours must not let a peer end
 * the program. A debug build aborts; a release build counts the event and returns true, so that the
 * caller can fail in the normal way: if (GV_NEVER(len > max)) { return GV_EINVAL; }
 */
#ifndef GV_BASE_ASSERT_H
#define GV_BASE_ASSERT_H

#include "grapevine/base/err.h"
#include <stdint.h>

/** Print the failed condition and abort. Used by GV_ASSERT. */
[[noreturn]] void gv_assert_failed(const char *condition, const char *file, int line);

/** Abort (debug build), or count and return true (release build). Used by GV_NEVER. */
bool gv_never_happened(const char *condition, const char *file, int line);

/** How often a GV_NEVER condition was true since the program started. Any thread. */
uint64_t gv_never_count(void);

#define GV_ASSERT(condition)                                                                       \
    ((condition) ? (void)0 : gv_assert_failed(#condition, __FILE__, __LINE__))
#if defined(GV_COVERAGE)
#define GV_NEVER(condition) (false)
#else
#define GV_NEVER(condition) ((condition) && gv_never_happened(#condition, __FILE__, __LINE__))
#endif

#endif
