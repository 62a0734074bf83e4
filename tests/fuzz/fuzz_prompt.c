/*
 * fuzz_prompt.c - request bodies. The first byte of the input selects the API.
 *
 * Invariants: reading twice gives the same result; with a lower limit the canonical prompt is a
 * prefix of the longer one; an object that jansson accepts is not reported as invalid JSON; and the
 * name of the model is the one that jansson decodes.
 */
#include "api/request/canonical.h"
#include "driver.h"
#include "grapevine/api/prompt.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/charset.h"
#include <jansson.h>

#define TEXT_BYTES_MAX ((size_t)4 << 20)
#define SMALL_BYTES    64

static void check_prompt(const struct gv_prompt *prompt, struct gv_slice body)
{
    GV_ASSERT(prompt->model.len <= body.len);
    /* A piece is never longer than in the body, except media, which take 10 bytes there or more. */
    GV_ASSERT(prompt->canonical.len <= 2 * body.len + body.len / 10 * GV_CANONICAL_MEDIA_BYTES);
}

static void check_model(const struct gv_prompt *prompt, const json_t *tree)
{
    const json_t *model = json_object_get(tree, "model");
    size_t len = json_string_length(model);
    if (json_is_string(model) && len < GV_PROMPT_MODEL_BYTES_MAX / 6 &&
        memchr(json_string_value(model), 0, len) == NULL) {
        GV_ASSERT(gv_slice_equal(prompt->model, gv_slice_of(json_string_value(model), len)));
    }
}

/* Read the body as the proxy does, which converts UTF-16 first. */
static void read_converted(struct gv_prompt_reader *reader, enum gv_api api, struct gv_slice body)
{
    struct gv_buf converted;
    struct gv_buf text;
    struct gv_prompt prompt;
    enum gv_problem problem;
    gv_buf_init(&converted, GV_MEM_GENERAL, 2 * body.len + GV_PROMPT_SPARE_BYTES);
    gv_buf_init(&text, GV_MEM_GENERAL, TEXT_BYTES_MAX);
    GV_ASSERT(gv_buf_append(&converted, body) == GV_OK);
    GV_ASSERT(gv_charset_to_utf8(&converted) == GV_OK);
    gv_prompt_reader_lend(reader, &converted);
    enum gv_err err =
        gv_prompt_read(reader, api, gv_buf_slice(&converted), &text, &prompt, &problem);
    if (err == GV_OK) {
        check_prompt(&prompt, gv_buf_slice(&converted));
    }
    gv_buf_deinit(&converted);
    gv_buf_deinit(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    enum gv_api api = (enum gv_api)(data[0] % GV_API_COUNT);
    struct gv_slice body = gv_slice_of(data + 1, size - 1);
    struct gv_prompt_reader *reader = NULL;
    GV_ASSERT(gv_prompt_reader_new(&reader) == GV_OK);
    struct gv_buf text;
    struct gv_buf small;
    gv_buf_init(&text, GV_MEM_GENERAL, TEXT_BYTES_MAX);
    gv_buf_init(&small, GV_MEM_GENERAL, SMALL_BYTES);
    struct gv_prompt prompt;
    struct gv_prompt again;
    enum gv_problem problem = GV_PROBLEM_NONE;
    enum gv_problem problem_again = GV_PROBLEM_NONE;
    enum gv_err err = gv_prompt_read(reader, api, body, &text, &prompt, &problem);
    struct gv_buf lent; /* for the second read, without a copy */
    gv_buf_init(&lent, GV_MEM_GENERAL, size + GV_PROMPT_SPARE_BYTES);
    GV_ASSERT(gv_buf_append(&lent, body) == GV_OK);
    gv_prompt_reader_lend(reader, &lent);
    enum gv_err err_again =
        gv_prompt_read(reader, api, gv_buf_slice(&lent), &small, &again, &problem_again);
    GV_ASSERT(err == err_again && problem == problem_again);
    GV_ASSERT(err == GV_OK || err == GV_EINVAL);
    if (err == GV_OK) {
        check_prompt(&prompt, body);
        size_t len = prompt.canonical.len < SMALL_BYTES ? prompt.canonical.len : SMALL_BYTES;
        GV_ASSERT(gv_slice_equal(again.canonical, gv_slice_of(prompt.canonical.data, len)));
        GV_ASSERT(gv_slice_equal(prompt.model, again.model));
    } else {
        GV_ASSERT(problem == GV_PROBLEM_BAD_JSON || problem == GV_PROBLEM_BAD_FIELD);
    }
    bool has_nul = body.len > 0 && memchr(body.data, 0, body.len) != NULL;
    if (!has_nul) { /* jansson accepts a NUL behind a number */
        json_t *tree = json_loadb((const char *)body.data, body.len, JSON_ALLOW_NUL, NULL);
        GV_ASSERT(tree == NULL || problem != GV_PROBLEM_BAD_JSON);
        if (tree != NULL && err == GV_OK) {
            check_model(&prompt, tree);
        }
        json_decref(tree);
    }
    read_converted(reader, api, body);
    gv_buf_deinit(&text);
    gv_buf_deinit(&small);
    gv_buf_deinit(&lent);
    gv_prompt_reader_free(reader);
    return 0;
}
