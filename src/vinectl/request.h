/*
 * request.h - what all requests to a node have in common: the options of the command line, and how
 * a response becomes JSON or a message.
 */
#ifndef GV_VINECTL_REQUEST_H
#define GV_VINECTL_REQUEST_H

#include "vinectl/fetch.h"
#include "vinectl/vinectl.h"

#define ERROR_BYTES        512
#define REQUEST_USUAL_PORT "30000"

#define REQUEST_KEY_ADVICE                                                                         \
    "give an operator's with --api-key-file, or run vinectl on a node's host as root or as the "   \
    "node's user"

struct fetch_options request_options(const struct context *context);

/** `path` with one more parameter, percent-encoded; none if `value` is NULL. Owned by the caller.
 */
char *request_path_with(const char *path, const char *name, const char *value);

/** The response as JSON, a new reference. NULL: `error` has the reason and `*outcome` is set. */
json_t *request_read(const struct fetch *fetch, char error[ERROR_BYTES], enum outcome *outcome);

/** Print why the endpoint did not answer, unless the context is quiet. */
void request_complain(const struct context *context, const struct fetch *fetch, const char *error);

#endif
