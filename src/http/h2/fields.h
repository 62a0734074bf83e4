/*
 * fields.h - makes the head of a request from the fields of an HTTP/2 header block.
 *
 * Only one header block arrives at a time on a connection (RFC 9113, 4.3), so its fields are
 * collected in memory of the connection, and copied once when it is complete. The result looks like
 * the head of an HTTP/1.1 request and has passed the same checks: ":authority" has become Host, and
 * the parts of a divided Cookie are one field again, as HTTP/1.1 wants it (8.2.3).
 *
 * Pure. Private to http/h2/, for h2.c.
 */
#ifndef GV_HTTP_H2_FIELDS_H
#define GV_HTTP_H2_FIELDS_H

#include "grapevine/http/parser.h"
#include "http/parser/parse_error.h"

/* Where a field stands in the collected text: "name:value" and a line end. */
struct gv_field {
    size_t name_at;
    size_t name_len;
    size_t value_len;
};

struct gv_fields {
    struct gv_parser_limits limits;
    struct gv_buf text; /* owned */
    struct gv_field method;
    struct gv_field target;
    struct gv_field authority;
    struct gv_field headers[GV_HEAD_HEADERS_MAX]; /* all others */
    uint32_t header_count;
    enum gv_parse_error error; /* the first rule that the block breaks */
};

void gv_fields_init(struct gv_fields *fields, const struct gv_parser_limits *limits);
void gv_fields_deinit(struct gv_fields *fields);

/** A header block begins. */
void gv_fields_begin(struct gv_fields *fields);

/** Add its next field. One that breaks a rule is noted in fields->error. */
void gv_fields_add(struct gv_fields *fields, struct gv_slice name, struct gv_slice value);

/**
 * The block is complete. `has_body`: DATA frames follow. Sets `*head`, whose slices point into
 * `*memory`, to be freed as GV_MEM_BUFFER. Returns GV_PARSE_OK, or the broken rule; there is no
 * memory then.
 */
enum gv_parse_error gv_fields_end(struct gv_fields *fields, bool has_body, struct gv_head *head,
                                  void **memory);

#endif
