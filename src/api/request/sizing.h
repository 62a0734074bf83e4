/*
 * sizing.h - adds up the size of a request (request_size.h) while prompt.c reads its members. Pure.
 */
#ifndef GV_API_SIZING_H
#define GV_API_SIZING_H

#include "api/request/message.h"

/* All zero at the beginning. */
struct gv_sizing {
    struct gv_input_size prompts; /* plain prompts, their media, and further input */
    struct gv_input_size paired;  /* items that are each computed behind the prompt */
    uint32_t prompt_count;
    uint32_t paired_count;
    uint32_t sample_count; /* the largest "n" */
    uint32_t max_tokens;   /* the largest limit of an answer */
};

/** Keep the largest value that a request gives, since engines differ in which one they take. */
static inline void gv_sizing_note(uint32_t *largest, uint32_t value)
{
    *largest = value > *largest ? value : *largest;
}

/** Add a plain prompt, as gv_message_value() has read it. A string counts as `text_bytes`. */
void gv_sizing_add_prompt(struct gv_sizing *sizing, enum gv_json_kind kind, struct gv_slice raw,
                          size_t text_bytes);

/** Add the media that stand beside plain prompts, as gv_message_value() has read them. */
void gv_sizing_add_media(struct gv_sizing *sizing, struct gv_slice raw);

/** Add a member that has no part in routing. Errors: GV_EINVAL invalid JSON. */
GV_MUST_USE enum gv_err gv_sizing_read(struct gv_sizing *sizing, struct gv_slice name,
                                       struct gv_json_value *value, bool is_paired);

/** The size of the whole request. Of the canonical prompt in `messages`, `added_bytes` are those of
 * a plain prompt that was added here already. */
struct gv_request_size gv_sizing_total(const struct gv_sizing *sizing,
                                       const struct gv_messages *messages, size_t added_bytes);

#endif
