/* The host's certificate authorities, in folders that are laid out like the distributions. */
#include "net/tls/trust_store.h"
#include "support/files.h"
#include "support/suite.h"
#include <limits.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#define DEBIAN "/etc/ssl/certs/ca-certificates.crt"

static void write_authorities(const char *path, int count)
{
    FILE *out = fopen(path, "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(out);
    for (int i = 0; i < count; i++) {
        EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
        X509 *certificate = X509_new();
        X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
        X509_gmtime_adj(X509_getm_notAfter(certificate), 60);
        CU_ASSERT_EQUAL(X509_set_pubkey(certificate, key), 1);
        GV_ASSERT_THAT(X509_sign(certificate, key, NULL), >, 0);
        CU_ASSERT_EQUAL(PEM_write_X509(out, certificate), 1);
        X509_free(certificate);
        EVP_PKEY_free(key);
    }
    CU_ASSERT_EQUAL(fclose(out), 0);
}

/* How many authorities are trusted on a host that has `count` of them in the file `bundle`. */
static int trusted_count(const char *bundle, int count)
{
    char root[] = "/tmp/grapevine-trust-XXXXXX";
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(root));
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s%s", root, bundle);
    gv_test_make_parents(root, path);
    write_authorities(path, count);

    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    CU_ASSERT(gv_trust_store_load(context, root));
    CU_ASSERT_EQUAL(ERR_peek_error(), 0);
    int trusted = sk_X509_OBJECT_num(X509_STORE_get0_objects(SSL_CTX_get_cert_store(context)));
    SSL_CTX_free(context);

    gv_test_remove_with_parents(root, path);
    CU_ASSERT_EQUAL(remove(root), 0);
    return trusted;
}

static void the_store_of_each_distribution_is_found(void)
{
    unsetenv("SSL_CERT_FILE");
    CU_ASSERT_EQUAL(trusted_count(X509_get_default_cert_file(), 2), 2);
    CU_ASSERT_EQUAL(trusted_count(DEBIAN, 2), 2);
    CU_ASSERT_EQUAL(trusted_count("/etc/pki/tls/certs/ca-bundle.crt", 2), 2);
    CU_ASSERT_EQUAL(trusted_count("/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", 2), 2);
    CU_ASSERT_EQUAL(trusted_count("/etc/ssl/ca-bundle.pem", 2), 2);
}

static void a_host_without_authorities_trusts_nobody(void)
{
    unsetenv("SSL_CERT_FILE");
    CU_ASSERT_EQUAL(trusted_count("/etc/other.pem", 2), 0);
    CU_ASSERT_EQUAL(trusted_count(DEBIAN, 0), 0);
}

static void the_environment_replaces_the_store(void)
{
    setenv("SSL_CERT_FILE", "/dev/null", 1);
    CU_ASSERT_EQUAL(trusted_count(DEBIAN, 2), 0);
}

GV_SUITE("net/trust_store", GV_CASE(the_store_of_each_distribution_is_found),
         GV_CASE(a_host_without_authorities_trusts_nobody),
         GV_CASE(the_environment_replaces_the_store))
