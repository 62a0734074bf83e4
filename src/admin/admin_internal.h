/*
 * admin_internal.h - what the files of admin/ share: a request, its response, and the handlers.
 *
 * A handler reads the request and fills the response at once. A handler that needs answers of
 * workers returns a fan-out instead (fan_out.h), which fills the response when it is done.
 * Everything runs on the service thread.
 *
 * JSON is read and written with jansson, here and nowhere on the data path: bodies are small and
 * rare, and the handlers need a tree that they can build, merge and change. The bodies of routed
 * requests are searched by simdjson in http/, which is fast but cannot write.
 */
#ifndef GV_ADMIN_ADMIN_INTERNAL_H
#define GV_ADMIN_ADMIN_INTERNAL_H

#include "grapevine/admin/server.h"
#include "grapevine/base/buf.h"
#include "grapevine/http/form.h"
#include "grapevine/proxy/access/principal.h"
#include "grapevine/report/report.h"

#include <jansson.h>

/* Limit of administration, in bytes: A response of the admin API or of /metrics. Beyond: 500
 * `internal_error`. */
#define GV_RESPONSE_BYTES_MAX (64u * 1024 * 1024)

struct gv_admin_request {
    enum gv_method method;
    const char *path;  /* borrowed; without query */
    const char *query; /* borrowed; "" without */
    const char *key;   /* borrowed: the API key that it shows; "" without, as the next one */
    const char *content_type;
    struct gv_slice body; /* borrowed */
    struct gv_addr peer;  /* of the client */
    struct gv_principal principal;
    struct gv_slice tenant; /* borrowed; as the data port has found it, also in a trusted header */
    bool hides_key;         /* engines must not get `key` */
    bool is_from_data_port;
    bool accepts_gzip;
};

struct gv_response {
    struct gv_report_memory memory; /* for the report that becomes the body */
    uint16_t status;
    const char *content_type; /* static; NULL without body */
    char location[80];        /* Location header; "" without */
    const char *authenticate; /* static: WWW-Authenticate header of a 401; NULL: "Bearer" */
    char allow[48];           /* Allow header; "" without */
    struct gv_buf body;       /* owned */
    bool is_gzip;             /* `body` is packed */
    enum gv_problem problem;  /* not NONE: the body is made from it and `detail` */
    char detail[320];
    char key_file[512]; /* GV_OPERATOR_KEY_HEADER; "" without */
};

struct gv_fan_out;

typedef void (*gv_handler_fn)(const struct gv_admin_parts *parts,
                              const struct gv_admin_request *request, struct gv_response *response);

/** Returns NULL when the response is complete, else a fan-out that will complete it. */
typedef struct gv_fan_out *(*gv_fan_out_handler_fn)(const struct gv_admin_parts *parts,
                                                    const struct gv_admin_request *request,
                                                    struct gv_response *response);

void gv_response_init(struct gv_response *response);
void gv_response_deinit(struct gv_response *response);

/** Respond with `json` and free it and `response->memory`. NULL (out of memory) becomes an internal
 * error. */
void gv_response_json(struct gv_response *response, uint16_t status, json_t *json);

/** Respond with `*item`, a struct of that record. Its texts and lists usually lie in
 * `response->memory`, which is then cleared. */
#define GV_RESPOND(response, status, record, item)                                                 \
    gv_response_json(response, status, GV_REPORT_ENCODE(&(response)->memory, record, item))

/** Respond with a problem; the format gives its detail. */
void gv_response_problem(struct gv_response *response, enum gv_problem problem, const char *format,
                         ...) GV_PRINTF(3, 4);

/** Respond with an error as the reference product has it on /workers: {"error": text, "code":
 * code}. */
void gv_response_error(struct gv_response *response, uint16_t status, const char *code,
                       const char *format, ...) GV_PRINTF(4, 5);

#define GV_RESPONSE_HEADERS_MAX 5

/** The header fields of `response` beside those of its body or its problem; returns how many. Both
 * ports send them. They borrow from `response`. */
size_t gv_response_headers(const struct gv_response *response,
                           struct gv_local_header headers[GV_RESPONSE_HEADERS_MAX]);

/** The object in the body of `request`; a new reference. NULL: the response is a problem. */
json_t *gv_request_json(const struct gv_admin_request *request, struct gv_response *response);

/**
 * Find the handler of method and path, check the API key, call the handler. Returns NULL when
 * `response` is complete, else the fan-out that will bring another response.
 */
struct gv_fan_out *gv_routes_handle(const struct gv_admin_parts *parts,
                                    const struct gv_admin_request *request,
                                    struct gv_response *response);

/** Will a handler read the body of this request? `request` has everything but the body. false: no
 * route takes one, or the caller is not allowed to use it. */
bool gv_routes_reads_body(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request);

/** Is it /health, /liveness or /readiness? The port for probes answers only these. */
bool gv_routes_is_probe(const char *path);

/** The value of `name` in the query, percent-decoded into `value`; false when absent. A value that
 * is too long reads as "?", which names nothing: taken as absent, it would turn a
 * request for one node or model into one for any. `size` is at least 2. */
bool gv_request_parameter(const struct gv_admin_request *request, const char *name, char *value,
                          size_t size);

/** The last segment of the path, as the id in /workers/{id}. */
static inline const char *gv_request_id(const struct gv_admin_request *request)
{
    return strrchr(request->path, '/') + 1;
}

/* info_api.c */
void gv_info_api_models(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
/** From what the registry knows, for an engine that has no such path. */
void gv_info_api_model(const struct gv_admin_parts *, const struct gv_admin_request *,
                       struct gv_response *);
void gv_info_api_model_info(const struct gv_worker *worker, struct gv_response *response);
void gv_info_api_server_info(const struct gv_worker *worker, struct gv_response *response);
void gv_info_api_alive(const struct gv_admin_parts *, const struct gv_admin_request *,
                       struct gv_response *);
void gv_info_api_readiness(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
/* engine_metrics_api.c */
struct gv_fan_out *gv_engine_metrics_api_get(const struct gv_admin_parts *,
                                             const struct gv_admin_request *, struct gv_response *);
/* loads_summary.c */
/** Make the response of /get_loads from the replies of the engines. */
void gv_loads_summary_finish(struct gv_fan_out *fan_out, struct gv_response *response);
/* engine_api.c */
struct gv_fan_out *gv_engine_api_model_info(const struct gv_admin_parts *,
                                            const struct gv_admin_request *, struct gv_response *);
struct gv_fan_out *gv_engine_api_server_info(const struct gv_admin_parts *,
                                             const struct gv_admin_request *, struct gv_response *);
struct gv_fan_out *gv_engine_api_health_generate(const struct gv_admin_parts *,
                                                 const struct gv_admin_request *,
                                                 struct gv_response *);
struct gv_fan_out *gv_engine_api_flush(const struct gv_admin_parts *,
                                       const struct gv_admin_request *, struct gv_response *);
struct gv_fan_out *gv_engine_api_loads(const struct gv_admin_parts *,
                                       const struct gv_admin_request *, struct gv_response *);
/** What an engine says about itself, without its secrets; a new reference. NULL: it is no JSON. */
json_t *gv_engine_api_parse(struct gv_slice description);
/* all_workers_api.c */
struct gv_fan_out *gv_all_workers_api_ask(const struct gv_admin_parts *,
                                          const struct gv_admin_request *, struct gv_response *);
/* cluster_api.c */
/** That part of the status. NULL without memory. */
const struct gv_report_membership *gv_cluster_api_membership(struct gv_report_memory *memory,
                                                             const struct gv_admin_parts *parts);
void gv_cluster_api_status(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
void gv_cluster_api_nodes(const struct gv_admin_parts *, const struct gv_admin_request *,
                          struct gv_response *);
void gv_cluster_api_forget(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
void gv_cluster_api_workers(const struct gv_admin_parts *, const struct gv_admin_request *,
                            struct gv_response *);
void gv_cluster_api_trees(const struct gv_admin_parts *, const struct gv_admin_request *,
                          struct gv_response *);
void gv_cluster_api_digest(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
/* config_api.c */
struct gv_report_config gv_config_api_report(struct gv_report_memory *memory,
                                             const struct gv_admin_parts *parts, bool is_brief);
void gv_config_api_get(const struct gv_admin_parts *, const struct gv_admin_request *,
                       struct gv_response *);
void gv_config_api_reload(const struct gv_admin_parts *, const struct gv_admin_request *,
                          struct gv_response *);
/* explain_api.c */
void gv_explain_api_run(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
/* tenants_api.c */
void gv_tenants_api_get(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
/* keys_api.c */
struct gv_report_keys gv_keys_api_report(struct gv_report_memory *memory,
                                         const struct gv_admin_parts *parts);
void gv_keys_api_list(const struct gv_admin_parts *, const struct gv_admin_request *,
                      struct gv_response *);
void gv_keys_api_install(const struct gv_admin_parts *, const struct gv_admin_request *,
                         struct gv_response *);
void gv_keys_api_use(const struct gv_admin_parts *, const struct gv_admin_request *,
                     struct gv_response *);
void gv_keys_api_retire(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
/* models_api.c */
void gv_models_api_list(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
void gv_models_api_edit(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);

/* settings_api.c */
void gv_settings_api_list(const struct gv_admin_parts *, const struct gv_admin_request *,
                          struct gv_response *);
void gv_settings_api_put(const struct gv_admin_parts *, const struct gv_admin_request *,
                         struct gv_response *);
void gv_settings_api_delete(const struct gv_admin_parts *, const struct gv_admin_request *,
                            struct gv_response *);
/* metrics_api.c */
#define GV_METRICS_UNSCRAPED_MS 300000u
/** A scrape drops the metrics of removed workers. Call this often; it does so where nobody scrapes.
 */
void gv_metrics_api_sweep(const struct gv_admin_parts *parts, uint64_t now_ms);
void gv_metrics_api_get(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
/* legacy_workers_api.c */
void gv_legacy_workers_api_add(const struct gv_admin_parts *, const struct gv_admin_request *,
                               struct gv_response *);
void gv_legacy_workers_api_remove(const struct gv_admin_parts *, const struct gv_admin_request *,
                                  struct gv_response *);
void gv_legacy_workers_api_list(const struct gv_admin_parts *, const struct gv_admin_request *,
                                struct gv_response *);
/** The WorkerSpec that the query or the body of such a request gives; a new reference, or NULL. */
json_t *gv_legacy_workers_api_spec(const struct gv_admin_request *request);
/* workers_api.c */
void gv_workers_api_list(const struct gv_admin_parts *, const struct gv_admin_request *,
                         struct gv_response *);
void gv_workers_api_get(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
void gv_workers_api_add(const struct gv_admin_parts *, const struct gv_admin_request *,
                        struct gv_response *);
void gv_workers_api_replace(const struct gv_admin_parts *, const struct gv_admin_request *,
                            struct gv_response *);
void gv_workers_api_change(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
void gv_workers_api_remove(const struct gv_admin_parts *, const struct gv_admin_request *,
                           struct gv_response *);
/** PUT drains the worker, DELETE undrains it. */
void gv_workers_api_drain(const struct gv_admin_parts *, const struct gv_admin_request *,
                          struct gv_response *);

/** The last load report of the worker's engine, with its age. false: there is none. */
bool gv_engine_report_find(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                           struct gv_report_engine_load *load);

#endif
