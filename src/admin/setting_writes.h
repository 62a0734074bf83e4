/*
 * setting_writes.h - the settings that this node was told to write lately.
 *
 * The mesh thread writes a setting, and shows it to other threads, some milliseconds after the
 * response was sent. Until then the admin API adds its own writes to what the mesh shows, so that a
 * client reads what it has written. One thread.
 */
#ifndef GV_ADMIN_SETTING_WRITES_H
#define GV_ADMIN_SETTING_WRITES_H

#include "grapevine/mesh/view.h"

#define GV_SETTING_WRITES_MS 2000 /* the mesh thread needs a few; more than it does when busy */

struct gv_setting_write {
    char name[GV_SETTING_NAME_MAX]; /* "" none */
    char value[GV_SETTING_VALUE_MAX];
    bool is_unset;
    uint64_t at_wall_ms;
};

struct gv_setting_writes {
    struct gv_setting_write ring[GV_SETTINGS_MAX]; /* one for each name */
    uint32_t next;
};

/** `value` NULL: it was unset. */
void gv_setting_writes_add(struct gv_setting_writes *writes, const char *name, const char *value);

/**
 * Bring `settings`, as the mesh shows them, up to date with the writes of `node`. A newer write of
 * another node stays. Returns how many there are then.
 */
uint32_t gv_setting_writes_apply(const struct gv_setting_writes *writes, const char *node,
                                 struct gv_mesh_setting settings[GV_SETTINGS_MAX], uint32_t count);

#endif
