/*
 * problem.c - builds error responses from the table of problems.
 */
#include "grapevine/http/problem.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/writer.h"

#define RETRY_AFTER_S "1"

#define TRY(call)                                                                                  \
    do {                                                                                           \
        enum gv_err try_err = (call);                                                              \
        if (try_err != GV_OK) {                                                                    \
            return try_err;                                                                        \
        }                                                                                          \
    } while (0)

static const struct row {
    uint16_t status;
    const char *type;
    const char *code;
    const char *text;
} rows[] = {
#define GV_PROBLEM_ROW(name, status, type, code, text, when, remedy) {status, type, code, text},
    GV_PROBLEM_LIST(GV_PROBLEM_ROW)
#undef GV_PROBLEM_ROW
};

/* SDKs show their users little more than the message, so it says what comes next. */
static const char *const advices[GV_PROBLEM_COUNT] = {
    [GV_PROBLEM_NO_MODEL] = ("GET /v1/models lists those that are served; the router's "
                             "--model-alias 'NAME=MODEL' adds a name, and '*=MODEL' all names"),
    [GV_PROBLEM_BODY_TOO_BIG] = "send less, or have that limit raised",
    [GV_PROBLEM_UNPACKED_TOO_BIG] = "send less, or have that limit raised",
    [GV_PROBLEM_NO_AVAILABLE] = "try again later; GET /workers on the router says what is wrong",
    [GV_PROBLEM_NO_PAIR] = "try again later; GET /workers on the router says what is wrong",
    [GV_PROBLEM_UPSTREAM_CONNECT] = "try again",
    [GV_PROBLEM_UPSTREAM_CLOSED] = "try again",
    [GV_PROBLEM_UPSTREAM_KEY] = "try again, or have --worker-api-key corrected",
    [GV_PROBLEM_UPSTREAM_TIMEOUT] =
        "try again, or have --request-timeout-secs or --first-byte-timeout-secs raised",
};

static const struct row *row_of(enum gv_problem problem)
{
    GV_ASSERT(problem >= 0 && problem < GV_PROBLEM_COUNT);
    return &rows[problem];
}

uint16_t gv_problem_status(enum gv_problem problem)
{
    return row_of(problem)->status;
}

const char *gv_problem_code(enum gv_problem problem)
{
    return row_of(problem)->code;
}

const char *gv_problem_text(enum gv_problem problem)
{
    return row_of(problem)->text;
}

enum gv_err gv_problem_body(enum gv_problem problem, const char *detail, struct gv_buf *out)
{
    const struct row *row = row_of(problem);
    TRY(gv_buf_append_text(out, "{\"error\":{\"message\":\""));
    TRY(gv_escape_append(out, gv_slice_text(row->text)));
    if (detail != NULL && detail[0] != 0) {
        TRY(gv_buf_append_text(out, ": "));
        TRY(gv_escape_append(out, gv_slice_text(detail)));
    }
    if (advices[problem] != NULL) {
        TRY(gv_buf_append_format(out, "; %s", advices[problem]));
    }
    TRY(gv_buf_append_format(out, "\",\"type\":\"%s\",\"code\":\"%s\",\"param\":null", row->type,
                             gv_problem_code(problem)));
    if (problem == GV_PROBLEM_THREAD) { /* Anthropic's SDKs look for the code here */
        TRY(gv_buf_append_format(out, ",\"details\":{\"error_code\":\"%s\"}", row->code));
    }
    /* With this member the body has the form of Anthropic's errors, too. */
    return gv_buf_append_text(out, "},\"type\":\"error\"}");
}

enum gv_err gv_problem_lines(enum gv_problem problem, struct gv_buf *out)
{
    TRY(gv_writer_header(out, gv_slice_text("Content-Type"), gv_slice_text("application/json")));
    TRY(gv_writer_header(out, gv_slice_text("X-SMG-Error-Code"),
                         gv_slice_text(gv_problem_code(problem))));
    if (problem == GV_PROBLEM_TOO_MANY || problem == GV_PROBLEM_QUEUE_TIMEOUT ||
        problem == GV_PROBLEM_STARTING || problem == GV_PROBLEM_DRAINING) {
        TRY(gv_writer_header(out, gv_slice_text("Retry-After"), gv_slice_text(RETRY_AFTER_S)));
    }
    return GV_OK;
}

static enum gv_err append_head(enum gv_problem problem, size_t body_bytes, bool close,
                               struct gv_buf *out)
{
    TRY(gv_writer_status(out, gv_problem_status(problem)));
    TRY(gv_problem_lines(problem, out));
    return gv_writer_end_head(out, body_bytes, close);
}

enum gv_err gv_problem_response(enum gv_problem problem, const char *detail, bool close,
                                struct gv_buf *out)
{
    struct gv_buf body;
    gv_buf_init(&body, out->kind, out->max_bytes);
    enum gv_err err = gv_problem_body(problem, detail, &body);
    if (err == GV_OK) {
        err = append_head(problem, body.len, close, out);
    }
    if (err == GV_OK) {
        err = gv_buf_append(out, gv_buf_slice(&body));
    }
    gv_buf_deinit(&body);
    return err;
}
