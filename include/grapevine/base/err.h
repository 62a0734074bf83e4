/*
 * err.h - the error codes of all functions.
 *
 * A function that can fail returns enum gv_err; GV_OK is 0. Results are returned through the last
 * parameters, which are unchanged on failure. A broken invariant is an assertion (assert.h) and not
 * an error code. Messages for people are composed where they are shown (http/problem.c, vinectl).
 */
#ifndef GV_BASE_ERR_H
#define GV_BASE_ERR_H

#define GV_MUST_USE                   [[nodiscard]]
#define GV_PRINTF(format_at, args_at) __attribute__((format(printf, format_at, args_at)))

#define GV_ERR_LIST(X)                                                                             \
    X(OK, "ok")                                                                                    \
    X(EINVAL, "invalid argument or input")                                                         \
    X(ERANGE, "value out of its range")                                                            \
    X(ENOMEM, "out of memory")                                                                     \
    X(EFULL, "a limit is reached")                                                                 \
    X(ETOOBIG, "larger than its limit")                                                            \
    X(ENOTFOUND, "not found")                                                                      \
    X(EEXISTS, "exists already")                                                                   \
    X(EREFUSED, "refused")                                                                         \
    X(ECLOSED, "closed")                                                                           \
    X(ETIMEOUT, "timed out")                                                                       \
    X(EPROTO, "the peer broke the protocol")                                                       \
    X(EAUTH, "not permitted, or not authenticated")                                                \
    X(EMISMATCH, "the two sides disagree")                                                         \
    X(EIO, "the operating system reported an error")                                               \
    X(EAGAIN, "not now, try later")                                                                \
    X(ECANCELED, "canceled")                                                                       \
    X(EUNSUPPORTED, "not supported")                                                               \
    X(ESTALE, "older than what is known")

enum gv_err {
#define GV_ERR_ENUM(name, text) GV_##name,
    GV_ERR_LIST(GV_ERR_ENUM)
#undef GV_ERR_ENUM
    GV_ERR_COUNT
};

/** "GV_EINVAL" for GV_EINVAL; "GV_E?" for an unknown code. Static storage. */
const char *gv_err_name(enum gv_err err);

/** A short English description of the code, for logs. Static storage. */
const char *gv_err_text(enum gv_err err);

#endif
