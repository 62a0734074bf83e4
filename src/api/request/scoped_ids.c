/* scoped_ids.c - see scoped_ids.h. The places are those of the engines' request types. */
#include "api/request/scoped_ids.h"

#include "api/request/json_place.h"
#include "api/slices.h"
#include <inttypes.h>
#include <stdio.h>

enum place : uint8_t {
    BODY = GV_PLACE_BODY,
    MESSAGES, /* or whatever else may have content parts, such as the documents to be scored */
    PARTS,
    PART,
    MEDIA,
    SESSION,
    FEATURES,
    HASHES,
    IDS,
    ID,
    CLAIM /* a hash that the engine would trust */
};

/* clang-format off */
static const struct gv_place_step steps[] = {
    {BODY, "session_id", ID},
    {BODY, "session_params", SESSION},
    {BODY, "features", FEATURES},
    {BODY, "content_parts", PARTS},
    {BODY, "image_data", MEDIA},
    {BODY, "video_data", MEDIA},
    {BODY, "audio_data", MEDIA},
    {BODY, "parameters", BODY}, /* this and the next: /vertex_generate */
    {BODY, "instances", BODY},
    {BODY, "[]", BODY},
    {BODY, "chat_template_kwargs", GV_PLACE_NONE}, /* these three may hold any JSON */
    {BODY, "metadata", GV_PLACE_NONE},
    {BODY, "state", GV_PLACE_NONE},
    {BODY, "*", MESSAGES},
    {MESSAGES, "[]", MESSAGES},
    {MESSAGES, "content", PARTS},
    {MESSAGES, "output", PARTS},
    {PARTS, "[]", PART},
    {PART, "uuid", ID},
    {PART, "content", PARTS},
    {PART, "image_url", MEDIA},
    {MEDIA, "[]", MEDIA},
    {MEDIA, "content_hash", CLAIM},
    {MEDIA, "hash", CLAIM},
    {SESSION, "[]", SESSION},
    {SESSION, "id", ID},
    {FEATURES, "mm_hashes", HASHES},
    {HASHES, "*", IDS},
    {IDS, "[]", ID},
    {},
};
/* clang-format on */

struct scoping {
    struct gv_places places;
    char prefix[sizeof "\"0123456789abcdef-"];
    const uint8_t *copied_upto; /* in the body */
    struct gv_buf copy;         /* owned; empty until the first change */
    enum gv_err err;
};

static void replace(struct scoping *scoping, struct gv_slice value, const char *before,
                    struct gv_slice kept, const char *after)
{
    const struct gv_slice pieces[] = {gv_slice_between(scoping->copied_upto, value.data),
                                      gv_slice_text(before), kept, gv_slice_text(after)};
    scoping->err = gv_splice_append(pieces, sizeof pieces / sizeof pieces[0], &scoping->copy);
    scoping->copied_upto = value.data + value.len;
}

static void on_value(void *owner, struct gv_slice name, struct gv_slice value, uint32_t depth)
{
    struct scoping *scoping = owner;
    uint8_t place = gv_places_enter(&scoping->places, name, depth);
    uint8_t first = value.data[0];
    if ((place != ID && place != CLAIM) || first == 'n' || scoping->err != GV_OK) {
        return;
    }
    if (first == '{' || first == '[') {
        scoping->err = GV_EINVAL;
    } else if (place == CLAIM) {
        replace(scoping, value, "null", gv_slice_text(""), "");
    } else if (first != '"') { /* vLLM turns a number into a string */
        replace(scoping, value, scoping->prefix, value, "\"");
    } else if (!gv_slice_starts_with(value, scoping->prefix)) {
        replace(scoping, value, scoping->prefix, gv_slice_of(value.data + 1, value.len - 1), "");
    }
}

static bool may_have_id(struct gv_slice body)
{
    static const struct gv_escape_words single = {
        {GV_SLICE("uuid"), GV_SLICE("hash"), GV_SLICE("session_id")}};
    static const struct gv_escape_words plural = {
        {GV_SLICE("mm_hashes"), GV_SLICE("session_params")}};
    return gv_escape_may_have(body, &single) || gv_escape_may_have(body, &plural);
}

enum gv_err gv_scoped_ids_write(struct gv_buf *body, uint64_t owner)
{
    struct gv_slice text = gv_buf_slice(body);
    if (!may_have_id(text)) {
        return GV_OK;
    }
    struct scoping scoping = {.places = {.steps = steps}, .copied_upto = text.data};
    (void)snprintf(scoping.prefix, sizeof scoping.prefix, "\"%016" PRIx64 "-", owner);
    gv_buf_init(&scoping.copy, body->kind, 2 * text.len + GV_SCOPED_IDS_SPARE_BYTES);
    enum gv_err err =
        gv_splice_visit(text, on_value, &scoping) == SIZE_MAX ? scoping.err : GV_EINVAL;
    if (err == GV_OK && scoping.copy.len > 0) {
        err = gv_buf_append(&scoping.copy,
                            gv_slice_between(scoping.copied_upto, text.data + text.len));
    }
    if (err != GV_OK || scoping.copy.len == 0) {
        gv_buf_deinit(&scoping.copy);
        return err;
    }
    if (scoping.copy.max_bytes < body->max_bytes) {
        scoping.copy.max_bytes = body->max_bytes;
    }
    gv_buf_deinit(body);
    *body = scoping.copy;
    return GV_OK;
}
