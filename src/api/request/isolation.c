/* isolation.c - see isolation.h. */
#include "grapevine/api/isolation.h"

#include "api/request/scoped_ids.h"
#include "grapevine/base/map.h"
#include "grapevine/base/text.h"
#include "grapevine/http/splice.h"
#include <inttypes.h>
#include <stdio.h>

/* Stored responses survive an upgrade, so the id format and the digest must never change. */
#define ID_PREFIX     "resp_gv1"
#define NUMBER_DIGITS 16
#define DIGESTED      (sizeof ID_PREFIX - 1 + NUMBER_DIGITS) /* bytes of an id before its digest */

static uint64_t digest_of(uint64_t owner, struct gv_slice text)
{
    const uint64_t key[2] = {owner, 0x74656e616e74};
    return gv_siphash(key, text);
}

uint64_t gv_isolation_owner(struct gv_slice tenant)
{
    return tenant.len > 0 ? digest_of(0, tenant) | 1 : 0;
}

uint64_t gv_isolation_group(struct gv_slice group)
{
    return digest_of(2, group) | 1;
}

bool gv_isolation_is_own_id(struct gv_slice id)
{
    return id.len == DIGESTED + NUMBER_DIGITS && gv_slice_starts_with(id, ID_PREFIX);
}

bool gv_isolation_is_owner(struct gv_slice id, uint64_t owner)
{
    char digits[NUMBER_DIGITS];
    gv_text_hex(digest_of(owner, gv_slice_of(id.data, DIGESTED)), NUMBER_DIGITS, digits);
    return memcmp(id.data + DIGESTED, digits, NUMBER_DIGITS) == 0;
}

static enum gv_err add_member(struct gv_buf *body, const char *name, const char *value)
{
    enum gv_err err = gv_splice_add_last(body, name, gv_slice_text(value));
    return err == GV_EINVAL ? GV_OK : err;
}

enum gv_err gv_isolation_add_id(struct gv_buf *body, uint64_t owner, uint64_t random)
{
    char id[DIGESTED + NUMBER_DIGITS + sizeof "\"\""] = "\"" ID_PREFIX;
    char *text = id + 1;
    gv_text_hex(random, NUMBER_DIGITS, text + DIGESTED - NUMBER_DIGITS);
    gv_text_hex(digest_of(owner, gv_slice_of(text, DIGESTED)), NUMBER_DIGITS, text + DIGESTED);
    text[DIGESTED + NUMBER_DIGITS] = '"';
    return add_member(body, "request_id", id);
}

/* SGLang appends the client's "extra_key" to the salt. All salts have the same length, so no
 * "extra_key" can turn one tenant's salt into another's. */
enum gv_err gv_isolation_add_salt(struct gv_buf *body, uint64_t owner)
{
    struct gv_slice text = gv_buf_slice(body);
    struct gv_slice own = gv_slice_text("");
    char salt[2 * NUMBER_DIGITS + sizeof "\"\""];
    if (gv_escape_find(text, "cache_salt\"") != NULL) {
        (void)gv_splice_find_set(text, "cache_salt", &own);
    }
    (void)snprintf(salt, sizeof salt, "\"%016" PRIx64 "%016" PRIx64 "\"", owner,
                   digest_of(owner, own));
    if (own.len == strlen(salt) && memcmp(own.data, salt, 1 + NUMBER_DIGITS) == 0) {
        memcpy(salt, own.data, own.len); /* the body already has a salt of this tenant */
    }
    return add_member(body, "cache_salt", salt);
}

/* SGLang's /vertex_generate ignores a salt at the top, and would take any that a client names. */
static enum gv_err add_salt_to_parameters(struct gv_buf *body, uint64_t owner)
{
    struct gv_slice own = gv_slice_text("{}");
    struct gv_buf parameters;
    (void)gv_splice_find_set(gv_buf_slice(body), "parameters", &own);
    gv_buf_init(&parameters, body->kind, SIZE_MAX / 2);
    enum gv_err err = gv_buf_append(&parameters, own);
    err = err == GV_OK ? gv_isolation_add_salt(&parameters, owner) : err;
    err = err == GV_OK ? gv_splice_add_last(body, "parameters", gv_buf_slice(&parameters)) : err;
    gv_buf_deinit(&parameters);
    return err;
}

enum gv_err gv_isolation_apply(struct gv_isolation isolation, struct gv_buf *body)
{
    enum gv_err err = GV_OK;
    if (isolation.salt_owner != 0) {
        err = gv_isolation_add_salt(body, isolation.salt_owner);
    }
    if (err == GV_OK && isolation.salt_owner != 0 && isolation.has_parameters) {
        err = add_salt_to_parameters(body, isolation.salt_owner);
    }
    return err == GV_OK && isolation.owner != 0 ? gv_scoped_ids_write(body, isolation.owner) : err;
}

void gv_isolation_cache_key(struct gv_slice salt, struct gv_slice own,
                            char key[GV_ISOLATION_KEY_BYTES])
{
    (void)snprintf(key, GV_ISOLATION_KEY_BYTES, "\"%016" PRIx64 "%016" PRIx64 "\"",
                   digest_of(4, salt), digest_of(digest_of(6, salt), own));
}
