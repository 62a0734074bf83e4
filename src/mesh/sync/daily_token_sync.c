/* daily_token_sync.c - see daily_token_sync.h. */
#include "mesh/sync/daily_token_sync.h"

#include "grapevine/config/text_file.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define FILE_BYTES    ((size_t)(GV_DAILY_SHARES_MAX + 1) * 2 * GV_DAILY_KEY_BYTES)
#define SAVE_PAUSE_MS 5000 /* a write blocks the mesh thread until the disk has it */

/* false: nothing is saved. */
static bool path_of(const struct gv_mesh *mesh, char path[GV_STATE_PATH_BYTES])
{
    const char *dir = mesh->options.config->state_dir;
    return dir != NULL && dir[0] != '\0' &&
           (size_t)snprintf(path, GV_STATE_PATH_BYTES, "%s/provider-tokens.state", dir) <
               GV_STATE_PATH_BYTES;
}

void gv_daily_token_sync_restore(struct gv_mesh *mesh)
{
    struct gv_daily_tokens *daily = mesh->options.daily_tokens;
    char path[GV_STATE_PATH_BYTES];
    char why[GV_CONFIG_WHY_BYTES];
    struct gv_buf text;
    if (daily == NULL || !path_of(mesh, path) || access(path, F_OK) != 0) {
        return;
    }
    bool is_read = gv_config_read_text(path, FILE_BYTES, &text, why);
    if (!is_read || !gv_daily_tokens_decode(daily, gv_buf_slice(&text), gv_clock_wall_ms())) {
        /* Event: `provider-tokens.state` in --state-dir cannot be read, or not all of it. Tokens
         * that no other node remembers no longer count for today's limits of providers. */
        gv_log(GV_LOG_WARN, "provider.count_unreadable", GV_STR("path", path),
               GV_STR("why", is_read ? "it is damaged, or of another version" : why));
    }
    if (is_read) {
        gv_config_wipe_text(&text);
    }
}

static bool save(struct gv_mesh *mesh)
{
    char path[GV_STATE_PATH_BYTES];
    if (!path_of(mesh, path)) {
        return true;
    }
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GOSSIP, FILE_BYTES);
    errno = ENOMEM;
    bool is_saved = gv_daily_tokens_encode(mesh->options.daily_tokens, &text) == GV_OK &&
                    gv_saved_state_replace_file(path, gv_buf_slice(&text));
    int why = errno;
    gv_buf_deinit(&text);
    mesh->counters.state_failed += is_saved ? 0 : 1;
    if (!is_saved && gv_mesh_may_log(mesh, "provider.count_unwritten", "")) {
        /* Event: `provider-tokens.state` could not be written to --state-dir, so a restart of all
         * nodes would forget tokens of today. Check the disk and the directory's permissions. */
        gv_log(GV_LOG_WARN, "provider.count_unwritten", GV_STR("path", path),
               GV_STR("why", strerror(why)));
    }
    return is_saved;
}

void gv_mesh_on_daily_tokens(struct gv_mesh *mesh, const char *node,
                             const struct gv_node_record *record)
{
    struct gv_daily_tokens *daily = mesh->options.daily_tokens;
    struct gv_daily_report report = {.tokens = record->daily_tokens->tokens,
                                     .sequence = record->daily_tokens->serial,
                                     .is_own = record->daily_tokens->is_own != 0};
    struct gv_daily_sender sender = {
        .id = gv_siphash(mesh->tenant_limit_sync.demands.secret, gv_slice_text(node)),
        .has_lower_name = strcmp(node, mesh->node) < 0};
    if (daily == NULL || !gv_daily_key_decode(record->key, &report.key) ||
        gv_daily_tokens_receive(daily, sender, &report, gv_clock_wall_ms()) != GV_OK) {
        mesh->counters.loads_dropped += 1;
    }
}

static void publish(void *owner, const struct gv_daily_report *report)
{
    struct gv_mesh *mesh = owner;
    char key[GV_DAILY_KEY_BYTES];
    Mesh__DailyTokens tokens = MESH__DAILY_TOKENS__INIT;
    gv_daily_key_encode(report->key, key);
    tokens.tokens = report->tokens;
    tokens.serial = report->sequence;
    tokens.is_own = report->is_own;
    struct gv_node_record record = {
        .kind = GV_KIND_DAILY_TOKENS, .key = gv_slice_text(key), .daily_tokens = &tokens};
    if (!mesh->closing) {
        gv_gossip_put_own(mesh->gossip, &record, gv_mesh_now());
    }
}

void gv_daily_token_sync_exchange(struct gv_mesh *mesh)
{
    struct gv_daily_token_sync *sync = &mesh->daily_token_sync;
    struct gv_daily_tokens *daily = mesh->options.daily_tokens;
    if (daily != NULL && gv_daily_tokens_exchange(daily, gv_clock_wall_ms(), publish, mesh)) {
        sync->is_unsaved = true;
    }
    if (sync->is_unsaved && (mesh->closing || gv_mesh_now().now_ms >= sync->save_at_ms)) {
        sync->is_unsaved = !save(mesh);
        sync->save_at_ms = gv_mesh_now().now_ms + SAVE_PAUSE_MS;
    }
}
