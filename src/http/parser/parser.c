/*
 * parser.c - combines the guard (guard.h) and llhttp; both must agree where a message ends.
 *
 * The guard collects the head, which is validated (framing.h) and then passed to llhttp as a whole.
 * Of the body llhttp sees chunk sizes and data, but no chunk extensions and no trailers. Body data
 * is passed to the owner without a copy.
 */
#include "grapevine/http/parser.h"
#include "grapevine/base/assert.h"
#include "http/parser/framing.h"
#include "http/parser/guard.h"
#include "http/parser/line.h"
#include <llhttp.h>

#if LLHTTP_VERSION_MAJOR < 9 && !LLHTTP_STRICT_MODE
#error "llhttp must be compiled with LLHTTP_STRICT_MODE=1"
#endif

/* Limit of responses: Interim (1xx) responses of a worker to one request. Beyond: 502
 * `upstream_bad_response`. */
#define INTERIM_COUNT_MAX 8

struct gv_parser {
    /* owned */
    struct gv_guard guard;
    /* borrowed */
    const struct gv_parser_events *events;
    void *owner;
    /* state */
    llhttp_t llhttp;
    struct gv_head head;
    uint64_t passed_bytes;  /* body bytes passed to on_body */
    uint32_t interim_count; /* 1xx responses before the current one */
    enum gv_err owner_err;  /* the error of a callback */
    bool expect_no_body;    /* the next response answers a HEAD request */
    bool skips_body;        /* the current message has no body, whatever its headers say */
    bool is_complete;       /* llhttp has seen the end of the message */
    bool failed;
};

static struct gv_parser *parser_of(llhttp_t *llhttp)
{
    return llhttp->data;
}

/* llhttp has parsed the head. Its framing must be the same as ours. */
static int on_headers_complete(llhttp_t *llhttp)
{
    struct gv_parser *parser = parser_of(llhttp);
    const struct gv_head *head = &parser->head;
    llhttp->upgrade = 0; /* protocol upgrades are not supported */
    bool is_chunked = (llhttp->flags & F_CHUNKED) != 0;
    bool has_length = (llhttp->flags & F_CONTENT_LENGTH) != 0;
    if (is_chunked != head->chunked || has_length != head->has_content_length ||
        (has_length && llhttp->content_length != head->content_length)) {
        return -1;
    }
    return parser->skips_body ? 1 : 0;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t length)
{
    struct gv_parser *parser = parser_of(llhttp);
    parser->passed_bytes += length;
    parser->owner_err = parser->events->on_body(parser->owner, gv_slice_of(at, length));
    return parser->owner_err == GV_OK ? 0 : HPE_USER;
}

static int on_message_complete(llhttp_t *llhttp)
{
    parser_of(llhttp)->is_complete = true;
    return 0;
}

static const llhttp_settings_t *settings(void)
{
    static const llhttp_settings_t table = {
        .on_headers_complete = on_headers_complete,
        .on_body = on_body,
        .on_message_complete = on_message_complete,
    };
    return &table;
}

static void begin_message(struct gv_parser *parser)
{
    gv_guard_reset(&parser->guard);
    /* llhttp does not modify its settings, but the parameter is not const. */
    llhttp_init(&parser->llhttp,
                parser->guard.kind == GV_PARSER_REQUEST ? HTTP_REQUEST : HTTP_RESPONSE,
                (llhttp_settings_t *)(uintptr_t)settings());
    parser->llhttp.data = parser;
    parser->passed_bytes = 0;
    parser->owner_err = GV_OK;
    parser->skips_body = false;
    parser->is_complete = false;
}

enum gv_err gv_parser_new(enum gv_parser_kind kind, struct gv_parser_limits limits,
                          const struct gv_parser_events *events, void *owner,
                          struct gv_parser **parser)
{
    GV_ASSERT(events != NULL && events->on_head != NULL && events->on_body != NULL &&
              events->on_message_end != NULL);
    struct gv_parser *made = gv_mem_new(GV_MEM_BUFFER, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_guard_init(&made->guard, kind, limits);
    made->events = events;
    made->owner = owner;
    begin_message(made);
    *parser = made;
    return GV_OK;
}

void gv_parser_free(struct gv_parser *parser)
{
    if (parser == NULL) {
        return;
    }
    gv_guard_deinit(&parser->guard);
    gv_mem_free(GV_MEM_BUFFER, parser);
}

void gv_parser_expect_no_body(struct gv_parser *parser)
{
    GV_ASSERT(parser->guard.kind == GV_PARSER_RESPONSE && gv_parser_is_idle(parser));
    parser->expect_no_body = true;
}

bool gv_parser_is_idle(const struct gv_parser *parser)
{
    return parser->guard.state == GV_GUARD_START && parser->interim_count == 0 && !parser->failed;
}

bool gv_parser_is_replaceable(const struct gv_parser *parser)
{
    return gv_parser_is_idle(parser) && !parser->guard.blank_line_used && !parser->expect_no_body;
}

enum gv_problem gv_parser_problem(const struct gv_parser *parser)
{
    return gv_parse_error_problem(parser->guard.error);
}

const char *gv_parser_rule(const struct gv_parser *parser)
{
    return gv_parse_error_rule(parser->guard.error);
}

bool gv_parser_has_preface(const struct gv_parser *parser)
{
    return parser->guard.error == GV_PARSE_PREFACE && !parser->guard.blank_line_used;
}

/* The rule to report when llhttp rejects a message that the guard has accepted. */
static enum gv_parse_error error_of(llhttp_errno_t code, bool in_head)
{
    if (code == HPE_INVALID_METHOD || code == HPE_INVALID_CONSTANT) {
        return GV_PARSE_METHOD;
    }
    if (code == HPE_INVALID_URL) {
        return GV_PARSE_TARGET;
    }
    if (code == HPE_INVALID_CHUNK_SIZE || !in_head) {
        return GV_PARSE_SECOND_CHUNK;
    }
    return code == HPE_INVALID_HEADER_TOKEN ? GV_PARSE_SECOND_HEADER : GV_PARSE_SECOND_FRAMING;
}

/* Pass `bytes` to llhttp. */
static enum gv_err feed_llhttp(struct gv_parser *parser, struct gv_slice bytes, bool in_head)
{
    if (bytes.len == 0) {
        return GV_OK;
    }
    llhttp_errno_t code = llhttp_execute(&parser->llhttp, (const char *)bytes.data, bytes.len);
    if (parser->owner_err != GV_OK) {
        return parser->owner_err;
    }
    return code == HPE_OK ? GV_OK : gv_guard_refuse(&parser->guard, error_of(code, in_head));
}

/* How the body is delimited (RFC 9112, 6.3). Also sets skips_body. */
static enum gv_guard_state framing_of(struct gv_parser *parser)
{
    const struct gv_head *head = &parser->head;
    bool is_request = parser->guard.kind == GV_PARSER_REQUEST;
    parser->skips_body = !is_request && (parser->expect_no_body || head->status < 200 ||
                                         head->status == 204 || head->status == 304);
    if (parser->skips_body) {
        return GV_GUARD_END;
    }
    if (head->chunked) {
        return GV_GUARD_CHUNK_SIZE;
    }
    if (head->has_content_length) {
        return GV_GUARD_LENGTH;
    }
    return is_request ? GV_GUARD_END : GV_GUARD_UNTIL_CLOSE;
}

static enum gv_err check_head(struct gv_parser *parser)
{
    gv_guard_fill_head(&parser->guard, &parser->head);
    if (parser->head.version_minor == GV_LINE_PREFACE_MINOR) {
        bool is_preface = parser->head.header_count == 0;
        return gv_guard_refuse(&parser->guard, is_preface ? GV_PARSE_PREFACE : GV_PARSE_VERSION);
    }
    enum gv_parse_error error = parser->guard.kind == GV_PARSER_REQUEST
                                    ? gv_framing_read_request(&parser->head)
                                    : gv_framing_read_response(&parser->head);
    if (error == GV_PARSE_OK && parser->head.status == 101) {
        error = GV_PARSE_UPGRADE; /* the router never requests an upgrade */
    }
    return error == GV_PARSE_OK ? GV_OK : gv_guard_refuse(&parser->guard, error);
}

/* The head is complete: validate it, pass it to llhttp, and call on_head. */
static enum gv_err take_head(struct gv_parser *parser)
{
    enum gv_err err = check_head(parser);
    if (err != GV_OK) {
        return err;
    }
    enum gv_guard_state framing = framing_of(parser);
    if (framing == GV_GUARD_UNTIL_CLOSE) {
        parser->head.keep_alive = false;
    }
    err = gv_guard_begin_body(&parser->guard, framing, parser->head.content_length);
    if (err == GV_OK) {
        err = feed_llhttp(parser, gv_buf_slice(&parser->guard.text), true);
    }
    if (err != GV_OK || (parser->head.status >= 100 && parser->head.status < 200)) {
        return err;
    }
    return parser->events->on_head(parser->owner, &parser->head);
}

/* The guard has found the end of the message. llhttp must have found it too. */
static enum gv_err finish_message(struct gv_parser *parser, bool *is_final)
{
    if (parser->head.chunked && !parser->skips_body) {
        /* the end of the trailer section, which was not passed to llhttp */
        enum gv_err err = feed_llhttp(parser, gv_slice_of("\r\n", 2), false);
        if (err != GV_OK) {
            return err;
        }
    }
    bool agrees = parser->is_complete && parser->passed_bytes == parser->guard.body_bytes;
    if (!agrees) {
        return gv_guard_refuse(&parser->guard, GV_PARSE_SECOND_FRAMING);
    }
    *is_final = parser->head.status == 0 || parser->head.status >= 200;
    begin_message(parser);
    if (!*is_final) {
        parser->interim_count += 1;
        return parser->interim_count > INTERIM_COUNT_MAX
                   ? gv_guard_refuse(&parser->guard, GV_PARSE_INTERIM_COUNT)
                   : GV_OK;
    }
    parser->interim_count = 0;
    parser->expect_no_body = false;
    return parser->events->on_message_end(parser->owner);
}

/* Parse up to the end of one message. `*at` is the position in `bytes`. */
static enum gv_err feed_message(struct gv_parser *parser, struct gv_slice bytes, size_t *at)
{
    struct gv_guard *guard = &parser->guard;
    size_t passed = *at;
    while (*at < bytes.len && guard->state != GV_GUARD_END) {
        enum gv_guard_kind kind;
        size_t taken;
        enum gv_err err =
            gv_guard_step(guard, gv_slice_of(bytes.data + *at, bytes.len - *at), &taken, &kind);
        if (err != GV_OK) {
            return err;
        }
        if (kind == GV_GUARD_HIDE) {
            err = feed_llhttp(parser, gv_slice_of(bytes.data + passed, *at - passed), false);
            passed = *at + taken;
        }
        *at += taken;
        if (err == GV_OK && guard->state == GV_GUARD_HEAD_DONE) {
            err = take_head(parser);
        }
        if (err != GV_OK) {
            return err;
        }
    }
    return feed_llhttp(parser, gv_slice_of(bytes.data + passed, *at - passed), false);
}

enum gv_err gv_parser_feed(struct gv_parser *parser, struct gv_slice bytes, size_t *used)
{
    GV_ASSERT(!parser->failed);
    size_t at = 0;
    bool is_final = false;
    enum gv_err err = GV_OK;
    while (err == GV_OK && at < bytes.len && !is_final) {
        err = feed_message(parser, bytes, &at);
        if (err == GV_OK && parser->guard.state == GV_GUARD_END) {
            err = finish_message(parser, &is_final);
        }
    }
    if (err != GV_OK) {
        parser->failed = true;
    }
    *used = at;
    return err;
}

enum gv_err gv_parser_end(struct gv_parser *parser)
{
    GV_ASSERT(!parser->failed);
    if (gv_parser_is_idle(parser)) {
        return GV_OK;
    }
    enum gv_err err = GV_OK;
    if (parser->guard.state == GV_GUARD_UNTIL_CLOSE) {
        bool is_final;
        llhttp_errno_t code = llhttp_finish(&parser->llhttp);
        parser->guard.state = GV_GUARD_END;
        err = code == HPE_OK ? finish_message(parser, &is_final)
                             : gv_guard_refuse(&parser->guard, GV_PARSE_SECOND_FRAMING);
    } else {
        bool in_head = parser->guard.state <= GV_GUARD_HEAD_DONE;
        err = gv_guard_refuse(&parser->guard,
                              in_head ? GV_PARSE_ENDS_IN_HEAD : GV_PARSE_ENDS_IN_BODY);
    }
    parser->failed = err != GV_OK;
    return err;
}
