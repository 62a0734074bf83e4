/* test_signed_reasoning.c - which bodies bind a session to the model that has reasoned in it. */
#include "grapevine/api/signed_reasoning.h"
#include "grapevine/base/mem.h"
#include "support/suite.h"
#include <string.h>

static const char *const signed_parts[] = {
    "{\"type\":\"thinking\",\"thinking\":\"hm\",\"signature\":\"x\"",
    "{\"signature\" : \"x\", \"thinking\"\n:\t\"x\"", "{\"type\":\"redacted_thinking\"",
    "{\"type\":\"reasoning\",\"encrypted_content\":\"x\"",
    "{\"google\":{\"thought_signature\": \"x\""};

/* Each beginning has memory of its own size, so that a sanitizer sees a read beyond it. */
static void signed_reasoning_is_found_once_its_value_is_complete(void)
{
    for (size_t i = 0; i < sizeof signed_parts / sizeof signed_parts[0]; i++) {
        size_t whole = strlen(signed_parts[i]);
        for (size_t len = 1; len <= whole; len++) {
            void *copy = gv_mem_new(GV_MEM_GENERAL, len);
            memcpy(copy, signed_parts[i], len);
            CU_ASSERT_EQUAL(gv_signed_reasoning_is_in(gv_slice_of(copy, len)), len == whole);
            gv_mem_free(GV_MEM_GENERAL, copy);
        }
    }
}

static void options_schemas_and_quoted_text_are_no_reasoning(void)
{
    static const char *const bodies[] = {
        "", "{\"thinking\":{\"type\":\"enabled\"},\"input\":{\"signature\":\"int f(void)\"}}",
        "{\"include\":[\"reasoning.encrypted_content\"],\"encrypted_content\":null}",
        "{\"properties\":{\"encrypted_content\":{\"type\":\"string\"}}}",
        "{\"text\":\"{\\\"encrypted_content\\\":\\\"x\\\"} \\\"redacted_thinking\\\"\"}"};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        CU_ASSERT_FALSE(gv_signed_reasoning_is_in(gv_slice_text(bodies[i])));
    }
}

GV_SUITE("api/signed reasoning", GV_CASE(signed_reasoning_is_found_once_its_value_is_complete),
         GV_CASE(options_schemas_and_quoted_text_are_no_reasoning))
