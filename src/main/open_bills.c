/*
 * open_bills.c - keeps the bills that are still open when a node stops (proxy/finish/background.h)
 * in the state directory.
 *
 * Each data loop writes a file of its own, under a random name, so none replaces another's. A file
 * is removed before its bills are taken over: a crash may then lose a bill, but never doubles one.
 */
#include "grapevine/base/log.h"
#include "grapevine/config/text_file.h"
#include "grapevine/mesh/state_dir.h"
#include "main/node_internal.h"
#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define NAME_START "open-bills-"
#define NAME_END   ".json"
/* Limit of tenants, in bytes: A file with the open bills of one thread. Beyond: It is not read. */
#define FILE_BYTES_MAX (256u * 1024 * 1024)

static bool write_text(void *text, int fd)
{
    return gv_state_dir_write(fd, *(const struct gv_slice *)text);
}

bool gv_open_bills_save(const char *dir, struct gv_slice text)
{
    char path[GV_STATE_PATH_BYTES];
    uint64_t random;
    gv_random_bytes(&random, sizeof random);
    int len = snprintf(path, sizeof path, "%s/" NAME_START "%016" PRIx64 NAME_END, dir, random);
    return len < (int)sizeof path && gv_state_dir_replace(path, write_text, &text);
}

static void load_file(const char *path, gv_open_bills_fn take, void *taker)
{
    char why[GV_CONFIG_WHY_BYTES] = "it is damaged, or of a later release";
    struct gv_buf text;
    bool is_read = gv_config_read_text(path, FILE_BYTES_MAX, &text, why);
    if (is_read && take(NULL, gv_buf_slice(&text))) {
        if (unlink(path) == 0) {
            (void)take(taker, gv_buf_slice(&text));
        }
    } else {
        /* Event: A file with the open bills of background responses cannot be read. It stays where
         * it is, and those responses are not billed. */
        gv_log(GV_LOG_ERROR, "bills.unrestored", GV_STR("path", path), GV_STR("why", why));
    }
    if (is_read) {
        gv_config_wipe_text(&text);
    }
}

static int is_bills_file(const struct dirent *entry)
{
    const char *end = strrchr(entry->d_name, '.');
    return gv_slice_starts_with(gv_slice_text(entry->d_name), NAME_START) && end != NULL &&
           strcmp(end, NAME_END) == 0;
}

void gv_open_bills_load(const char *dir, gv_open_bills_fn take, void *taker)
{
    struct dirent **entries = NULL;
    int count = scandir(dir, &entries, is_bills_file, alphasort);
    for (int i = 0; i < count; i++) {
        char path[GV_STATE_PATH_BYTES];
        if (snprintf(path, sizeof path, "%s/%s", dir, entries[i]->d_name) < (int)sizeof path) {
            load_file(path, take, taker);
        }
        free(entries[i]);
    }
    free((void *)entries);
}
