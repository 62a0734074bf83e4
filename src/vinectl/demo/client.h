/*
 * client.h - requests for a running demo, so that trying it needs no other program.
 *
 * Those that send anything first check that the endpoint belongs to a demo, since the user's
 * GRAPEVINE_ENDPOINT may name a real cluster.
 */
#ifndef GV_VINECTL_DEMO_CLIENT_H
#define GV_VINECTL_DEMO_CLIENT_H

#include "vinectl/vinectl.h"

/** Print the body that client_ask() sends. */
void client_print_request(void);

/** Send a long prompt to the endpoint. Print the answer as it comes, and then who gave it. If
 * `kills` is set, kill the engine after the first line. */
enum outcome client_ask(const struct context *context, bool kills);

/** Play agents that send each turn to another node, for `seconds`, and print the sums. */
enum outcome client_send_traffic(const struct context *context, uint64_t seconds);

#endif
