/*
 * fuzz_trace.c - the same bytes as a traceparent, as the answer of a collector, and as the text of
 * a span, which must be valid JSON whatever it holds.
 */
#include "driver.h"
#include "grapevine/http/traceparent.h"
#include "proxy/telemetry/otlp.h"
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice bytes = gv_slice_of(data, size);
    struct gv_traceparent parent;
    char text[GV_TRACEPARENT_BYTES];
    if (gv_traceparent_parse(bytes, &parent)) {
        gv_traceparent_format(&parent, text);
        GV_ASSERT(memcmp(text + 2, data + 2, strlen(text) - 4) == 0); /* but version and flags */
    }
    (void)gv_otlp_rejected_count(bytes);

    struct gv_otlp_attributes attributes = {.count = 0};
    struct gv_otlp_span span = {.name = "fuzz", .state = bytes, .attributes = &attributes};
    struct gv_buf out;
    gv_otlp_add_bytes(&attributes, "text", bytes);
    gv_buf_init(&out, GV_MEM_GENERAL, 14 * GV_OTLP_TEXT_BYTES); /* two texts, six bytes an escape */
    GV_ASSERT(gv_otlp_encode(&out, &span) == GV_OK);
    json_t *json = json_loadb((const char *)out.data, out.len, JSON_ALLOW_NUL, NULL);
    GV_ASSERT(json != NULL);
    json_decref(json);
    gv_buf_deinit(&out);
    return 0;
}
