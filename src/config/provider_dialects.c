/* provider_dialects.c - the options by which an operator says how a provider differs: its kind,
 * paths, headers and fields. */
#include "config/provider_options.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/tenant.h"
#include "grapevine/http/uri.h"
#include "grapevine/http/writer.h"

#define KINDS_BYTES_MAX 256

/* ---- APIs and kinds ---- */

static uint32_t parse_api(struct gv_loading *loading, const char *flag, struct gv_slice word)
{
    char text[GV_PROVIDER_FIELD_MAX];
    (void)gv_slice_copy_text(word, text, sizeof text);
    uint32_t apis = gv_public_api_parse(text);
    if (apis == 0) {
        gv_config_error(loading, "%s: '%s' is none of openai, openai-chat, anthropic and grapevine",
                        flag, text);
    }
    return apis;
}

/* The path is read as a part of a URL, so that the same characters are allowed as in --provider. */
static void set_path(struct gv_loading *loading, struct gv_provider *provider, uint32_t apis,
                     const char *path)
{
    char url[GV_URI_BYTES_MAX];
    struct gv_uri uri;
    (void)snprintf(url, sizeof url, "http://host%s", path);
    if (path[0] != '/' || strlen(path) >= GV_PROVIDER_FIELD_MAX || apis == GV_PUBLIC_ALL ||
        gv_uri_parse(gv_slice_text(url), &uri) != GV_OK || uri.dp_rank >= 0) {
        gv_config_error(loading,
                        "--provider-api: give '%s' an API of OpenAI or Anthropic with a path of up "
                        "to %d bytes, such as anthropic:/anthropic",
                        provider->name, GV_PROVIDER_FIELD_MAX - 1);
        return;
    }
    struct gv_provider_dialect *dialect = provider->dialect;
    (void)gv_slice_copy_text(gv_slice_text(uri.prefix[0] != '\0' ? uri.prefix : "/"),
                             apis == GV_PUBLIC_ANTHROPIC ? dialect->anthropic_path
                                                         : dialect->openai_path,
                             GV_PROVIDER_FIELD_MAX);
}

void gv_config_add_provider_api(struct gv_loading *loading, const char *item)
{
    struct gv_provider *provider = gv_config_take_provider(loading, "--provider-api", &item, '=');
    if (provider == NULL) {
        return;
    }
    size_t len = strcspn(item, ":");
    uint32_t apis = parse_api(loading, "--provider-api", gv_slice_of(item, len));
    if (apis != 0 && item[len] == ':') {
        set_path(loading, provider, apis, item + len + 1);
    }
    provider->apis |= apis;
    provider->is_peer = (provider->apis & GV_PUBLIC_ENGINES) != 0;
    provider->dialect->is_peer = provider->is_peer;
}

void gv_config_add_provider_kind(struct gv_loading *loading, const char *item)
{
    struct gv_provider *provider = gv_config_take_provider(loading, "--provider-kind", &item, '=');
    if (provider == NULL) {
        return;
    }
    provider->dialect->kind = gv_provider_kind_find(item);
    if (provider->dialect->kind == NULL) {
        struct gv_buf kinds;
        gv_buf_init(&kinds, GV_MEM_GENERAL, KINDS_BYTES_MAX);
        struct gv_slice names =
            gv_provider_kinds_append(&kinds) == GV_OK ? gv_buf_slice(&kinds) : gv_slice_text("");
        gv_config_error(loading, "--provider-kind: '%s' is none of %.*s", item, (int)names.len,
                        (const char *)names.data);
        gv_buf_deinit(&kinds);
    }
}

/* ---- fields ---- */

static bool has_edit(const struct gv_provider_dialect *dialect, const struct gv_provider_edit *edit)
{
    for (uint32_t i = 0; i < dialect->edit_count; i++) {
        if (strcmp(dialect->edits[i].field, edit->field) == 0 &&
            (dialect->edits[i].apis & edit->apis) != 0) {
            return true;
        }
    }
    return false;
}

/* `text` is FIELD, or with `is_rename` FIELD:NEW_NAME. */
static bool parse_edit(struct gv_slice text, bool is_rename, struct gv_provider_edit *edit)
{
    const uint8_t *colon = memchr(text.data, ':', text.len);
    size_t len = colon != NULL ? (size_t)(colon - text.data) : text.len;
    struct gv_slice name =
        gv_slice_of(text.data + len + (colon != NULL), text.len - len - (colon != NULL));
    return (is_rename ? name.len > 0 : colon == NULL) &&
           gv_slice_copy_text(gv_slice_of(text.data, len), edit->field, sizeof edit->field) &&
           gv_slice_copy_text(name, edit->name, sizeof edit->name) &&
           gv_provider_edit_is_valid(edit->field, edit->name);
}

static void add_edit(struct gv_loading *loading, const char *item, bool is_rename)
{
    const char *flag = is_rename ? "--provider-rename-field" : "--provider-drop-field";
    struct gv_provider *provider = gv_config_take_provider(loading, flag, &item, '=');
    if (provider == NULL) {
        return;
    }
    struct gv_provider_dialect *dialect = provider->dialect;
    size_t len = strcspn(item, "@");
    struct gv_provider_edit edit = {
        .apis = item[len] == '@' ? parse_api(loading, flag, gv_slice_text(item + len + 1))
                                 : GV_PUBLIC_ALL};
    if (!parse_edit(gv_slice_of(item, len), is_rename, &edit)) {
        gv_config_error(loading,
                        "%s: '%s' is not %s[@API] with a field such as top_k or "
                        "messages[].reasoning, of up to %d bytes; 'model' and 'stream' must stay",
                        flag, item, is_rename ? "FIELD:NEW_NAME" : "FIELD",
                        GV_PROVIDER_FIELD_MAX - 1);
    } else if (has_edit(dialect, &edit)) {
        gv_config_error(loading, "%s: '%s' of '%s' is dropped or renamed already; keep one rule",
                        flag, edit.field, provider->name);
    } else if (dialect->edit_count == GV_PROVIDER_EDITS_MAX) {
        gv_config_error(loading, "%s: no room for '%s'; a provider may have %d such fields", flag,
                        edit.field, GV_PROVIDER_EDITS_MAX);
    } else {
        dialect->edits[dialect->edit_count++] = edit;
    }
}

void gv_config_add_provider_drop(struct gv_loading *loading, const char *item)
{
    add_edit(loading, item, false);
}

void gv_config_add_provider_rename(struct gv_loading *loading, const char *item)
{
    add_edit(loading, item, true);
}

/* ---- headers ---- */

static bool is_named(struct gv_slice name, const char *text)
{
    return gv_slice_equal_nocase(name, gv_slice_text(text));
}

/* These frame the request, carry the key, or tell another cluster who asks. */
static bool is_set_by_node(const struct gv_provider *provider, struct gv_slice name)
{
    static const char *const prefixes[] = {
        "host",   "connection", "content-",        "transfer-encoding", "te",    "upgrade",
        "expect", "via",        "accept-encoding", "x-grapevine-",      "x-smg-"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        size_t len = strlen(prefixes[i]);
        bool is_prefix = prefixes[i][len - 1] == '-' && name.len > len;
        if (is_named(gv_slice_of(name.data, is_prefix ? len : name.len), prefixes[i])) {
            return true;
        }
    }
    if (provider->key == NULL || provider->key_header[0] != '\0') {
        return provider->key != NULL && is_named(name, provider->key_header);
    }
    bool is_anthropic = (provider->apis & GV_PUBLIC_ANTHROPIC) != 0 && !provider->is_peer;
    return (is_anthropic && is_named(name, "x-api-key")) ||
           (provider->apis != GV_PUBLIC_ANTHROPIC && is_named(name, "authorization"));
}

static bool is_header(struct gv_slice name, struct gv_slice value)
{
    struct gv_buf line;
    gv_buf_init(&line, GV_MEM_GENERAL, name.len + value.len + sizeof ": \r\n");
    enum gv_err err = gv_writer_header(&line, name, value);
    gv_config_wipe_text(&line);
    return err == GV_OK && name.len > 0 && value.len > 0;
}

static size_t count_header_bytes(const struct gv_provider *provider)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < provider->header_count; i++) {
        bytes += strlen(provider->headers[i]);
    }
    return bytes;
}

/* No message repeats any part of a bad item, since a secret may stand in the place of a name. */
void gv_config_add_provider_header(struct gv_loading *loading, const char *item)
{
    char provider_name[GV_PROVIDER_NAME_MAX];
    const char *text = gv_tenant_split(item, '=', provider_name);
    struct gv_provider *provider =
        text != NULL ? gv_providers_find(loading->config->providers, gv_slice_text(provider_name))
                     : NULL;
    const char *colon = provider != NULL ? strchr(text, ':') : NULL;
    struct gv_slice name = gv_slice_of(text, colon != NULL ? (size_t)(colon - text) : 0);
    if (colon == NULL || !is_header(name, gv_slice_trim(gv_slice_text(colon + 1)))) {
        gv_config_error(loading, "--provider-header: write NAME=HEADER:VALUE without control "
                                 "characters, where NAME is that of a --provider");
    } else if (is_set_by_node(provider, name) || gv_provider_has_header(provider, name)) {
        gv_config_error(loading,
                        "--provider-header: %.*s of '%s' is given twice, or set by the router; "
                        "leave it out",
                        (int)name.len, text, provider->name);
    } else if (provider->header_count == GV_PROVIDER_HEADERS_MAX ||
               count_header_bytes(provider) + strlen(text) > GV_PROVIDER_HEADER_BYTES_MAX) {
        gv_config_error(loading,
                        "--provider-header: no room at '%s'; a provider may have %d headers of %d "
                        "bytes together",
                        provider->name, GV_PROVIDER_HEADERS_MAX, GV_PROVIDER_HEADER_BYTES_MAX);
    } else if ((provider->headers[provider->header_count] =
                    gv_mem_copy_text(GV_MEM_GENERAL, text)) != NULL) {
        provider->header_count += 1;
    } else {
        gv_config_error(loading, "out of memory");
    }
}
