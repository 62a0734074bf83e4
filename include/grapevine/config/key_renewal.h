/*
 * key_renewal.h - gives a running configuration the present content of its key files.
 *
 * A key that is deleted must stop working, whatever else has happened to the node's files. So the
 * key files are read on their own, without the configuration file, whose other edits may be
 * unfinished or need a restart. This covers the keys of clients, tenants, operators, workers and
 * providers.
 *
 * The result is a *renewal*: a configuration that owns its keys, and borrows all other values from
 * the one that it was made from. If an option's files have an error, it lacks the keys that were
 * deleted there, and has no new ones. A file that cannot be read changes nothing, as with a
 * certificate.
 */
#ifndef GV_CONFIG_KEY_RENEWAL_H
#define GV_CONFIG_KEY_RENEWAL_H

#include "grapevine/base/buf.h"
#include "grapevine/config/config.h"

struct gv_key_renewal {
    struct gv_providers *providers; /* owned: those of the renewal; NULL: it borrows them too */
};

/** A number that changes whenever one of the key files does. 0: there are none. */
uint64_t gv_key_files_stamp(const struct gv_config *config);

/** Do both configurations take their keys from the same files? */
bool gv_key_files_are_same(const struct gv_config *one, const struct gv_config *other);

/**
 * Make `next` from `old` and its key files. Errors in these are appended to `messages`, as by
 * gv_config_load_into(). `wanted` may be NULL; otherwise keys of callers that it lacks are left
 * out, and none are added. Returns false if memory has run out. In any case, call
 * gv_key_renewal_deinit().
 */
[[nodiscard]] bool gv_key_renewal_init(struct gv_key_renewal *renewal, const struct gv_config *old,
                                       const struct gv_config *wanted, char **environment,
                                       struct gv_config *next, struct gv_buf *messages);

/** As gv_config_drop_tenants(), for a renewal. */
void gv_key_renewal_drop_tenants(struct gv_config *next);

/** Free what `next` owns. */
void gv_key_renewal_deinit(struct gv_key_renewal *renewal, struct gv_config *next);

#endif
