/* quirk.c - see quirk.h. */
#include "grapevine/api/quirk.h"

/* A quirk applies to a request that meets all conditions of one of its rows. */
static const struct sign {
    enum gv_quirk quirk;
    const char *path;   /* a prefix of the request's path */
    const char *header; /* a header that must be present, or NULL */
    const char *words;  /* a substring that the header's value must have, or NULL */
} signs[] = {
    /* Programs often replace the User-Agent of openai-go, so a second header identifies it. */
    {GV_QUIRK_FAILS_ON_EMPTY_EVENT, "", "x-stainless-lang", "go"},
    {GV_QUIRK_FAILS_ON_EMPTY_EVENT, "", "user-agent", "OpenAI/Go"},
    /* SDKs that are built on these libraries send a User-Agent of their own. */
    {GV_QUIRK_FAILS_ON_COMMENT, "", "user-agent", "aiohttp/"},
    {GV_QUIRK_FAILS_ON_COMMENT, "", "user-agent", "python-requests/"},
    {GV_QUIRK_FAILS_ON_COMMENT, "", "user-agent", "python-httpx/"},
    {GV_QUIRK_FAILS_ON_COMMENT, "", "user-agent", "Python-urllib/"},
    {GV_QUIRK_COMPARES_MODEL, "", "user-agent", "claude-cli/"},
    {GV_QUIRK_COMPARES_MODEL, "", "x-claude-code-session-id", NULL},
    {GV_QUIRK_READS_REQUEST_ID, "/v1/messages", NULL, NULL},
    {GV_QUIRK_READS_REQUEST_ID, "", "anthropic-version", NULL},
    {GV_QUIRK_TIMES_WHOLE_STREAM, "", "x-stainless-lang", "go"},
    {GV_QUIRK_TIMES_WHOLE_STREAM, "", "x-stainless-lang", "java"},
    {GV_QUIRK_TIMES_WHOLE_STREAM, "", "x-stainless-lang", "kotlin"},
    {GV_QUIRK_RETRIES_ONLY_OVERLOAD, "/v1/messages", "user-agent", "ai-sdk"},
};

static bool shows(const struct gv_head *head, const struct sign *sign)
{
    if (!gv_slice_starts_with(head->path, sign->path)) {
        return false;
    }
    if (sign->header == NULL) {
        return true;
    }
    struct gv_slice value = gv_head_find(head, sign->header);
    return value.len > 0 &&
           (sign->words == NULL || gv_slice_find(value, gv_slice_text(sign->words)) != NULL);
}

bool gv_quirk_applies(enum gv_quirk quirk, const struct gv_head *head)
{
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        if (signs[i].quirk == quirk && shows(head, &signs[i])) {
            return true;
        }
    }
    return false;
}
