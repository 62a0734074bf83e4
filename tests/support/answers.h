/*
 * answers.h - the answers of engines in each API, whole or failing, in the forms that vLLM and
 * SGLang give them. An answer is " w0 w1 ...", a token a word.
 */
#ifndef GV_TESTS_SUPPORT_ANSWERS_H
#define GV_TESTS_SUPPORT_ANSWERS_H

#include <stddef.h>

#define GV_ANSWERS_BYTES 8192 /* enough for any answer of up to 12 words */
#define GV_ANSWERS_APIS  5

/* Indexes of the APIs in the functions below. */
enum gv_answers_api {
    GV_ANSWERS_CHAT = 0,
    GV_ANSWERS_COMPLETIONS,
    GV_ANSWERS_GENERATE,
    GV_ANSWERS_MESSAGES,
    GV_ANSWERS_RESPONSES
};

enum gv_answers_end {
    GV_ANSWERS_WHOLE = 0,
    GV_ANSWERS_FULL,  /* SGLang's queue is full */
    GV_ANSWERS_ERROR, /* an internal error */
    GV_ANSWERS_ABORT,
    GV_ANSWERS_NOTHING /* a stream just stops */
};

struct gv_answers_plan {
    enum gv_answers_api api;
    bool is_stream;
    bool has_preamble; /* a stream begins with the events that precede its output */
    int from;          /* the first word */
    int to;            /* behind the last word that is sent */
    enum gv_answers_end end;
};

const char *gv_answers_path(enum gv_answers_api api);

/** Write a request for `words` words. `user` makes it unique. */
void gv_answers_request(enum gv_answers_api api, bool is_stream, int words, int user, char *out,
                        size_t size);

/** Write the body of the response, which has status 200. Returns its length. */
size_t gv_answers_write(const struct gv_answers_plan *plan, char out[GV_ANSWERS_BYTES]);

/** Does `body` have each of `words` words once and in order, and no error or abort? */
bool gv_answers_is_whole(const char *body, int words);

/** What the router sends in a stream of this API to keep it alive. */
const char *gv_answers_keep_alive(int api);

/** Read a response, and close the connection. Is it the whole answer of `words` words? */
bool gv_answers_reads_whole(int fd, int words);

#endif
