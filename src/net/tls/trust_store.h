/*
 * trust_store.h - finds the certificate authorities that the host trusts.
 *
 * A distribution builds its OpenSSL with the path of its own store. The portable programs bring one
 * OpenSSL to all distributions, so they have to look for it. Private to tls.c.
 */
#ifndef GV_NET_TRUST_STORE_H
#define GV_NET_TRUST_STORE_H

#include <openssl/ssl.h>

/* Lets `context` trust the host's authorities. SSL_CERT_FILE and SSL_CERT_DIR replace the host's
 * file and folder, as in every program with OpenSSL. A host without any authority is no failure.
 * `root` is put before the paths of the distributions' files: "", except in tests. */
bool gv_trust_store_load(SSL_CTX *context, const char *root);

#endif
