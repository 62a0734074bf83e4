/*
 * config.h - the validated configuration of a node, from flags, environment and file.
 *
 * gv_config_load() fills the struct once; a reload makes another one. Afterwards it is read-only
 * and any thread may read it. The rows in options/ declare its members, each with its flag, type,
 * default and range.
 */
#ifndef GV_CONFIG_CONFIG_H
#define GV_CONFIG_CONFIG_H

#include "grapevine/base/err.h"
#include "grapevine/base/log.h"
#include <stddef.h>
#include <stdint.h>

#define GV_CONFIG_NAMESPACE_BYTES 64 /* of a Kubernetes namespace, with its NUL */

/* Limit of administration: Items of an option that is a list, such as --tenant-weight,
 * --tenant-rate-limit or --tenant-token-limit. Keys have their own limit. Beyond: The configuration
 * is refused. */
#define GV_CONFIG_LIST_MAX 16384
#define GV_OPTION_MAX      256 /* rows of the option table */

struct gv_config_list {
    char **items; /* owned */
    size_t count;
};

struct gv_config_prefill {
    char *url;              /* owned */
    int32_t bootstrap_port; /* -1: none */
};

struct gv_limit_rule;
struct gv_providers;
struct gv_tenant_allowlist;
struct gv_tenant_terms;

/* The member for each enum gv_option_type. Texts and lists are owned; an absent text is "". */
#define GV_CONFIG_AS_SWITCH(member)   uint32_t member;
#define GV_CONFIG_AS_TEXT(member)     char *member;
#define GV_CONFIG_AS_LIST(member)     struct gv_config_list member;
#define GV_CONFIG_AS_KEYS(member)     struct gv_config_list member;
#define GV_CONFIG_AS_PREFILLS(member) struct gv_config_prefill *member;
#define GV_CONFIG_AS_PORT(member)     uint16_t member;
#define GV_CONFIG_AS_COUNT(member)    uint32_t member;
#define GV_CONFIG_AS_LIMIT(member)    uint32_t member;
#define GV_CONFIG_AS_SIZE(member)     uint64_t member;
#define GV_CONFIG_AS_SIZE32(member)   uint32_t member;
#define GV_CONFIG_AS_SECONDS(member)  uint64_t member;
#define GV_CONFIG_AS_MILLIS(member)   uint64_t member;
#define GV_CONFIG_AS_REAL(member)     double member;
#define GV_CONFIG_AS_LEVEL(member)    enum gv_log_level member;
#define GV_CONFIG_AS_KEY_FILE(member) /* it fills the member of another option */

/* The values of --admin-access. */
enum gv_admin_access {
    GV_ADMIN_ACCESS_LOCAL = 0,
    GV_ADMIN_ACCESS_OPERATORS,
    GV_ADMIN_ACCESS_CLIENTS
};

/* The options whose key files a node watches; see key_renewal.h. */
#define GV_WATCHED_OPTION_COUNT 5

/* Where the keys of such an option are from. The lists are owned, and empty without `files`. */
struct gv_key_sources {
    struct gv_config_list files; /* regular files, which can be read again */
    struct gv_config_list read;  /* the keys of these, each behind its file's index and a blank */
    struct gv_config_list given; /* the keys from all other places */
};

struct gv_config {
#define OPTION(flag, type, group, member, ...) GV_CONFIG_AS_##type(member)
#include "grapevine/config/options/all.def"
#undef OPTION
    /* The other members are derived from the options while they are loaded. */
    size_t prefill_count;
    struct gv_providers *providers;    /* owned; NULL: there are none */
    uint64_t limit_file_hash;          /* of the content of `limit_file` */
    struct gv_limit_rule *limit_rules; /* owned; sorted by tenant */
    size_t limit_rule_count;
    struct gv_tenant_terms *tenant_terms; /* owned; weights, classes and waits, sorted by tenant */
    size_t tenant_terms_count;
    struct gv_tenant_allowlist *allowlists; /* owned; see tenant_models.h */
    size_t allowlist_count;
    uint32_t header_policy_strict;
    enum gv_admin_access admin_access_mode;
    /* Keys of clients, tenants or operators are configured. It stays true if all are revoked. */
    bool has_api_keys;
    struct gv_key_sources key_sources[GV_WATCHED_OPTION_COUNT];
    uint32_t admission_off;
    bool rank_routing_off;
    uint32_t hold_tool_calls_off;
    char *config_file; /* "": none */
    /* where each value is from, by the index of its option; see gv_option_source() */
    uint8_t origins[GV_OPTION_MAX];
};

enum gv_config_outcome {
    GV_CONFIG_RUN = 0, /* start the node */
    GV_CONFIG_TEST,    /* --config-test: the values are good; test the files that they name */
    GV_CONFIG_DONE,    /* --help, --version and the like were handled: exit with 0 */
    GV_CONFIG_BAD      /* an error was printed to stderr: exit with 2 */
};

/**
 * Load the configuration. Flags take precedence over the environment (GRAPEVINE_<FLAG>), the
 * environment over the file, the file over the defaults. Help and errors are printed here.
 * `config` is valid after GV_CONFIG_RUN and GV_CONFIG_TEST, and the caller must then call
 * gv_config_deinit().
 */
enum gv_config_outcome gv_config_load(int argc, char **argv, char **environment,
                                      struct gv_config *config);

/** Free all strings and lists of `config`. */
void gv_config_deinit(struct gv_config *config);

/** The protocol of the pairs whose base model is `model`: that of --model-pd-protocol, or else
 * --pd-protocol. The text is static. NULL: it follows the engines (engines/pd_protocol.h). */
const char *gv_config_pd_protocol(const struct gv_config *config, struct gv_slice model);

/** Does any model have this protocol for its pairs? */
bool gv_config_has_pd_protocol(const struct gv_config *config, const char *protocol);

/** The key for the admin routes of a worker's engine; NULL: the worker's usual key has to do.
 * `is_added`: the worker was added over the API. */
const char *gv_config_worker_admin_key(const struct gv_config *config, bool is_added);

/** The key for workers that were registered without one: --worker-api-key, or else the --api-key if
 * there is exactly one, as in SMG. "": none. Borrowed. */
const char *gv_config_worker_key(const struct gv_config *config);

/** Do workers that were added over the API get that key too? */
bool gv_config_added_workers_get_key(const struct gv_config *config);

/** Are workers looked for in Kubernetes? */
bool gv_config_selects_workers(const struct gv_config *config);

/** Are other nodes looked for, by --seeds or --router-selector? */
bool gv_config_has_seeds(const struct gv_config *config);

/** May the node choose among the data-parallel ranks of a worker? With --dp-aware none has any. */
static inline bool gv_config_routes_to_ranks(const struct gv_config *config)
{
    return !config->rank_routing_off && !config->dp_aware;
}

#endif
