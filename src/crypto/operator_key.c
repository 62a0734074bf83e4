/* operator_key.c - see operator_key.h. */
#include "grapevine/crypto/operator_key.h"

#include "crypto/crypto_internal.h"
#include "grapevine/base/text.h"
#include "grapevine/crypto/keyring.h"

#include <limits.h>
#include <stdio.h>

bool gv_operator_key_read(const char *path, char key[GV_OWN_KEY_BYTES])
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GENERAL, GV_OWN_KEY_BYTES);
    bool is_read = gv_secret_file_read(path, &text) == GV_OK;
    struct gv_slice rest = gv_buf_slice(&text);
    struct gv_slice line = gv_text_take_line(&rest);
    is_read = is_read && gv_slice_starts_with(line, GV_OPERATOR_KEY_PREFIX) &&
              line.len > strlen(GV_OPERATOR_KEY_PREFIX) + 2 * (size_t)GV_KEY_BYTES &&
              gv_slice_copy_text(line, key, GV_OWN_KEY_BYTES);
    gv_keyring_wipe(&text);
    return is_read;
}

enum gv_err gv_operator_key_write(const char *path, const char *key)
{
    char line[GV_OWN_KEY_BYTES + 1];
    (void)snprintf(line, sizeof line, "%s\n", key);
    enum gv_err err = gv_secret_file_write(path, gv_slice_text(line));
    sodium_memzero(line, sizeof line);
    return err;
}

void gv_operator_key_prove(const char *key, const struct gv_addr *addr,
                           char proof[GV_TOKEN_DIGEST_TEXT_BYTES])
{
    char text[GV_ADDR_TEXT_BYTES];
    struct gv_token_hash secret = gv_token_hash(gv_slice_text(key));
    gv_token_digest(secret.bytes, GV_OPERATOR_KEY_FILE, gv_slice_text(gv_addr_format(addr, text)),
                    proof);
}

bool gv_operator_key_find(struct gv_slice header, const struct gv_addr *addr,
                          char key[GV_OWN_KEY_BYTES])
{
    char path[PATH_MAX];
    char proof[GV_TOKEN_DIGEST_TEXT_BYTES];
    struct gv_slice given = gv_text_take_until(&header, ' ');
    const char *name = gv_slice_copy_text(header, path, sizeof path) ? strrchr(path, '/') : nullptr;
    if (name == nullptr || strcmp(name + 1, GV_OPERATOR_KEY_FILE) != 0 ||
        !gv_operator_key_read(path, key)) {
        return false;
    }
    gv_operator_key_prove(key, addr, proof);
    return gv_token_equal(given, gv_slice_text(proof));
}
