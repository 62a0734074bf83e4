/*
 * tenant.c - splits "NAME:KEY" and "NAME=RATE".
 */
#include "grapevine/config/tenant.h"

#include "config/config_internal.h"
#include "grapevine/base/mem.h"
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
    char key_name[GV_TENANT_NAME_MAX];
    const char *text = gv_tenant_split(item, '@', name);
    if (text == NULL) {
        text = gv_tenant_split(item, ':', name);
    } else {
        text = gv_tenant_split(text, ':', key_name);
        text = text != NULL && strlen(key_name) < GV_API_KEY_NAME_MAX ? text : NULL;
    }
    *key = gv_slice_text(text == NULL ? "" : text);
    return key->len > 0;
}

struct gv_slice gv_tenant_key_name(const char *item)
{
    const char *mark = item + strcspn(item, "@:");
    return *mark == '@' ? gv_slice_of(mark + 1, strcspn(mark + 1, ":")) : gv_slice_text("");
}

/* Each is the name of a tenant, or an item that begins with one. */
static int compare_tenants(const char *left, const char *right)
{
    size_t left_len = strcspn(left, "@:");
    size_t right_len = strcspn(right, "@:");
    int order = memcmp(left, right, left_len < right_len ? left_len : right_len);
    return order != 0 ? order : (left_len > right_len) - (left_len < right_len);
}

struct placed_key {
    char *item;
    size_t place;
};

static int by_tenant_and_place(const void *a, const void *b)
{
    const struct placed_key *left = a, *right = b;
    int order = compare_tenants(left->item, right->item);
    return order != 0 ? order : (left->place > right->place) - (left->place < right->place);
}

void gv_config_sort_tenant_keys(struct gv_loading *loading)
{
    struct gv_config_list *list = &loading->config->tenant_api_keys;
    if (list->count < 2) {
        return;
    }
    struct placed_key *keys = gv_mem_new(GV_MEM_GENERAL, list->count * sizeof *keys);
    if (keys == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    for (size_t i = 0; i < list->count; i++) {
        keys[i] = (struct placed_key){.item = list->items[i], .place = i};
    }
    qsort(keys, list->count, sizeof *keys, by_tenant_and_place);
    for (size_t i = 0; i < list->count; i++) {
        list->items[i] = keys[i].item;
    }
    gv_mem_free(GV_MEM_GENERAL, keys);
}

static int by_tenant(const void *name, const void *item)
{
    return compare_tenants(name, *(char *const *)item);
}

bool gv_tenant_has_key(const struct gv_config *config, const char *name)
{
    const struct gv_config_list *keys = &config->tenant_api_keys;
    return keys->count > 0 &&
           bsearch(name, keys->items, keys->count, sizeof *keys->items, by_tenant) != NULL;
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
