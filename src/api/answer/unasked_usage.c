/* unasked_usage.c - see unasked_usage.h. */
#include "grapevine/api/unasked_usage.h"
#include "api/slices.h"

#include "grapevine/api/stream_event.h"
#include "grapevine/http/splice.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* ---- the request ---- */

static const char *const options_name = "stream_options";

enum gv_err gv_stream_options_take(struct gv_buf *body, struct gv_buf *options)
{
    struct gv_buf taken;
    struct gv_slice value;
    gv_buf_init(&taken, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = gv_splice_take(body, &options_name, 1, &taken);
    if (err == GV_OK && options != NULL &&
        gv_splice_find(gv_buf_slice(&taken), options_name, &value)) {
        err = gv_buf_append(options, value);
    }
    gv_buf_deinit(&taken);
    return err == GV_EINVAL ? GV_OK : err;
}

enum gv_err gv_stream_options_put(struct gv_buf *body, struct gv_slice options)
{
    return options.len > 0 ? gv_splice_add_last(body, options_name, options) : GV_OK;
}

enum gv_err gv_stream_options_put_asking(struct gv_buf *body, struct gv_slice options,
                                         bool only_at_end)
{
    static const char *const replaced[] = {"include_usage", "continuous_usage_stats"};
    if (options.len == 0 || options.data[0] != '{') {
        return gv_splice_add_last(body, options_name, gv_slice_text("{\"include_usage\":true}"));
    }
    struct gv_buf asking;
    struct gv_buf taken;
    gv_buf_init(&asking, GV_MEM_BUFFER, SIZE_MAX / 2);
    gv_buf_init(&taken, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = gv_buf_append(&asking, options);
    err = err == GV_OK ? gv_splice_take(&asking, replaced, only_at_end ? 2 : 1, &taken) : err;
    err = err == GV_OK ? gv_splice_add_last(&asking, replaced[0], gv_slice_text("true")) : err;
    err = err == GV_OK ? gv_splice_add_last(body, options_name, gv_buf_slice(&asking)) : err;
    gv_buf_deinit(&asking);
    gv_buf_deinit(&taken);
    return err;
}

/* ---- the stream ---- */

void gv_unasked_usage_init(struct gv_unasked_usage *unasked, enum gv_api api, bool only_at_end)
{
    /* APIs without a stream format send chunks like those of a chat or completion. The chat format
     * finds the counts and the finish reason in both. */
    const struct gv_stream_format *format = gv_api_get(api)->stream;
    *unasked = (struct gv_unasked_usage){.format = format != NULL ? format
                                                                  : gv_api_get(GV_API_CHAT)->stream,
                                         .only_at_end = only_at_end};
    gv_sse_init(&unasked->sse, GV_API_REWRITTEN_BYTES_MAX);
    gv_buf_init(&unasked->held, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
    gv_buf_init(&unasked->out, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
}

void gv_unasked_usage_deinit(struct gv_unasked_usage *unasked)
{
    gv_sse_deinit(&unasked->sse);
    gv_buf_deinit(&unasked->held);
    gv_buf_deinit(&unasked->out);
}

/* Pass the held chunk on, and restore the members that the engine has moved from it to the usage
 * event, whose data is `counts`. `counts` is empty if no such event has come. */
static enum gv_err release(struct gv_unasked_usage *unasked, struct gv_slice counts)
{
    static const char *const moved[] = {"system_fingerprint", "timings"};
    struct gv_slice event = gv_buf_slice(&unasked->held);
    if (event.len == 0) {
        return GV_OK;
    }
    struct gv_slice json = gv_sse_data(event);
    const uint8_t *brace = json.data + json.len - 1;
    enum gv_err err = gv_buf_append(&unasked->out, gv_slice_between(event.data, brace));
    for (size_t i = 0; i < COUNT_OF(moved) && counts.len > 0 && err == GV_OK; i++) {
        struct gv_slice value;
        if (!gv_splice_find(json, moved[i], &value) &&
            gv_splice_find_set(counts, moved[i], &value)) {
            struct gv_slice pieces[] = {GV_SLICE(",\""), gv_slice_text(moved[i]), GV_SLICE("\":"),
                                        value};
            err = gv_splice_append(pieces, COUNT_OF(pieces), &unasked->out);
        }
    }
    err = err == GV_OK
              ? gv_buf_append(&unasked->out, gv_slice_between(brace, event.data + event.len))
              : err;
    gv_buf_clear(&unasked->held);
    return err;
}

/* Append the event `bytes` without its member "usage". The event has "choices" too, so a comma
 * stands before that member or behind it. */
static enum gv_err append_without(struct gv_slice bytes, const struct gv_stream_event *event,
                                  struct gv_buf *out)
{
    struct gv_slice rest = event->json;
    struct gv_slice name;
    struct gv_slice value;
    const uint8_t *from = rest.data;
    while (gv_splice_next_member(&rest, &name, &value) && value.data != event->usage.data) {
        from = rest.data;
    }
    const uint8_t *to = rest.data;
    if (from == event->json.data) {
        from += 1;
        to = gv_splice_trim(rest).data + 1;
    }
    struct gv_slice pieces[] = {gv_slice_between(bytes.data, from),
                                gv_slice_between(to, bytes.data + bytes.len)};
    return gv_splice_append(pieces, COUNT_OF(pieces), out);
}

/* Drop the usage event, hold a chunk with a finish reason, and pass all other events on. */
static enum gv_err on_event(void *owner, struct gv_slice bytes)
{
    struct gv_unasked_usage *unasked = owner;
    struct gv_stream_event event;
    bool is_chunk = !unasked->is_forced && gv_stream_event_read(unasked->format, bytes, &event) &&
                    event.kind == GV_EVENT_PART;
    bool has_usage = is_chunk && event.usage.len > 0;
    if (has_usage && !event.has_choice) {
        return release(unasked, event.json);
    }
    unasked->is_forced |= has_usage && unasked->only_at_end && event.prompt_tokens > 0;
    enum gv_err err = release(unasked, gv_slice_of(NULL, 0));
    if (err != GV_OK) {
        return err;
    }
    bool waits = is_chunk && event.finish.len > 0 && !unasked->is_forced;
    struct gv_buf *to = waits ? &unasked->held : &unasked->out;
    return has_usage && event.prompt_tokens == 0 && event.output_tokens == 0
               ? append_without(bytes, &event, to)
               : gv_buf_append(to, bytes);
}

enum gv_err gv_unasked_usage_feed(struct gv_unasked_usage *unasked, struct gv_slice *bytes,
                                  enum gv_unasked_keeping keeping)
{
    struct gv_buf *pending = &unasked->sse.pending;
    gv_buf_clear(&unasked->out);
    enum gv_err err =
        bytes->len > 0 ? gv_sse_feed(&unasked->sse, *bytes, on_event, unasked) : GV_OK;
    if (err == GV_OK && keeping == GV_UNASKED_KEEP_NOTHING && pending->len > 0) {
        err = on_event(unasked, gv_buf_slice(pending)); /* an unterminated event */
        gv_buf_clear(pending);
    }
    if (err == GV_OK && keeping != GV_UNASKED_KEEP_FINISH) {
        err = release(unasked, gv_slice_of(NULL, 0));
    }
    *bytes = gv_buf_slice(&unasked->out);
    return err;
}
