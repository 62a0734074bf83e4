/*
 * test_transcript.c - what is kept of a streamed answer: whole events, and after a while their
 * text.
 */
#include "grapevine/api/transcript.h"
#include "support/suite.h"

#include <stdio.h>

#define MAX_BYTES 200000u
#define ROLE                                                                                       \
    "data: "                                                                                       \
    "{\"id\":\"a\",\"created\":5,\"model\":\"m\",\"choices\":[{\"index\":0,\"delta\":{\"role\":"   \
    "\"assistant\",\"content\":\"\"}}]}\n\n"
#define WORD(text)                                                                                 \
    "data: {\"id\":\"a\",\"choices\":[{\"index\":0,\"delta\":{\"content\":\"" text "\"}}]}\n\n"

static struct gv_slice add(struct gv_transcript *transcript, const char *bytes)
{
    struct gv_slice whole = {NULL, 0};
    CU_ASSERT_TRUE(gv_transcript_add(transcript, gv_slice_text(bytes), &whole));
    return whole;
}

static void events_are_passed_on_when_they_are_complete(void)
{
    struct gv_transcript transcript;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    CU_ASSERT_TRUE(gv_slice_is(add(&transcript, ROLE), ROLE));
    CU_ASSERT_EQUAL(add(&transcript, "data: {\"choices\"").len, 0);
    CU_ASSERT_EQUAL(add(&transcript, ":[]}\n").len, 0);
    CU_ASSERT_TRUE(gv_slice_is(add(&transcript, "\ndata: "), "data: {\"choices\":[]}\n\n"));
    CU_ASSERT_TRUE(gv_slice_is(gv_transcript_rest(&transcript), "data: "));
    CU_ASSERT_EQUAL(add(&transcript, "x\r\n").len, 0);
    CU_ASSERT_TRUE(gv_slice_is(add(&transcript, "\r\n"), "data: x\r\n\r\n"));
    gv_transcript_deinit(&transcript);
}

static void incomplete_event_is_forgotten_with_its_worker(void)
{
    struct gv_transcript transcript;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    (void)add(&transcript, ROLE WORD(" one") "data: {\"id\":\"a\",\"choi");
    gv_transcript_rewind(&transcript);
    CU_ASSERT_TRUE(gv_transcript_read(&transcript));
    CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&transcript.text), " one"));
    CU_ASSERT_EQUAL(transcript.total_tokens, 1);
    CU_ASSERT_EQUAL(transcript.id_bytes, 3);
    CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&transcript.names), "\"a\"5\"m\""));
    gv_transcript_deinit(&transcript);
}

/* Of ten megabytes of events only the text is kept, up to its limit. */
static void long_answer_is_kept_as_text(void)
{
    struct gv_transcript transcript;
    size_t most = 0;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    (void)add(&transcript, ROLE);
    for (int i = 0; i < 100000; i++) {
        (void)add(&transcript, WORD("ab"));
        size_t room = gv_transcript_room(&transcript) - transcript.text.room;
        most = room > most ? room : most;
    }
    GV_ASSERT_THAT(most, <=, 1024);
    CU_ASSERT_TRUE(gv_transcript_read(&transcript));
    CU_ASSERT_EQUAL(transcript.text.len, 200000);
    CU_ASSERT_EQUAL(transcript.total_tokens, 100000);
    (void)add(&transcript, WORD("c"));
    CU_ASSERT_FALSE(gv_transcript_read(&transcript));
    CU_ASSERT_EQUAL(transcript.limit, GV_CUT_SIZE);
    gv_transcript_deinit(&transcript);
}

static void white_space_at_the_end_is_not_solid(void)
{
    static const struct {
        const char *events;
        size_t solid;
        uint64_t tokens;
    } rows[] = {
        {WORD("one") WORD(" "), 3, 1},
        {WORD("one "), 3, 1},
        {WORD("one") WORD("\\n\\n") WORD(" \\t"), 3, 1},
        {WORD("one") WORD(" ") WORD("two"), 7, 3},
        {WORD("a\\\\n"), 4, 1},                   /* a backslash and the letter n */
        {WORD("a") WORD(".\\n") WORD(" "), 4, 2}, /* a token is not split */
        {WORD(" ") WORD("\\n"), 0, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_transcript transcript;
        gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
        (void)add(&transcript, rows[i].events);
        CU_ASSERT_TRUE(gv_transcript_read(&transcript));
        CU_ASSERT_EQUAL(transcript.solid_bytes, rows[i].solid);
        CU_ASSERT_EQUAL(transcript.solid_tokens, rows[i].tokens);
        gv_transcript_deinit(&transcript);
    }
}

/* Tokens that are parts of a character have no text until it is complete. */
static void tokens_without_text_count_once_their_character_is_complete(void)
{
    struct gv_transcript transcript;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    (void)add(&transcript, ROLE WORD("") WORD("") WORD("\xf0\x9f\x8d\x87") WORD(""));
    CU_ASSERT_TRUE(gv_transcript_read(&transcript));
    CU_ASSERT_EQUAL(transcript.total_tokens, 3);
    CU_ASSERT_EQUAL(transcript.pending_tokens, 1);
    gv_transcript_deinit(&transcript);
}

static void event_at_the_limit_is_kept_and_a_larger_one_ends_the_transcript(void)
{
    static char bytes[MAX_BYTES + 1];
    struct gv_transcript transcript;
    struct gv_slice whole;
    memset(bytes, 'a', sizeof bytes);
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    struct gv_slice large = gv_slice_of(bytes, MAX_BYTES);
    CU_ASSERT_TRUE(gv_transcript_add(&transcript, large, &whole));
    CU_ASSERT_EQUAL(whole.len, 0);
    CU_ASSERT_FALSE(gv_transcript_add(&transcript, gv_slice_text("a"), &whole));
    CU_ASSERT_EQUAL(transcript.limit, GV_CUT_SIZE);
    CU_ASSERT_EQUAL(gv_transcript_rest(&transcript).len, MAX_BYTES);
    gv_transcript_deinit(&transcript);
}

static void without_memory_the_transcript_ends_and_loses_nothing(void)
{
    struct gv_transcript transcript;
    struct gv_slice whole;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    (void)add(&transcript, "data: ");
    char bytes[4096];
    memset(bytes, 'a', sizeof bytes);
    gv_mem_fail_nth(1);
    CU_ASSERT_FALSE(gv_transcript_add(&transcript, gv_slice_of(bytes, sizeof bytes), &whole));
    gv_mem_fail_nth(0);
    CU_ASSERT_EQUAL(transcript.limit, GV_CUT_MEMORY);
    CU_ASSERT_TRUE(gv_slice_is(gv_transcript_rest(&transcript), "data: "));
    gv_transcript_deinit(&transcript);
}

GV_SUITE("unit/api/transcript", GV_CASE(events_are_passed_on_when_they_are_complete),
         GV_CASE(incomplete_event_is_forgotten_with_its_worker),
         GV_CASE(long_answer_is_kept_as_text), GV_CASE(white_space_at_the_end_is_not_solid),
         GV_CASE(tokens_without_text_count_once_their_character_is_complete),
         GV_CASE(event_at_the_limit_is_kept_and_a_larger_one_ends_the_transcript),
         GV_CASE(without_memory_the_transcript_ends_and_loses_nothing))
