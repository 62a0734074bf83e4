/*
 * turns.h - a model that reasons and calls tools: its answers are the turns of a script.
 *
 * A request passes the stages of a real engine, so that it can be continued in the same ways:
 *
 *    conversation.c   the request of any API, as messages and tools
 *    template.c       those as the text of a prompt
 *    tokenizer.c      text as token ids, and back
 *    model.c          the raw output that follows a prompt, from the script (turns.c)
 *    parser.c         the reasoning, the text and the calls in that output
 *    reply.c          sends those token by token, through chat.c, messages.c or responses.c
 *
 * This header is what the rest of mockworker calls. ../README.md describes the script.
 */
#ifndef MOCKWORKER_TURNS_H
#define MOCKWORKER_TURNS_H

#include "../job.h"

/* turns.c: the script, the breaks and the log, which all engines of a process share. */
/** Replace the script by `script`, which is moved. NULL: done; else what is wrong with it. */
const char *turns_load(struct turns *turns, json_t *script);
void turns_deinit(struct turns *turns);
/** Does the request get the template and the tokenizer, in place of lengths by its bytes? */
bool turns_apply_to(const struct conn *conn);
/** Answer GET or POST /_mock/turns. */
void turns_control(struct conn *conn);
/** Answer POST /_mock/break. */
void turns_add_break(struct conn *conn);

/* token_paths.c: the paths for tokens while there is a script. */
void token_paths_tokenize(struct conn *conn);
void token_paths_detokenize(struct conn *conn);
void token_paths_count(struct conn *conn);

/* reply.c: the answer of one job. */
/** Whether the job gets a turn: there is a script, or the request demands a call of a tool. */
bool reply_is_wanted(const struct job *job);
/**
 * Set job->reply and fill job->work. `max_tokens` of 0: no limit.
 *
 * Errors: GV_EINVAL, and job->error says why; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err reply_open(struct job *job, uint32_t max_tokens);
/** Enter the answer into the log, and take a break that fits it. The engine has accepted the job.
 */
void reply_accept(struct reply *reply);
/** Free job->reply, if there is one. */
void reply_close(struct job *job);
/* What answer_begin(), answer_tokens() and answer_end() send for such a job. */
void reply_begin(struct reply *reply);
void reply_tokens(struct reply *reply, uint32_t to);
void reply_end(struct reply *reply);

#endif
