/*
 * uri.h - parses the URL of a worker and formats it canonically (a subset of RFC 3986). Pure.
 */
#ifndef GV_HTTP_URI_H
#define GV_HTTP_URI_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"

#define GV_URI_BYTES_MAX 512

struct gv_uri {
    char scheme[8];      /* "http" or "https" */
    char host[256];      /* name or address; IPv6 without brackets; lower case */
    uint16_t port;       /* 80 or 443 when the URL has none */
    char prefix[200];    /* path without trailing slash: "" or "/base" */
    char authority[270]; /* for the Host header: "h", "h:8000", "[::1]:8000" */
    int32_t dp_rank;     /* data-parallel rank: 3 in "http://h:1@3"; -1: none */
};

/**
 * Parse "http://host[:port][/prefix][@rank]".
 * Errors: GV_EINVAL a syntax error, or user info, a query or a fragment; GV_EUNSUPPORTED the scheme
 *         is neither http nor https; GV_ETOOBIG.
 */
GV_MUST_USE enum gv_err gv_uri_parse(struct gv_slice text, struct gv_uri *uri);

/**
 * Write the canonical URL, which identifies the worker: the host in lower case, the port only when
 * it is not the default. Errors: GV_ETOOBIG.
 */
GV_MUST_USE enum gv_err gv_uri_format(const struct gv_uri *uri, char text[GV_URI_BYTES_MAX]);

/** Is the host the name of SRV records, such as "_http._tcp.example" (RFC 2782)? */
bool gv_uri_names_service(const struct gv_uri *uri);

/** Replace the host, in `authority` too. false: `name` is no host name; nothing has changed. */
bool gv_uri_set_host(struct gv_uri *uri, struct gv_slice name);

#endif
