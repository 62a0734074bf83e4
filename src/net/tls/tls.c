/*
 * tls.c - OpenSSL contexts made from certificate files, and limits and metrics of handshakes.
 *
 * The files become one immutable SSL_CTX. A session takes a reference to the current one when it
 * begins; a reload replaces it. All loops share the context, so that a session ticket issued by one
 * loop is valid on all.
 */
#include "grapevine/net/tls.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/wall_clock.h"
#include "net/tls/tls_limit.h"
#include "net/tls/tls_session.h"
#include "net/tls/trust_store.h"
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define FILES_MAX         32
#define RELOAD_AT_LEAST_S (12 * 3600) /* the maximum age of ticket keys */
#define TICKET_LIFE_S     7200
#define CIPHERS_1_2       "ECDHE+AESGCM:ECDHE+CHACHA20"

/* Identifies a version of a file. */
struct stamp {
    dev_t device;
    ino_t inode;
    off_t bytes;
    struct timespec changed;
};

struct gv_tls {
    struct gv_tls_options options;
    struct gv_mutex lock; /* protects `context` */
    SSL_CTX *context;     /* owned reference to the current context */
    struct stamp stamps[FILES_MAX];
    uint64_t read_at_us;         /* monotonic time of the last read */
    bool is_bad;                 /* the files were invalid at the last read */
    atomic_uint handshake_count; /* handshakes in progress */
    struct gv_tls_limit limit;
    struct gv_metric *outcomes[GV_TLS_OUTCOME_COUNT];
    struct gv_metric *handshake_gauge;
    struct gv_metric *expires;
    struct gv_metric *bad;
    struct gv_metric *reloads;
};

/* ---- metrics ---- */

GV_METRIC(handshakes_family, COUNTER, "gv_tls_handshakes_total",
          "TLS handshakes that ended, by the kind of peer and their outcome.",
          .labels = {"of", "outcome"}, .shown = GV_SHOWN_ONCE_USED,
          .remark = "In all metrics of TLS, `of` is `clients`, `admin` or `workers`.");
GV_METRIC(active_family, GAUGE, "gv_tls_handshakes_active", "TLS handshakes in progress.",
          .labels = {"of"}, .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(expires_family, GAUGE, "gv_tls_certificate_expires_seconds",
          "When the certificate that the node presents expires, in seconds since 1970.",
          .labels = {"of"}, .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(bad_family, GAUGE, "gv_tls_files_bad",
          "1 while the certificate files cannot be used and the old certificate stays in use.",
          .labels = {"of"}, .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(reloads_family, COUNTER, "gv_tls_reloads_total",
          "Times that certificate files were read again and put in use.", .labels = {"of"},
          .shown = GV_SHOWN_ONCE_USED);

static void open_metrics(struct gv_tls *tls)
{
#define OUTCOME_TEXT(name, text) text,
    static const char *const names[] = {GV_TLS_OUTCOME_LIST(OUTCOME_TEXT)};
#undef OUTCOME_TEXT
    const char *of = tls->options.name;
    for (size_t i = 0; i < GV_TLS_OUTCOME_COUNT; i++) {
        tls->outcomes[i] = GV_CELL(handshakes_family, of, names[i]);
    }
    tls->handshake_gauge = GV_CELL(active_family, of);
    tls->bad = GV_CELL(bad_family, of);
    tls->reloads = GV_CELL(reloads_family, of);
}

/* Is there a limit for the handshakes of this peer? */
static bool has_address_limit(const struct gv_tls *tls, const struct gv_addr *peer)
{
    return peer != NULL && tls->options.handshakes_per_address_max != 0;
}

bool gv_tls_handshake_begin(struct gv_tls *tls, const struct gv_addr *peer)
{
    uint32_t most = tls->options.handshakes_per_address_max;
    if (has_address_limit(tls, peer) && !gv_tls_limit_enter(&tls->limit, peer, most)) {
        gv_metric_add(tls->outcomes[GV_TLS_OUTCOME_ADDRESS_LIMIT], 1);
        return false;
    }
    unsigned before = atomic_fetch_add(&tls->handshake_count, 1);
    if (tls->options.handshakes_max != 0 && before >= tls->options.handshakes_max) {
        atomic_fetch_sub(&tls->handshake_count, 1);
        if (has_address_limit(tls, peer)) {
            gv_tls_limit_leave(&tls->limit, peer);
        }
        gv_metric_add(tls->outcomes[GV_TLS_OUTCOME_LIMIT], 1);
        return false;
    }
    gv_metric_set(tls->handshake_gauge, before + 1.0);
    return true; /* threads may set the gauge in the wrong order; gv_tls_reload() corrects it */
}

void gv_tls_handshake_end(struct gv_tls *tls, const struct gv_addr *peer,
                          enum gv_tls_outcome outcome)
{
    if (has_address_limit(tls, peer)) {
        gv_tls_limit_leave(&tls->limit, peer);
    }
    unsigned before = atomic_fetch_sub(&tls->handshake_count, 1);
    gv_metric_set(tls->handshake_gauge, before - 1.0);
    gv_metric_add(tls->outcomes[outcome], 1);
}

/* ---- the files ---- */

static bool is_given(const char *path)
{
    return path != NULL && path[0] != '\0';
}

/* The path of the i-th file, or NULL behind the last. */
static const char *file_at(const struct gv_tls *tls, size_t i)
{
    const struct gv_tls_options *options = &tls->options;
    size_t own = is_given(options->cert_path) ? 2 : 0;
    if (i < own) {
        return i == 0 ? options->cert_path : options->key_path;
    }
    return i - own < options->ca_count && i < FILES_MAX ? options->ca_paths[i - own] : NULL;
}

static void read_stamps(const struct gv_tls *tls, struct stamp stamps[FILES_MAX])
{
    memset(stamps, 0, FILES_MAX * sizeof *stamps);
    const char *path;
    for (size_t i = 0; (path = file_at(tls, i)) != NULL; i++) {
        struct stat about;
        if (stat(path, &about) == 0) {
            stamps[i].device = about.st_dev;
            stamps[i].inode = about.st_ino;
            stamps[i].bytes = about.st_size;
            stamps[i].changed.tv_sec = about.st_mtim.tv_sec;
            stamps[i].changed.tv_nsec = about.st_mtim.tv_nsec;
        }
    }
}

/* Write an error message for `path` into `trouble`, from the kernel if the file is not readable,
 * otherwise from OpenSSL, whose first error is the cause. */
static enum gv_err describe_failure(const char *path, const char *what,
                                    char trouble[GV_TLS_TROUBLE_BYTES])
{
    FILE *file = fopen(path, "re");
    int error = errno;
    unsigned long code = ERR_peek_error();
    const char *why = code == 0 ? NULL : ERR_reason_error_string(code);
    ERR_clear_error();
    if (file == NULL) {
        (void)snprintf(trouble, GV_TLS_TROUBLE_BYTES, "%.150s: %s", path, strerror(error));
        return error == ENOENT ? GV_ENOTFOUND : GV_EAUTH;
    }
    (void)fclose(file);
    (void)snprintf(trouble, GV_TLS_TROUBLE_BYTES, "%.150s: not %s (%s)", path, what,
                   why == NULL ? "?" : why);
    return GV_EINVAL;
}

/* Without this callback OpenSSL would ask for a passphrase on the terminal. */
static int no_passphrase(char *into, int size, int writing, void *owner)
{
    (void)into;
    (void)size;
    (void)writing;
    (void)owner;
    return 0;
}

/* Warn when every user of this host can read the key. This is not an error, because secrets mounted
 * by Kubernetes have such a mode, in a container without other users. */
static void check_key_mode(const struct gv_tls *tls)
{
    struct stat about;
    if (stat(tls->options.key_path, &about) == 0 && (about.st_mode & S_IRWXO) != 0) {
        /* Event: Every user of the host has access to the file of a private TLS key. Restrict its
         * permissions. */
        gv_log(GV_LOG_WARN, "tls.key_open_to_all", GV_STR("of", tls->options.name),
               GV_STR("path", tls->options.key_path));
    }
}

static enum gv_err load_certificate(const struct gv_tls *tls, SSL_CTX *context,
                                    char trouble[GV_TLS_TROUBLE_BYTES])
{
    const struct gv_tls_options *options = &tls->options;
    if (SSL_CTX_use_certificate_chain_file(context, options->cert_path) != 1) {
        return describe_failure(options->cert_path, "a certificate in PEM", trouble);
    }
    if (SSL_CTX_use_PrivateKey_file(context, options->key_path, SSL_FILETYPE_PEM) != 1) {
        return describe_failure(options->key_path,
                                "the certificate's key in PEM, without passphrase", trouble);
    }
    check_key_mode(tls);
    return GV_OK;
}

static enum gv_err load_authorities(const struct gv_tls *tls, SSL_CTX *context,
                                    char trouble[GV_TLS_TROUBLE_BYTES])
{
    const struct gv_tls_options *options = &tls->options;
    if (options->side == GV_TLS_CONNECTING && options->ca_count == 0) {
        if (!gv_trust_store_load(context, "")) {
            (void)snprintf(trouble, GV_TLS_TROUBLE_BYTES, "the system's authorities: unreadable");
            ERR_clear_error();
            return GV_EINVAL;
        }
        return GV_OK;
    }
    /* The names of the CAs are sent to clients, which select a certificate by them. */
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
    for (size_t i = 0; i < options->ca_count; i++) {
        const char *path = options->ca_paths[i];
        if (names == NULL || SSL_CTX_load_verify_file(context, path) != 1 ||
            SSL_add_file_cert_subjects_to_stack(names, path) != 1) {
            sk_X509_NAME_pop_free(names, X509_NAME_free);
            return describe_failure(path, "certificates of authorities in PEM", trouble);
        }
    }
    SSL_CTX_set_client_CA_list(context, names); /* moved */
    /* A configured certificate is a trust anchor also when it is an intermediate CA or a single
     * certificate of a peer. */
    (void)X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
    return GV_OK;
}

/* ---- the context ---- */

static const unsigned char alpn_http_1_1[] = "\x08http/1.1";
static const unsigned char alpn_both[] = "\x02h2\x08http/1.1"; /* the first that the client knows */

static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_len,
                           const unsigned char *in, unsigned in_len, void *owner)
{
    (void)ssl;
    const struct gv_tls *tls = owner;
    const unsigned char *ours = tls->options.offers_http2 ? alpn_both : alpn_http_1_1;
    size_t len = tls->options.offers_http2 ? sizeof alpn_both : sizeof alpn_http_1_1;
    unsigned char *chosen;
    if (SSL_select_next_proto(&chosen, out_len, ours, (unsigned)len - 1, in, in_len) !=
        OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    }
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static void set_accepting_rules(const struct gv_tls *tls, SSL_CTX *context)
{
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, (void *)(uintptr_t)tls);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_timeout(context, TICKET_LIFE_S);
    switch (tls->options.proof) {
    case GV_TLS_PROOF_NONE:
        (void)SSL_CTX_set_num_tickets(context, 1);
        return;
    case GV_TLS_PROOF_OPTIONAL:
    case GV_TLS_PROOF_REQUIRED:
        /* No tickets: a resumed session would stay valid after the client certificate expires. */
        (void)SSL_CTX_set_num_tickets(context, 0);
        (void)SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
        SSL_CTX_set_verify(
            context,
            SSL_VERIFY_PEER |
                (tls->options.proof == GV_TLS_PROOF_REQUIRED ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
            NULL);
        return;
    }
}

static bool set_rules(const struct gv_tls *tls, SSL_CTX *context)
{
    bool is_accepting = tls->options.side == GV_TLS_ACCEPTING;
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                                           SSL_OP_CIPHER_SERVER_PREFERENCE |
                                           SSL_OP_PRIORITIZE_CHACHA);
    (void)SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_default_passwd_cb(context, no_passphrase);
    if (is_accepting) {
        set_accepting_rules(tls, context);
    } else {
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
        if (SSL_CTX_set_alpn_protos(context, alpn_http_1_1, sizeof alpn_http_1_1 - 1) != 0) {
            return false;
        }
    }
    return SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_cipher_list(context, CIPHERS_1_2) == 1;
}

static enum gv_err make_context(const struct gv_tls *tls, SSL_CTX **made,
                                char trouble[GV_TLS_TROUBLE_BYTES])
{
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(tls->options.side == GV_TLS_ACCEPTING ? TLS_server_method()
                                                                         : TLS_client_method());
    if (context == NULL || !set_rules(tls, context)) {
        (void)snprintf(trouble, GV_TLS_TROUBLE_BYTES, "OpenSSL made no context");
        ERR_clear_error();
        SSL_CTX_free(context);
        return GV_ENOMEM;
    }
    enum gv_err err = GV_OK;
    if (is_given(tls->options.cert_path)) {
        err = load_certificate(tls, context, trouble);
    }
    if (err == GV_OK &&
        (tls->options.side == GV_TLS_CONNECTING || tls->options.proof != GV_TLS_PROOF_NONE)) {
        err = load_authorities(tls, context, trouble);
    }
    if (err != GV_OK) {
        SSL_CTX_free(context);
        return err;
    }
    *made = context;
    return GV_OK;
}

/* When our certificate expires, in seconds since 1970; 0 without one. */
static int64_t expiry_s(const SSL_CTX *context)
{
    X509 *own = SSL_CTX_get0_certificate(context);
    struct tm at;
    if (own == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(own), &at) != 1) {
        return 0;
    }
    return (int64_t)timegm(&at);
}

static void report(struct gv_tls *tls, const SSL_CTX *context)
{
    int64_t until_s = expiry_s(context);
    /* Event: A certificate is in use. `expires_s` is its end in Unix time, and `of` is `clients`,
     * `admin` or `workers`. */
    gv_log(GV_LOG_INFO, "tls.loaded", GV_STR("of", tls->options.name),
           GV_INT("expires_s", until_s));
    if (until_s == 0) {
        return;
    }
    if (tls->expires == NULL) {
        tls->expires = GV_CELL(expires_family, tls->options.name);
    }
    gv_metric_set(tls->expires, (double)until_s);
    if (until_s <= (int64_t)(gv_clock_system_ms() / 1000)) {
        /* Event: The certificate in use has expired. Renew it. */
        gv_log(GV_LOG_WARN, "tls.expired", GV_STR("of", tls->options.name),
               GV_STR("path", tls->options.cert_path));
    }
}

enum gv_err gv_tls_open(const struct gv_tls_options *options, struct gv_tls **tls,
                        char trouble[GV_TLS_TROUBLE_BYTES])
{
    struct gv_tls *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        (void)snprintf(trouble, GV_TLS_TROUBLE_BYTES, "out of memory");
        return GV_ENOMEM;
    }
    made->options = *options;
    made->read_at_us = gv_clock_us();
    read_stamps(made, made->stamps);
    enum gv_err err = make_context(made, &made->context, trouble);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, made);
        return err;
    }
    gv_mutex_init(&made->lock);
    open_metrics(made);
    gv_tls_limit_init(&made->limit);
    report(made, made->context);
    *tls = made;
    return GV_OK;
}

void gv_tls_reload(struct gv_tls *tls, bool forced)
{
    gv_metric_set(tls->handshake_gauge, atomic_load(&tls->handshake_count));
    struct stamp stamps[FILES_MAX];
    read_stamps(tls, stamps); /* before reading, so that a later change is not missed */
    uint64_t now_us = gv_clock_us();
    bool is_old = now_us - tls->read_at_us >= RELOAD_AT_LEAST_S * UINT64_C(1000000);
    if (!forced && !is_old && memcmp(stamps, tls->stamps, sizeof stamps) == 0) {
        return;
    }
    memcpy(tls->stamps, stamps, sizeof stamps);
    tls->read_at_us = now_us;
    char trouble[GV_TLS_TROUBLE_BYTES];
    SSL_CTX *made;
    enum gv_err err = make_context(tls, &made, trouble);
    tls->is_bad = err != GV_OK;
    gv_metric_set(tls->bad, tls->is_bad ? 1 : 0);
    if (err != GV_OK) {
        /* Event: Renewed certificate files cannot be used, so the old certificate stays. */
        gv_log(GV_LOG_ERROR, "tls.files_bad", GV_STR("of", tls->options.name),
               GV_STR("why", trouble), GV_STR("effect", "the old certificate stays in use"),
               GV_ERR(err));
        return;
    }
    gv_mutex_lock(&tls->lock);
    SSL_CTX *old = tls->context;
    tls->context = made;
    gv_mutex_unlock(&tls->lock);
    SSL_CTX_free(old);
    gv_metric_add(tls->reloads, 1);
    report(tls, made);
}

void gv_tls_free(struct gv_tls *tls)
{
    if (tls == NULL) {
        return;
    }
    SSL_CTX_free(tls->context);
    gv_mutex_deinit(&tls->lock);
    gv_mem_free(GV_MEM_NET, tls);
}

struct ssl_ctx_st *gv_tls_context(struct gv_tls *tls)
{
    gv_mutex_lock(&tls->lock);
    SSL_CTX *context = tls->context;
    (void)SSL_CTX_up_ref(context);
    gv_mutex_unlock(&tls->lock);
    return context;
}

const struct gv_tls_options *gv_tls_options_of(const struct gv_tls *tls)
{
    return &tls->options;
}
