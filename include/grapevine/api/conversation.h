/*
 * conversation.h - finds the bytes that identify a conversation: they are equal in all its turns,
 * and differ from those of other conversations. Pure.
 */
#ifndef GV_API_CONVERSATION_H
#define GV_API_CONVERSATION_H

#include "grapevine/api/prompt.h"

/** The "prompt_cache_key" of a body with its quotes, or empty. */
struct gv_slice gv_conversation_cache_key(struct gv_slice body);

/**
 * What a split hashes to assign a conversation; nodes of all versions must agree on it. It is the
 * first of these that the request has, borrowed from `body` or the canonical prompt:
 *  - its "prompt_cache_key";
 *  - its messages before the first answer, with the system prompt. Tools and options are left out,
 *    because agents change them between turns;
 *  - its plain prompt, up to where a known chat template begins the first answer;
 *  - its body.
 */
struct gv_slice gv_conversation_find(const struct gv_prompt *prompt, struct gv_slice body);

/**
 * Call this on the result of gv_conversation_find(). The canonical prompt has a "uuid" in place of
 * its media, and pads their addresses, but nodes of 0.7.0 assign a conversation by the parts as
 * they are sent. If `*opening` has such a part, `body` is read again into `text`, and `*opening`
 * then points there. `*lacks_media` is set if the
 * client has left the content out, so that the opening differs from that of the first turn.
 * Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_conversation_restore_media(enum gv_api api, struct gv_slice body,
                                                      struct gv_buf *text, struct gv_slice *opening,
                                                      bool *lacks_media);

/** The part of the canonical prompt that the turn before should have sent; 0: this is a first turn.
 * A plain prompt has turns if it ends with a known chat template's marker for an answer. */
size_t gv_conversation_history_bytes(const struct gv_prompt *prompt);

/** Does the prompt consist of messages, and not of raw text or token ids? */
bool gv_conversation_has_messages(const struct gv_prompt *prompt);

/** How much of an earlier prompt of `bytes` this one has, if it extends that: all but the bracket
 * that closes token ids. 0: no prompt can end there. `bytes` is 1 to the canonical length. */
size_t gv_conversation_kept_bytes(const struct gv_prompt *prompt, size_t bytes);

/** The last bytes of `text`, a canonical prompt or its beginning, as far as they belong to one
 * message. */
struct gv_slice gv_conversation_message_end(struct gv_slice text);

#endif
