/*
 * option.h - the table of all options.
 *
 * Parsing, --help, the names in environment and file, --print-config and docs/reference/options.md
 * are all derived from this table. Its rows are in options/, and options/all.def says how to add
 * one.
 *
 *     flag:         --mesh-port 39527
 *     environment:  GRAPEVINE_MESH_PORT=39527
 *     file:         mesh_port: 39527
 */
#ifndef GV_CONFIG_OPTION_H
#define GV_CONFIG_OPTION_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"
#include "grapevine/config/config.h"

enum gv_option_type {
    GV_OPTION_SWITCH = 0, /* uint32_t 0 or 1 */
    GV_OPTION_TEXT,       /* char *; the range limits its length in bytes */
    GV_OPTION_LIST,       /* struct gv_config_list; values separated by commas or spaces */
    GV_OPTION_KEYS,       /* struct gv_config_list of secrets; one value per occurrence */
    GV_OPTION_PREFILLS,   /* struct gv_config_prefill; "URL [port|none]" per occurrence */
    GV_OPTION_PORT,       /* uint16_t */
    GV_OPTION_COUNT,      /* uint32_t */
    GV_OPTION_LIMIT,      /* uint32_t; -1 and 0 mean no limit and are stored as 0 */
    GV_OPTION_SIZE,       /* uint64_t bytes; units are allowed: "64MiB" */
    GV_OPTION_SIZE32,     /* uint32_t bytes; units are allowed: "64KiB" */
    GV_OPTION_SECONDS,    /* uint64_t milliseconds; written in seconds or with a unit: "500ms" */
    GV_OPTION_MILLIS,     /* uint64_t milliseconds */
    GV_OPTION_REAL,       /* double */
    GV_OPTION_LEVEL,      /* enum gv_log_level */
    GV_OPTION_KEY_FILE    /* a file with one key per line, for the option with the same `offset` */
};

enum gv_option_group {
    GV_OPTION_SERVING = 0,
    GV_OPTION_WORKERS,
    GV_OPTION_ACCESS,
    GV_OPTION_TIMEOUTS,
    GV_OPTION_LIMITS,
    GV_OPTION_DISCOVERY,
    GV_OPTION_TLS,
    GV_OPTION_ROUTING,
    GV_OPTION_WAITING,
    GV_OPTION_PROVIDERS,
    GV_OPTION_RETRYING,
    GV_OPTION_PAIRS,
    GV_OPTION_PROBES,
    GV_OPTION_ENDING,
    GV_OPTION_MESH,
    GV_OPTION_MONITORING,
    GV_OPTION_GROUP_COUNT
};

/* What a node has to do when an option has changed. */
enum gv_reload_part {
    GV_RELOAD_RESTART = 0, /* nothing less helps */
    GV_RELOAD_VALUE, /* nothing: all its readers get it from gv_proxy_shared.config each time */
    GV_RELOAD_KEYS,
    GV_RELOAD_WORKER_KEY,
    GV_RELOAD_WORKERS,
    GV_RELOAD_POLICIES,
    GV_RELOAD_ADMISSION,
    GV_RELOAD_RATE_LIMIT,
    GV_RELOAD_NAMES,
    GV_RELOAD_ACCESS_LOG,
    GV_RELOAD_PART_COUNT
};

enum gv_option_scope {
    GV_SCOPE_CLUSTER = 0, /* the same on all nodes, or clients are treated differently */
    GV_SCOPE_PRESENCE,    /* a path: it may differ, but all nodes should have one, or none */
    GV_SCOPE_WORKERS,     /* lists workers: it differs while a change is tried or rolled out */
    GV_SCOPE_NODE,        /* names the node, or fits it to its host */
    GV_SCOPE_COUNT
};

struct gv_option {
    const char *name;    /* "mesh-port": the flag without its dashes */
    const char *aliases; /* other flags with the same meaning, separated by spaces; NULL: none */
    enum gv_option_type type;
    enum gv_option_group group;
    bool is_secret;           /* never printed */
    bool is_guard;            /* restricts access without being secret: client CAs */
    bool is_word;             /* one of a few words; letter case is ignored */
    bool has_off;             /* TEXT: it may be "off", in any spelling of base/switch.h */
    const char *on_text;      /* TEXT: what "on" means in any spelling; NULL: it is no value */
    size_t offset;            /* of its field in struct gv_config */
    const char *default_text; /* the default, written as a user would; "": none */
    double least, most;       /* the range, inclusive, in the unit of the option */
    const char *help;         /* a few whole sentences, for --help and docs/reference/options.md */
    const char *brief; /* half a line for -h, which shows the essential options; NULL: none */
    enum gv_reload_part reload;
    enum gv_option_scope scope; /* whether `vinectl diff` lets nodes differ */
    bool has_paths;             /* TEXT, LIST: it names files; see src/config/file_path.h */
    bool is_ordered;            /* LIST: the order of its items has a meaning */
    bool is_policy;             /* TEXT: the name of a routing policy */
    bool zero_means_most;       /* SECONDS: 0 is replaced by `most` */
    const char *foreign_names;  /* as `aliases`, but of other routers and not shown in --help */
    /* LIST: an item with one of these characters was probably meant as several, and gets a warning.
     * NULL for lists that refuse such items, or that hold paths of files. */
    const char *suspect_separators;
    /* LIST of NAME=VALUE: in a flag or variable, these end a value only if NAME= follows. */
    const char *inner_separators;
};

#define GV_OPTION_NAME_BYTES 64

/** The table. */
const struct gv_option *gv_option_table(size_t *count);

/** Find an option by its name, an alias, or the name that another router has for it; '_' and '-'
 * are equal. NULL: there is none. */
const struct gv_option *gv_option_find(struct gv_slice name);

/** Is `name` the flag `flag` of so many bytes? '_' and '-' are equal. */
bool gv_option_is_name(struct gv_slice name, const char *flag, size_t flag_len);

/** Read the next of several words at `*at` and advance `*at` behind it. false: there is none. */
bool gv_option_next_word(const char **at, struct gv_slice *word);

/**
 * Is an empty value an error? It is for options that restrict access: an unset template variable
 * would otherwise disable the protection silently.
 */
bool gv_option_needs_value(const struct gv_option *option);

/** The Damerau-Levenshtein distance of two names: how many characters must be inserted, deleted,
 * replaced or swapped with their neighbour to make one of the other. */
size_t gv_option_distance(struct gv_slice a, const char *b);

/** The name most similar to `name`, for "did you mean"; NULL: none is similar. Static storage. */
const char *gv_option_nearest(struct gv_slice name);

/** "GRAPEVINE_MESH_PORT" for "mesh-port". */
void gv_option_variable(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES]);

/** "mesh_port" for "mesh-port". */
void gv_option_key(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES]);

/** The range as text, "1..65535" for example; "": every value is allowed. */
void gv_option_range(const struct gv_option *option, char text[GV_OPTION_NAME_BYTES]);

#endif
