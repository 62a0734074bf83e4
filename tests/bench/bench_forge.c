/*
 * bench_forge.c - sends millions of forged datagrams and handshakes to the mesh's authentication,
 * from an attacker who knows everything but the key, and counts how many are accepted.
 *
 *     bench_forge [--datagrams N] [--handshakes N] [--seed S]
 *
 * Datagrams go to the product's receiver (mesh/transport/datagram_auth over crypto/packet), which
 * has a hundred trusted senders. Every 64th is genuine and must be accepted, otherwise the run
 * proves nothing. The forged ones are made from genuine ones. Handshakes are those of a member
 * with one flipped bit, or with a foreign key; none may succeed. Exits with 1 if a forgery was
 * accepted, a genuine packet was refused, or memory exceeded its limit.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/crypto/session.h"
#include "mesh/transport/datagram_auth.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define SENDERS       100
#define REAL_EVERY    64
#define PLAIN_MAX     1200
#define BOOT          UINT64_C(0xb007)
#define OLD_BOOT      UINT64_C(0xb006)
#define RECEIVER_BOOT 1
#define CAP_BYTES     ((size_t)64 * 1024 * 1024)

enum forgery {
    FORGERY_FLIPPED_BIT = 0,  /* in a genuine packet that has not arrived */
    FORGERY_REPLAYED,         /* a genuine packet, sent again */
    FORGERY_OTHER_CLUSTER,    /* encrypted with the right key for another cluster id */
    FORGERY_OTHER_RECEIVER,   /* encrypted for another node of the cluster */
    FORGERY_EARLIER_RECEIVER, /* encrypted for an earlier boot id of the receiver */
    FORGERY_OLD_BOOT,         /* from an earlier boot id than the trusted one */
    FORGERY_FOREIGN_KEY,      /* encrypted with another key */
    FORGERY_LIES_ABOUT_KEY,   /* the same, but its head has the id of the right key */
    FORGERY_OTHER_SENDER,     /* genuine, but its head names another trusted node */
    FORGERY_OTHER_COUNTER,    /* genuine, but its head has a later counter */
    FORGERY_CUT,              /* the beginning of a genuine packet */
    FORGERY_KEYLESS,          /* of a cluster without keys */
    FORGERY_NOISE,            /* random bytes after a valid head */
    FORGERY_COUNT
};

static const char *const names[FORGERY_COUNT] = {
    "one bit turned over", "replayed",      "other cluster id", "other receiver",
    "earlier receiver",    "old boot",      "foreign key",      "lies about key",
    "other sender",        "other counter", "cut short",        "keyless",
    "noise behind a head"};

struct attacker {
    struct gv_prng prng;
    struct gv_keyring *ours, *foreign;
    struct gv_packet_box receiver;
    struct gv_packet_box senders[SENDERS], elsewhere[SENDERS], old[SENDERS], foreigners[SENDERS],
        keyless[SENDERS];
    struct gv_datagram_auth accepted;
    struct gv_buf packet, plain;
    uint8_t words[PLAIN_MAX];
    uint64_t tried[FORGERY_COUNT], taken[FORGERY_COUNT];
    uint64_t real, real_taken;
};

static struct gv_keyring *fresh_ring(void)
{
    struct gv_key_id id;
    struct gv_keyring *ring = gv_keyring_new();
    GV_ASSERT(ring != NULL && gv_keyring_generate(ring, &id) == GV_OK);
    return ring;
}

static void make_boxes(struct attacker *attacker)
{
    GV_ASSERT(gv_packet_box_init(&attacker->receiver, attacker->ours, "grapevine", "node-r",
                                 RECEIVER_BOOT) == GV_OK);
    for (int i = 0; i < SENDERS; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "node-%d", i);
        bool good =
            gv_packet_box_init(&attacker->senders[i], attacker->ours, "grapevine", name, BOOT) ==
                GV_OK &&
            gv_packet_box_init(&attacker->elsewhere[i], attacker->ours, "vineyard", name, BOOT) ==
                GV_OK &&
            gv_packet_box_init(&attacker->old[i], attacker->ours, "grapevine", name, OLD_BOOT) ==
                GV_OK &&
            gv_packet_box_init(&attacker->foreigners[i], attacker->foreign, "grapevine", name,
                               BOOT) == GV_OK &&
            gv_packet_box_init(&attacker->keyless[i], NULL, "grapevine", name, BOOT) == GV_OK;
        GV_ASSERT(good);
        gv_datagram_auth_add(&attacker->accepted, name, BOOT);
    }
}

static void seal_for(struct attacker *attacker, struct gv_packet_box *box, const char *receiver,
                     uint64_t receiver_boot)
{
    size_t len = 1 + (size_t)gv_prng_below(&attacker->prng, 256); /* the length of most probes */
    gv_buf_clear(&attacker->packet);
    GV_ASSERT(gv_packet_seal(box, receiver, receiver_boot, gv_slice_of(attacker->words, len),
                             &attacker->packet) == GV_OK);
}

static void seal(struct attacker *attacker, struct gv_packet_box *box, const char *receiver)
{
    seal_for(attacker, box, receiver, RECEIVER_BOOT);
}

static bool is_accepted(struct attacker *attacker)
{
    const char *sender;
    return gv_datagram_auth_open(&attacker->accepted, &attacker->receiver,
                                 gv_buf_slice(&attacker->packet), &attacker->plain,
                                 &sender) == GV_OK;
}

/* The bytes of the packet, writable. */
static uint8_t *bytes_of(struct attacker *attacker)
{
    return (uint8_t *)(uintptr_t)gv_buf_slice(&attacker->packet).data;
}

static void forge(struct attacker *attacker, enum forgery kind)
{
    uint32_t at = (uint32_t)gv_prng_below(&attacker->prng, SENDERS);
    struct gv_packet_box *sender = &attacker->senders[at];
    switch (kind) {
    case FORGERY_FLIPPED_BIT:
    case FORGERY_OTHER_SENDER:
    case FORGERY_OTHER_COUNTER:
    case FORGERY_CUT:
    case FORGERY_NOISE:
        seal(attacker, sender, "node-r");
        break;
    case FORGERY_REPLAYED:
        seal(attacker, sender, "node-r");
        attacker->real += 1;
        attacker->real_taken += is_accepted(attacker);
        return;
    case FORGERY_OTHER_CLUSTER:
        attacker->elsewhere[at].counter = sender->counter;
        seal(attacker, &attacker->elsewhere[at], "node-r");
        return;
    case FORGERY_OTHER_RECEIVER:
        seal(attacker, sender, "node-s");
        return;
    case FORGERY_EARLIER_RECEIVER:
        seal_for(attacker, sender, "node-r", RECEIVER_BOOT + 1);
        return;
    case FORGERY_OLD_BOOT:
        seal(attacker, &attacker->old[at], "node-r");
        return;
    case FORGERY_FOREIGN_KEY:
    case FORGERY_LIES_ABOUT_KEY:
        attacker->foreigners[at].counter = sender->counter;
        seal(attacker, &attacker->foreigners[at], "node-r");
        break;
    case FORGERY_KEYLESS:
        attacker->keyless[at].counter = sender->counter;
        seal(attacker, &attacker->keyless[at], "node-r");
        return;
    case FORGERY_COUNT:
        return;
    }
    uint8_t *bytes = bytes_of(attacker);
    size_t len = attacker->packet.len;
    if (kind == FORGERY_FLIPPED_BIT) {
        size_t bit = (size_t)gv_prng_below(&attacker->prng, len * 8);
        bytes[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    } else if (kind == FORGERY_LIES_ABOUT_KEY) {
        struct gv_packet_box *real = &attacker->senders[at];
        uint8_t head[GV_PACKET_HEAD_BYTES];
        memcpy(head, bytes, sizeof head);
        seal(attacker, real, "node-r"); /* for its key id */
        memcpy(head + 2, bytes_of(attacker) + 2, 8);
        seal(attacker, &attacker->foreigners[at], "node-r");
        memcpy(bytes_of(attacker) + 2, head + 2, 8);
    } else if (kind == FORGERY_OTHER_SENDER) {
        uint64_t hash = gv_packet_name_hash(attacker->senders[(at + 1) % SENDERS].self);
        bool little = bytes[10] == (uint8_t)gv_packet_name_hash(sender->self);
        for (unsigned i = 0; i < 8; i++) {
            bytes[10 + i] = (uint8_t)(hash >> (8 * (little ? i : 7 - i)));
        }
    } else if (kind == FORGERY_OTHER_COUNTER) {
        bytes[26 + gv_prng_below(&attacker->prng, 8)] += 1;
    } else if (kind == FORGERY_CUT) {
        attacker->packet.len = (size_t)gv_prng_below(&attacker->prng, len);
    } else if (kind == FORGERY_NOISE) {
        for (size_t i = GV_PACKET_HEAD_BYTES; i < len; i++) {
            bytes[i] = (uint8_t)gv_prng_next(&attacker->prng);
        }
    }
}

static void throw_datagrams(struct attacker *attacker, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        if (i % REAL_EVERY == 0) {
            seal(attacker, &attacker->senders[i / REAL_EVERY % SENDERS], "node-r");
            attacker->real += 1;
            attacker->real_taken += is_accepted(attacker);
        }
        enum forgery kind = (enum forgery)(i % FORGERY_COUNT);
        forge(attacker, kind);
        attacker->tried[kind] += 1;
        attacker->taken[kind] += is_accepted(attacker);
    }
}

/* ---- handshakes ---- */

struct side {
    struct gv_sealed_session *session;
    struct gv_buf out;
    bool established, ended;
};

static void open_side(struct side *side, enum gv_session_role role, const struct gv_keyring *ring,
                      const struct gv_identity *identity)
{
    *side = (struct side){.established = false};
    gv_buf_init(&side->out, GV_MEM_NET, 1 << 16);
    GV_ASSERT(gv_session_new((struct gv_session_options){.role = role,
                                                         .ring = ring,
                                                         .identity = identity,
                                                         .hello = gv_slice_text("node"),
                                                         .max_message_bytes = 4096},
                             &side->out, &side->session) == GV_OK);
}

static void drive(struct side *side)
{
    struct gv_session_event event = {.type = GV_SESSION_NONE};
    do {
        if (side->ended || gv_session_next(side->session, &event) != GV_OK) {
            side->ended = true;
            return;
        }
        if (event.type == GV_SESSION_OPENED &&
            gv_session_accept(side->session, &side->out) != GV_OK) {
            side->ended = true;
        }
        side->established = side->established || event.type == GV_SESSION_ESTABLISHED;
    } while (event.type != GV_SESSION_NONE);
}

/* Pass the bytes of `from` to `to`, with bit number `*flip` flipped. */
static void carry(struct side *from, struct side *to, uint64_t *flip)
{
    size_t bits = from->out.len * 8;
    if (*flip < bits) {
        ((uint8_t *)(uintptr_t)gv_buf_slice(&from->out).data)[*flip / 8] ^=
            (uint8_t)(1u << (*flip % 8));
    }
    *flip = *flip < bits ? UINT64_MAX : *flip - bits;
    if (!to->ended && gv_session_feed(to->session, gv_buf_slice(&from->out)) != GV_OK) {
        to->ended = true;
    }
    gv_buf_clear(&from->out);
    drive(to);
}

/* Does the acceptor accept a handshake from an initiator with `ring`, with one flipped bit? Returns
 * the number of bits that the initiator sent. */
static uint64_t shake(struct attacker *attacker, const struct gv_identity *identity,
                      const struct gv_keyring *ring, uint64_t flip, bool *is_taken)
{
    struct side a;
    struct side b;
    uint64_t never = UINT64_MAX;
    uint64_t said = 0;
    open_side(&a, GV_SESSION_INITIATOR, ring, identity);
    open_side(&b, GV_SESSION_ACCEPTOR, attacker->ours, identity);
    for (int i = 0; i < 3; i++) {
        said += a.out.len * 8;
        carry(&a, &b, &flip);
        carry(&b, &a, &never);
    }
    *is_taken = b.established;
    gv_session_free(a.session);
    gv_session_free(b.session);
    gv_buf_deinit(&a.out);
    gv_buf_deinit(&b.out);
    return said;
}

/* Returns the number of accepted forgeries; UINT64_MAX: a genuine handshake was refused. */
static uint64_t throw_handshakes(struct attacker *attacker, uint64_t count)
{
    struct gv_identity *identity = gv_identity_new();
    uint64_t wrong = 0;
    bool is_taken;
    GV_ASSERT(identity != NULL);
    uint64_t bits = shake(attacker, identity, attacker->ours, UINT64_MAX, &is_taken);
    bool is_real_taken = is_taken;
    for (uint64_t i = 0; i < count; i++) {
        if (i % 16 == 15) {
            (void)shake(attacker, identity, attacker->foreign, UINT64_MAX, &is_taken);
        } else {
            (void)shake(attacker, identity, attacker->ours, gv_prng_below(&attacker->prng, bits),
                        &is_taken);
        }
        wrong += is_taken;
    }
    gv_identity_free(identity);
    return is_real_taken ? wrong : UINT64_MAX;
}

static double seconds_since(const struct timespec *began)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)(now.tv_sec - began->tv_sec) + (double)(now.tv_nsec - began->tv_nsec) / 1e9;
}

static bool report(const struct attacker *attacker, double seconds)
{
    uint64_t tried = 0;
    uint64_t taken = 0;
    for (int i = 0; i < FORGERY_COUNT; i++) {
        printf("  %-22s %10llu tried %6llu believed\n", names[i],
               (unsigned long long)attacker->tried[i], (unsigned long long)attacker->taken[i]);
        tried += attacker->tried[i];
        taken += attacker->taken[i];
    }
    printf("datagrams: %llu forged, %llu believed; %llu real, %llu believed; %.0f a second\n",
           (unsigned long long)tried, (unsigned long long)taken, (unsigned long long)attacker->real,
           (unsigned long long)attacker->real_taken, (double)(tried + attacker->real) / seconds);
    return taken == 0 && attacker->real == attacker->real_taken;
}

int main(int argc, char **argv)
{
    static struct attacker attacker;
    uint64_t datagrams = 10000000;
    uint64_t handshakes = 20000;
    uint64_t seed = 1;
    const uint64_t secret[2] = {1, 2};
    for (int i = 1; i + 1 < argc; i += 2) {
        uint64_t *value = strcmp(argv[i], "--datagrams") == 0    ? &datagrams
                          : strcmp(argv[i], "--handshakes") == 0 ? &handshakes
                          : strcmp(argv[i], "--seed") == 0       ? &seed
                                                                 : NULL;
        if (value == NULL) {
            fprintf(stderr, "bench_forge: unknown argument '%s'\n", argv[i]);
            return 2;
        }
        *value = strtoull(argv[i + 1], NULL, 10);
    }
    gv_prng_init(&attacker.prng, seed);
    attacker.ours = fresh_ring();
    attacker.foreign = fresh_ring();
    gv_datagram_auth_init(&attacker.accepted, secret);
    gv_buf_init(&attacker.packet, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    gv_buf_init(&attacker.plain, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    make_boxes(&attacker);
    struct timespec began;
    clock_gettime(CLOCK_MONOTONIC, &began);
    throw_datagrams(&attacker, datagrams);
    bool good = report(&attacker, seconds_since(&began));
    clock_gettime(CLOCK_MONOTONIC, &began);
    uint64_t wrong = throw_handshakes(&attacker, handshakes);
    printf("handshakes: %llu with a bit turned over or a foreign key, %s; %.0f a second\n",
           (unsigned long long)handshakes,
           wrong == 0            ? "0 believed"
           : wrong == UINT64_MAX ? "and a real one was refused"
                                 : "SOME BELIEVED",
           (double)handshakes / seconds_since(&began));
    size_t held = gv_mem_used(GV_MEM_GOSSIP) + gv_mem_used(GV_MEM_NET);
    printf("memory held by the receiver: %zu KiB\n", held / 1024);
    good = good && wrong == 0 && held <= CAP_BYTES;
    gv_datagram_auth_deinit(&attacker.accepted);
    gv_buf_deinit(&attacker.packet);
    gv_buf_deinit(&attacker.plain);
    gv_keyring_free(attacker.ours);
    gv_keyring_free(attacker.foreign);
    printf("%s\n", good ? "good: nothing forged, replayed or foreign was believed" : "BAD");
    return good ? 0 : 1;
}
