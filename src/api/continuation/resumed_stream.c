/* resumed_stream.c - see resumed_stream.h. */
#include "grapevine/api/resumed_stream.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"
#include <inttypes.h>
#include <stdio.h>

#define EDITS_MAX    12u
#define NUMBER_BYTES 24u

/* ---- beginning ---- */

static enum gv_err copy_known(struct gv_resumed_stream *resumed,
                              const struct gv_transcript *transcript)
{
    struct gv_slice text = gv_buf_slice(&transcript->text);
    bool repeats = resumed->api == GV_API_GENERATE;
    size_t from = repeats ? 0 : transcript->solid_bytes;
    if (resumed->api == GV_API_CHAT) {
        from = gv_transcript_trimmed_bytes(gv_slice_of(text.data, from));
        resumed->trimmable_bytes = transcript->solid_bytes - from;
    }
    enum gv_err err =
        from == text.len
            ? GV_OK
            : gv_buf_append(&resumed->known, gv_slice_of(text.data + from, text.len - from));
    return err == GV_OK && repeats
               ? gv_buf_append(&resumed->known_ids, gv_buf_slice(&transcript->ids))
               : err;
}

enum gv_err gv_resumed_stream_init(struct gv_resumed_stream *resumed,
                                   const struct gv_transcript *transcript, bool is_over)
{
    const uint8_t *names = gv_buf_slice(&transcript->names).data;
    size_t before_model = transcript->id_bytes + transcript->created_bytes;
    *resumed = (struct gv_resumed_stream){
        .id = gv_slice_of(names, transcript->id_bytes),
        .created = gv_slice_of(names + transcript->id_bytes, transcript->created_bytes),
        .model = gv_slice_of(names + before_model, transcript->names.len - before_model),
        .api = transcript->api,
        .prompt_tokens = transcript->prompt_tokens,
        .reasoning_tokens = transcript->reasoning_tokens,
        .text_tokens = transcript->solid_tokens,
        .total_tokens = transcript->total_tokens + transcript->pending_tokens,
        .is_over = is_over,
        .has_text = transcript->solid_bytes > 0,
        .has_finish = transcript->has_finish,
        .is_cumulative = transcript->is_cumulative,
        .is_unknown = transcript->api == GV_API_GENERATE && !transcript->is_cumulative &&
                      !transcript->is_delta,
    };
    struct gv_buf *const bufs[] = {&resumed->partial, &resumed->known, &resumed->known_ids,
                                   &resumed->held, &resumed->held_ids};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        gv_buf_init(bufs[i], GV_MEM_BUFFER, transcript->text.max_bytes);
    }
    return copy_known(resumed, transcript);
}

void gv_resumed_stream_deinit(struct gv_resumed_stream *resumed)
{
    gv_buf_deinit(&resumed->partial);
    gv_buf_deinit(&resumed->known);
    gv_buf_deinit(&resumed->known_ids);
    gv_buf_deinit(&resumed->held);
    gv_buf_deinit(&resumed->held_ids);
}

/* ---- changes of one event ---- */

/* `old`, a part of the event, becomes `first` and then `second`. */
struct edit {
    struct gv_slice old;
    struct gv_slice first;
    struct gv_slice second;
};

struct edits {
    struct edit edits[EDITS_MAX]; /* in the order of `old` */
    size_t count;
    char numbers[EDITS_MAX][NUMBER_BYTES];
};

static void replace_by_two(struct edits *edits, struct gv_slice old, struct gv_slice first,
                           struct gv_slice second)
{
    GV_ASSERT(edits->count < EDITS_MAX);
    size_t at = edits->count++;
    for (; at > 0 && edits->edits[at - 1].old.data > old.data; at--) {
        edits->edits[at] = edits->edits[at - 1];
    }
    edits->edits[at] = (struct edit){old, first, second};
}

static void replace(struct edits *edits, struct gv_slice old, struct gv_slice new)
{
    if (old.len > 0 && new.len > 0) {
        replace_by_two(edits, old, new, gv_slice_of(NULL, 0));
    }
}

static void replace_number(struct edits *edits, struct gv_slice object, const char *name,
                           uint64_t value)
{
    struct gv_slice old;
    char *text = edits->numbers[edits->count];
    if (gv_splice_find(object, name, &old)) {
        snprintf(text, NUMBER_BYTES, "%" PRIu64, value);
        replace(edits, old, gv_slice_text(text));
    }
}

static enum gv_err write_event(const struct edits *edits, struct gv_slice json, struct gv_buf *out)
{
    const uint8_t *at = json.data;
    size_t had = out->len;
    enum gv_err err = gv_buf_append_text(out, "data: ");
    for (size_t i = 0; i < edits->count && err == GV_OK; i++) {
        const struct edit *edit = &edits->edits[i];
        err = gv_buf_append(out, gv_slice_of(at, (size_t)(edit->old.data - at)));
        if (err == GV_OK) {
            err = gv_buf_append(out, edit->first);
        }
        if (err == GV_OK) {
            err = gv_buf_append(out, edit->second);
        }
        at = edit->old.data + edit->old.len;
    }
    if (err == GV_OK) {
        err = gv_buf_append(out, gv_slice_of(at, (size_t)(json.data + json.len - at)));
    }
    if (err == GV_OK) {
        err = gv_buf_append_text(out, "\n\n");
    }
    out->len = err == GV_OK ? out->len : had;
    return err;
}

/* ---- token counts ---- */

/* The count `name`, or 0. It is in `*object`: the member `group` of `usage`, or `usage` itself. */
static uint64_t find_detail(struct gv_slice usage, const char *group, const char *name,
                            struct gv_slice *object)
{
    struct gv_slice value;
    uint64_t count = 0;
    *object = gv_splice_find(usage, group, &value) && value.data[0] == '{' ? value : usage;
    return gv_splice_find(*object, name, &value) && gv_slice_to_u64(value, &count) ? count : 0;
}

/* What this worker's prompt has of the answer counts as made. */
static void correct_usage(const struct gv_resumed_stream *resumed,
                          const struct gv_stream_event *event, struct edits *edits)
{
    uint64_t prompt = gv_stream_event_count(event, "prompt_tokens");
    uint64_t made = gv_stream_event_count(event, "completion_tokens");
    if (event->usage.len == 0 || prompt == 0) {
        return;
    }
    uint64_t of_client = prompt > resumed->text_tokens ? prompt - resumed->text_tokens : 0;
    prompt = resumed->prompt_tokens > 0 ? resumed->prompt_tokens : of_client;
    made = resumed->is_over ? resumed->total_tokens : resumed->text_tokens + made;
    replace_number(edits, event->usage, "prompt_tokens", prompt);
    replace_number(edits, event->usage, "completion_tokens", made);
    replace_number(edits, event->usage, "total_tokens", prompt + made);
    struct gv_slice details;
    if (find_detail(event->usage, "prompt_tokens_details", "cached_tokens", &details) > prompt) {
        replace_number(edits, details, "cached_tokens", prompt);
    }
    /* vLLM counts the text that follows a finished reasoning as reasoning. */
    uint64_t more =
        find_detail(event->usage, "completion_tokens_details", "reasoning_tokens", &details);
    replace_number(edits, details, "reasoning_tokens",
                   resumed->reasoning_tokens + (resumed->has_text ? 0 : more));
}

/* ---- text ---- */

/* The part of new text that the client does not have: white space that is made again is left out.
 */
static struct gv_slice skip_known_space(struct gv_resumed_stream *resumed, struct gv_slice text)
{
    struct gv_slice known = gv_buf_slice(&resumed->known);
    size_t first_bytes = known.data[0] == '\\' ? 2 : 1;
    if (text.len < first_bytes || memcmp(text.data, known.data, first_bytes) != 0) {
        gv_buf_consume(&resumed->known, resumed->trimmable_bytes); /* the template kept them */
        known = gv_buf_slice(&resumed->known);
    }
    resumed->trimmable_bytes = 0;
    size_t same = 0;
    while (same < text.len && same < known.len && text.data[same] == known.data[same]) {
        same += 1;
    }
    /* Half of an escape such as \n belongs to the next character. */
    bool is_half = same > 0 && text.data[same - 1] == '\\';
    same -= is_half ? 1 : 0;
    gv_buf_consume(&resumed->known, same == text.len ? same : known.len);
    return gv_slice_of(text.data + same, text.len - same);
}

/* Of a chat or a completion. false: the event has nothing for the client. */
static bool edit_chunk(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                       struct edits *edits)
{
    struct gv_slice text = event->text;
    bool had_text = text.len > 0;
    if (!event->has_choice) {
        return true; /* token counts */
    }
    bool has_more = event->reasoning.len > 0 || event->limit == GV_CUT_TOOLS;
    if (has_more && !resumed->is_over) {
        return true;
    }
    if (resumed->is_over) {
        text.len = 0;
    } else if (had_text && resumed->known.len > 0) {
        text = skip_known_space(resumed, text);
    }
    if ((event->finish.len == 0 || resumed->has_finish) &&
        (text.len == 0 && (had_text || event->has_role || resumed->is_over))) {
        return false;
    }
    if (event->has_role || has_more) {
        replace_by_two(edits, event->delta, gv_slice_text("{\"content\":\""), text);
        struct gv_slice behind = gv_slice_of(event->delta.data + event->delta.len, 0);
        replace_by_two(edits, behind, gv_slice_text("\"}"), gv_slice_of(NULL, 0));
    } else if (had_text) {
        replace_by_two(edits, event->text, text, gv_slice_of(NULL, 0));
    }
    return true;
}

/* The inside of an array. */
static struct gv_slice inside(struct gv_slice array)
{
    return array.len < 2 ? gv_slice_of(NULL, 0) : gv_slice_of(array.data + 1, array.len - 2);
}

/* Does an event of /generate repeat all ids? See transcript.c. */
static bool has_all_ids(const struct gv_stream_event *event, uint64_t made)
{
    uint64_t count = event->ids.len > 2 ? 1 : 0;
    for (size_t i = 0; i < event->ids.len; i++) {
        count += event->ids.data[i] == ',' ? 1 : 0;
    }
    return count == made;
}

/* Put `text` and `ids` in front of those of the event. */
static void put_in_front(const struct gv_stream_event *event, struct gv_slice text,
                         struct gv_slice ids, struct edits *edits)
{
    struct gv_slice own = inside(event->ids);
    replace_by_two(edits, gv_slice_of(event->text.data, 0), text, gv_slice_of(NULL, 0));
    if (ids.len > 0 && event->ids.len >= 2) {
        replace_by_two(edits, gv_slice_of(own.data, 0), ids,
                       own.len > 0 ? gv_slice_text(",") : gv_slice_of(NULL, 0));
    }
}

/* Of /generate. `*is_held`: the event has nothing for the client yet. */
static enum gv_err edit_generated(struct gv_resumed_stream *resumed,
                                  const struct gv_stream_event *event, struct edits *edits,
                                  bool *is_held)
{
    uint64_t made = gv_stream_event_count(event, "completion_tokens");
    if (event->text.data == NULL) {
        return GV_OK;
    }
    if (resumed->is_over) { /* the token that this worker made is one too many */
        bool repeats = !resumed->is_unknown && resumed->is_cumulative;
        struct gv_slice none = {NULL, 0};
        replace_by_two(edits, event->text, repeats ? gv_buf_slice(&resumed->known) : none, none);
        if (event->ids.len >= 2) {
            replace_by_two(edits, inside(event->ids),
                           repeats ? gv_buf_slice(&resumed->known_ids) : none, none);
        }
        return GV_OK;
    }
    if (resumed->is_unknown && resumed->held_ids.len == 0 && event->finish.len == 0) {
        *is_held = true;
        gv_buf_clear(&resumed->held);
        gv_buf_clear(&resumed->held_ids);
        enum gv_err err = gv_buf_append(&resumed->held, event->text);
        return err == GV_OK ? gv_buf_append(&resumed->held_ids, inside(event->ids)) : err;
    }
    if (resumed->is_unknown) {
        resumed->is_unknown = false;
        resumed->is_cumulative = has_all_ids(event, made);
    }
    if (resumed->is_cumulative) {
        put_in_front(event, gv_buf_slice(&resumed->known), gv_buf_slice(&resumed->known_ids),
                     edits);
    } else {
        put_in_front(event, gv_buf_slice(&resumed->held), gv_buf_slice(&resumed->held_ids), edits);
    }
    return GV_OK;
}

/* ---- events ---- */

static enum gv_err pass_event(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                              struct gv_buf *out)
{
    struct gv_stream_event event;
    struct edits edits = {.count = 0};
    if (!gv_stream_event_read(resumed->api, bytes, &event) || event.is_done) {
        return gv_buf_append(out, bytes);
    }
    bool begins_anew = event.reasoning.len > 0 && resumed->has_text && !resumed->is_over;
    if (event.is_error || event.limit == GV_CUT_FORMAT || begins_anew) {
        return GV_EINVAL;
    }
    if (resumed->api == GV_API_GENERATE) {
        bool is_held = false;
        enum gv_err err = edit_generated(resumed, &event, &edits, &is_held);
        if (err != GV_OK || is_held) {
            return err;
        }
    } else if (!edit_chunk(resumed, &event, &edits)) {
        return GV_OK;
    }
    if (resumed->is_over && event.finish.len > 0 && resumed->api != GV_API_GENERATE) {
        replace(&edits, event.finish, gv_slice_text("\"length\""));
    }
    replace(&edits, event.id, resumed->id);
    replace(&edits, event.created, resumed->created);
    replace(&edits, event.model, resumed->model);
    correct_usage(resumed, &event, &edits);
    enum gv_err err = write_event(&edits, event.json, out);
    gv_buf_clear(&resumed->held); /* it was written with this event */
    gv_buf_clear(&resumed->held_ids);
    return err;
}

enum gv_err gv_resumed_stream_feed(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                                   struct gv_buf *out)
{
    bool was_partial = resumed->partial.len > 0;
    enum gv_err err = was_partial ? gv_buf_append(&resumed->partial, bytes) : GV_OK;
    struct gv_slice rest = was_partial ? gv_buf_slice(&resumed->partial) : bytes;
    size_t len = rest.len;
    struct gv_slice event;
    while (err == GV_OK && gv_stream_event_next(&rest, &event)) {
        err = pass_event(resumed, event, out);
    }
    if (err != GV_OK) {
        return err;
    }
    if (was_partial) {
        gv_buf_consume(&resumed->partial, len - rest.len);
        return GV_OK;
    }
    return gv_buf_append(&resumed->partial, rest);
}
