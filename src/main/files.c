/*
 * files.c - the key ring of a node, and the test of all files that a start reads.
 *
 * The configuration and the files with API keys are read by config/; a start also needs the key
 * ring of the mesh, the certificates and the file of workers. What is wrong with one of them is
 * logged in the same way by a start and by the test. The test also reads the names of --seeds,
 * which only the mesh can.
 */
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "main/node.h"
#include "main/node_internal.h"

#include <string.h>

enum gv_err gv_files_open_keyring(struct gv_node *node)
{
    const char *path = node->config->mesh_keyring;
    uint8_t key[GV_KEY_BYTES] = {0};
    enum gv_err err = GV_OK;
    if (path != NULL && path[0] != '\0') {
        struct gv_keyring_fault fault = {.text = "?"};
        err = gv_keyring_load(path, &node->keyring, &fault);
        if (err != GV_OK) {
            /* Event: The file of --mesh-keyring cannot be used. The node does not start. */
            gv_log(GV_LOG_ERROR, "keyring.unusable", GV_STR("path", path),
                   GV_UINT("line", fault.line), GV_STR("why", fault.text), GV_ERR(err));
            return err;
        }
        err = gv_keyring_fingerprint(node->keyring, key);
    }
    if (err == GV_OK) {
        gv_fingerprint_secret_init(&node->secret, key);
    }
    return err;
}

uint64_t gv_files_fingerprint_id(const struct gv_node *node)
{
    uint8_t seed[GV_KEY_BYTES] = {};
    uint8_t any_bits = 0;
    if (node->keyring != nullptr && gv_keyring_fingerprint(node->keyring, seed) == GV_OK) {
        for (size_t i = 0; i < sizeof seed; i++) {
            any_bits |= seed[i];
        }
    }
    uint64_t number = 0;
    if (any_bits != 0) {
        struct gv_key_id id = gv_keyring_fingerprint_id(node->keyring);
        memcpy(&number, id.bytes, sizeof number);
    }
    return number;
}

bool gv_node_test(const struct gv_config *config)
{
    struct gv_node *node = gv_mem_new(GV_MEM_GENERAL, sizeof *node);
    if (node == NULL) {
        return false;
    }
    node->config = config;
    bool has_keys = gv_files_open_keyring(node) == GV_OK;
    bool has_certs = gv_certs_read(node) == GV_OK;
    bool has_seeds = gv_mesh_check_seeds(config);
    bool has_workers = gv_discovery_test(config);
    gv_certs_close(node);
    gv_keyring_free(node->keyring);
    gv_mem_free(GV_MEM_GENERAL, node);
    return has_keys && has_certs && has_seeds && has_workers;
}
