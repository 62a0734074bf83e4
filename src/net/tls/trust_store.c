/*
 * trust_store.c - where the distributions keep their certificate authorities.
 */
#include "net/tls/trust_store.h"

#include <limits.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void load_bundle(SSL_CTX *context, const char *root)
{
    const char *const bundles[] = {
        X509_get_default_cert_file(),
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Amazon Linux */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof path, "%s%s", root, bundles[i]);
        if (access(path, F_OK) == 0) {
            /* A file without certificates means that the host trusts nobody. */
            (void)SSL_CTX_load_verify_file(context, path);
            ERR_clear_error();
            return;
        }
    }
}

bool gv_trust_store_load(SSL_CTX *context, const char *root)
{
    if (getenv(X509_get_default_cert_file_env()) == NULL) {
        load_bundle(context, root);
    } else if (SSL_CTX_set_default_verify_file(context) != 1) {
        return false;
    }
    /* OpenSSL reads the files of the folder on demand. */
    return SSL_CTX_set_default_verify_dir(context) == 1;
}
