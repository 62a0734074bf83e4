/* fields.c - see fields.h. */
#include "http/h2/fields.h"

#include "grapevine/base/assert.h"
#include "http/parser/framing.h"
#include "http/parser/line.h"
#include "http/parser/token.h"

#define SEPARATOR_BYTES 2u /* the colon and the line end of a field */

void gv_fields_init(struct gv_fields *fields, const struct gv_parser_limits *limits)
{
    GV_ASSERT(limits->header_count > 0 && limits->header_count <= GV_HEAD_HEADERS_MAX);
    fields->limits = *limits;
    gv_buf_init(&fields->text, GV_MEM_BUFFER,
                limits->head_bytes + SEPARATOR_BYTES * (GV_HEAD_HEADERS_MAX + 4));
    gv_fields_begin(fields);
}

void gv_fields_deinit(struct gv_fields *fields)
{
    gv_buf_deinit(&fields->text);
}

void gv_fields_begin(struct gv_fields *fields)
{
    gv_buf_clear(&fields->text);
    fields->method = fields->target = fields->authority = (struct gv_field){0};
    fields->header_count = 0;
    fields->error = GV_PARSE_OK;
}

/* ---- collecting ---- */

/* The place for a field; NULL: it is not needed, or there are too many. */
static struct gv_field *place_of(struct gv_fields *fields, struct gv_slice name)
{
    if (name.len > 0 && name.data[0] == ':') {
        return gv_slice_is(name, ":method")      ? &fields->method
               : gv_slice_is(name, ":path")      ? &fields->target
               : gv_slice_is(name, ":authority") ? &fields->authority
                                                 : NULL;
    }
    if (fields->header_count == fields->limits.header_count) {
        fields->error = GV_PARSE_HEADER_COUNT;
        return NULL;
    }
    if (!gv_token_is(name)) {
        fields->error = GV_PARSE_NAME;
        return NULL;
    }
    return &fields->headers[fields->header_count++];
}

void gv_fields_add(struct gv_fields *fields, struct gv_slice name, struct gv_slice value)
{
    struct gv_field *field = fields->error == GV_PARSE_OK ? place_of(fields, name) : NULL;
    if (field == NULL) {
        return;
    }
    if (!gv_token_is_value(value)) {
        fields->error = GV_PARSE_VALUE;
        return;
    }
    size_t bytes = name.len + value.len + SEPARATOR_BYTES;
    uint8_t *at;
    if (bytes > fields->limits.head_bytes - fields->text.len) {
        fields->error = GV_PARSE_HEAD_BYTES;
        return;
    }
    if (gv_buf_reserve(&fields->text, bytes, &at) != GV_OK) {
        fields->error = GV_PARSE_MEMORY;
        return;
    }
    *field = (struct gv_field){fields->text.len, name.len, value.len};
    memcpy(at, name.data, name.len);
    at[name.len] = ':';
    if (value.len > 0) {
        memcpy(at + name.len + 1, value.data, value.len);
    }
    at[bytes - 1] = '\n';
    gv_buf_commit(&fields->text, bytes);
}

/* ---- the head ---- */

static struct gv_header header_at(const uint8_t *text, const struct gv_field *field)
{
    const uint8_t *name = text + field->name_at;
    return (struct gv_header){
        .name = gv_slice_of(name, field->name_len),
        .value = gv_slice_of(name + field->name_len + 1, field->value_len),
    };
}

static struct gv_slice value_at(const uint8_t *text, const struct gv_field *field)
{
    return header_at(text, field).value;
}

static bool is_cookie(struct gv_slice name)
{
    return gv_slice_is(name, "cookie");
}

/* Add a part to the one Cookie field, whose value ends at `*end` in memory of its own. */
static void join_cookie(struct gv_header *cookie, struct gv_slice part, uint8_t **end)
{
    uint8_t *from = *end;
    if (cookie->value.len > 0) {
        memcpy(*end, "; ", 2);
        *end += 2;
        from = (uint8_t *)(uintptr_t)cookie->value.data;
    }
    if (part.len > 0) {
        memcpy(*end, part.data, part.len);
        *end += part.len;
    }
    cookie->value = gv_slice_of(from, (size_t)(*end - from));
}

/* Fill `headers`, which have room for all fields and Host. `spare` has room for all cookies. */
static size_t fill_headers(const struct gv_fields *fields, const uint8_t *text,
                           struct gv_header *headers, uint8_t *spare)
{
    size_t count = 0;
    struct gv_slice authority = value_at(text, &fields->authority);
    struct gv_header *cookie = NULL;
    if (authority.len > 0) {
        headers[count++] = (struct gv_header){gv_slice_text("host"), authority};
    }
    for (uint32_t i = 0; i < fields->header_count; i++) {
        struct gv_header header = header_at(text, &fields->headers[i]);
        bool repeats_authority = authority.len > 0 && gv_slice_is(header.name, "host") &&
                                 gv_slice_equal_nocase(header.value, authority);
        if (repeats_authority) {
            continue;
        }
        if (!is_cookie(header.name)) {
            headers[count++] = header;
            continue;
        }
        if (cookie == NULL) {
            cookie = &headers[count++];
            *cookie = (struct gv_header){.name = header.name, .value = gv_slice_of(spare, 0)};
        }
        join_cookie(cookie, header.value, &spare);
    }
    return count;
}

static size_t cookie_bytes(const struct gv_fields *fields, const uint8_t *text)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < fields->header_count; i++) {
        struct gv_header header = header_at(text, &fields->headers[i]);
        bytes += is_cookie(header.name) ? header.value.len + 2 : 0;
    }
    return bytes;
}

static enum gv_parse_error read_request_line(const struct gv_fields *fields, struct gv_head *head)
{
    if (head->method_text.len > GV_LINE_METHOD_BYTES_MAX || !gv_token_is(head->method_text)) {
        return GV_PARSE_FIRST_LINE;
    }
    if (gv_slice_is(head->method_text, "CONNECT")) {
        return GV_PARSE_METHOD;
    }
    if (head->target.len > fields->limits.uri_bytes) {
        return GV_PARSE_TARGET_BYTES;
    }
    /* A whole URI is for proxies, and is never written here (RFC 9113, 8.3.1). */
    bool is_local =
        head->target.len > 0 && (head->target.data[0] == '/' || gv_slice_is(head->target, "*"));
    return is_local ? GV_PARSE_OK : GV_PARSE_TARGET;
}

static enum gv_parse_error check(const struct gv_fields *fields, bool has_body,
                                 struct gv_head *head)
{
    enum gv_parse_error error = read_request_line(fields, head);
    if (error == GV_PARSE_OK) {
        error = gv_framing_read_request(head);
    }
    if (error != GV_PARSE_OK) {
        return error;
    }
    if (head->chunked) {
        return GV_PARSE_CODING; /* Transfer-Encoding is a field of HTTP/1.1 */
    }
    head->chunked = has_body && !head->has_content_length;
    return head->content_length > fields->limits.body_bytes ? GV_PARSE_BODY_BYTES : GV_PARSE_OK;
}

enum gv_parse_error gv_fields_end(struct gv_fields *fields, bool has_body, struct gv_head *head,
                                  void **memory)
{
    if (fields->error != GV_PARSE_OK) {
        return fields->error;
    }
    struct gv_slice from = gv_buf_slice(&fields->text);
    size_t array_bytes = (fields->header_count + 1) * sizeof(struct gv_header);
    struct gv_header *headers = gv_mem_resize(
        GV_MEM_BUFFER, NULL, array_bytes + from.len + cookie_bytes(fields, from.data) + 1);
    if (headers == NULL) {
        return GV_PARSE_MEMORY;
    }
    uint8_t *text = (uint8_t *)headers + array_bytes;
    if (from.len > 0) {
        memcpy(text, from.data, from.len);
    }
    *head = (struct gv_head){
        .method_text = value_at(text, &fields->method),
        .target = value_at(text, &fields->target),
        .version_minor = 1,
        .headers = headers,
        .header_count = fill_headers(fields, text, headers, text + from.len),
    };
    head->method = gv_method_find(head->method_text);
    for (size_t i = 0; i < head->header_count; i++) {
        head->name_lengths |= gv_head_length_bit(headers[i].name.len);
    }
    enum gv_parse_error error = check(fields, has_body, head);
    if (error != GV_PARSE_OK) {
        gv_mem_free(GV_MEM_BUFFER, headers);
        return error;
    }
    *memory = headers;
    return GV_PARSE_OK;
}
