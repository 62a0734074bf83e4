/*
 * key_file.h - reads a file with one API key per line, and says what is wrong with a key.
 *
 * The router and vinectl read the same files. Empty lines and lines that begin with '#' are
 * skipped, and so are spaces around a key. The encoding does not matter, see base/encoding.h.
 *
 *     struct gv_key_file file;
 *     if (gv_key_file_open("router.keys", &file, why)) {
 *         const char *key;
 *         while ((key = gv_key_file_next(&file)) != NULL) { ... file.line ... }
 *         gv_key_file_close(&file);
 *     }
 */
#ifndef GV_CONFIG_KEY_FILE_H
#define GV_CONFIG_KEY_FILE_H

#include "grapevine/base/buf.h"

/* Limit of tenants, in bytes: A file of keys. Beyond: The configuration is refused. */
#define GV_KEY_FILE_BYTES_MAX (32u * 1024 * 1024)
/* Limit of tenants: Keys of --api-key, and as many of --tenant-api-keys. Beyond: The configuration
 * is refused. */
#define GV_API_KEYS_MAX 262144
/* Limit of tenants, in bytes: A key, with the names in front of it. Beyond: The configuration is
 * refused. */
#define GV_API_KEY_BYTES_MAX 4096
#define GV_KEY_WHY_BYTES     256 /* of an error message, with its NUL */

struct gv_key_file {
    struct gv_buf text; /* owned; wiped by gv_key_file_close() */
    char *rest;         /* into `text`: behind the current line */
    uint32_t line;      /* number of the current line, from 1 */
};

/** Read a key file. false: nothing is open, and `why` is the reason, "cannot be read: ...". */
bool gv_key_file_open(const char *path, struct gv_key_file *file, char why[GV_KEY_WHY_BYTES]);

/** The next key, borrowed until gv_key_file_close(); NULL: there are no more. */
const char *gv_key_file_next(struct gv_key_file *file);

/** Wipe and free the text. */
void gv_key_file_close(struct gv_key_file *file);

/** Do quotes, straight or typographic, surround the key? A comma may follow them. */
bool gv_key_is_quoted(struct gv_slice key);

/** Is it what a template leaves that has no value, or was not filled in: "null", "${KEY}"? */
bool gv_key_is_unfilled(struct gv_slice key);

/**
 * Can `key` be sent as 'Authorization: Bearer KEY'? false: `why` names the mistake and what was
 * probably meant, without the key.
 */
bool gv_key_is_usable(struct gv_slice key, char why[GV_KEY_WHY_BYTES]);

#endif
