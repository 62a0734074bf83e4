/*
 * config_api.c - GET /grapevine/v1/config, the options in force on this node, and
 * POST /grapevine/v1/reload.
 *
 * Keys are shown as keyed digests, so that nodes can be compared. The secret is the mesh's, and no
 * caller has a say in it. Digests of two nodes are comparable if their "digest_id" is equal.
 * With ?brief=1, a long list of keys has one digest for all of them, whatever their order.
 */
#include "admin/admin_internal.h"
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
static const char *visible(struct gv_report_memory *memory, struct gv_slice text)
{
    return gv_report_text(memory, gv_report_print(memory, "%.*s", (int)text.len,
                                                  text.len > 0 ? (const char *)text.data : ""));
}

/* "DIGEST", or "NAME:DIGEST" for the key of a tenant or an operator. */
static const char *digest_of(struct gv_report_memory *memory, const struct gv_config *config,
                             const struct gv_option *option, const char *key, const uint8_t *secret)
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
    return gv_report_text(memory, text);
}

static const char *joint_digest(struct gv_report_memory *memory, const struct gv_option *option,
                                const struct gv_config_list *keys, const uint8_t *secret)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < keys->count; i++) {
        char digest[GV_TOKEN_DIGEST_TEXT_BYTES];
        gv_token_digest(secret, option->name, gv_slice_text(keys->items[i]), digest);
        sum += strtoull(digest, NULL, 16);
    }
    return gv_report_print(memory, "(all):%016" PRIx64, sum);
}

static struct gv_report_line_list digests_of(struct gv_report_memory *memory,
                                             const struct gv_config *config,
                                             const struct gv_option *option, const uint8_t *secret,
                                             bool is_brief)
{
    const void *field = (const char *)config + option->offset;
    const struct gv_config_list *keys = field;
    struct gv_report_line_list digests = {.is_known = true};
    if (option->type == GV_OPTION_TEXT) {
        const char *key = gv_or_empty(*(char *const *)field);
        if (key[0] != '\0') {
            gv_report_add_line(memory, &digests, digest_of(memory, config, option, key, secret));
        }
    } else if (is_brief && keys->count > BRIEF_KEYS_MAX) {
        gv_report_add_line(memory, &digests, joint_digest(memory, option, keys, secret));
    } else {
        for (size_t i = 0; i < keys->count; i++) {
            gv_report_add_line(memory, &digests,
                               digest_of(memory, config, option, keys->items[i], secret));
        }
    }
    return digests;
}

/* `secret` is for digests; NULL: there is none. */
static struct gv_report_option option_report(struct gv_report_memory *memory,
                                             const struct gv_admin_parts *parts,
                                             const struct gv_option *option, const uint8_t *secret,
                                             bool is_brief)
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
    struct gv_report_option report = {
        .name = option->name,
        .value = err == GV_OK ? visible(memory, gv_buf_slice(&value)) : nullptr,
        .source = is_set ? "setting" : gv_option_source(option, config),
        .reloadable = option->reload != GV_RELOAD_RESTART,
        .secret = option->is_secret,
    };
    gv_buf_deinit(&value);
    if (option->is_secret && secret != NULL) {
        report.digests = digests_of(memory, config, option, secret, is_brief);
    }
    return report;
}

struct gv_report_config gv_config_api_report(struct gv_report_memory *memory,
                                             const struct gv_admin_parts *parts, bool is_brief)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    uint8_t secret[GV_TOKEN_SECRET_BYTES];
    char digest_id[GV_TOKEN_DIGEST_TEXT_BYTES] = "";
    bool has_secret = gv_mesh_keys_digest_secret(parts->mesh, secret);
    if (has_secret) {
        gv_token_digest(secret, "digest id", gv_slice_text(""), digest_id);
    }
    struct gv_report_config report = {
        .node = parts->shared->node_name,
        .digest_id = gv_report_string(memory, digest_id),
        .file = gv_report_text(memory, gv_or_empty(parts->shared->config->config_file)),
    };
    for (size_t i = 0; i < count; i++) {
        if (table[i].type != GV_OPTION_KEY_FILE) {
            struct gv_report_option option =
                option_report(memory, parts, &table[i], has_secret ? secret : nullptr, is_brief);
            GV_REPORT_APPEND(memory, &report.options, &option);
        }
    }
    return report;
}

void gv_config_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    char brief[8] = "";
    (void)gv_request_parameter(request, "brief", brief, sizeof brief);
    struct gv_report_config report =
        gv_config_api_report(&response->memory, parts, strcmp(brief, "1") == 0);
    GV_RESPOND(response, 200, config, &report);
}

static struct gv_report_line_list split(struct gv_report_memory *memory, const struct gv_buf *lines)
{
    struct gv_report_line_list list = {};
    struct gv_slice text = gv_buf_slice(lines);
    for (size_t start = 0, end = 0; end < text.len; end++) {
        if (text.data[end] == '\n') {
            gv_report_add_line(memory, &list,
                               visible(memory, gv_slice_of(text.data + start, end - start)));
            start = end + 1;
        }
    }
    return list;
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
    struct gv_report_reload reload = {
        .node = parts->shared->node_name,
        .status = !is_done                 ? "refused"
                  : report.changed.len > 0 ? "reloaded"
                                           : "unchanged",
        .changed = split(&response->memory, &report.changed),
        .reasons = split(&response->memory, &report.reasons),
        .warnings = split(&response->memory, &report.warnings),
        .waiting = split(&response->memory, &report.waiting),
    };
    GV_RESPOND(response, is_done ? 200 : 409, reload, &reload);
    gv_reload_report_deinit(&report);
}
