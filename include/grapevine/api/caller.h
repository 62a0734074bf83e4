/* caller.h - what the headers of a request say of the program and the session behind it. Pure. */
#ifndef GV_API_CALLER_H
#define GV_API_CALLER_H

#include "grapevine/http/head.h"

#define GV_CALLER_KIND_BYTES 32u

/** The kind of client: the first product of `User-Agent` without its version, such as "claude-cli"
 * or "OpenAI/Python". It has at most GV_CALLER_KIND_BYTES, and may be empty. Bytes beyond ASCII
 * are kept as they came, so it must be escaped for display. */
struct gv_slice gv_caller_kind(const struct gv_head *head);

/** The id that an agent gives its conversation, or empty. Routing keys do not count, because one
 * often stands for a user with many conversations. */
struct gv_slice gv_caller_session(const struct gv_head *head);

/** For a subagent, the gv_caller_session() of the agent that has started it; otherwise empty. */
struct gv_slice gv_caller_parent(const struct gv_head *head);

#endif
