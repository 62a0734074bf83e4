/*
 * guard.c - the state machine of guard.h. It processes heads line by line, body data and chunk
 * sizes in whole spans, and chunk extensions and trailers byte by byte.
 */
#include "http/parser/guard.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/encoding.h"
#include "http/parser/line.h"
#include "http/parser/token.h"

#define CHUNK_SIZE_DIGITS_MAX 16
#define HEADER_ROOM_STEP      8 /* grows slowly, because idle connections keep this memory */

void gv_guard_init(struct gv_guard *guard, enum gv_parser_kind kind, struct gv_parser_limits limits)
{
    GV_ASSERT(limits.header_count > 0 && limits.header_count <= GV_HEAD_HEADERS_MAX);
    *guard = (struct gv_guard){.kind = kind, .limits = limits};
    gv_buf_init(&guard->text, GV_MEM_BUFFER, limits.head_bytes);
}

void gv_guard_deinit(struct gv_guard *guard)
{
    gv_buf_deinit(&guard->text);
    gv_mem_free(GV_MEM_BUFFER, guard->headers);
}

void gv_guard_reset(struct gv_guard *guard)
{
    gv_buf_clear(&guard->text);
    guard->state = GV_GUARD_START;
    guard->line_at = 0;
    guard->line = (struct gv_head){0};
    guard->header_count = 0;
    guard->blank_line_used = false;
    guard->size_digits = 0;
    guard->left_bytes = 0;
    guard->body_bytes = 0;
    guard->extension_bytes = 0;
    guard->trailer_bytes = 0;
    guard->error = GV_PARSE_OK;
}

enum gv_err gv_guard_refuse(struct gv_guard *guard, enum gv_parse_error error)
{
    GV_ASSERT(error != GV_PARSE_OK);
    guard->error = error;
    enum gv_problem problem = gv_parse_error_problem(error);
    if (problem == GV_PROBLEM_OVERLOADED) {
        return GV_ENOMEM;
    }
    if (problem == GV_PROBLEM_BODY_TOO_BIG || problem == GV_PROBLEM_HEAD_TOO_BIG ||
        problem == GV_PROBLEM_URI_TOO_LONG) {
        return GV_ETOOBIG;
    }
    if (problem == GV_PROBLEM_BAD_CODING || problem == GV_PROBLEM_NOT_IMPLEMENTED ||
        problem == GV_PROBLEM_BAD_VERSION) {
        return GV_EUNSUPPORTED;
    }
    return GV_EPROTO;
}

/* The first byte of a message excludes most other protocols, such as TLS. One empty line before a
 * request is ignored (RFC 9112, 2.2). */
static enum gv_err step_start(struct gv_guard *guard, uint8_t c, size_t *taken)
{
    bool is_request = guard->kind == GV_PARSER_REQUEST;
    if (is_request && c == '\r' && !guard->blank_line_used) {
        guard->state = GV_GUARD_START_LF;
        guard->blank_line_used = true;
        *taken = 1;
        return GV_OK;
    }
    if (is_request ? !gv_token_is_char(c) : c != 'H') {
        return gv_guard_refuse(guard, GV_PARSE_START);
    }
    guard->state = GV_GUARD_HEAD;
    *taken = 0;
    return GV_OK;
}

/* The limit for the current line with its CRLF, and the rule that a longer one breaks. The result
 * depends only on the lines before, so that it is the same however the input is split. */
static size_t line_room(const struct gv_guard *guard, enum gv_parse_error *error)
{
    size_t room = guard->limits.head_bytes - guard->line_at;
    size_t first_line_room = guard->limits.uri_bytes + GV_LINE_REQUEST_EXTRA_BYTES + 2;
    *error = GV_PARSE_HEAD_BYTES;
    if (guard->kind == GV_PARSER_REQUEST && guard->line_at == 0 && first_line_room < room) {
        *error = GV_PARSE_TARGET_BYTES;
        return first_line_room;
    }
    return room;
}

/* Make room for one more header. false: out of memory. */
static bool make_room(struct gv_guard *guard)
{
    if (guard->header_count < guard->header_room) {
        return true;
    }
    uint32_t room = guard->header_room + HEADER_ROOM_STEP;
    struct gv_header *headers =
        gv_mem_resize(GV_MEM_BUFFER, guard->headers, room * sizeof *headers);
    if (headers != NULL) {
        guard->headers = headers;
        guard->header_room = room;
    }
    return headers != NULL;
}

static void relocate(struct gv_slice *part, uintptr_t from, const uint8_t *to)
{
    if (part->data != NULL) {
        part->data = to + ((uintptr_t)part->data - from);
    }
}

/* The buffer of the head has moved from `from`: adjust all slices that point into it. */
static void relocate_slices(struct gv_guard *guard, uintptr_t from)
{
    const uint8_t *to = gv_buf_slice(&guard->text).data;
    relocate(&guard->line.method_text, from, to);
    relocate(&guard->line.target, from, to);
    for (uint32_t i = 0; i < guard->header_count; i++) {
        relocate(&guard->headers[i].name, from, to);
        relocate(&guard->headers[i].value, from, to);
    }
}

/* Parse a complete line, without its CRLF. */
static enum gv_parse_error check_line(struct gv_guard *guard, struct gv_slice line)
{
    if (guard->line_at == 0) {
        return guard->kind == GV_PARSER_REQUEST
                   ? gv_line_request(line, guard->limits.uri_bytes, &guard->line)
                   : gv_line_status(line, &guard->line);
    }
    if (line.len == 0) {
        guard->state = GV_GUARD_HEAD_DONE;
        return GV_PARSE_OK;
    }
    if (guard->header_count == guard->limits.header_count) {
        return GV_PARSE_HEADER_COUNT;
    }
    if (!make_room(guard)) {
        return GV_PARSE_MEMORY;
    }
    enum gv_parse_error error = gv_line_header(line, &guard->headers[guard->header_count]);
    if (error == GV_PARSE_OK) {
        guard->line.name_lengths |=
            gv_head_length_bit(guard->headers[guard->header_count].name.len);
        guard->header_count += 1;
    }
    return error;
}

/* Consume the bytes up to the end of the line, or all when the line is incomplete. */
static enum gv_err step_head(struct gv_guard *guard, struct gv_slice bytes, size_t *taken)
{
    const uint8_t *end = memchr(bytes.data, '\n', bytes.len);
    size_t take = end == NULL ? bytes.len : (size_t)(end - bytes.data) + 1;
    enum gv_parse_error error;
    size_t had = guard->text.len - guard->line_at;
    if (take > line_room(guard, &error) - had) {
        return gv_guard_refuse(guard, error);
    }
    uintptr_t was_at = (uintptr_t)guard->text.data;
    enum gv_err err = gv_buf_append(&guard->text, gv_slice_of(bytes.data, take));
    if (err != GV_OK) {
        guard->error = GV_PARSE_MEMORY;
        return err;
    }
    if ((uintptr_t)guard->text.data != was_at) {
        relocate_slices(guard, was_at);
    }
    *taken = take;
    if (end == NULL) {
        return GV_OK;
    }
    struct gv_slice text = gv_buf_slice(&guard->text);
    struct gv_slice line = gv_slice_of(text.data + guard->line_at, text.len - guard->line_at - 1);
    if (line.len == 0 || line.data[line.len - 1] != '\r') {
        return gv_guard_refuse(guard,
                               guard->line_at == 0 ? GV_PARSE_LINE_END : GV_PARSE_HEADER_LINE_END);
    }
    line.len -= 1;
    error = check_line(guard, line);
    guard->line_at = text.len;
    return error == GV_PARSE_OK ? GV_OK : gv_guard_refuse(guard, error);
}

void gv_guard_fill_head(const struct gv_guard *guard, struct gv_head *head)
{
    GV_ASSERT(guard->state == GV_GUARD_HEAD_DONE);
    *head = guard->line;
    head->headers = guard->headers;
    head->header_count = guard->header_count;
}

/* Check a Content-Length or chunk size against the limit for the body. */
static enum gv_err add_body_bytes(struct gv_guard *guard, uint64_t bytes)
{
    if (bytes > guard->limits.body_bytes - guard->body_bytes) {
        return gv_guard_refuse(guard, GV_PARSE_BODY_BYTES);
    }
    guard->body_bytes += bytes;
    guard->left_bytes = bytes;
    return GV_OK;
}

enum gv_err gv_guard_begin_body(struct gv_guard *guard, enum gv_guard_state framing, uint64_t bytes)
{
    GV_ASSERT(guard->state == GV_GUARD_HEAD_DONE);
    if (framing == GV_GUARD_LENGTH) {
        enum gv_err err = add_body_bytes(guard, bytes);
        if (err != GV_OK) {
            return err;
        }
    }
    guard->state = framing == GV_GUARD_LENGTH && bytes == 0 ? GV_GUARD_END : framing;
    return GV_OK;
}

/* Consume body data without examining it. */
static size_t step_data(struct gv_guard *guard, size_t len)
{
    size_t take = guard->left_bytes < len ? (size_t)guard->left_bytes : len;
    guard->left_bytes -= take;
    if (guard->left_bytes == 0) {
        guard->state = guard->state == GV_GUARD_DATA ? GV_GUARD_DATA_CR : GV_GUARD_END;
    }
    return take;
}

static enum gv_err step_until_close(struct gv_guard *guard, size_t len)
{
    enum gv_err err = add_body_bytes(guard, len);
    guard->left_bytes = 0;
    return err;
}

/* Chunk extensions are dropped. Their bytes have a limit of their own. */
static enum gv_err count_extension(struct gv_guard *guard)
{
    guard->extension_bytes += 1;
    if (guard->extension_bytes > guard->limits.chunk_ext_bytes) {
        guard->error = GV_PARSE_CHUNK_EXTENSION;
        return GV_ETOOBIG;
    }
    return GV_OK;
}

/* Returns how many digits of a chunk size it has consumed. */
static size_t take_digits(struct gv_guard *guard, struct gv_slice bytes)
{
    size_t count = 0;
    for (; count < bytes.len && guard->size_digits < CHUNK_SIZE_DIGITS_MAX; count++) {
        int digit = gv_encoding_hex_digit(bytes.data[count]);
        if (digit < 0) {
            break;
        }
        guard->size_digits += 1;
        guard->left_bytes = (guard->left_bytes << 4) | (uint64_t)digit;
    }
    return count;
}

/* Process the digits of a chunk size with the CR behind them, or the ';' of an extension. */
static enum gv_err step_size(struct gv_guard *guard, struct gv_slice bytes, size_t *taken,
                             enum gv_guard_kind *kind)
{
    size_t count = take_digits(guard, bytes);
    if (count < bytes.len && bytes.data[count] == '\r' && guard->size_digits > 0) {
        guard->state = GV_GUARD_CHUNK_LF;
        count += 1;
    }
    if (count > 0) {
        *taken = count;
        return GV_OK;
    }
    if (guard->size_digits == 0 || bytes.data[0] != ';') {
        return gv_guard_refuse(guard, GV_PARSE_CHUNK_SIZE);
    }
    guard->state = GV_GUARD_CHUNK_EXTENSION;
    *kind = GV_GUARD_HIDE;
    return count_extension(guard);
}

static enum gv_err step_extension(struct gv_guard *guard, uint8_t c, enum gv_guard_kind *kind)
{
    if (c == '\r') {
        guard->state = GV_GUARD_CHUNK_LF;
        return GV_OK;
    }
    if (!gv_token_is_value_char(c)) {
        return gv_guard_refuse(guard, GV_PARSE_CHUNK_EXTENSION);
    }
    *kind = GV_GUARD_HIDE;
    return count_extension(guard);
}

/* A chunk size line is complete. */
static enum gv_err begin_chunk(struct gv_guard *guard)
{
    uint64_t bytes = guard->left_bytes;
    guard->size_digits = 0;
    guard->state = bytes == 0 ? GV_GUARD_TRAILER_START : GV_GUARD_DATA;
    return add_body_bytes(guard, bytes);
}

/* Accept only the byte `wanted`, then change to the state `next`. */
static enum gv_err step_fixed(struct gv_guard *guard, uint8_t c, uint8_t wanted,
                              enum gv_guard_state next)
{
    if (c != wanted) {
        return gv_guard_refuse(guard, GV_PARSE_CHUNK_END);
    }
    guard->state = next;
    return GV_OK;
}

/* The CRLF behind a chunk nearly always arrives whole, and then takes one step. */
static enum gv_err step_chunk_end(struct gv_guard *guard, struct gv_slice bytes, size_t *taken)
{
    bool has_lf = bytes.len > 1 && bytes.data[1] == '\n';
    *taken = has_lf ? 2 : 1;
    return step_fixed(guard, bytes.data[0], '\r', has_lf ? GV_GUARD_CHUNK_SIZE : GV_GUARD_DATA_LF);
}

/* Process a byte of the trailer section. Trailers are validated like headers and then dropped. */
static enum gv_err step_trailer(struct gv_guard *guard, uint8_t c)
{
    bool ok = false;
    if (c == '\r' && guard->state == GV_GUARD_TRAILER_START) {
        guard->state = GV_GUARD_TRAILERS_LF;
        return GV_OK;
    }
    guard->trailer_bytes += 1;
    if (guard->trailer_bytes > guard->limits.trailer_bytes) {
        return gv_guard_refuse(guard, GV_PARSE_TRAILER_BYTES);
    }
    if (guard->state == GV_GUARD_TRAILER_LF) {
        ok = c == '\n';
        guard->state = GV_GUARD_TRAILER_START;
    } else if (guard->state == GV_GUARD_TRAILER_VALUE) {
        ok = c == '\r' || gv_token_is_value_char(c);
        guard->state = c == '\r' ? GV_GUARD_TRAILER_LF : GV_GUARD_TRAILER_VALUE;
    } else if (guard->state == GV_GUARD_TRAILER_NAME && c == ':') {
        ok = true;
        guard->state = GV_GUARD_TRAILER_VALUE;
    } else {
        ok = gv_token_is_char(c);
        guard->state = GV_GUARD_TRAILER_NAME;
    }
    return ok ? GV_OK : gv_guard_refuse(guard, GV_PARSE_TRAILER);
}

enum gv_err gv_guard_step(struct gv_guard *guard, struct gv_slice bytes, size_t *taken,
                          enum gv_guard_kind *kind)
{
    GV_ASSERT(bytes.len > 0);
    uint8_t c = bytes.data[0];
    *kind = GV_GUARD_SHOW;
    *taken = 1;
    switch (guard->state) {
    case GV_GUARD_START:
        *kind = GV_GUARD_HIDE;
        return step_start(guard, c, taken);
    case GV_GUARD_START_LF:
        *kind = GV_GUARD_HIDE;
        guard->state = GV_GUARD_START;
        return c == '\n' ? GV_OK : gv_guard_refuse(guard, GV_PARSE_START);
    case GV_GUARD_HEAD:
        *kind = GV_GUARD_HIDE;
        return step_head(guard, bytes, taken);
    case GV_GUARD_LENGTH:
    case GV_GUARD_DATA:
        *taken = step_data(guard, bytes.len);
        return GV_OK;
    case GV_GUARD_UNTIL_CLOSE:
        *taken = bytes.len;
        return step_until_close(guard, bytes.len);
    case GV_GUARD_CHUNK_SIZE:
        return step_size(guard, bytes, taken, kind);
    case GV_GUARD_CHUNK_EXTENSION:
        return step_extension(guard, c, kind);
    case GV_GUARD_CHUNK_LF:
        return c == '\n' ? begin_chunk(guard) : gv_guard_refuse(guard, GV_PARSE_CHUNK_SIZE);
    case GV_GUARD_DATA_CR:
        return step_chunk_end(guard, bytes, taken);
    case GV_GUARD_DATA_LF:
        return step_fixed(guard, c, '\n', GV_GUARD_CHUNK_SIZE);
    case GV_GUARD_TRAILER_START:
    case GV_GUARD_TRAILER_NAME:
    case GV_GUARD_TRAILER_VALUE:
    case GV_GUARD_TRAILER_LF:
        *kind = GV_GUARD_HIDE;
        return step_trailer(guard, c);
    case GV_GUARD_TRAILERS_LF:
        *kind = GV_GUARD_HIDE;
        return step_fixed(guard, c, '\n', GV_GUARD_END);
    case GV_GUARD_HEAD_DONE:
    case GV_GUARD_END:
        break;
    }
    GV_ASSERT(false); /* the parser does not call in these states */
    return GV_EPROTO;
}
