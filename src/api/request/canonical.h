/*
 * canonical.h - writes the pieces of a canonical prompt (prompt.h) into a buffer.
 *
 * Each piece begins with a tag, a byte below 0x20, which cannot occur in a JSON string. Its text is
 * raw JSON in its normal form (escape.h), so that one prompt has one canonical text however it was
 * escaped and spaced, and wherever it has markers for caching (cache_marker.h). Pure.
 */
#ifndef GV_API_CANONICAL_H
#define GV_API_CANONICAL_H

#include "grapevine/base/buf.h"

/* All nodes of a cluster hash these values, so a new version must not change them. */
enum gv_tag {
    GV_TAG_LORA = 1,
    GV_TAG_SALT,
    GV_TAG_TOOLS,
    GV_TAG_MEDIA,  /* images, audio and video beside a plain prompt */
    GV_TAG_PROMPT, /* a text */
    GV_TAG_TOKENS, /* token ids */
    GV_TAG_ROLE,
    GV_TAG_TEXT = 0x0e, /* 0x09 to 0x0d are skipped: some are whitespace in JSON */
    GV_TAG_IMAGE,
    GV_TAG_AUDIO,
    GV_TAG_PART, /* the key of any other part of a message; GV_TAG_VALUE follows */
    GV_TAG_VALUE,
    GV_TAG_REASONING,
    GV_TAG_CALLS,
    GV_TAG_CALL_ID,
    GV_TAG_NAME,
    GV_TAG_EXTRA_KEY,
    GV_TAG_EFFORT,
    GV_TAG_TEMPLATE,
    GV_TAG_TEMPLATE_ARGS,
    GV_TAG_DOCUMENTS,
    GV_TAG_SPECIAL_TOKENS,
    GV_TAG_TRUNCATION,
    GV_TAG_MEDIA_ARGS,
    GV_TAG_PADDING /* fills a short address of media up to the cost of their content */
};

/**
 * Insert `piece` with its tag at the offset `at` of `text`. What does not fit into the limit of the
 * buffer is cut off at its end. Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_canonical_insert(struct gv_buf *text, size_t at, enum gv_tag tag,
                                            struct gv_slice piece);

/** Append `piece` with its tag, unless it is absent (its data is NULL). Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_canonical_append(struct gv_buf *text, enum gv_tag tag,
                                            struct gv_slice piece);

/** An image of a common size takes about 1000 tokens of an engine's KV cache, as much as 4 KiB of
 * text, however long its file is. */
#define GV_CANONICAL_MEDIA_BYTES 4096

/* Limit of requests: Images, audio and video in one prompt that are given by their address, or are
 * small. Beyond: Placement and admission count the others by their length, not by their cost. */
#define GV_CANONICAL_PADDED_MAX 256u

/**
 * Append an image, a sound or a video, in as many bytes as above. Where `piece` is the content
 * itself, it is long, and bytes that follow from its hash stand for it. An address is filled up
 * with such bytes, unless `*padded_count` has reached its limit. Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_canonical_append_media(struct gv_buf *text, enum gv_tag tag,
                                                  struct gv_slice piece, uint32_t *padded_count);

/** The same for media that the client has given a `uuid`, which alone stands for it. */
GV_MUST_USE enum gv_err gv_canonical_append_named_media(struct gv_buf *text, struct gv_slice uuid);

/** The length of `piece` with its tag. */
size_t gv_canonical_bytes(enum gv_tag tag, struct gv_slice piece);

#endif
