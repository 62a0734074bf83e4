/*
 * provider_dialect.h - how one provider differs from the APIs that engines speak.
 *
 * Most of that follows from its "kind", such as "openai", by the table in
 * src/api/provider/provider_rules.c. The operator's options add to the table, and win over it.
 * Pure; a dialect does not change once the configuration is loaded.
 */
#ifndef GV_API_PROVIDER_DIALECT_H
#define GV_API_PROVIDER_DIALECT_H

#include "grapevine/api/public_api.h"

/* Limit of models: Fields of one provider that an operator drops or renames. Beyond: The
 * configuration is refused. */
#define GV_PROVIDER_EDITS_MAX 32
/* Limit of models, in bytes with NUL: Such a field, its new name, or the base path of one API.
 * Beyond: The configuration is refused. */
#define GV_PROVIDER_FIELD_MAX 128

#define GV_PROVIDER_KIND_OTHER "other" /* no rule of the table is for this kind alone */

struct gv_provider_edit {
    char field[GV_PROVIDER_FIELD_MAX]; /* such as "top_k" or "messages[].reasoning" */
    char name[GV_PROVIDER_FIELD_MAX];  /* its new name; "": it is dropped */
    uint32_t apis;                     /* the bits of enum gv_public_api in which that happens */
};

/* All zero for a paid API of which nothing is known. */
struct gv_provider_dialect {
    const char *kind; /* static; NULL: the name of each model decides */
    bool is_peer;     /* it is another Grapevine cluster, to which the table does not apply */
    /* The base paths of the two APIs, if the operator has given them; else "". */
    char openai_path[GV_PROVIDER_FIELD_MAX];
    char anthropic_path[GV_PROVIDER_FIELD_MAX];
    uint32_t edit_count;
    struct gv_provider_edit edits[GV_PROVIDER_EDITS_MAX];
};

/** The kind that `word` names, or that of a provider at `host`. NULL: there is none. */
const char *gv_provider_kind_find(const char *word);
const char *gv_provider_kind_of_host(const char *host);

/** The kind whose rules hold for the provider's `model`. */
const char *gv_provider_kind_of_model(const struct gv_provider_dialect *dialect, const char *model);

/** Append the names of all kinds, for a message. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_provider_kinds_append(struct gv_buf *out);

/** Can an operator drop `field`, or give it `name` if that is not empty? */
bool gv_provider_edit_is_valid(const char *field, const char *name);

/** Append the path at which the provider serves `path` of `api`. `prefix` is the path of its base
 * URL. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_provider_dialect_append_path(const struct gv_provider_dialect *dialect,
                                                        enum gv_public_api api, const char *prefix,
                                                        struct gv_slice path, struct gv_buf *out);

/** Is `model` known to reject the history in `body`, which has no signed reasoning? */
bool gv_provider_dialect_rejects(const struct gv_provider_dialect *dialect, const char *model,
                                 struct gv_slice body);

#endif
