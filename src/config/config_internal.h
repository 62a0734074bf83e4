/*
 * config_internal.h - the state of loading a configuration.
 *
 * Values are read from the defaults, the file, the environment and the flags, in this order. A
 * later source replaces the values of earlier ones; within one source the values of a list option
 * are collected. Error messages are collected too, so that the user sees all of them at once.
 * Private to config/.
 */
#ifndef GV_CONFIG_CONFIG_INTERNAL_H
#define GV_CONFIG_CONFIG_INTERNAL_H

#include "grapevine/base/buf.h"
#include "grapevine/config/config.h"
#include "grapevine/config/option.h"
#include "grapevine/config/reload.h"
#include "grapevine/config/text_file.h"
#include <stdio.h>

/* Limit of administration, in bytes: The configuration file. Beyond: It is refused. */
#define GV_CONFIG_FILE_BYTES_MAX (32 * 1024 * 1024)

/* Limit of administration: Errors that are reported in a configuration. Beyond: The rest of it is
 * not read. */
#define GV_CONFIG_ERRORS_MAX 1000

/* --print-config writes it instead of keys. It is refused as a key: a node that is started from
 * what was printed must not be open to everybody. */
#define GV_CONFIG_PLACEHOLDER "(given, not shown)"

enum gv_option_origin {
    GV_ORIGIN_DEFAULT = 0,
    GV_ORIGIN_FILE,
    GV_ORIGIN_ENVIRONMENT,
    GV_ORIGIN_FLAG
};

struct gv_loading {
    struct gv_config *config;                     /* borrowed; the result */
    char **environment;                           /* borrowed; may be NULL */
    struct gv_buf *out;                           /* borrowed; output for stdout */
    struct gv_buf *err;                           /* borrowed; errors and notices for stderr */
    enum gv_option_origin origins[GV_OPTION_MAX]; /* the source of each option's value */
    char *placeholders[GV_OPTION_MAX]; /* owned; where a key is GV_CONFIG_PLACEHOLDER, or NULL */
    bool is_bad;                       /* there was an error */
    bool compat_warns;                 /* --compat=warn was given */
    bool has_full_list;                /* there was an error about too many values */
    bool is_lenient;                   /* slips are read as they were meant, see lenient.h */
    bool is_in_watched_file;           /* the keys that are set now are from such a file */
    const char *lost_keys;           /* static; what was meant to give clients keys, and does not */
    const struct gv_config *renewed; /* borrowed: the one whose key files are read again, or NULL */
    uint32_t error_count;
    uint32_t limit_warning_count; /* of doubtful limits of tenants */
};

/** The place of the option in the table, and in the arrays above. */
static inline size_t gv_option_index(const struct gv_option *option)
{
    size_t count;
    return (size_t)(option - gv_option_table(&count));
}

/** Add an error message of one line. The configuration is invalid then. */
void gv_config_error(struct gv_loading *loading, const char *format, ...) GV_PRINTF(2, 3);

/** Has a list passed its limit, or are there too many errors? Whatever reads a list or a file stops
 * then, since a reload blocks the service thread for as long as it reads. */
bool gv_config_is_past_limit(const struct gv_loading *loading);

/** Does the option give keys to clients, and so close the node to others? */
static inline bool gv_option_guards_inference(const struct gv_option *option)
{
    return option != NULL && (option->offset == offsetof(struct gv_config, api_keys) ||
                              option->offset == offsetof(struct gv_config, tenant_api_keys));
}

/** Add a notice of one line. */
void gv_config_notice(struct gv_loading *loading, const char *format, ...) GV_PRINTF(2, 3);

/** Set every option to its default. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_config_set_defaults(struct gv_loading *loading);

/**
 * Parse `value` and set the option, or add to it when it is a list. `named` is the name of the
 * option in its source, for error messages: "--port", "GRAPEVINE_PORT" or "a.yaml:3:1: port".
 */
void gv_config_set(struct gv_loading *loading, const struct gv_option *option, const char *value,
                   enum gv_option_origin origin, const char *named);

/**
 * Reject a blank value for an option that restricts access, see gv_option_needs_value(). Returns
 * true when it did so. `named` as above.
 */
bool gv_config_reject_blank(struct gv_loading *loading, const struct gv_option *option,
                            const char *value, const char *named);

/**
 * Check a key for workers. Workers decide what a key may look like, so that only quotes and the
 * remains of templates are errors; other oddities are named in a notice. false: do not store it.
 */
bool gv_config_accept_secret(struct gv_loading *loading, const struct gv_option *option,
                             const char *value, const char *named);

/**
 * Warn of a usable key that looks like a slip, such as one with NAME= in front of it. It may be
 * meant, as a password, so it is taken. A NUL must follow the key.
 */
void gv_config_warn_of_key_form(struct gv_loading *loading, struct gv_slice key, const char *named);

/** Add an API key to a list, or report what is wrong with it. `named` as for gv_config_set(). */
void gv_config_add_key(struct gv_loading *loading, const struct gv_option *option,
                       const char *value, const char *named);

/** Add the keys of a file to the option that has the same field as `option`. */
void gv_config_read_keys(struct gv_loading *loading, const struct gv_option *option,
                         const char *path, enum gv_option_origin origin, const char *named);

/**
 * If `value` is GV_CONFIG_PLACEHOLDER, remember the place and return true. It is an error only when
 * no later source gives the key, which gv_config_check_placeholders() reports at the end.
 */
bool gv_config_take_placeholder(struct gv_loading *loading, const struct gv_option *option,
                                const char *value, const char *named);

/** The option gets a value from a later source. */
void gv_config_forget_placeholder(struct gv_loading *loading, const struct gv_option *option);

/** Report and free the placeholders that no key has replaced. */
void gv_config_check_placeholders(struct gv_loading *loading);

/** Add a value to a list. Values that are empty or have control characters are errors. */
void gv_config_add_text(struct gv_loading *loading, struct gv_config_list *list,
                        struct gv_slice text, const char *named);

/** Free the items of a list, and leave it empty. */
void gv_config_clear_list(struct gv_config_list *list);

/** Do the lists differ in an item, or in the order? */
bool gv_config_lists_differ(const struct gv_config_list *one, const struct gv_config_list *other);

/** Append a copy of `text` as it is. false: out of memory. */
bool gv_config_append(struct gv_config_list *list, struct gv_slice text);

/** Sort the keys of tenants by tenant; those of one tenant keep their order. */
void gv_config_sort_tenant_keys(struct gv_loading *loading);

/** Report keys that stand for more than one role: client, tenant, user, administrator. */
void gv_config_check_roles(struct gv_loading *loading);

/** Check one value of --otlp-headers, and add it. */
void gv_config_add_otlp_header(struct gv_loading *loading, const char *value, const char *named);

/** With --enable-trace, check the endpoint and make it a whole URL. */
void gv_config_check_trace(struct gv_loading *loading);

/** Clear a list when `origin` is a new source, so that its values replace those of earlier ones. */
void gv_config_begin_list(struct gv_loading *loading, const struct gv_option *option,
                          enum gv_option_origin origin);

/** Set a list back to empty; other options stay as they are. */
void gv_config_clear(struct gv_loading *loading, const struct gv_option *option);

/** Add one item to a list; commas and spaces do not separate it. */
void gv_config_add_item(struct gv_loading *loading, const struct gv_option *option,
                        const char *value, enum gv_option_origin origin, const char *named);

/** Read a YAML file. Errors are reported with file, line and column. true: it is blank. */
bool gv_config_read_file(struct gv_loading *loading, const char *path);

/** The value of a variable; NULL: it is not set. */
const char *gv_config_variable(char **environment, const char *name);

/** Warn of variables that are not read although their name is nearly that of an option. */
void gv_config_check_variables(struct gv_loading *loading, char **environment);

/** Validate the options of waiting, and derive `admission_off` and `tenant_terms`. */
void gv_config_check_terms(struct gv_loading *loading);

/** Validate --tenant-models, and derive `allowlists`. */
void gv_config_check_tenant_models(struct gv_loading *loading);

/** Validate the limits of tenants, and derive `limit_rules`. */
void gv_config_check_limit_rules(struct gv_loading *loading);

/** Validate the options that give aliases, splits and fallbacks. */
void gv_config_check_model_options(struct gv_loading *loading);

/** Validate the options of providers, and derive `providers`. */
void gv_config_check_providers(struct gv_loading *loading);

/** Validate the options of service discovery, and clear the selectors that have no effect. */
void gv_config_check_discovery(struct gv_loading *loading);

/** Check --pd-protocol and --model-pd-protocol. */
void gv_config_check_pd_protocols(struct gv_loading *loading);

/** Validate the configuration as a whole. Also derives enable_mesh and mesh_host. */
void gv_config_check(struct gv_loading *loading);

/** Append the text of -h: the essential options and the topics. Errors: those of the buffer. */
GV_MUST_USE enum gv_err gv_config_print_brief_help(struct gv_buf *out);

/** Append the text of --help, which has every option. Errors: those of the buffer. */
GV_MUST_USE enum gv_err gv_config_print_help(struct gv_buf *out);

/** Print the topic or the option of that name, in any letter case. false: it was not printed; for
 * an unknown name, an error lists the topics. */
bool gv_config_print_topic(struct gv_loading *loading, const char *name);

/** Append the text of docs/reference/options.md. */
void gv_config_print_markdown(struct gv_buf *out);

/** Append the effective configuration as YAML. */
void gv_config_print_yaml(const struct gv_loading *loading, struct gv_buf *out);

/** Append the value of an option that is not a list, in the form in which a user writes it. */
void gv_config_format(const struct gv_config *config, const struct gv_option *option,
                      struct gv_buf *out);

/** Append `text` as a YAML string in double quotes. */
void gv_config_quote(struct gv_buf *out, const char *text);

/* ---- compat.c: the command lines of other routers ---- */

enum gv_compat_kind {
    GV_COMPAT_NOTE = 0, /* nothing is lost: the flag is ignored with a notice */
    GV_COMPAT_ERROR,    /* the user relies on it */
    GV_COMPAT_SETTINGS  /* it stands for several settings */
};

/* Flags that are no options here. */
struct gv_compat {
    const char *names; /* without dashes, separated by spaces */
    enum gv_compat_kind kind;
    bool is_switch; /* takes no value */
    /* Of an option that we have removed, which is also a key of the file; otherwise NULL. */
    const char *variable;
    const char
        *harmless;    /* values that ask for what happens anyway, separated by spaces; or NULL */
    const char *text; /* why, or what to do instead; or settings: "dp-aware=true;threads=2" */
};

/** Find such a flag by its name without dashes; NULL: there is none. */
const struct gv_compat *gv_compat_find(struct gv_slice name);

/** Apply, note or refuse such a flag. `named` is how the user has given it. */
void gv_compat_take(struct gv_loading *loading, const struct gv_compat *compat, const char *named,
                    struct gv_slice value);

/** The same for the variables of options that were removed. */
void gv_compat_take_variables(struct gv_loading *loading, char **environment);

/** The option that another router calls `name`; NULL: there is none. */
const struct gv_option *gv_compat_option(struct gv_slice name);

/** Our word for a value that another router calls `value`, with a notice; NULL: it has no other. */
const char *gv_compat_translate(struct gv_loading *loading, const struct gv_option *option,
                                struct gv_slice value, const char *named);

/** If another router takes `number` for this option although it is out of our range, add a notice
 * and return the nearest value in the range. Otherwise return `number`. */
double gv_compat_clamp(struct gv_loading *loading, const struct gv_option *option, double number,
                       const char *named);

/** Make these settings, written as in struct gv_compat, where the user has not set the option. */
void gv_compat_apply(struct gv_loading *loading, const char *settings);

/** Is it a first argument that means "start", as in "smg launch --port 1"? */
bool gv_compat_is_start(const char *word);

/** Is it a first argument that would start engines, too, as in "smg serve"? */
bool gv_compat_starts_engines(const char *word);

/** Read a time as an option in seconds does: "30", "500ms", "5m". false: it is none. */
bool gv_config_read_seconds(const char *text, double *seconds);

/** Is `word`, the value of the option `flag`, "off"? Any other but "on" is an error. */
bool gv_config_is_off(struct gv_loading *loading, const char *flag, const char *word);

#endif
