/* resumed_stream.c - see resumed_stream.h. */
#include "grapevine/api/resumed_stream.h"

#include "api/continuation/resumed_blocks.h"
#include "api/continuation/resumed_output.h"
#include <inttypes.h>
#include <stdio.h>

/* Fill `known` and `known_ids` from the transcript; see struct gv_resumed_stream. */
static enum gv_err copy_known(struct gv_resumed_stream *resumed,
                              const struct gv_transcript *transcript, enum gv_resume_method method)
{
    if (transcript->call_count > 0) {
        return GV_OK; /* text before a call is not trimmed, so none is generated again */
    }
    struct gv_slice text = gv_buf_slice(&transcript->text);
    size_t from = transcript->may_repeat ? 0 : transcript->solid_bytes;
    if (method == GV_RESUME_TEXT && resumed->format->is_templated) {
        from = gv_json_trimmed_bytes(gv_slice_of(text.data, from));
        resumed->trimmable_bytes = transcript->solid_bytes - from;
    }
    enum gv_err err =
        text.data == NULL
            ? GV_OK
            : gv_buf_append(&resumed->known, gv_slice_of(text.data + from, text.len - from));
    struct gv_slice ids = gv_buf_slice(&transcript->ids);
    return err == GV_OK && ids.data != NULL ? gv_buf_append(&resumed->known_ids, ids) : err;
}

static enum gv_err copy_call_ids(struct gv_resumed_stream *resumed,
                                 const struct gv_transcript *transcript)
{
    enum gv_err err = GV_OK;
    struct gv_slice calls = gv_buf_slice(&transcript->calls);
    struct gv_slice call;
    struct gv_slice id;
    while (err == GV_OK && calls.len > 0 && gv_splice_next(&calls, &call) &&
           gv_splice_find(call, "id", &id)) {
        err = gv_buf_append(&resumed->call_ids, id);
    }
    snprintf(resumed->call_suffix, sizeof resumed->call_suffix, "_%" PRIu32,
             transcript->call_count);
    return err;
}

enum gv_err gv_resumed_stream_init(struct gv_resumed_stream *resumed,
                                   const struct gv_transcript *transcript,
                                   const struct gv_resume_plan *plan)
{
    const uint8_t *names = gv_buf_slice(&transcript->names).data;
    bool is_replay = plan->method == GV_RESUME_REPLAY;
    /* The token method closes the reasoning even if the text after it is only white space. */
    size_t text_bytes =
        plan->method == GV_RESUME_TOKENS ? transcript->text.len : transcript->solid_bytes;
    *resumed = (struct gv_resumed_stream){
        .id = gv_transcript_id(transcript),
        .created = gv_slice_of(names + transcript->id_bytes, transcript->created_bytes),
        .model = gv_transcript_model(transcript),
        .format = transcript->format,
        .prompt_tokens = plan->prompt_tokens,
        .reasoning_tokens = plan->reasoning_tokens,
        .text_tokens = plan->answer_tokens,
        .total_tokens = transcript->total_tokens + transcript->pending_tokens,
        .is_over = plan->is_over,
        .calls_in_prompt = is_replay ? 0 : transcript->call_count,
        .keeps_id = plan->keeps_id,
        .has_text = !is_replay && (text_bytes > 0 || transcript->call_count > 0),
        .has_finish = transcript->has_finish,
        .is_cumulative = transcript->is_cumulative,
        .is_unknown = transcript->may_repeat && !transcript->is_cumulative && !transcript->is_delta,
    };
    struct gv_buf *const bufs[] = {&resumed->known, &resumed->known_ids, &resumed->held,
                                   &resumed->held_ids};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        gv_buf_init(bufs[i], GV_MEM_BUFFER, transcript->text.max_bytes);
    }
    gv_sse_init(&resumed->sse, transcript->text.max_bytes);
    gv_buf_init(&resumed->scratch, GV_MEM_BUFFER, SIZE_MAX / 2);
    gv_buf_init(&resumed->call_ids, GV_MEM_BUFFER, SIZE_MAX / 2);
    enum gv_err err = gv_resumed_blocks_init(&resumed->blocks, transcript);
    err = err == GV_OK ? copy_call_ids(resumed, transcript) : err;
    if (err != GV_OK || !is_replay || plan->is_over) {
        return err == GV_OK ? copy_known(resumed, transcript, plan->method) : err;
    }
    return gv_replay_init(&resumed->replay, transcript);
}

void gv_resumed_stream_deinit(struct gv_resumed_stream *resumed)
{
    gv_sse_deinit(&resumed->sse);
    gv_replay_deinit(&resumed->replay);
    gv_resumed_blocks_deinit(&resumed->blocks);
    gv_buf_deinit(&resumed->scratch);
    gv_buf_deinit(&resumed->call_ids);
    gv_buf_deinit(&resumed->known);
    gv_buf_deinit(&resumed->known_ids);
    gv_buf_deinit(&resumed->held);
    gv_buf_deinit(&resumed->held_ids);
}

struct passage {
    struct gv_resumed_stream *resumed;
    struct gv_buf *out;
};

static enum gv_err pass_chunk(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                              const struct gv_stream_event *event, struct gv_buf *out)
{
    struct gv_edits edits = {.count = 0};
    enum gv_err err = resumed->format->edit(resumed, event, &edits);
    if (err != GV_OK || edits.is_dropped) {
        return err;
    }
    gv_resumed_output_keep_names(resumed, event, &edits);
    err = gv_edits_write(&edits, bytes, out);
    gv_buf_clear(&resumed->held); /* it was written with this event */
    gv_buf_clear(&resumed->held_ids);
    return err;
}

static enum gv_err pass_event(void *owner, struct gv_slice bytes)
{
    const struct passage *passage = owner;
    struct gv_resumed_stream *resumed = passage->resumed;
    struct gv_stream_event event;
    bool is_behind = gv_replay_is_behind(&resumed->replay);
    if (!gv_stream_event_read(resumed->format, bytes, &event)) {
        return is_behind ? GV_OK : gv_buf_append(passage->out, bytes);
    }
    if (event.kind == GV_EVENT_END) {
        return is_behind ? GV_EINVAL : gv_buf_append(passage->out, bytes);
    }
    bool begins_anew = event.reasoning.len > 0 && resumed->has_text && !resumed->is_over;
    bool is_stored_apart =
        resumed->keeps_id && event.id.len > 0 && !gv_slice_equal(event.id, resumed->id);
    if (event.kind != GV_EVENT_PART || event.limit == GV_CUT_FORMAT || begins_anew ||
        is_stored_apart) {
        return GV_EINVAL;
    }
    return resumed->format->blocks == NULL
               ? pass_chunk(resumed, bytes, &event, passage->out)
               : gv_resumed_blocks_pass(resumed, bytes, &event, passage->out);
}

enum gv_err gv_resumed_stream_feed(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                                   struct gv_buf *out)
{
    return gv_sse_feed(&resumed->sse, bytes, pass_event, &(struct passage){resumed, out});
}
