/*
 * tenant.c - splits "NAME:KEY" and "NAME=RATE".
 */
#include "grapevine/config/tenant.h"
#include <stdlib.h>
#include <string.h>

const char *gv_tenant_split(const char *item, char mark, char name[GV_TENANT_NAME_MAX])
{
    size_t len = strspn(item, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    if (len == 0 || len >= GV_TENANT_NAME_MAX || item[len] != mark) {
        return NULL;
    }
    gv_slice_copy_text(gv_slice_of(item, len), name, GV_TENANT_NAME_MAX);
    return item + len + 1;
}

bool gv_tenant_key_parse(const char *item, char name[GV_TENANT_NAME_MAX], struct gv_slice *key)
{
    const char *text = gv_tenant_split(item, ':', name);
    *key = gv_slice_text(text == NULL ? "" : text);
    return key->len > 0;
}

bool gv_tenant_has_key(const struct gv_config *config, const char *name)
{
    char owner[GV_TENANT_NAME_MAX];
    struct gv_slice key;
    for (size_t i = 0; i < config->tenant_api_keys.count; i++) {
        if (gv_tenant_key_parse(config->tenant_api_keys.items[i], owner, &key) &&
            strcmp(owner, name) == 0) {
            return true;
        }
    }
    return false;
}

bool gv_tenant_number_parse(const char *text, double most, double *number)
{
    if (*text < '0' || *text > '9') {
        return false; /* strtod() would accept spaces, signs and "inf" */
    }
    char *end;
    *number = strtod(text, &end);
    return *end == '\0' && *number > 0 && *number <= most;
}

bool gv_tenant_limit_parse(const char *item, char name[GV_TENANT_NAME_MAX], double *per_second)
{
    const char *text = gv_tenant_split(item, '=', name);
    return text != NULL && gv_tenant_number_parse(text, GV_TENANT_RATE_MAX, per_second);
}
