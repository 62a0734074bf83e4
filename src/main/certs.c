/*
 * certs.c - the TLS certificates of a node: read at the start, and again when their files change.
 *
 * Changed files are noticed within RELOAD_MS, or at once after a SIGHUP. Open connections keep the
 * certificates that they began with. The key ring of the mesh is read again at the same times.
 * The files with API keys have a timer of their own, which starts here too.
 */
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/problem.h"
#include "grapevine/mesh/keys.h"
#include "main/node_internal.h"
#include <signal.h>
#include <string.h>

#define RELOAD_MS           5000u
#define KEY_FILES_MS        2000u /* An edit takes effect after two checks. */
#define PLAIN_ANSWER_MAX    4096u
#define ADMIN_HANDSHAKES    64u /* at a time; the admin port has at most 256 connections */
#define ADMIN_HANDSHAKE_MS  10000u
#define WORKER_HANDSHAKE_MS 0u /* no limit of its own: the connect timeout covers it */

static void reload_all(struct gv_node *node, bool forced)
{
    struct gv_tls *all[4] = {node->client_tls, node->admin_tls, node->worker_tls,
                             node->provider_tls};
    for (size_t i = 0; i < 4; i++) {
        if (all[i] != NULL) {
            gv_tls_reload(all[i], forced);
        }
    }
    if (node->mesh != NULL) {
        gv_mesh_keys_reload(node->mesh);
    }
}

static void on_reload_time(void *owner)
{
    reload_all(owner, false);
}

void gv_certs_reload(struct gv_node *node)
{
    reload_all(node, true);
}

static void on_hangup(void *owner, int signum)
{
    /* Event: The node has got SIGHUP, and reads its configuration and certificates again. */
    gv_log(GV_LOG_INFO, "node.reload", GV_INT("signal", signum));
    struct gv_reload_report report;
    (void)gv_reload(owner, &report); /* it logs the outcome */
    gv_reload_report_deinit(&report);
}

static enum gv_err open_one(const struct gv_tls_options *options, struct gv_tls **tls)
{
    char trouble[GV_TLS_TROUBLE_BYTES] = "";
    enum gv_err err = gv_tls_open(options, tls, trouble);
    if (err != GV_OK) {
        /* Event: A certificate, key or CA cannot be used at the start. `of` is `clients`, `admin`,
         * `workers` or `providers`. */
        gv_log(GV_LOG_ERROR, "tls.unusable", GV_STR("of", options->name), GV_STR("why", trouble),
               GV_ERR(err));
    }
    return err;
}

/* The response to a client that speaks plain HTTP on a TLS port. */
static enum gv_err write_plain_answer(struct gv_node *node)
{
    gv_buf_init(&node->plain_answer, GV_MEM_GENERAL, PLAIN_ANSWER_MAX);
    enum gv_err err = gv_problem_response(GV_PROBLEM_NEEDS_TLS, NULL, true, &node->plain_answer);
    return err == GV_OK ? gv_buf_append(&node->plain_answer, gv_slice_of("", 1)) : err;
}

static enum gv_tls_proof proof_of(const struct gv_config_list *authorities, const char *how)
{
    if (authorities->count == 0) {
        return GV_TLS_PROOF_NONE;
    }
    return strcmp(how, "optional") == 0 ? GV_TLS_PROOF_OPTIONAL : GV_TLS_PROOF_REQUIRED;
}

static enum gv_err read_clients(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    struct gv_tls_options options = {
        .name = "clients",
        .side = GV_TLS_ACCEPTING,
        .cert_path = config->tls_cert_path,
        .key_path = config->tls_key_path,
        .ca_paths = config->tls_client_ca_paths.items,
        .ca_count = config->tls_client_ca_paths.count,
        .proof = proof_of(&config->tls_client_ca_paths, config->tls_client_auth),
        .handshake_timeout_ms = config->tls_handshake_timeout_ms,
        .handshakes_max = config->tls_max_handshakes,
        .handshakes_per_address_max = config->tls_max_handshakes_per_address,
        .plain_answer = (const char *)node->plain_answer.data,
        .offers_http2 = config->http2_max_streams > 0};
    return config->tls_cert_path[0] == '\0' ? GV_OK : open_one(&options, &node->client_tls);
}

static enum gv_err read_admin(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    struct gv_tls_options options = {.name = "admin",
                                     .side = GV_TLS_ACCEPTING,
                                     .cert_path = config->admin_tls_cert_path,
                                     .key_path = config->admin_tls_key_path,
                                     .ca_paths = config->admin_tls_client_ca_paths.items,
                                     .ca_count = config->admin_tls_client_ca_paths.count,
                                     .proof =
                                         proof_of(&config->admin_tls_client_ca_paths, "required"),
                                     .handshake_timeout_ms = ADMIN_HANDSHAKE_MS,
                                     .handshakes_max = ADMIN_HANDSHAKES,
                                     .plain_answer = (const char *)node->plain_answer.data};
    return config->admin_tls_cert_path[0] == '\0' ? GV_OK : open_one(&options, &node->admin_tls);
}

static enum gv_err read_workers(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    struct gv_tls_options options = {.name = "workers",
                                     .side = GV_TLS_CONNECTING,
                                     .cert_path = config->client_cert_path,
                                     .key_path = config->client_key_path,
                                     .ca_paths = config->ca_cert_paths.items,
                                     .ca_count = config->ca_cert_paths.count,
                                     .handshake_timeout_ms = WORKER_HANDSHAKE_MS};
    return open_one(&options, &node->worker_tls);
}

/* Also without providers, because a reload may bring the first. Reading the system's CAs takes most
 * of a start, so the context of the workers is used if it would be the same. */
static enum gv_err read_providers(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    if (config->provider_ca_paths.count + config->ca_cert_paths.count == 0 &&
        config->client_cert_path[0] == '\0') {
        return GV_OK;
    }
    struct gv_tls_options options = {.name = "providers",
                                     .side = GV_TLS_CONNECTING,
                                     .ca_paths = config->provider_ca_paths.items,
                                     .ca_count = config->provider_ca_paths.count,
                                     .handshake_timeout_ms = WORKER_HANDSHAKE_MS};
    return open_one(&options, &node->provider_tls);
}

enum gv_err gv_certs_read(struct gv_node *node)
{
    enum gv_err first = write_plain_answer(node);
    enum gv_err (*const reads[])(struct gv_node *) = {read_clients, read_admin, read_workers,
                                                      read_providers};
    for (size_t i = 0; i < sizeof reads / sizeof reads[0]; i++) {
        enum gv_err err = reads[i](node); /* after a failure, too: each cause is logged */
        first = first == GV_OK ? err : first;
    }
    return first;
}

enum gv_err gv_certs_open(struct gv_node *node)
{
    enum gv_err err = gv_certs_read(node);
    if (err == GV_OK) {
        err = gv_timer_open(node->service, on_reload_time, node, &node->certs_timer);
    }
    if (err == GV_OK) {
        gv_timer_start(node->certs_timer, RELOAD_MS, RELOAD_MS);
        err = gv_timer_open(node->service, gv_reload_watch_keys, node, &node->keys_timer);
    }
    if (err == GV_OK) {
        gv_timer_start(node->keys_timer, KEY_FILES_MS, KEY_FILES_MS);
        err = gv_signal_open(node->service, SIGHUP, on_hangup, node);
    }
    return err;
}

void gv_certs_close(struct gv_node *node)
{
    gv_tls_free(node->client_tls);
    gv_tls_free(node->admin_tls);
    gv_tls_free(node->worker_tls);
    gv_tls_free(node->provider_tls);
    gv_buf_deinit(&node->plain_answer);
}
