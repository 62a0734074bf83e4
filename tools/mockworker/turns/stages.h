/*
 * stages.h - what the stages of turns.h hand to each other. Private to this folder.
 *
 * A function that returns JSON gives it to the caller, and one that takes JSON borrows it, unless
 * its comment says otherwise.
 */
#ifndef MOCKWORKER_STAGES_H
#define MOCKWORKER_STAGES_H

#include "turns.h"

#define TURN_START  "<|im_start|>"
#define TURN_END    "<|im_end|>"
#define THINK_START "<think>"
#define THINK_END   "</think>"
#define CALL_START  "<tool_call>"
#define CALL_END    "</tool_call>"

/** The member if it is a string, else "". */
static inline const char *text_at(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "" : text;
}

static inline bool says(const json_t *object, const char *name, const char *text)
{
    return strcmp(text_at(object, name), text) == 0;
}

static inline json_t *string_of(struct gv_slice text)
{
    return json_stringn(text.len > 0 ? (const char *)text.data : "", text.len);
}

/* ---- conversation.c ---- */

/* A message is {"role", "content", "reasoning", "calls": [{"name", "arguments"}]}, where all but
 * the role may be absent, and the arguments are JSON text. The turns of a script have that form. */
struct conversation {
    json_t *messages; /* owned */
    json_t *tools;    /* owned: [{"name", "description", "parameters"}] */
    bool has_images;
    bool thinks;     /* the request has not turned reasoning off */
    bool continues;  /* the last message is the beginning of the answer */
    bool opens_turn; /* else: the prompt ends with the header of an assistant's message */
};

/** Read the request `body` to the API `api` of `worker`. What is malformed counts as absent. */
void conversation_read(struct conversation *conversation, struct mock_worker *worker,
                       enum gv_api api, const json_t *body);
void conversation_deinit(struct conversation *conversation);
/** A call of a message. `arguments` is a JSON value, or the text of one. */
json_t *conversation_make_call(const char *space, const char *name, const json_t *arguments);

/* ---- template.c ---- */

/** Append the prompt, as the engine of `worker` renders it. */
void template_put_prompt(struct gv_buf *out, const struct mock_worker *worker,
                         const struct conversation *conversation);
/** Append what a model writes to say `message`, with its last token. */
void template_put_output(struct gv_buf *out, const struct mock_worker *worker,
                         const json_t *message, bool thinks);

/* ---- tokenizer.c ---- */

/** The length of the first token of `text`, which is UTF-8 and not empty. */
size_t tokenizer_first_bytes(struct gv_slice text);
json_t *tokenizer_encode(struct gv_slice text);
/** Append the text of `ids`. false: that is no list of tokens. */
bool tokenizer_decode(const json_t *ids, struct gv_buf *out);

/* ---- parser.c ---- */

enum part_kind {
    PART_REASONING = 0,
    PART_TEXT,
    PART_CALL
};

/* A block of a message, or an item of a response. Offsets are bytes of the raw output. */
struct part {
    enum part_kind kind;
    size_t known_at;      /* it opens with the token that has this byte */
    size_t begin, end;    /* of its text or arguments */
    struct gv_slice name; /* of a call; borrowed from the output */
    uint32_t call;        /* calls before it */
};

#define PARTS_MAX 66 /* reasoning, text and the calls of a turn */

struct reply;
/** Fill the parts of `reply` from its output. `has_ids`: the prompt was sent as token ids. */
void parser_split(struct reply *reply, bool has_ids);

/* ---- reply.c ---- */

struct reply {
    struct conversation conversation; /* owned */
    struct gv_buf prompt;             /* owned: the text that the model has read */
    struct gv_buf output;             /* owned: all that it would write */
    json_t *prompt_ids;               /* owned */
    json_t *output_ids;               /* owned */
    json_t *entry;                    /* owned, shared with the log: see model_answer() */
    json_t *order;                    /* owned: the break that it has taken; NULL: none */
    struct job *job;                  /* borrowed */
    const struct writer *writer;      /* borrowed */
    struct part parts[PARTS_MAX];
    uint64_t number; /* unique in the process */
    uint32_t part_count;
    size_t reasoning_bytes;    /* of the output, with their tags */
    uint32_t opened_parts;     /* the last of these is open */
    uint32_t made_tokens;      /* that have been written */
    uint32_t reasoning_tokens; /* of those */
    size_t made_bytes;         /* their length */
    size_t input_bytes;        /* that were sent of the input of an open call of a custom tool */
    uint32_t event_count;      /* that were sent */
    uint32_t break_at_event;   /* UINT32_MAX: never */
    size_t break_at_byte;      /* SIZE_MAX: never */
    bool is_probe; /* a router asks for one token to learn about the engine: no log, no break */
    bool has_first_event;
    bool has_finished; /* a chunk of a chat had the finish reason */
    bool is_broken;
    bool is_shut_down; /* by a break: no more tokens are made */
};

/* How an API writes an answer. A member may be NULL if it sends nothing then. */
struct writer {
    void (*begin)(struct reply *reply); /* with the head */
    void (*first)(struct reply *reply); /* when the first token exists */
    void (*open)(struct reply *reply, const struct part *part);
    void (*delta)(struct reply *reply, const struct part *part, struct gv_slice text);
    void (*close)(struct reply *reply, const struct part *part);
    void (*end)(struct reply *reply);
    void (*fail)(struct reply *reply, const char *message); /* instead of the rest */
    json_t *(*whole)(struct reply *reply);
};

extern const struct writer chat_writer, messages_writer, responses_writer;

/** Send an event, which is moved. It is named after its "type". NULL stands for [DONE]. */
void reply_send(struct reply *reply, json_t *data);
/** What has been made of the part's text or arguments. */
struct gv_slice reply_text(const struct reply *reply, const struct part *part);
/** Whether a whole answer has the part. It lacks a call that the limit of tokens has cut. */
bool reply_shows(const struct reply *reply, const struct part *part);
bool reply_has_calls(const struct reply *reply);
/** An id for the part that no other answer has. */
json_t *reply_make_id(const struct reply *reply, const struct part *part, const char *prefix);
json_t *reply_make_call_id(const struct reply *reply, const struct part *part);
json_t *reply_make_model(const struct reply *reply);

static inline bool reply_is_sglang(const struct reply *reply)
{
    return worker_is(reply->job->worker, MOCK_SGLANG);
}

/* ---- model.c ---- */

/**
 * Fill reply->output with what follows reply->prompt, and reply->entry with "turn", "way",
 * "from_token" and "wrong". `has_ids`: the prompt was sent as token ids.
 */
void model_answer(struct reply *reply, bool has_ids);
/** The name of the tool that the request demands a call of; NULL: it demands none. */
const char *model_demanded_tool(const json_t *body);

/* ---- turns.c ---- */

void turns_log(struct turns *turns, json_t *entry);
/** Take the first break that fits the answer, and set where that breaks. */
void turns_take_break(struct turns *turns, struct reply *reply);

#endif
