/*
 * test_mesh.h - several nodes in one process, each with its own loop and thread, connected over
 * real sockets on loopback.
 *
 * Tests do not sleep for a fixed time: they check a condition every millisecond, up to a deadline
 * that only a broken mesh reaches.
 */
#ifndef GV_TESTS_SUPPORT_TEST_MESH_H
#define GV_TESTS_SUPPORT_TEST_MESH_H

#include "grapevine/crypto/keyring.h"
#include "grapevine/mesh/mesh.h"
#include "grapevine/mesh/view.h"
#include "support/process.h"

#define GV_TEST_MESH_CHAIN 40           /* fingerprints of a chain */
#define GV_TEST_MESH_KEY   "regular::m" /* of the trie that is written and read */

struct gv_test_mesh_node {
    char name[16];
    char cluster_id[32];
    char seed_text[4][GV_ADDR_TEXT_BYTES];
    char *seed_items[4];
    char state_dir[128];
    struct gv_config config;
    struct gv_mesh_options options; /* the test may set limiters, queues and events */
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_loop *loop;
    struct gv_mesh *mesh;
    bool runs;
};

/** Set the name and a usual configuration; the test may change it before the start. */
void gv_test_mesh_prepare(struct gv_test_mesh_node *node, const char *name);

/** Add a running node to the seeds of `node`, before it starts. */
void gv_test_mesh_add_seed(struct gv_test_mesh_node *node, const struct gv_test_mesh_node *seed);

/** Open the mesh without starting its loop, so that the test is its thread. */
void gv_test_mesh_open(struct gv_test_mesh_node *node, const struct gv_keyring *keyring);

/** Start with a key ring (borrowed; NULL: none). */
void gv_test_mesh_start_with(struct gv_test_mesh_node *node, const struct gv_keyring *keyring);

/** Start without keys. */
void gv_test_mesh_start(struct gv_test_mesh_node *node);

/** Prepare a node and start it, with a key ring and a seed (each may be NULL). */
void gv_test_mesh_join(struct gv_test_mesh_node *node, const char *name,
                       const struct gv_keyring *keyring, const struct gv_test_mesh_node *seed);

/** Close the node without a leave, as when the process is killed. Does nothing when not running. */
void gv_test_mesh_kill(struct gv_test_mesh_node *node);

/** The status of another node in its view; GV_MEMBER_STATUS_COUNT: unknown. */
uint32_t gv_test_mesh_status(struct gv_test_mesh_node *node, const char *name);

/** Its view, without the lists of members and sessions: nothing is to be freed. */
struct gv_mesh_view gv_test_mesh_summary(struct gv_test_mesh_node *node);

/** How many members are alive in its view, with itself. */
uint32_t gv_test_mesh_alive(struct gv_test_mesh_node *node);

/** Its counters. */
struct gv_mesh_counters gv_test_mesh_counters(struct gv_test_mesh_node *node);

/** Start three nodes and wait until they are synced. */
void gv_test_mesh_start_three(struct gv_test_mesh_node nodes[3]);

/** Kill all three. */
void gv_test_mesh_kill_three(struct gv_test_mesh_node nodes[3]);

/** Fingerprints that differ from those of every other `seed`. */
void gv_test_mesh_chain(uint64_t chain[GV_TEST_MESH_CHAIN], uint64_t seed);

/** How many fingerprints of the chain its tries have for the worker. */
uint32_t gv_test_mesh_depth(struct gv_test_mesh_node *node, const char *url, const uint64_t *chain,
                            uint32_t count);

/** Record a routing decision as the data path does: apply and publish an operation. */
void gv_test_mesh_record(struct gv_test_mesh_node *node, const char *url, const uint64_t *chain,
                         uint32_t count);

/** Is the worker in its registry? */
bool gv_test_mesh_has_worker(struct gv_test_mesh_node *node, const char *url);

/** A worker of the regular pool with the model "m" and a key. */
struct gv_worker gv_test_mesh_worker(const char *url);

/** Add gv_test_mesh_worker() through this node. */
void gv_test_mesh_put(struct gv_test_mesh_node *node, const char *url);

/** Do two nodes hold the same tries? */
bool gv_test_mesh_same_digest(struct gv_test_mesh_node *left, struct gv_test_mesh_node *right);

#endif
