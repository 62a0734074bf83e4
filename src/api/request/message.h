/*
 * message.h - writes the messages of a chat, in the form of any API, into the canonical prompt
 * (prompt.h).
 *
 * Engines turn a request to /v1/messages or /v1/responses into a chat before they apply the chat
 * template. So the same dialog has the same canonical text here, too: a system prompt beside the
 * messages becomes the first message, and an input text the message of a user. Pure.
 */
#ifndef GV_API_MESSAGE_H
#define GV_API_MESSAGE_H

#include "api/request/json.h"
#include "grapevine/api/request_size.h"
#include "grapevine/base/buf.h"

/* The messages that were written. */
struct gv_messages {
    struct gv_buf *text; /* borrowed: the canonical prompt */
    size_t system_bytes; /* of `text`: a system prompt that stands beside the messages; 0: none */
    size_t answer_from, answer_to; /* last assistant message in `text`; equal: there is none */
    size_t opening_bytes;     /* length of the messages before the first answer; 0: no answer */
    size_t instruction_bytes; /* length of the leading messages of system and developer */
    uint32_t answer_count;    /* behind the first question */
    size_t history_bytes;     /* length of the messages before the last answer; 0: no answer */
    bool is_in_answer;        /* the last message or item was made by the model */
    bool has_question;        /* a user message has been written */
    uint32_t round_answers;   /* assistant messages since the last user message with text */
    bool ends_round;          /* as in struct gv_prompt */
    bool omits_media;         /* likewise */
    uint32_t batch_size;      /* conversations, of which only the first is written; 0: the
                                 value is one conversation */
    struct gv_input_size unwritten; /* input not in `text`: other conversations, further media */
    uint32_t padded_count;          /* see gv_canonical_append_media() */
    bool has_content;               /* of media, in the current part */
    bool *lacks_media;              /* see gv_prompt_reader_keep_media(); usually NULL */
};

struct gv_prompt_reader;

/** From now on `reader` lets no "uuid" stand for its media, and pads no address. It sets
 * `*lacks_media` if a part before the first response has a "uuid" but no content. */
void gv_prompt_reader_keep_media(struct gv_prompt_reader *reader, bool *lacks_media);

/**
 * Write the value of "messages", in place of messages that were written before. A value that is no
 * list of messages is written as it is, for the engine to judge. Errors: GV_EINVAL invalid JSON;
 * GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_messages_read(struct gv_messages *messages, struct gv_json_value *value);

/** The same for the "input" of /v1/responses: a list of messages, or the text of a user. */
GV_MUST_USE enum gv_err gv_messages_read_input(struct gv_messages *messages,
                                               struct gv_json_value *value);

/** Write the system prompt that stands beside the messages in front of them. Errors: the same. */
GV_MUST_USE enum gv_err gv_messages_read_system(struct gv_messages *messages,
                                                struct gv_json_value *value);

/**
 * Read a value as raw JSON, a string without its quotes. null counts as absent: `raw->data` is NULL
 * then. Errors: GV_EINVAL invalid JSON.
 */
GV_MUST_USE enum gv_err gv_message_value(struct gv_json_value *value, struct gv_slice *raw);

#endif
