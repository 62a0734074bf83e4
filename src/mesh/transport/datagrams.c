/*
 * datagrams.c - the UDP half of the mesh: probes and membership updates, each sealed on its own.
 *
 * A datagram is accepted when its (sender, boot) pair is, see datagram_auth.h. Everything else is
 * dropped and counted, and never answered. A datagram is sealed for one boot of its receiver, so
 * that a recorded one cannot be replayed after a restart.
 */
#include "mesh/mesh_internal.h"
#include "mesh/transport/datagram_auth.h"
#include "mesh/transport/datagram_grace.h"

#include <string.h>

struct gv_datagrams {
    struct gv_mesh *mesh; /* borrowed */
    struct gv_datagram *datagram;
    struct gv_packet_box box;
    struct gv_datagram_auth auth;
    struct gv_datagram_grace grace;
    struct gv_buf sealed;
    struct gv_buf plain;
};

void gv_datagrams_allow(struct gv_datagrams *datagrams, const char *node, uint64_t boot_id)
{
    gv_datagram_auth_add(&datagrams->auth, node, boot_id);
    datagrams->mesh->counters.packets_early +=
        gv_datagram_grace_take(&datagrams->grace, gv_packet_name_hash(node), boot_id);
}

void gv_datagrams_expire(struct gv_datagrams *datagrams)
{
    datagrams->mesh->counters.packets_unsealed +=
        gv_datagram_grace_expire(&datagrams->grace, gv_mesh_now().now_ms);
}

/* The sender of the datagram is not known. true: it is counted later, see datagram_grace.h. */
static bool gets_grace(struct gv_datagrams *datagrams, struct gv_slice bytes)
{
    struct gv_packet_head head;
    return gv_packet_peek(&datagrams->box, bytes, &head) == GV_OK &&
           gv_datagram_grace_add(&datagrams->grace, head.sender, head.boot, gv_mesh_now().now_ms);
}

static void drop(struct gv_datagrams *datagrams, enum gv_err err)
{
    if (err == GV_ESTALE) {
        datagrams->mesh->counters.packets_replayed += 1;
    } else {
        datagrams->mesh->counters.packets_unsealed += 1;
    }
}

static void on_datagram(void *owner, const struct gv_addr *from, struct gv_slice bytes)
{
    struct gv_datagrams *datagrams = owner;
    struct gv_mesh *mesh = datagrams->mesh;
    if (mesh->closing) {
        return;
    }
    const char *sender = NULL;
    enum gv_err err =
        gv_datagram_auth_open(&datagrams->auth, &datagrams->box, bytes, &datagrams->plain, &sender);
    if (err != GV_OK) {
        if (sender != NULL || !gets_grace(datagrams, bytes)) {
            drop(datagrams, err);
        }
        return;
    }
    gv_gossip_packet(mesh->gossip, from, sender, gv_buf_slice(&datagrams->plain), gv_mesh_now());
    gv_mesh_settle(mesh);
}

void gv_datagrams_carry(struct gv_datagrams *datagrams, const struct gv_effect *effect)
{
    gv_buf_clear(&datagrams->sealed);
    datagrams->box.under = gv_links_packet_key(datagrams->mesh->links);
    enum gv_err err = gv_packet_seal(&datagrams->box, effect->node, effect->boot_id, effect->bytes,
                                     &datagrams->sealed);
    if (err == GV_OK) {
        err =
            gv_datagram_send(datagrams->datagram, &effect->addr, gv_buf_slice(&datagrams->sealed));
    }
    if (err != GV_OK) {
        datagrams->mesh->counters.packets_unsent +=
            1; /* the engine treats it like one lost on the way */
    }
}

enum gv_err gv_datagrams_open(struct gv_mesh *mesh, struct gv_addr addr,
                              struct gv_datagrams **datagrams)
{
    struct gv_datagrams *made = gv_mem_new(GV_MEM_GOSSIP, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->mesh = mesh;
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_datagram_auth_init(&made->auth, secret);
    gv_buf_init(&made->sealed, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    gv_buf_init(&made->plain, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    enum gv_err err =
        gv_packet_box_init(&made->box, gv_keys_live(mesh), mesh->options.config->cluster_id,
                           mesh->node, mesh->boot_id);
    if (err == GV_OK) {
        err = gv_datagram_open(mesh->loop, &addr, on_datagram, made, &made->datagram);
    }
    if (err != GV_OK) {
        gv_datagrams_close(made);
        return err;
    }
    *datagrams = made;
    return GV_OK;
}

void gv_datagrams_close(struct gv_datagrams *datagrams)
{
    if (datagrams == NULL) {
        return;
    }
    gv_datagram_close(datagrams->datagram);
    gv_datagram_auth_deinit(&datagrams->auth);
    gv_buf_deinit(&datagrams->sealed);
    gv_buf_deinit(&datagrams->plain);
    gv_mem_free(GV_MEM_GOSSIP, datagrams);
}
