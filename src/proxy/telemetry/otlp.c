/* otlp.c - see otlp.h. Ids are in hex, enumerations are numbers, and 64-bit numbers are strings. */
#include "proxy/telemetry/otlp.h"

#include "grapevine/base/text.h"
#include "grapevine/http/splice.h"

static void add(struct gv_otlp_attributes *to, struct gv_otlp_attribute attribute)
{
    GV_ASSERT(to->count < GV_OTLP_ATTRIBUTES_MAX);
    to->items[to->count++] = attribute;
}

void gv_otlp_add_bytes(struct gv_otlp_attributes *to, const char *key, struct gv_slice text)
{
    if (text.len > 0) {
        add(to, (struct gv_otlp_attribute){.key = key, .text = text});
    }
}

void gv_otlp_add_text(struct gv_otlp_attributes *to, const char *key, const char *text)
{
    gv_otlp_add_bytes(to, key, gv_slice_text(text != NULL ? text : ""));
}

void gv_otlp_add_number(struct gv_otlp_attributes *to, const char *key, uint64_t number)
{
    add(to, (struct gv_otlp_attribute){.key = key, .number = number});
}

/* After the first error nothing more is appended. */
struct output {
    struct gv_buf *out;
    enum gv_err err;
};

static void put_bytes(struct output *output, const void *data, size_t len)
{
    if (output->err == GV_OK) {
        output->err = gv_buf_append(output->out, gv_slice_of(data, len));
    }
}

static void put(struct output *output, const char *text)
{
    put_bytes(output, text, strlen(text));
}

static void put_number(struct output *output, uint64_t number)
{
    if (output->err == GV_OK) {
        output->err = gv_buf_append_u64(output->out, number);
    }
}

static void put_hex(struct output *output, uint64_t number, size_t digits)
{
    char text[16];
    gv_text_hex(number, digits, text);
    put_bytes(output, text, digits);
}

/* One invalid byte would make a collector refuse the spans of all requests in the batch. */
static void put_string(struct output *output, struct gv_slice text)
{
    size_t plain_from = 0;
    size_t at = 0;
    put(output, "\"");
    while (at < text.len && at < GV_OTLP_TEXT_BYTES) {
        uint8_t byte = text.data[at];
        size_t len = byte < 0x80 ? 1 : gv_text_character(text.data + at, text.len - at);
        if (len > 0 && byte >= ' ' && byte != '"' && byte != '\\') {
            at += len;
            continue;
        }
        put_bytes(output, text.data + plain_from, at - plain_from);
        put(output, "\\u");
        put_hex(output, len > 0 ? byte : 0xfffd, 4);
        plain_from = ++at;
    }
    put_bytes(output, text.data + plain_from, at - plain_from);
    put(output, "\"");
}

static void put_attributes(struct output *output, const struct gv_otlp_attributes *attributes)
{
    put(output, "\"attributes\":[");
    for (size_t i = 0; i < attributes->count; i++) {
        const struct gv_otlp_attribute *attribute = &attributes->items[i];
        put(output, i == 0 ? "{\"key\":\"" : ",{\"key\":\"");
        put(output, attribute->key);
        if (attribute->text.len > 0) {
            put(output, "\",\"value\":{\"stringValue\":");
            put_string(output, attribute->text);
            put(output, "}}");
        } else {
            put(output, "\",\"value\":{\"intValue\":\"");
            put_number(output, attribute->number);
            put(output, "\"}}");
        }
    }
    put(output, "]");
}

enum gv_err gv_otlp_begin(struct gv_buf *out, const struct gv_otlp_attributes *resource)
{
    struct output output = {.out = out};
    put(&output, "{\"resourceSpans\":[{\"resource\":{");
    put_attributes(&output, resource);
    put(&output, "},\"scopeSpans\":[{\"scope\":{\"name\":\"grapevine\"},\"spans\":[");
    return output.err;
}

enum gv_err gv_otlp_encode(struct gv_buf *out, const struct gv_otlp_span *span)
{
    struct output output = {.out = out};
    put(&output, "{\"traceId\":\"");
    put_hex(&output, span->trace_id[0], 16);
    put_hex(&output, span->trace_id[1], 16);
    put(&output, "\",\"spanId\":\"");
    put_hex(&output, span->id, 16);
    if (span->parent_id != 0) {
        put(&output, "\",\"parentSpanId\":\"");
        put_hex(&output, span->parent_id, 16);
    }
    put(&output, "\",\"startTimeUnixNano\":\"");
    put_number(&output, span->start_us * 1000);
    put(&output, "\",\"endTimeUnixNano\":\"");
    put_number(&output, span->end_us * 1000);
    put(&output, "\",\"kind\":");
    put_number(&output, span->kind);
    put(&output, ",\"name\":");
    put_string(&output, gv_slice_text(span->name));
    if (span->state.len > 0 && span->state.len <= GV_OTLP_TEXT_BYTES) {
        put(&output, ",\"traceState\":");
        put_string(&output, span->state);
    }
    if (span->error != NULL) {
        put(&output, ",\"status\":{\"code\":2,\"message\":");
        put_string(&output, gv_slice_text(span->error));
        put(&output, "}");
    }
    if (span->attributes != NULL) {
        put(&output, ",");
        put_attributes(&output, span->attributes);
    }
    put(&output, "}");
    return output.err;
}

uint64_t gv_otlp_rejected_count(struct gv_slice answer)
{
    struct gv_slice partial;
    struct gv_slice number;
    uint64_t count = 0;
    if (answer.len == 0 || !gv_splice_find(answer, "partialSuccess", &partial) ||
        !gv_splice_find(partial, "rejectedSpans", &number)) {
        return 0;
    }
    if (number.len >= 2 && number.data[0] == '"') {
        number = gv_slice_of(number.data + 1, number.len - 2);
    }
    return gv_slice_to_u64(number, &count) ? count : 0;
}

struct gv_slice gv_otlp_message(struct gv_slice answer)
{
    struct gv_slice partial;
    struct gv_slice text;
    if (answer.len == 0) {
        return answer;
    }
    bool is_found = gv_splice_find(answer, "partialSuccess", &partial)
                        ? gv_splice_find(partial, "errorMessage", &text)
                        : gv_splice_find(answer, "message", &text);
    if (is_found && text.len >= 2 && text.data[0] == '"') {
        return gv_slice_of(text.data + 1, text.len - 2);
    }
    return answer.data[0] == '{' ? gv_slice_text("") : answer;
}
