/*
 * vinectl.h - the interface of a command: the parsed command line and the exit code.
 */
#ifndef GV_VINECTL_H
#define GV_VINECTL_H

#include "grapevine/report/report.h"

#include <stdint.h>

/* Exit codes; scripts rely on them. */
enum outcome {
    OUTCOME_OK = 0,          /* healthy, or done */
    OUTCOME_DEGRADED = 1,    /* something is not as it should be */
    OUTCOME_USAGE = 2,       /* the command line is wrong */
    OUTCOME_UNREACHABLE = 3, /* the node asked did not answer */
    OUTCOME_PARTIAL = 4,     /* some nodes were not reached */
    OUTCOME_REFUSED = 5,     /* the key was not accepted */
    OUTCOME_TIMEOUT = 124    /* wait: the state was not reached in time; the code of timeout(1) */
};

/* Limit of administration: Filters of one vinectl command. Beyond: The command is refused. */
#define SELECTION_FILTERS_MAX 16

/* See selection.h. */
struct selection {
    const char *filters[SELECTION_FILTERS_MAX]; /* borrowed: TEXT, COLUMN=TEXT or COLUMN!=TEXT */
    size_t filter_count;
    const char *sort; /* borrowed: COLUMN, COLUMN:asc or COLUMN:desc; NULL: as they come */
    size_t limit;     /* of rows; 0: none is given */
};

struct context {
    const char *endpoint;    /* borrowed: "http://127.0.0.1:30000" */
    char *api_key;           /* owned; NULL: none */
    const char *ca;          /* --cacert; NULL: the system's certificate authorities */
    const char *cert;        /* --cert, the client certificate; NULL: none */
    const char *key;         /* --key of --cert */
    const char *tls_name;    /* --tls-name, to verify in certificates; NULL: the hosts of URLs */
    uint64_t timeout_ms;     /* for each round of requests */
    uint64_t interval_ms;    /* between the runs of --watch */
    bool watch;              /* --watch */
    bool json;               /* -o json */
    bool wide;               /* -o wide: more columns */
    bool deep;               /* --deep */
    bool force;              /* --force of models */
    bool revoke;             /* --revoke of models */
    const char *after;       /* --after of models fallback; NULL: none */
    bool no_wait;            /* --no-wait of workers */
    bool gone;               /* --gone of nodes forget */
    bool all_nodes;          /* --all-nodes of reload, config and workers */
    bool one_node;           /* --one-node of explain: only the endpoint's node */
    bool headers;            /* tables begin with the names of their columns */
    const char *keyring;     /* --mesh-keyring of keys install; NULL: none */
    const char *path;        /* --request-path of explain, or NULL */
    const char *routing_key; /* --routing-key of explain; NULL: none */
    const char *target;      /* --target-worker of explain; NULL: none */
    const char *priority;    /* --priority of explain; NULL: none */
    const char *slo_ttft_ms; /* --slo-ttft-ms of explain; NULL: none */
    const char *dp_rank;     /* --dp-rank of explain; NULL: none */
    const char *tenant;      /* --tenant of explain; NULL: none */
    const char *until;       /* --for of wait: "converged" or "ready" */
    uint64_t node_count;     /* --nodes of wait: at least so many are alive */
    bool quiet;              /* no messages on stderr about nodes that do not answer */
    int arg_count;           /* arguments behind the name of the command */
    char **args;             /* borrowed */

    char **node_options; /* borrowed: what follows "--" behind demo */
    size_t node_option_count;

    struct selection selection;
    void (*on_wait)(uint64_t waited_ms); /* see struct fetch_options */
};

typedef enum outcome (*command_fn)(const struct context *context);

enum outcome status_command(const struct context *context);
enum outcome doctor_command(const struct context *context);
enum outcome top_command(const struct context *context);
enum outcome events_command(const struct context *context);
enum outcome nodes_command(const struct context *context);
enum outcome forget_command(const struct context *context);
enum outcome workers_command(const struct context *context);
enum outcome tree_command(const struct context *context);
enum outcome explain_command(const struct context *context);
enum outcome diff_command(const struct context *context);
enum outcome gossip_command(const struct context *context);
enum outcome reachability_command(const struct context *context);
enum outcome wait_command(const struct context *context);
enum outcome keys_command(const struct context *context);
enum outcome models_command(const struct context *context);
enum outcome settings_command(const struct context *context);
enum outcome config_command(const struct context *context);
enum outcome tenants_command(const struct context *context);
enum outcome cache_command(const struct context *context);
enum outcome sessions_command(const struct context *context);
enum outcome demo_command(const struct context *context);
enum outcome reload_command(const struct context *context);

/* Owns what a command decodes and composes. It is cleared between the runs of --watch, and a
 * command that polls clears it between its rounds. */
extern struct gv_report_memory *const scratch;

/** Free all in `scratch`. If memory has run out, the program ends with an error, since what it has
 * printed may lack rows. */
void scratch_clear(void);

/** The struct of a record for `json`, which may be NULL or freed afterwards. */
#define DECODE(record, json) GV_REPORT_DECODE(scratch, record, json)

/** Print `json` to stdout and free it: indented, unless the next one was called for --watch. */
void print_json(json_t *json);
void print_json_in_one_line(void);

/** The first key of a file, which may be the one that the router reads. Owned by the caller. NULL:
 * a message was printed. */
char *read_key(const char *path);

/** Zeroed memory, to be freed with free(). Never NULL: without memory the program ends. */
void *new_array(size_t count, size_t size);

void pause_ms(unsigned ms);

#endif
