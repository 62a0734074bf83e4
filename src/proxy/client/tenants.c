/* tenants.c - see tenants.h. */
#include "grapevine/proxy/tenants.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/config/tenant.h"
#include "grapevine/crypto/token.h"

#include <stdio.h>
#include <string.h>

struct entry {
    struct gv_token_hash hash;
    struct gv_api_key key;
};

struct gv_tenants {
    struct gv_tenant *tenants; /* owned */
    size_t tenant_count;
    /* Owned: a hash table with linear probing, at most half full. A slot has 1 + an index in
     * `entries`, or 0 if it is free. */
    uint32_t *slots;
    size_t slot_mask; /* the number of slots, which is a power of two, minus 1 */
    uint32_t count;
    struct entry entries[];
};

uint32_t gv_tenants_limits(const struct gv_config *config,
                           char names[GV_TENANT_LIMITS_MAX][GV_TENANT_NAME_MAX],
                           struct gv_rate_limit limits[GV_TENANT_LIMITS_MAX])
{
    const struct gv_config_list *list = &config->tenant_rate_limits;
    if (!gv_limit_rules_use_rate_limiter(config)) {
        return 0;
    }
    uint32_t count = 0;
    /* The item with the default limit names no tenant and is skipped; limit_rules.h applies it. */
    for (size_t i = 0; i < list->count; i++) {
        if (gv_tenant_limit_parse(list->items[i], names[count], &limits[count].per_second)) {
            limits[count].tenant = names[count];
            count += 1;
        }
    }
    return count;
}

/* The slot that has this hash, or else the free one where it belongs. */
static uint32_t *slot_of(const struct gv_tenants *tenants, const struct gv_token_hash *hash)
{
    size_t at;
    memcpy(&at, hash->bytes, sizeof at);
    for (;; at++) {
        uint32_t *slot = &tenants->slots[at & tenants->slot_mask];
        if (*slot == 0 || gv_token_hash_equal(hash, &tenants->entries[*slot - 1].hash)) {
            return slot;
        }
    }
}

/* A key that is given twice keeps its first name. */
static void add_key(struct gv_tenants *tenants, struct gv_slice key, struct gv_slice name,
                    const struct gv_tenant *tenant)
{
    struct entry entry = {.hash = gv_token_hash(key), .key = {.tenant = tenant, .name = "(short)"}};
    const uint8_t *bytes = entry.hash.bytes;
    if (name.len > 0) {
        (void)gv_slice_copy_text(name, entry.key.name, sizeof entry.key.name);
    } else if (key.len >= GV_API_KEY_DIGEST_BYTES_MIN) {
        (void)snprintf(entry.key.name, sizeof entry.key.name, "%02x%02x%02x%02x%02x%02x", bytes[0],
                       bytes[1], bytes[2], bytes[3], bytes[4], bytes[5]);
    }
    uint32_t *slot = slot_of(tenants, &entry.hash);
    if (*slot == 0) {
        tenants->entries[tenants->count++] = entry;
        *slot = tenants->count;
    }
}

/* The keys of a tenant are adjacent in the configuration, so a new name begins a new tenant. */
static void add_tenant_key(struct gv_tenants *tenants, const char *item,
                           struct gv_rate_limiter *rate_limiter)
{
    struct gv_tenant *next = &tenants->tenants[tenants->tenant_count];
    struct gv_slice key;
    bool is_key = gv_tenant_key_parse(item, next->name, &key);
    GV_ASSERT(is_key);
    if (tenants->tenant_count == 0 || !gv_slice_is(gv_slice_text(next[-1].name), next->name)) {
        next->rate_limiter = rate_limiter;
        next->limit_index = rate_limiter == NULL ? GV_RATE_LIMITER_NONE
                                                 : gv_rate_limiter_find(rate_limiter, next->name);
        tenants->tenant_count += 1;
    }
    add_key(tenants, key, gv_tenant_key_name(item), &tenants->tenants[tenants->tenant_count - 1]);
}

enum gv_err gv_tenants_new(const struct gv_config *config, struct gv_rate_limiter *rate_limiter,
                           struct gv_tenants **tenants)
{
    const struct gv_config_list *keys = &config->tenant_api_keys;
    size_t count = keys->count + config->api_keys.count;
    size_t slot_count = 1;
    while (slot_count < 2 * count) {
        slot_count *= 2;
    }
    struct gv_tenants *made =
        gv_mem_new(GV_MEM_GENERAL, sizeof *made + count * sizeof made->entries[0]);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->slot_mask = slot_count - 1;
    made->slots = gv_mem_new(GV_MEM_GENERAL, slot_count * sizeof *made->slots);
    made->tenants = gv_mem_new(GV_MEM_GENERAL, (keys->count + 1) * sizeof *made->tenants);
    if (made->slots == NULL || made->tenants == NULL) {
        gv_tenants_free(made);
        return GV_ENOMEM;
    }
    for (size_t i = 0; i < keys->count; i++) {
        add_tenant_key(made, keys->items[i], rate_limiter);
    }
    for (size_t i = 0; i < config->api_keys.count; i++) {
        add_key(made, gv_slice_text(config->api_keys.items[i]), gv_slice_text(""), NULL);
    }
    *tenants = made;
    return GV_OK;
}

void gv_tenants_free(struct gv_tenants *tenants)
{
    if (tenants != NULL) {
        gv_mem_free(GV_MEM_GENERAL, tenants->slots);
        gv_mem_free(GV_MEM_GENERAL, tenants->tenants);
    }
    gv_mem_free(GV_MEM_GENERAL, tenants);
}

const struct gv_api_key *gv_tenants_find_key(const struct gv_tenants *tenants, struct gv_slice key)
{
    if (tenants == NULL) {
        return NULL;
    }
    struct gv_token_hash given = gv_token_hash(key);
    uint32_t found = *slot_of(tenants, &given);
    return found == 0 ? NULL : &tenants->entries[found - 1].key;
}
