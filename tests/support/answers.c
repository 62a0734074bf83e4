/* answers.c - see answers.h. */
#include "support/answers.h"

#include "support/talk.h"
#include <stdio.h>
#include <stdlib.h>

#define DONE                 "data: [DONE]\n\n"
#define CHUNK(choice)        "{\"id\":\"a\",\"choices\":[{\"index\":0," choice "}]}"
#define DATA(json)           "data: " json "\n\n"
#define EVENT(type, members) "event: " type "\ndata: {\"type\":\"" type "\"" members "}\n\n"
#define OPENAI_FULL                                                                                \
    "{\"error\": {\"object\": \"error\", \"message\": \"The request queue is full.\", "            \
    "\"type\": \"SERVICE_UNAVAILABLE\", \"param\": null, \"code\": 503}}"
#define OPENAI_ERROR                                                                               \
    "{\"error\": {\"message\": \"Internal server error\", \"type\": \"InternalServerError\", "     \
    "\"param\": null, \"code\": 500}}"
#define GENERATED(finish)                                                                          \
    "{\"text\":\"$\",\"output_ids\":[#],\"meta_info\":{\"id\":\"a\",\"finish_reason\":" finish "}" \
    "}"
#define GENERATED_FULL                                                                             \
    GENERATED("{\"type\":\"abort\",\"status_code\":503,\"message\":\"The request queue is "        \
              "full.\"}")
#define GENERATED_ERROR GENERATED("{\"type\":\"abort\",\"message\":\"KV\",\"status_code\":500}")
#define GENERATED_ABORT                                                                            \
    GENERATED("{\"type\":\"abort\",\"message\":\"Aborted\",\"status_code\":null}")
#define MESSAGE(stop)                                                                              \
    "{\"id\":\"a\",\"type\":\"message\",\"content\":[{\"type\":\"text\",\"text\":\"$\"}]" stop "}"
#define MESSAGE_ERROR(type) ",\"error\":{\"type\":\"" type "\",\"message\":\"No.\"}"
#define MESSAGE_STOP(reason, tokens)                                                               \
    EVENT("message_delta",                                                                         \
          ",\"delta\":{\"stop_reason\":" reason "},\"usage\":{\"output_tokens\":" tokens "}")      \
    EVENT("message_stop", "")
#define RESPONSE(status, error)                                                                    \
    "{\"id\":\"resp_1\",\"error\":" error ",\"status\":\"" status "\",\"output\":[\"$\"]}"
#define FAILED(message)                                                                            \
    RESPONSE("failed", "{\"code\":\"server_error\",\"message\":\"" message "\"}")

/* '$' stands for words, and '#' for a token's id if there is one. Lists are by gv_answers_end. */
static const struct form {
    const char *path;
    const char *prompt;
    const char *preamble;
    const char *token;
    const char *ends[GV_ANSWERS_NOTHING];
    const char *early_abort; /* vLLM's, of a request that still waits; NULL: like a later one */
    const char *bodies[GV_ANSWERS_NOTHING];
} forms[GV_ANSWERS_APIS] = {
    {"/v1/chat/completions",
     "\"messages\":[{\"role\":\"user\",\"content\":\"talk\"}],\"max_tokens\":#",
     DATA(CHUNK("\"delta\":{\"role\":\"assistant\",\"content\":\"\"},\"finish_reason\":null")),
     DATA(CHUNK("\"delta\":{\"content\":\"$\"},\"finish_reason\":null")),
     {DATA(CHUNK("\"delta\":{},\"finish_reason\":\"length\"")) DONE, DATA(OPENAI_FULL) DONE,
      DATA(OPENAI_ERROR) DONE,
      DATA(CHUNK("\"delta\":{\"content\":\"\"},\"finish_reason\":\"abort\"")) DONE},
     DATA("{\"id\":\"a\",\"choices\":[],\"usage\":{\"completion_tokens\":0}}") DONE,
     {CHUNK("\"message\":{\"content\":\"$\"},\"finish_reason\":\"length\""), OPENAI_FULL,
      OPENAI_ERROR, CHUNK("\"message\":{\"content\":\"$\"},\"finish_reason\":\"abort\"")}},
    {"/v1/completions",
     "\"prompt\":\"talk\",\"max_tokens\":#",
     "",
     DATA(CHUNK("\"text\":\"$\",\"finish_reason\":null")),
     {DATA(CHUNK("\"text\":\"\",\"finish_reason\":\"length\"")) DONE, DATA(OPENAI_FULL) DONE,
      DATA(OPENAI_ERROR) DONE, DATA(CHUNK("\"text\":\"\",\"finish_reason\":\"abort\"")) DONE},
     DONE,
     {CHUNK("\"text\":\"$\",\"finish_reason\":\"length\""), OPENAI_FULL, OPENAI_ERROR,
      CHUNK("\"text\":\"$\",\"finish_reason\":\"abort\"")}},
    {"/generate",
     "\"text\":\"talk\",\"sampling_params\":{\"max_new_tokens\":#}",
     "",
     DATA("{\"text\":\"$\",\"output_ids\":[7],\"meta_info\":{\"id\":\"a\",\"finish_reason\":null,"
          "\"prompt_tokens\":9,\"completion_tokens\":#}}"),
     {DATA(GENERATED("{\"type\":\"length\"}")) DONE, DATA(GENERATED_FULL) DONE,
      DATA(GENERATED_ERROR) DONE, DATA(GENERATED_ABORT) DONE},
     NULL,
     {GENERATED("{\"type\":\"length\"}"), GENERATED_FULL, GENERATED_ERROR, GENERATED_ABORT}},
    {"/v1/messages",
     "\"messages\":[{\"role\":\"user\",\"content\":\"talk\"}],\"max_tokens\":#",
     EVENT("message_start", ",\"message\":{\"id\":\"a\",\"content\":[],\"stop_reason\":null}"),
     EVENT("content_block_delta", ",\"delta\":{\"type\":\"text_delta\",\"text\":\"$\"}"),
     {MESSAGE_STOP("\"max_tokens\"", "6"),
      EVENT("error", MESSAGE_ERROR("overloaded_error")) EVENT("message_stop", ""),
      EVENT("error", MESSAGE_ERROR("internal_error")), MESSAGE_STOP("null", "2")},
     MESSAGE_STOP("\"end_turn\"", "0"),
     {MESSAGE(",\"stop_reason\":\"max_tokens\""),
      "{\"type\":\"error\"" MESSAGE_ERROR("overloaded_error") "}",
      "{\"type\":\"error\"" MESSAGE_ERROR("api_error") "}", MESSAGE("")}},
    {"/v1/responses",
     "\"input\":\"talk\",\"max_output_tokens\":#",
     EVENT("response.created", ",\"response\":" RESPONSE("in_progress", "null"))
         EVENT("response.in_progress", ",\"response\":" RESPONSE("in_progress", "null")),
     EVENT("response.output_text.delta", ",\"delta\":\"$\""),
     {EVENT("response.completed", ",\"response\":" RESPONSE("completed", "null")),
      EVENT("response.failed", ",\"response\":" FAILED("The request queue is full.")),
      EVENT("response.failed", ",\"response\":" FAILED("KV")),
      EVENT("response.failed", ",\"response\":" FAILED("Aborted"))},
     EVENT(
         "response.completed",
         ",\"response\":{\"status\":\"completed\",\"output\":[],\"usage\":{\"output_tokens\":0}}"),
     {RESPONSE("completed", "null"), FAILED("The request queue is full."), FAILED("KV"),
      RESPONSE("cancelled", "null")}},
};

const char *gv_answers_path(enum gv_answers_api api)
{
    return forms[api].path;
}

/* Append `text` at `len`, with the words `from` to `to` and `number`. Returns the new length. */
static size_t fill(char *out, size_t len, const char *text, const int words[2], int number)
{
    for (; *text != '\0'; text++) {
        if (*text == '$') {
            for (int i = words[0]; i < words[1]; i++) {
                len += (size_t)snprintf(out + len, 16, " w%d", i);
            }
        } else if (*text != '#') {
            out[len++] = *text;
        } else if (number > 0) {
            len += (size_t)snprintf(out + len, 16, "%d", number);
        }
    }
    out[len] = '\0';
    return len;
}

static const int no_words[2] = {0, 0};

void gv_answers_request(enum gv_answers_api api, bool is_stream, int words, int user, char *out,
                        size_t size)
{
    char prompt[256];
    (void)fill(prompt, 0, forms[api].prompt, no_words, words);
    snprintf(out, size, "{\"user\":\"u%d\",\"model\":\"m\",\"stream\":%s,%s}", user,
             is_stream ? "true" : "false", prompt);
}

size_t gv_answers_write(const struct gv_answers_plan *plan, char out[GV_ANSWERS_BYTES])
{
    const struct form *form = &forms[plan->api];
    if (!plan->is_stream) {
        const char *body = form->bodies[plan->end == GV_ANSWERS_NOTHING ? 0 : plan->end];
        return fill(out, 0, body, (const int[]){plan->from, plan->to}, 0);
    }
    size_t len = fill(out, 0, plan->has_preamble ? form->preamble : "", no_words, 0);
    for (int i = plan->from; i < plan->to; i++) {
        len = fill(out, len, form->token, (const int[]){i, i + 1}, i - plan->from + 1);
    }
    if (plan->end == GV_ANSWERS_ABORT && plan->to == plan->from && form->early_abort != NULL) {
        return fill(out, len, form->early_abort, no_words, 0);
    }
    return plan->end == GV_ANSWERS_NOTHING ? len
                                           : fill(out, len, form->ends[plan->end], no_words, 0);
}

bool gv_answers_is_whole(const char *body, int words)
{
    int count = 0;
    for (const char *at = strstr(body, " w"); at != NULL; at = strstr(at + 1, " w")) {
        if (strtol(at + 2, NULL, 10) != count++) {
            return false;
        }
    }
    int beginnings = gv_test_count(body, "\"assistant\"") + gv_test_count(body, ": message_start") +
                     gv_test_count(body, ": response.created");
    return count == words && beginnings <= 1 && gv_test_count(body, "[DONE]") <= 1 &&
           strstr(body, "bort") == NULL &&
           gv_test_count(body, "\"error\"") == gv_test_count(body, "\"error\":null");
}

const char *gv_answers_keep_alive(int api)
{
    return api == GV_ANSWERS_MESSAGES ? EVENT("ping", "") : ": keep-alive\n\n";
}

bool gv_answers_reads_whole(int fd, int words)
{
    struct gv_reply reply = gv_talk_finish(fd);
    return reply.status == 200 && reply.whole && gv_answers_is_whole(reply.body, words);
}
