/* provider_body.c - see provider_body.h. */
#include "grapevine/api/provider_body.h"

#include "grapevine/api/steering.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"

#define NAME_BYTES_MAX 256 /* of a name below, if each of its letters is escaped */

/* Names that end in '_' are prefixes. steering.c has the other members for engines. */
static const char *const withheld[] = {
    /* vLLM, SGLang and llama.cpp */
    "cache_salt", "extra_key", "priority", "chat_template", "chat_template_kwargs", "lora_path",
    "return_token_ids", "cache_prompt",
    /* OpenRouter */
    "models", "route", "provider", "preset",
    /* LiteLLM */
    "fallbacks", "context_window_fallbacks", "content_policy_fallbacks", "model_list",
    "user_config", "router_settings_override", "custom_llm_provider", "deployment_id", "api_",
    "base_url", "organization", "headers", "extra_headers", "extra_body", "extra_query", "litellm_",
    "mock_", "aws_", "azure_", "vertex_"};

static bool matches(struct gv_slice name, const char *pattern)
{
    size_t len = strlen(pattern);
    name.len = pattern[len - 1] == '_' && name.len > len ? len : name.len;
    return gv_slice_equal_nocase(name, gv_slice_of(pattern, len));
}

static bool is_removed(void *owner, struct gv_slice name, struct gv_slice value)
{
    (void)value;
    const bool *is_peer = owner;
    uint8_t decoded[NAME_BYTES_MAX];
    if (name.len > sizeof decoded) {
        return false;
    }
    name = gv_slice_of(decoded, gv_escape_decode(name, decoded));
    /* An earlier attempt at an engine may have added "request_id"; see isolation.h. */
    if (matches(name, "model") || matches(name, "request_id")) {
        return true;
    }
    for (size_t i = 0; i < sizeof withheld / sizeof withheld[0] && !*is_peer; i++) {
        if (matches(name, withheld[i])) {
            return true;
        }
    }
    return !*is_peer && gv_steering_concerns(name);
}

enum gv_err gv_provider_body_make(struct gv_slice body, const char *model, bool is_peer,
                                  struct gv_buf *out)
{
    gv_buf_clear(out);
    enum gv_err err = body.len > 0 ? gv_buf_append(out, body) : GV_EINVAL;
    if (err != GV_OK) {
        return err;
    }
    if (!gv_splice_blank(out->data + out->start, out->len, is_removed, &is_peer) ||
        (is_peer && !gv_steering_remove(GV_STEERING_TENANT, out))) {
        return GV_EINVAL;
    }
    struct gv_buf name;
    gv_buf_init(&name, GV_MEM_REQUEST, strlen(model) + sizeof "\"\"");
    err = gv_buf_append_format(&name, "\"%s\"", model);
    err = err == GV_OK ? gv_splice_add_last(out, "model", gv_buf_slice(&name)) : err;
    gv_buf_deinit(&name);
    return err;
}
