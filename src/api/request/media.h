/*
 * media.h - writes a plain prompt with the images, sounds and videos that are sent beside it, as in
 * SGLang's "text" or "input_ids" with "image_data".
 *
 * In an engine's KV cache each of them lies where the prompt has a placeholder, such as <image> or
 * the token of that name. What comes before is shared with prompts that have other images. Which
 * token it is differs from model to model, and routers have no tokenizer. So a placeholder is
 * recognised by its number: it occurs as often as there are images. Of several such tokens the one
 * with the highest id is taken, because vocabularies end with their special tokens. Pure.
 */
#ifndef GV_API_MEDIA_H
#define GV_API_MEDIA_H

#include "api/request/canonical.h"

enum gv_media {
    GV_MEDIA_IMAGE = 0,
    GV_MEDIA_AUDIO,
    GV_MEDIA_VIDEO,
    GV_MEDIA_COUNT
};

/**
 * The part of `media` that belongs to prompt number `index` of a batch. `media` is raw JSON, and a
 * string without its quotes; what is no list belongs to every prompt.
 */
struct gv_slice gv_media_of_prompt(struct gv_slice media, uint32_t index);

/**
 * Append `prompt` to `text`: a piece with `tag` up to the first placeholder, a piece with
 * GV_TAG_MEDIA, and so on. Media without a placeholder come last. `tag` is GV_TAG_PROMPT or
 * GV_TAG_TOKENS; `media` has one value or a list of each kind, or nothing. `padded_count` is
 * that of gv_canonical_append_media(). Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_media_append_prompt(struct gv_buf *text, enum gv_tag tag,
                                               struct gv_slice prompt,
                                               const struct gv_slice media[GV_MEDIA_COUNT],
                                               uint32_t *padded_count);

#endif
