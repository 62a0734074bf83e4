/*
 * setting_writes.c - a ring with the last write of each name.
 */
#include "admin/setting_writes.h"

#include "grapevine/net/loop.h"

#include <stdio.h>
#include <string.h>

void gv_setting_writes_add(struct gv_setting_writes *writes, const char *name, const char *value)
{
    struct gv_setting_write *write = NULL;
    for (uint32_t i = 0; i < GV_SETTINGS_MAX && write == NULL; i++) {
        write = strcmp(writes->ring[i].name, name) == 0 ? &writes->ring[i] : NULL;
    }
    if (write == NULL) {
        write = &writes->ring[writes->next];
        writes->next = (writes->next + 1) % GV_SETTINGS_MAX;
    }
    (void)snprintf(write->name, sizeof write->name, "%s", name);
    (void)snprintf(write->value, sizeof write->value, "%s", value == NULL ? "" : value);
    write->is_unset = value == NULL;
    write->at_wall_ms = gv_clock_wall_ms();
}

static uint32_t find(const struct gv_mesh_setting *settings, uint32_t count, const char *name)
{
    uint32_t i = 0;
    while (i < count && strcmp(settings[i].name, name) != 0) {
        i++;
    }
    return i;
}

uint32_t gv_setting_writes_apply(const struct gv_setting_writes *writes, const char *node,
                                 struct gv_mesh_setting settings[GV_SETTINGS_MAX], uint32_t count)
{
    uint64_t now_ms = gv_clock_wall_ms();
    for (uint32_t i = 0; i < GV_SETTINGS_MAX; i++) {
        const struct gv_setting_write *write = &writes->ring[i];
        if (write->name[0] == '\0' || now_ms - write->at_wall_ms >= GV_SETTING_WRITES_MS) {
            continue;
        }
        uint32_t at = find(settings, count, write->name);
        bool is_outdated = at < count && settings[at].version_ms > write->at_wall_ms &&
                           strcmp(settings[at].origin, node) != 0;
        if (is_outdated || (at == count && (write->is_unset || count == GV_SETTINGS_MAX))) {
            continue;
        }
        if (write->is_unset) {
            settings[at] = settings[--count];
            continue;
        }
        struct gv_mesh_setting *setting = &settings[at];
        count += at == count ? 1 : 0;
        *setting = (struct gv_mesh_setting){.version_ms = write->at_wall_ms};
        (void)snprintf(setting->name, sizeof setting->name, "%s", write->name);
        (void)snprintf(setting->value, sizeof setting->value, "%s", write->value);
        (void)snprintf(setting->origin, sizeof setting->origin, "%s", node);
    }
    return count;
}
