/*
 * prompt_fixture.h - reads request bodies with gv_prompt_read() and compares the canonical prompt.
 */
#ifndef GV_TESTS_PROMPT_FIXTURE_H
#define GV_TESTS_PROMPT_FIXTURE_H

#include "api/request/canonical.h"
#include "grapevine/api/prompt.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>

#define TEXT_BYTES_MAX ((size_t)64 << 20)

struct fixture {
    struct gv_prompt_reader *reader;
    struct gv_buf text;
    struct gv_prompt prompt;
    uint8_t model[512]; /* prompt.model */
    enum gv_problem problem;
    enum gv_err err;
};

static inline struct fixture fixture_new(size_t max_bytes)
{
    struct fixture f = {0};
    CU_ASSERT_EQUAL_FATAL(gv_prompt_reader_new(&f.reader), GV_OK);
    gv_buf_init(&f.text, GV_MEM_BUFFER, max_bytes);
    return f;
}

static inline void fixture_free(struct fixture *f)
{
    gv_prompt_reader_free(f->reader);
    gv_buf_deinit(&f->text);
}

/* Read a body that has padding, which is not copied. The result must be the same. */
static inline void read_lent(struct fixture *f, enum gv_api api, struct gv_slice bytes)
{
    struct gv_buf body;
    struct gv_buf text;
    struct gv_prompt prompt;
    enum gv_problem problem = GV_PROBLEM_NONE;
    gv_buf_init(&body, GV_MEM_BUFFER, bytes.len + GV_PROMPT_SPARE_BYTES);
    gv_buf_init(&text, GV_MEM_BUFFER, f->text.max_bytes);
    CU_ASSERT_EQUAL(gv_buf_append(&body, bytes), GV_OK);
    gv_prompt_reader_lend(f->reader, &body);
    enum gv_err err = gv_prompt_read(f->reader, api, gv_buf_slice(&body), &text, &prompt, &problem);
    CU_ASSERT_EQUAL(err, f->err);
    CU_ASSERT_EQUAL(problem, f->problem);
    if (err == GV_OK && f->err == GV_OK) {
        CU_ASSERT(gv_slice_equal(prompt.canonical, f->prompt.canonical));
        CU_ASSERT(gv_slice_equal(prompt.model, f->prompt.model));
    }
    CU_ASSERT(gv_slice_equal(gv_buf_slice(&body), bytes));
    gv_buf_deinit(&body);
    gv_buf_deinit(&text);
}

/* The body is in memory of its exact size, so that ASan detects a read beyond its end. */
static inline void read_bytes(struct fixture *f, enum gv_api api, struct gv_slice body)
{
    char *exact = malloc(body.len + 1);
    CU_ASSERT_PTR_NOT_NULL_FATAL(exact);
    char *trimmed = realloc(exact, body.len == 0 ? 1 : body.len);
    GV_ASSERT(trimmed != NULL);
    memcpy(trimmed, body.data, body.len);
    f->problem = GV_PROBLEM_NONE;
    struct gv_slice copy = gv_slice_of(trimmed, body.len);
    f->err = gv_prompt_read(f->reader, api, copy, &f->text, &f->prompt, &f->problem);
    if (f->err == GV_OK) {
        GV_ASSERT_THAT_FATAL(f->prompt.model.len, <=, sizeof f->model);
        memcpy(f->model, f->prompt.model.data == NULL ? copy.data : f->prompt.model.data,
               f->prompt.model.len);
        f->prompt.model.data = f->model; /* its memory is the body's or the reader's */
    }
    read_lent(f, api, copy);
    free(trimmed);
}

static inline void read_text(struct fixture *f, enum gv_api api, const char *body)
{
    read_bytes(f, api, gv_slice_text(body));
    if (f->err != GV_OK) {
        printf("refused (%s): %s\n", gv_problem_code(f->problem), body);
    }
    CU_ASSERT_EQUAL(f->err, GV_OK);
}

/* Compare the canonical prompt, with its tags written as letters: A for 1, B for 2, ...
 * The padding of media is left out. */
static inline void expect(struct fixture *f, const char *canonical)
{
    char text[512];
    size_t len = 0;
    bool is_padding = false;
    for (size_t i = 0; i < f->prompt.canonical.len; i++) {
        uint8_t c = f->prompt.canonical.data[i];
        is_padding = c < 0x20 ? c == GV_TAG_PADDING : is_padding;
        text[len] = (char)(c < 0x20 ? '@' + c : c);
        len += is_padding ? 0 : 1;
        GV_ASSERT_THAT_FATAL(len, <, sizeof text);
    }
    text[len] = 0;
    if (strcmp(text, canonical) != 0) {
        printf("read %s, wanted %s\n", text, canonical);
    }
    CU_ASSERT_STRING_EQUAL(text, canonical);
}

#endif
