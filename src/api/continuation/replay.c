/* replay.c - see replay.h. */
#include "grapevine/api/replay.h"

#include "grapevine/base/text.h"
#include "grapevine/http/splice.h"

enum gv_err gv_replay_init(struct gv_replay *replay, const struct gv_transcript *transcript)
{
    *replay = (struct gv_replay){.calls_left = transcript->call_count, .is_on = true};
    gv_buf_init(&replay->known, GV_MEM_BUFFER, SIZE_MAX / 2);
    const struct gv_slice parts[] = {
        gv_buf_slice(&transcript->reasoning), gv_buf_slice(&transcript->text),
        gv_buf_slice(&transcript->calls), gv_buf_slice(&transcript->ids)};
    enum gv_err err = gv_splice_append(parts, sizeof parts / sizeof parts[0], &replay->known);
    if (err == GV_OK) {
        const uint8_t *known = gv_buf_slice(&replay->known).data;
        replay->reasoning = gv_slice_of(known, parts[0].len);
        replay->all_text = gv_slice_of(known + parts[0].len, parts[1].len);
        replay->calls = gv_slice_of(known + parts[0].len + parts[1].len, parts[2].len);
        replay->all_ids = gv_slice_of(replay->calls.data + parts[2].len, parts[3].len);
        gv_replay_rewind(replay);
    }
    return err;
}

void gv_replay_rewind(struct gv_replay *replay)
{
    replay->text = replay->all_text;
    replay->ids = replay->all_ids;
}

void gv_replay_deinit(struct gv_replay *replay)
{
    gv_buf_deinit(&replay->known);
    replay->is_on = false;
}

bool gv_replay_is_behind(const struct gv_replay *replay)
{
    return replay->is_on &&
           (replay->reasoning.len > 0 || replay->text.len > 0 || replay->ids.len > 0 ||
            replay->arguments.len > 0 || replay->calls_left > 0);
}

/* Advance both slices by the length of the shorter one. Returns whether these bytes were equal. */
static bool skip_same(struct gv_slice *known, struct gv_slice *made)
{
    size_t len = known->len < made->len ? known->len : made->len;
    if (len == 0) {
        return true;
    }
    bool is_same = memcmp(known->data, made->data, len) == 0;
    *known = gv_slice_of(known->data + len, known->len - len);
    *made = gv_slice_of(made->data + len, made->len - len);
    return is_same;
}

bool gv_replay_skip_text(struct gv_replay *replay, struct gv_stream_event *event)
{
    if (!replay->is_on) {
        return true;
    }
    /* The transcript omits white space after calls, but the client has received it. So it is
     * dropped after a known call without a comparison. */
    if (replay->call_key != 0 && !replay->has_late_text &&
        gv_json_trimmed_bytes(event->text) == 0) {
        event->text.len = replay->is_in_known_call ? 0 : event->text.len;
    } else if (!skip_same(&replay->text, &event->text)) {
        return false;
    } else {
        replay->has_late_text = replay->call_key != 0;
    }
    return skip_same(&replay->reasoning, &event->reasoning) &&
           (event->reasoning.len + event->text.len == 0 || !gv_replay_is_behind(replay));
}

bool gv_replay_skip_ids(struct gv_replay *replay, struct gv_slice *ids)
{
    while (replay->ids.len > 0 && ids->len > 0) {
        if (!gv_slice_equal(gv_splice_trim(gv_text_take_until(&replay->ids, ',')),
                            gv_splice_trim(gv_text_take_until(ids, ',')))) {
            return false;
        }
    }
    return true;
}

/* Move to the client's next call. Returns false unless it has the `name` that the worker calls. */
static bool open_known_call(struct gv_replay *replay, struct gv_slice name)
{
    struct gv_slice call;
    struct gv_slice known_name;
    struct gv_slice arguments;
    if (!gv_splice_next(&replay->calls, &call) || !gv_splice_find(call, "function", &call) ||
        !gv_splice_find(call, "name", &known_name) ||
        !gv_splice_find(call, "arguments", &arguments)) {
        return false;
    }
    replay->calls_left -= 1;
    replay->arguments = gv_slice_of(arguments.data + 1, arguments.len - 2);
    return gv_slice_equal(known_name, name);
}

enum gv_replay_result gv_replay_skip_call(struct gv_replay *replay,
                                          const struct gv_call_piece *piece)
{
    if (!replay->is_on) {
        return GV_REPLAY_NEW;
    }
    if (gv_call_piece_opens(piece, replay->call_key)) {
        replay->call_key = piece->key != 0 ? piece->key : UINT64_MAX;
        replay->is_in_known_call = replay->calls_left > 0;
        if (replay->arguments.len > 0 ||
            (replay->is_in_known_call && !open_known_call(replay, piece->name))) {
            return GV_REPLAY_DIFFERENT;
        }
    }
    if (!replay->is_in_known_call) {
        return gv_replay_is_behind(replay) ? GV_REPLAY_DIFFERENT : GV_REPLAY_NEW;
    }
    struct gv_slice made = piece->arguments;
    return skip_same(&replay->arguments, &made) && made.len == 0 ? GV_REPLAY_KNOWN
                                                                 : GV_REPLAY_DIFFERENT;
}
