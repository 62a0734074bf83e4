/*
 * line.h - strict parsers for the lines of a head.
 *
 * A line that another recipient could interpret differently is an error. Lines are passed without
 * their CRLF. The functions return GV_PARSE_OK, or the broken rule. Pure. Private to http/, for
 * guard.c.
 */
#ifndef GV_HTTP_LINE_H
#define GV_HTTP_LINE_H

#include "grapevine/http/head.h"
#include "http/parser/parse_error.h"

#define GV_LINE_METHOD_BYTES_MAX 32
/* The length of a request line without its target: method, two spaces, "HTTP/1.1". */
#define GV_LINE_REQUEST_EXTRA_BYTES (GV_LINE_METHOD_BYTES_MAX + 10)

/* The version_minor of "PRI * HTTP/2.0", with which an HTTP/2 connection begins (RFC 9113, 3.4). */
#define GV_LINE_PREFACE_MINOR UINT8_MAX

/**
 * Parse "POST /x HTTP/1.1": sets method, method_text, target (as sent) and version_minor. Versions
 * other than 1.0 and 1.1, CONNECT, and targets longer than `uri_bytes` are errors. Of the preface
 * of HTTP/2 only version_minor is set.
 */
enum gv_parse_error gv_line_request(struct gv_slice line, size_t uri_bytes, struct gv_head *head);

/** Parse "HTTP/1.1 200 OK": sets status and version_minor. */
enum gv_parse_error gv_line_status(struct gv_slice line, struct gv_head *head);

/** Parse "Name: value". Folded lines and spaces before the colon are errors. */
enum gv_parse_error gv_line_header(struct gv_slice line, struct gv_header *header);

#endif
