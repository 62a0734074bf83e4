/*
 * form.h - finds a field in a query, or in a multipart/form-data body (RFC 7578), of which only the
 * beginning may have arrived. Pure.
 */
#ifndef GV_HTTP_FORM_H
#define GV_HTTP_FORM_H

#include "grapevine/base/slice.h"

/**
 * Find the value of the first field `name`. `content_type` is the header of the message, which
 * names the boundary. `*value` is borrowed from `body`. false: the field is not there, or its end
 * has not arrived yet.
 */
bool gv_form_find(struct gv_slice content_type, struct gv_slice body, const char *name,
                  struct gv_slice *value);

/** Decode the value of the first parameter `name` of a query. false: there is none, or it is
 * malformed or longer than size - 1 bytes. */
bool gv_query_find(struct gv_slice query, const char *name, char *value, size_t size);

#endif
