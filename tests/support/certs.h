/*
 * certs.h - certificates for tests, created at run time with the openssl program.
 *
 * Files in the test's folder, created on first use:
 *
 *     ca.pem          the trusted authority           other_ca.pem    an untrusted authority
 *     server.pem/key  for localhost, 127.0.0.1, ::1   renewed.pem/key the same, created anew
 *     expired.pem/key expired yesterday               elsewhere.pem/key  for elsewhere.test
 *     client.pem/key  of a client                     stranger.pem/key  by other_ca, localhost
 *     locked.key      server.key with a passphrase    garbage.pem     not a certificate
 */
#ifndef GV_TESTS_SUPPORT_CERTS_H
#define GV_TESTS_SUPPORT_CERTS_H

/** The path of one of the files above, valid until the program ends. Exits when openssl fails. */
const char *gv_cert(const char *name);

/** Replace the file at `path` by a copy of one of the files above, atomically (by a rename), as a
 * renewal does. */
bool gv_cert_replace(const char *name, const char *path);

#endif
