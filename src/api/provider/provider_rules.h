/*
 * provider_rules.h - the rows of the table in provider_rules.c, which says how providers differ.
 * Private to provider/. Pure.
 */
#ifndef GV_API_PROVIDER_RULES_H
#define GV_API_PROVIDER_RULES_H

#include "grapevine/api/provider_dialect.h"
#include "grapevine/api/provider_error.h"

/* A "field" is a path as in field_path.h. The beginning of a model's name may end with a digit
 * and '+', which stands for that generation and all later ones: "gpt-5+" also covers "gpt-10". */
enum gv_provider_rule_type {
    GV_PROVIDER_RULE_HOST = 0, /* a provider at or below the host `subject` is of this kind */
    GV_PROVIDER_RULE_MODEL,    /* elsewhere, a model whose name begins with `subject` is */
    GV_PROVIDER_RULE_PATH,     /* the base path is replaced by `value`, from `subject` on */
    GV_PROVIDER_RULE_RENAME,   /* the field `subject` gets the name `value` */
    GV_PROVIDER_RULE_DROP,     /* the field `subject` is left out, and the response names it */
    GV_PROVIDER_RULE_SALT,     /* the field `subject` separates caches, in place of "cache_salt" */
    /* The models whose names begin with `value` reject a history that has the field `subject` and
     * no signed reasoning. */
    GV_PROVIDER_RULE_REJECTS,
    /* An error means `error` if its member `subject` begins with `value`; without a subject, if any
     * of its usual members contains it. Gateways pass errors on, so this holds for all kinds. */
    GV_PROVIDER_RULE_ERROR
};

struct gv_provider_rule {
    const char *kind; /* NULL: the rule is for every provider */
    const char *subject;
    const char *value;
    const char *source;
    enum gv_provider_rule_type type;
    uint32_t apis;   /* PATH, RENAME, DROP and SALT: bits of enum gv_public_api */
    uint16_t status; /* ERROR: the status that it comes with, or stands for in an answer of 200 */
    enum gv_provider_error error;
};

/** The next rule of `type` behind `previous`, or the first for NULL. NULL: there is no more. */
const struct gv_provider_rule *gv_provider_rules_next(const struct gv_provider_rule *previous,
                                                      enum gv_provider_rule_type type);

/** Does `rule` hold for the provider's `model`? */
bool gv_provider_rule_holds(const struct gv_provider_rule *rule,
                            const struct gv_provider_dialect *dialect, const char *model);

#endif
