/* test_quirk.c - a quirk applies to its client, and to no other. */
#include "grapevine/api/quirk.h"
#include "support/suite.h"

#define BIT(quirk) (1u << GV_QUIRK_##quirk)

static struct gv_header header;

static struct gv_head head_of(const char *path, const char *name, const char *value)
{
    header = (struct gv_header){gv_slice_text(name), gv_slice_text(value)};
    return (struct gv_head){.path = gv_slice_text(path), .headers = &header, .header_count = 1};
}

static void each_client_has_its_quirks_only(void)
{
    static const struct {
        const char *path, *name, *value;
        unsigned quirks;
    } rows[] = {
        {"/v1/responses", "User-Agent", "OpenAI/Python 3.72.0", 0},
        {"/v1/responses", "X-Stainless-Lang", "python", 0},
        {"/v1/responses", "X-Stainless-Lang", "go",
         BIT(FAILS_ON_EMPTY_EVENT) | BIT(TIMES_WHOLE_STREAM)},
        {"/v1/responses", "X-Stainless-Lang", "js", 0},
        {"/v1/responses", "X-Stainless-Lang", "java", BIT(TIMES_WHOLE_STREAM)},
        {"/v1/responses", "X-Stainless-Lang", "kotlin", BIT(TIMES_WHOLE_STREAM)},
        {"/v1/responses", "User-Agent", "OpenAI/Go 3.40.0", BIT(FAILS_ON_EMPTY_EVENT)},
        {"/v1/responses", "User-Agent", "ai/6 ai-sdk/provider-utils/4", 0},
        {"/v1/models", "anthropic-version", "2023-06-01", BIT(READS_REQUEST_ID)},
        {"/v1/messages", "User-Agent", "ai-sdk/anthropic/3",
         BIT(READS_REQUEST_ID) | BIT(RETRIES_ONLY_OVERLOAD)},
        {"/v1/messages", "User-Agent", "claude-cli/2", BIT(READS_REQUEST_ID) | BIT(COMPARES_MODEL)},
        {"/v1/messages", "X-Claude-Code-Session-Id", "1",
         BIT(READS_REQUEST_ID) | BIT(COMPARES_MODEL)},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_head head = head_of(rows[i].path, rows[i].name, rows[i].value);
        unsigned quirks = 0;
        for (enum gv_quirk quirk = 0; quirk <= GV_QUIRK_RETRIES_ONLY_OVERLOAD; quirk++) {
            quirks |= gv_quirk_applies(quirk, &head) ? 1u << quirk : 0;
        }
        CU_ASSERT_EQUAL(quirks, rows[i].quirks);
    }
}

GV_SUITE("api/quirk", GV_CASE(each_client_has_its_quirks_only))
