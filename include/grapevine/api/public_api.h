/*
 * public_api.h - the APIs that providers speak: which paths they have, and where these lie below a
 * base URL.
 *
 * Engines have many more paths. Requests for those go to no provider but another cluster. Pure.
 */
#ifndef GV_API_PUBLIC_API_H
#define GV_API_PUBLIC_API_H

#include "grapevine/api/route.h"

/* Each is one bit, so that a provider can speak several. */
enum gv_public_api {
    GV_PUBLIC_NONE = 0,
    GV_PUBLIC_OPENAI_CHAT = 1,
    GV_PUBLIC_OPENAI_OTHER = 2,
    GV_PUBLIC_ANTHROPIC = 4,
    GV_PUBLIC_ENGINES = 8, /* any other path that is open to tenants */
    GV_PUBLIC_OPENAI_RESPONSES = 16
};

#define GV_PUBLIC_OPENAI                                                                           \
    (GV_PUBLIC_OPENAI_CHAT | GV_PUBLIC_OPENAI_OTHER | GV_PUBLIC_OPENAI_RESPONSES)
#define GV_PUBLIC_ALL (GV_PUBLIC_OPENAI | GV_PUBLIC_ANTHROPIC | GV_PUBLIC_ENGINES)

/** The bits for a word of --provider-api; 0: there is no such word. */
uint32_t gv_public_api_parse(const char *word);

/** The API that a request belongs to. */
enum gv_public_api gv_public_api_of(const struct gv_head *head);

/** Append the path at which a provider serves `path`. `prefix` is the path of its base URL, which
 * is read as the SDK of `api` reads it. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_public_api_append_path(enum gv_public_api api, const char *prefix,
                                                  struct gv_slice path, struct gv_buf *out);

#endif
