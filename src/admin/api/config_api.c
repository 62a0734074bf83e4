/*
 * config_api.c - GET /grapevine/v1/config, the options in force on this node, and
 * POST /grapevine/v1/reload.
 *
 * Keys are shown as keyed digests, so that nodes can be compared. The secret is the mesh's, and no
 * caller has a say in it. Digests of two nodes are comparable if their "digest_id" is equal.
 * With ?brief=1, a long list of keys has one digest for all of them, whatever their order.
 */
#include "admin/admin_internal.h"
#include "grapevine/base/encoding.h"
#include "grapevine/config/reload.h"
#include "grapevine/crypto/token.h"
#include "grapevine/mesh/keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAME_BYTES_MAX 64 /* of a tenant or an operator, before the digest of a key */
#define BRIEF_KEYS_MAX 1000

/* Paths and other values need not be UTF-8. */
static json_t *visible_json(struct gv_slice text)
{
    struct gv_buf visible;
    json_t *json = NULL;
    gv_buf_init(&visible, GV_MEM_GENERAL, GV_RESPONSE_BYTES_MAX);
    if (gv_encoding_append_visible(&visible, text, GV_ENCODING_LINE) == GV_OK) {
        text = gv_buf_slice(&visible);
        json = json_stringn(text.len > 0 ? (const char *)text.data : "", text.len);
    }
    gv_buf_deinit(&visible);
    return json;
}

/* "DIGEST", or "NAME:DIGEST" for the key of a tenant or an operator. */
static json_t *digest_json(const struct gv_config *config, const struct gv_option *option,
                           const char *key, const uint8_t *secret)
{
    const void *field = (const char *)config + option->offset;
    bool is_named = field == &config->tenant_api_keys || field == &config->control_keys;
    char digest[GV_TOKEN_DIGEST_TEXT_BYTES];
    char text[NAME_BYTES_MAX + 1 + sizeof digest];
    size_t name_len = is_named ? strcspn(key, ":") : 0;
    gv_token_digest(secret, option->name, gv_slice_text(key), digest);
    (void)snprintf(text, sizeof text, "%.*s%s%s",
                   (int)(name_len < NAME_BYTES_MAX ? name_len : NAME_BYTES_MAX), key,
                   is_named ? ":" : "", digest);
    return visible_json(gv_slice_text(text));
}

static json_t *joint_digest_json(const struct gv_option *option, const struct gv_config_list *keys,
                                 const uint8_t *secret)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < keys->count; i++) {
        char digest[GV_TOKEN_DIGEST_TEXT_BYTES];
        gv_token_digest(secret, option->name, gv_slice_text(keys->items[i]), digest);
        sum += strtoull(digest, NULL, 16);
    }
    return json_sprintf("(all):%016" PRIx64, sum);
}

static json_t *digests_json(const struct gv_config *config, const struct gv_option *option,
                            const uint8_t *secret, bool is_brief)
{
    const void *field = (const char *)config + option->offset;
    json_t *digests = json_array();
    if (option->type == GV_OPTION_TEXT) {
        const char *key = *(char *const *)field;
        if (key != NULL && key[0] != '\0') {
            json_array_append_new(digests, digest_json(config, option, key, secret));
        }
        return digests;
    }
    const struct gv_config_list *keys = field;
    if (is_brief && keys->count > BRIEF_KEYS_MAX) {
        json_array_append_new(digests, joint_digest_json(option, keys, secret));
        return digests;
    }
    for (size_t i = 0; i < keys->count; i++) {
        json_array_append_new(digests, digest_json(config, option, keys->items[i], secret));
    }
    return digests;
}

/* `secret` is for digests; NULL: there is none. */
static json_t *option_json(const struct gv_admin_parts *parts, const struct gv_option *option,
                           const uint8_t *secret, bool is_brief)
{
    const struct gv_reload_hooks *hooks = &parts->reload_hooks;
    const struct gv_config *config = parts->shared->config;
    char setting[64];
    bool is_set = hooks->find_setting != NULL &&
                  hooks->find_setting(hooks->owner, option->name, setting, sizeof setting);
    struct gv_buf value;
    gv_buf_init(&value, GV_MEM_GENERAL, GV_RESPONSE_BYTES_MAX);
    enum gv_err err =
        is_set ? gv_buf_append_text(&value, setting) : gv_option_show(option, config, &value);
    json_t *json = json_pack("{s:s, s:o?, s:s, s:b, s:b}", "name", option->name, "value",
                             err == GV_OK ? visible_json(gv_buf_slice(&value)) : NULL, "source",
                             is_set ? "setting" : gv_option_source(option, config), "reloadable",
                             option->reload != GV_RELOAD_RESTART, "secret", (int)option->is_secret);
    gv_buf_deinit(&value);
    if (option->is_secret && secret != NULL) {
        json_object_set_new(json, "digests", digests_json(config, option, secret, is_brief));
    }
    return json;
}

json_t *gv_config_api_json(const struct gv_admin_parts *parts, bool is_brief)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    const char *file = parts->shared->config->config_file;
    uint8_t secret[GV_TOKEN_SECRET_BYTES];
    char digest_id[GV_TOKEN_DIGEST_TEXT_BYTES] = "";
    bool has_secret = gv_mesh_keys_digest_secret(parts->mesh, secret);
    if (has_secret) {
        gv_token_digest(secret, "digest id", gv_slice_text(""), digest_id);
    }
    json_t *options = json_array();
    for (size_t i = 0; i < count; i++) {
        if (table[i].type != GV_OPTION_KEY_FILE) {
            json_array_append_new(
                options, option_json(parts, &table[i], has_secret ? secret : NULL, is_brief));
        }
    }
    return json_pack("{s:s, s:s, s:o, s:o}", "node", parts->shared->node_name, "digest_id",
                     digest_id, "file", visible_json(gv_slice_text(file != NULL ? file : "")),
                     "options", options);
}

void gv_config_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    char brief[8] = "";
    (void)gv_request_parameter(request, "brief", brief, sizeof brief);
    gv_response_json(response, 200, gv_config_api_json(parts, strcmp(brief, "1") == 0));
}

static json_t *lines_json(const struct gv_buf *lines)
{
    json_t *json = json_array();
    struct gv_slice text = gv_buf_slice(lines);
    for (size_t start = 0, end = 0; end < text.len; end++) {
        if (text.data[end] == '\n') {
            json_array_append_new(json, visible_json(gv_slice_of(text.data + start, end - start)));
            start = end + 1;
        }
    }
    return json;
}

void gv_config_api_reload(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    struct gv_reload_report report;
    if (parts->reload_hooks.reload == NULL) {
        gv_response_problem(response, GV_PROBLEM_NO_ROUTE, "%s", request->path);
        return;
    }
    bool is_done = parts->reload_hooks.reload(parts->reload_hooks.owner, &report);
    const char *status = !is_done ? "refused" : report.changed.len > 0 ? "reloaded" : "unchanged";
    gv_response_json(response, is_done ? 200 : 409,
                     json_pack("{s:s, s:s, s:o, s:o, s:o, s:o}", "node", parts->shared->node_name,
                               "status", status, "changed", lines_json(&report.changed), "reasons",
                               lines_json(&report.reasons), "warnings",
                               lines_json(&report.warnings), "waiting",
                               lines_json(&report.waiting)));
    gv_reload_report_deinit(&report);
}
