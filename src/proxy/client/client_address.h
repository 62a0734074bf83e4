/* client_address.h - who has sent a request, also from behind proxies. One thread. */
#ifndef GV_PROXY_CLIENT_ADDRESS_H
#define GV_PROXY_CLIENT_ADDRESS_H

#include "grapevine/base/addr.h"

struct gv_client;

/**
 * The peer of the connection, unless that is one of --trusted-proxies. Then it is the last address
 * in X-Forwarded-For that is not one of them, with the port 0 if the header names none. Each proxy
 * appends its own peer to that header, so all before that address may be the client's invention.
 */
struct gv_addr gv_client_address(const struct gv_client *client);

#endif
