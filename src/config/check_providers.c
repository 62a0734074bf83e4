/* check_providers.c - checks the options of providers, and makes config->providers of them. */
#include "config/key_sources.h"
#include "config/provider_options.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/key_file.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/config/model_option.h"
#include "grapevine/config/tenant.h"
#include "grapevine/config/variable.h"
#include "grapevine/http/http_proxy.h"
#include "grapevine/http/uri.h"

#define WORD_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

static_assert(GV_PROVIDER_NAME_MAX == GV_TENANT_NAME_MAX, "gv_tenant_split() reads both");

static bool is_word(const char *text)
{
    return text[0] != '\0' && text[strspn(text, WORD_BYTES)] == '\0';
}

/* Azure wants a version in the query. Any other parameter might be a key, and URLs are shown. */
static bool is_version_query(const char *query)
{
    static const char name[] = "api-version=";
    return strncmp(query, name, sizeof name - 1) == 0 && is_word(query + sizeof name - 1) &&
           strlen(query) < sizeof((struct gv_provider *)NULL)->query;
}

/* As in curl, the name in lower case comes first. */
static const char *find_variable(const struct gv_loading *loading, const char *lower,
                                 const char *upper)
{
    const char *value = gv_config_variable(loading->environment, lower);
    value =
        value != NULL && value[0] != '\0' ? value : gv_config_variable(loading->environment, upper);
    return value != NULL ? value : "";
}

static void set_proxy(struct gv_loading *loading, struct gv_provider *provider,
                      const struct gv_uri *uri)
{
    struct gv_slice text =
        gv_variable_unquote(gv_slice_text(find_variable(loading, "https_proxy", "HTTPS_PROXY")));
    if (text.len == 0 || strcmp(uri->scheme, "https") != 0 ||
        gv_http_proxy_is_bypassed(find_variable(loading, "no_proxy", "NO_PROXY"), uri)) {
        return;
    }
    provider->proxy = gv_mem_new(GV_MEM_GENERAL, sizeof *provider->proxy);
    if (provider->proxy == NULL) {
        gv_config_error(loading, "out of memory");
    } else if (gv_http_proxy_parse(text, provider->proxy) != GV_OK) {
        gv_config_error(loading,
                        "HTTPS_PROXY is not http://[USER:PASSWORD@]HOST:PORT; correct it, or add "
                        "%s to NO_PROXY",
                        uri->host);
    }
}

/* No message repeats a bad URL, which may have a password in it. */
static void add_provider(struct gv_loading *loading, const char *item)
{
    struct gv_providers *providers = loading->config->providers;
    char name[GV_PROVIDER_NAME_MAX];
    const char *text = gv_tenant_split(item, '=', name);
    if (text == NULL) {
        gv_config_error(loading, "--provider: write NAME=BASE_URL, with a name of 1 to 63 letters, "
                                 "digits, '.', '_' or '-'");
        return;
    }
    size_t len = strcspn(text, "?");
    const char *query = text[len] == '?' ? text + len + 1 : "";
    struct gv_uri uri;
    char url[GV_URI_BYTES_MAX];
    if (gv_uri_parse(gv_slice_of(text, len), &uri) != GV_OK || uri.dp_rank >= 0 ||
        gv_uri_format(&uri, url) != GV_OK || strlen(url) >= GV_PROVIDER_URL_MAX ||
        (query[0] != '\0' && !is_version_query(query))) {
        gv_config_error(loading,
                        "--provider: the URL of '%s' is not "
                        "http[s]://HOST[:PORT][/PATH][?api-version=V] of up to "
                        "255 bytes; a key belongs in --provider-api-key-file",
                        name);
        return;
    }
    if (gv_providers_find(providers, gv_slice_text(name)) != NULL) {
        gv_config_error(loading, "--provider: '%s' is given twice; give each URL its own name",
                        name);
        return;
    }
    struct gv_provider_dialect *dialect = gv_mem_new(GV_MEM_GENERAL, sizeof *dialect);
    struct gv_provider *provider = dialect != NULL ? gv_providers_add(providers, name, url) : NULL;
    if (provider == NULL) {
        gv_mem_free(GV_MEM_GENERAL, dialect);
        gv_config_error(loading, "--provider: no room for '%s'; there may be %d providers", name,
                        GV_PROVIDERS_MAX);
        return;
    }
    provider->dialect = dialect;
    dialect->kind = gv_provider_kind_of_host(uri.host);
    (void)gv_slice_copy_text(gv_slice_text(query), provider->query, sizeof provider->query);
    set_proxy(loading, provider, &uri);
}

struct gv_provider *gv_config_take_provider(struct gv_loading *loading, const char *flag,
                                            const char **text, char mark)
{
    char name[GV_PROVIDER_NAME_MAX];
    *text = gv_tenant_split(*text, mark, name);
    if (*text == NULL || **text == '\0') {
        gv_config_error(loading, "%s: write %s, where NAME is that of a --provider", flag,
                        mark == ':' ? "OUR_NAME=NAME:ITS_MODEL" : "NAME=VALUE");
        return NULL;
    }
    struct gv_provider *provider =
        gv_providers_find(loading->config->providers, gv_slice_text(name));
    if (provider == NULL) {
        gv_config_error(loading, "%s: there is no provider '%s'; add --provider %s=BASE_URL", flag,
                        name, name);
    }
    return provider;
}

static void add_key_header(struct gv_loading *loading, const char *name)
{
    struct gv_provider *provider =
        gv_config_take_provider(loading, "--provider-key-header", &name, '=');
    if (provider != NULL &&
        !(is_word(name) && gv_slice_copy_text(gv_slice_text(name), provider->key_header,
                                              sizeof provider->key_header))) {
        gv_config_error(
            loading, "--provider-key-header: give '%s' only the name of a header, such as api-key",
            provider->name);
    }
}

/* Returns what is wrong, which may be in `why`, or NULL. */
static const char *take_key(struct gv_provider *provider, struct gv_key_file *file,
                            char why[GV_KEY_WHY_BYTES])
{
    const char *key = gv_key_file_next(file);
    if (!gv_key_is_usable(gv_slice_text(key != NULL ? key : ""), why)) {
        return why;
    }
    if (provider->key != NULL || gv_key_file_next(file) != NULL) {
        return "a provider has one key; remove the others";
    }
    if (key == NULL || strlen(key) > GV_API_KEY_BYTES_MAX) {
        return "the key is longer than 4096 bytes";
    }
    provider->key = gv_mem_copy_text(GV_MEM_GENERAL, key);
    return provider->key == NULL ? "out of memory" : NULL;
}

/* In a renewal, one provider's bad file must not keep the others from their new keys. */
static bool keep_key(struct gv_loading *loading, struct gv_provider *provider, const char *wrong)
{
    const struct gv_provider *old =
        loading->renewed != NULL
            ? gv_providers_find(loading->renewed->providers, gv_slice_text(provider->name))
            : NULL;
    if (old == NULL || old->key == NULL) {
        return false;
    }
    gv_config_notice(loading,
                     "WARNING: --provider-api-key-file: the file of '%s': %s; the old key stays in "
                     "force",
                     provider->name, wrong);
    gv_mem_free(GV_MEM_GENERAL, provider->key);
    provider->key = gv_mem_copy_text(GV_MEM_GENERAL, old->key);
    return provider->key != NULL;
}

/* No message repeats the path, because people write the key itself there. */
static void add_key(struct gv_loading *loading, const char *path)
{
    struct gv_provider *provider =
        gv_config_take_provider(loading, "--provider-api-key-file", &path, '=');
    if (provider == NULL) {
        return;
    }
    struct gv_key_file file;
    char why[GV_KEY_WHY_BYTES];
    const char *wrong = why;
    if (loading->renewed != NULL && !gv_key_sources_can_watch(path)) {
        wrong = "it cannot be read again";
    } else if (gv_key_file_open(path, &file, why)) {
        wrong = take_key(provider, &file, why);
        gv_key_file_close(&file);
    }
    if (wrong != NULL && keep_key(loading, provider, wrong)) {
        return;
    }
    if (wrong != NULL) {
        gv_config_error(loading, "--provider-api-key-file: the file of '%s': %s", provider->name,
                        wrong);
        return;
    }
    char named[GV_PROVIDER_NAME_MAX + 64];
    (void)snprintf(named, sizeof named, "--provider-api-key-file: the file of '%s'",
                   provider->name);
    gv_config_warn_of_key_form(loading, gv_slice_text(provider->key), named);
}

static void add_model(struct gv_loading *loading, const char *item)
{
    struct gv_providers *providers = loading->config->providers;
    struct gv_model_option option;
    if (!gv_model_option_parse(gv_slice_text(item), false, &option) ||
        strpbrk(item, "*\"\\") != NULL || gv_slice_is(option.name, GV_MODEL_UNKNOWN)) {
        gv_config_error(loading,
                        "--provider-model: '%s' is not OUR_NAME=NAME:ITS_MODEL with 1 to 255 bytes "
                        "on each side, and without '*', quotes or the name 'unknown'",
                        item);
        return;
    }
    const char *remote = (const char *)gv_slice_trim(option.target).data;
    const struct gv_provider *provider =
        gv_config_take_provider(loading, "--provider-model", &remote, ':');
    option.name = gv_slice_trim(option.name);
    if (gv_providers_find_model(providers, option.name) != NULL) {
        gv_config_error(loading,
                        "--provider-model: '%s' repeats a name; give each model its own, and join "
                        "them with --model-fallback or --model-split",
                        item);
    } else if (provider != NULL &&
               gv_providers_add_model(providers, provider, option.name,
                                      gv_slice_trim(gv_slice_text(remote))) == NULL) {
        gv_config_error(loading, "--provider-model: no room for '%s'; there may be %d models", item,
                        GV_PROVIDER_MODELS_MAX);
    }
}

static void add_context(struct gv_loading *loading, const char *item)
{
    struct gv_model_option option;
    uint64_t tokens = 0;
    struct gv_provider_model *model =
        gv_model_option_parse(gv_slice_text(item), false, &option)
            ? gv_providers_find_model(loading->config->providers, option.name)
            : NULL;
    if (model == NULL || !gv_slice_to_u64(option.target, &tokens) || tokens == 0 ||
        tokens > GV_WORKER_CONTEXT_MAX) {
        gv_config_error(loading,
                        "--provider-context-tokens: '%s' is not OUR_NAME=TOKENS with the name of a "
                        "--provider-model and 1 to %u tokens",
                        item, GV_WORKER_CONTEXT_MAX);
        return;
    }
    model->worker.context_tokens = (uint32_t)tokens;
}

static void add_limit(struct gv_loading *loading, const char *text, bool is_daily)
{
    const char *flag = is_daily ? "--provider-daily-token-limit" : "--provider-token-limit";
    struct gv_provider *provider = gv_config_take_provider(loading, flag, &text, '=');
    double tokens = 0;
    if (provider == NULL) {
        return;
    }
    uint64_t *limit = is_daily ? &provider->tokens_per_day : &provider->tokens_per_minute;
    if (*limit > 0 || !gv_tenant_number_parse(text, GV_LIMIT_MOST, &tokens) || tokens < 1) {
        gv_config_error(loading, "%s: give '%s' one limit of 1 to %.0f tokens", flag,
                        provider->name, GV_LIMIT_MOST);
        return;
    }
    *limit = (uint64_t)tokens;
}

static void add_minute_limit(struct gv_loading *loading, const char *item)
{
    add_limit(loading, item, false);
}

static void add_daily_limit(struct gv_loading *loading, const char *item)
{
    add_limit(loading, item, true);
}

static void check_peer(struct gv_loading *loading, const char *name)
{
    if (!is_word(name) || !gv_tenant_has_key(loading->config, name)) {
        gv_config_notice(loading,
                         "WARNING: --trusted-peers: '%s' has no key in --tenant-api-keys-file, so "
                         "nothing is trusted for it",
                         name);
    }
}

static void for_each(struct gv_loading *loading, const struct gv_config_list *list,
                     void (*read)(struct gv_loading *loading, const char *item))
{
    for (size_t i = 0; i < list->count; i++) {
        read(loading, list->items[i]);
    }
}

void gv_config_check_providers(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    if (config->provider_urls.count > 0) {
        config->providers = gv_providers_new();
        if (config->providers == NULL) {
            gv_config_error(loading, "out of memory");
            return;
        }
    }
    for_each(loading, &config->provider_urls, add_provider);
    for_each(loading, &config->provider_apis, gv_config_add_provider_api);
    for_each(loading, &config->provider_kinds, gv_config_add_provider_kind);
    for_each(loading, &config->provider_dropped_fields, gv_config_add_provider_drop);
    for_each(loading, &config->provider_renamed_fields, gv_config_add_provider_rename);
    for_each(loading, &config->provider_key_headers, add_key_header);
    for_each(loading, &config->provider_key_files, add_key);
    for_each(loading, &config->provider_models, add_model);
    for_each(loading, &config->provider_contexts, add_context);
    for_each(loading, &config->provider_token_limits, add_minute_limit);
    for_each(loading, &config->provider_daily_limits, add_daily_limit);
    if (config->provider_daily_limits.count > 0 && config->state_dir[0] == '\0' &&
        config->port == 0) {
        gv_config_notice(
            loading, "WARNING: with --port 0 and without --state-dir, --provider-daily-token-limit "
                     "counts from 0 again whenever all nodes are down at once");
    }
    for_each(loading, &config->trusted_peers, check_peer);
    for (uint32_t i = 0; config->providers != NULL && i < config->providers->count; i++) {
        struct gv_provider *provider = config->providers->list[i];
        if (provider->apis == 0) {
            provider->apis = gv_public_api_parse(
                strstr(provider->url, "anthropic") != NULL ? "anthropic" : "openai");
        }
    }
    for_each(loading, &config->provider_headers, gv_config_add_provider_header);
}
