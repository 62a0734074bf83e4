/*
 * provider_rules.c - what differs between providers; provider_rules.h explains the rows.
 *
 * Each row names the documentation, SDK or public report that it follows. Of the rows for models,
 * for paths and for errors, the first that matches decides.
 */
#include "api/provider/provider_rules.h"

#define CHAT      GV_PUBLIC_OPENAI_CHAT
#define RESPONSES GV_PUBLIC_OPENAI_RESPONSES
#define OPENAI    GV_PUBLIC_OPENAI
#define ANTHROPIC GV_PUBLIC_ANTHROPIC

#define ROW(of, what, text, other, url, ...)                                                       \
    {.kind = (of),                                                                                 \
     .type = GV_PROVIDER_RULE_##what,                                                              \
     .subject = (text),                                                                            \
     .value = (other),                                                                             \
     .source = (url),                                                                              \
     __VA_ARGS__}
#define HOST(kind, host, source)            ROW(kind, HOST, host, NULL, source, .apis = 0)
#define MODEL(kind, prefix, source)         ROW(kind, MODEL, prefix, NULL, source, .apis = 0)
#define PATH(kind, in, from, to, source)    ROW(kind, PATH, from, to, source, .apis = (in))
#define RENAME(kind, in, field, to, source) ROW(kind, RENAME, field, to, source, .apis = (in))
#define DROP(kind, in, field, source)       ROW(kind, DROP, field, NULL, source, .apis = (in))
#define SALT(kind, in, field, source)       ROW(kind, SALT, field, NULL, source, .apis = (in))
#define REJECTS(kind, model, field, source) ROW(kind, REJECTS, field, model, source, .apis = 0)
#define ERROR(code, meaning, member, words, source)                                                \
    ROW(NULL, ERROR, member, words, source, .status = (code), .error = GV_PROVIDER_ERROR_##meaning)

#define GITHUB         "https://github.com/"
#define OPENAI_SDK     GITHUB "openai/openai-python/blob/main/src/openai/"
#define OPENAI_CHAT    OPENAI_SDK "types/chat/completion_create_params.py"
#define OPENAI_BILLING "https://help.openai.com/en/articles/6614457"
#define OPENAI_CODES   "https://www.developersdigest.tech/errors/api/openai-api"
#define ANTHROPIC_SDK  GITHUB "anthropics/anthropic-sdk-python/blob/main/src/anthropic/"
#define DEEPSEEK_GUIDE "https://api-docs.deepseek.com/guides/anthropic_api/"
#define ZAI_REPORT     GITHUB "zai-org/feedback/issues/789"

/* clang-format off */
static const struct gv_provider_rule rules[] = {
    /* ---- OpenAI, also at Azure ---- */
    HOST("openai", "api.openai.com", OPENAI_SDK "_data_residency.py"),
    /* This is Azure's name for GPT-3.5, and no later generation. */
    MODEL(GV_PROVIDER_KIND_OTHER, "gpt-35", GITHUB "openai/tiktoken/blob/main/tiktoken/model.py"),
    MODEL("openai", "gpt-5+", GITHUB "griptape-ai/ComfyUI-Griptape/issues/312"),
    MODEL("openai", "o1+", GITHUB "softwaremill/sttp-ai/issues/490"),
    RENAME("openai", CHAT, "max_tokens", "max_completion_tokens", OPENAI_CHAT),
    /* These tune the sampling of our own model. Fields that constrain the answer, such as
     * "structured_outputs", go out, so that the request is rejected and returns to the engines. */
    DROP("openai", OPENAI, "top_k", GITHUB "xlinx/sd-webui-decadetw-auto-prompt-llm/issues/29"),
    DROP("openai", OPENAI, "min_p", GITHUB "NVIDIA-NeMo/DataDesigner/pull/942"),
    DROP("openai", OPENAI, "repetition_penalty", GITHUB "NVIDIA-NeMo/DataDesigner/pull/942"),
    SALT("openai", CHAT | RESPONSES, "prompt_cache_key",
         "https://developers.openai.com/api/docs/guides/prompt-caching"),
    REJECTS("openai", "", "input[type=reasoning].content[]",
            GITHUB "musistudio/claude-code-router/issues/1783"),
    PATH(NULL, RESPONSES, "/openai/deployments/", "/openai", OPENAI_SDK "lib/azure.py"),
    ERROR(429, NO_CREDIT, NULL, "insufficient_quota", OPENAI_BILLING),
    ERROR(429, NO_CREDIT, NULL, "credit_balance_exhausted", OPENAI_BILLING),
    ERROR(429, NO_CREDIT, NULL, "usage_limit_exceeded", OPENAI_BILLING),
    ERROR(429, NO_CREDIT, NULL, "spend_limit_exceeded", OPENAI_BILLING),
    /* One request exceeds the limit of a whole minute. It has the same code as a rate limit. */
    ERROR(429, OTHER, NULL, "Request too large", GITHUB "openai/codex/issues/38366"),
    ERROR(429, THROTTLED, "code", "rate_limit_exceeded", GITHUB "pomerium/mcp-app-demo/issues/156"),
    ERROR(429, THROTTLED, "code", "slow_down", OPENAI_CODES),
    ERROR(503, THROTTLED, "code", "server_is_overloaded", OPENAI_CODES),
    ERROR(400, TOO_LONG, NULL, "context_length_exceeded",
          GITHUB "Doriandarko/o1-engineer/issues/15"),
    ERROR(404, REFUSED, "code", "model_not_found",
          GITHUB "feder-cr/invisible_playwright_mcp/issues/889"),
    ERROR(403, REFUSED, "code", "model_not_found", GITHUB "cursor/cursor/issues/2953"),
    ERROR(404, REFUSED, "code", "DeploymentNotFound", GITHUB "chatboxai/chatbox/issues/646"),

    /* ---- Anthropic ---- */
    HOST("anthropic", "api.anthropic.com", ANTHROPIC_SDK "_client.py"),
    MODEL("anthropic", "claude-", ANTHROPIC_SDK "types/model.py"),
    REJECTS("anthropic", "", "messages[].content[type=thinking]",
            GITHUB "WordPress/ai-provider-for-anthropic/pull/27"),
    ERROR(429, NO_CREDIT, "details.error_code", "enforced_spend_limit_reached",
          "https://platform.claude.com/docs/api/rate-limits"),
    ERROR(400, NO_CREDIT, "message", "You have reached your specified",
          "https://www.developersdigest.tech/errors/api/anthropic-api"),
    ERROR(400, NO_CREDIT, "message", "Your credit balance is too low",
          "https://kerlig.com/help/claude/troubleshooting"),
    ERROR(400, TOO_LONG, NULL, "prompt is too long", GITHUB "anthropics/claude-code/issues/12186"),
    ERROR(404, REFUSED, "message", "model: ", GITHUB "anthropics/claude-code/issues/5349"),

    /* ---- Gemini ---- */
    MODEL("gemini", "gemini-", GITHUB "Chevey339/kelivo/issues/639"),
    REJECTS("gemini", "gemini-3+", "messages[].tool_calls[]", GITHUB "Chevey339/kelivo/issues/639"),
    ERROR(400, REFUSED, "message", "API key not valid", GITHUB "continuedev/continue/issues/10290"),
    ERROR(400, REFUSED, "message", "API Key not found",
          GITHUB "google-gemini/gemini-cli/issues/25198"),
    /* The endpoint for OpenAI's API sends only this second sentence of the report's message. */
    ERROR(400, REFUSED, "message", "Please pass a valid API key",
          GITHUB "continuedev/continue/issues/10290"),
    ERROR(400, TOO_LONG, NULL, "exceeds the maximum number of tokens",
          GITHUB "google-gemini/gemini-cli/issues/12214"),

    /* ---- Fireworks ---- */
    HOST("fireworks", "api.fireworks.ai", GITHUB "danny-avila/LibreChat/issues/1780"),
    MODEL("fireworks", "accounts/fireworks/", GITHUB "danny-avila/LibreChat/issues/1780"),
    SALT("fireworks", CHAT, "prompt_cache_isolation_key",
         "https://docs.fireworks.ai/guides/prompt-caching"),
    REJECTS("fireworks", "", "messages[].reasoning", GITHUB "earendil-works/pi/issues/4514"),

    /* ---- DeepSeek ---- */
    HOST("deepseek", "api.deepseek.com", DEEPSEEK_GUIDE),
    SALT("deepseek", CHAT, "user_id", "https://api-docs.deepseek.com/quick_start/rate_limit"),
    PATH("deepseek", ANTHROPIC, "", "/anthropic", DEEPSEEK_GUIDE),
    PATH("deepseek", OPENAI, "/anthropic", "", "https://api-docs.deepseek.com/news/v4-flash"),

    /* ---- Z.ai ---- */
    HOST("zai", "api.z.ai", ZAI_REPORT),
    PATH("zai", ANTHROPIC, "", "/api/anthropic", ZAI_REPORT),
    ERROR(429, NO_CREDIT, "code", "1113", ZAI_REPORT),
    ERROR(429, NO_CREDIT, "type", "1113", GITHUB "anthropics/claude-code/issues/9201"),

    /* ---- OpenRouter ---- */
    /* The credit still covers smaller requests. */
    ERROR(402, OTHER, NULL, "fewer max_tokens", GITHUB "anomalyco/opencode/issues/12219"),
    ERROR(403, NO_CREDIT, "message", "Key limit exceeded", GITHUB "gptme/gptme/issues/1449"),

    /* ---- LiteLLM ---- */
    ERROR(429, NO_CREDIT, "type", "budget_exceeded", GITHUB "OWASP/OpenCRE/pull/1102"),
    ERROR(400, NO_CREDIT, "type", "budget_exceeded", GITHUB "OWASP/OpenCRE/pull/1102"),
    /* Without a database, it answers any wrong key with this. */
    ERROR(400, REFUSED, "type", "no_db_connection", GITHUB "BerriAI/litellm/pull/20837"),
    /* The key is good, but the request has a field that it forbids. */
    ERROR(401, OTHER, "message", "Authentication Error, Rejected Request:",
          GITHUB "BerriAI/litellm/blob/main/litellm/proxy/auth/auth_utils.py"),

    /* ---- vLLM, when it gets what a provider has written ---- */
    ERROR(400, ENCRYPTED, "message", "Encrypted content is not supported",
          GITHUB "vllm-project/vllm/blob/main/vllm/entrypoints/openai/responses/utils.py"),
};
/* clang-format on */

const struct gv_provider_rule *gv_provider_rules_next(const struct gv_provider_rule *previous,
                                                      enum gv_provider_rule_type type)
{
    size_t count = sizeof rules / sizeof rules[0];
    for (size_t i = previous != NULL ? (size_t)(previous - rules) + 1 : 0; i < count; i++) {
        if (rules[i].type == type) {
            return &rules[i];
        }
    }
    return NULL;
}
