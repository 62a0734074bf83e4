/*
 * fuzz_records.c - both stores of records, and their handlers.
 *
 * One engine has sessions with four nodes. The first byte of the input says whether the mesh
 * relays, whether memory for node records is scarce, and whether the handlers of the product get
 * the records. Steps follow, each with
 *
 *     what to do (enum step), the peer, the kind, flags, a number,
 *     a key with a length of one byte, and a value with a length of two.
 *
 * The envelope is made here, so that mutations reach the values; STEP_RAW sends any bytes. Whatever
 * the engine sends must be acceptable to its receiver, and no memory may be left at the end.
 */
#include "driver.h"
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "mesh/mesh_internal.h"
#include "support/null_store.h"

#include <stdio.h>

#define PEERS     4 /* sessions 1 to 4 */
#define STEPS_MAX 64

enum mode {
    MODE_RELAYS = 1,
    MODE_SCARCE = 2,
    MODE_HANDLERS = 4
};

enum step {
    STEP_RAW = 0,
    STEP_SHARED, /* a peer sends a record */
    STEP_NODE,
    STEP_OWN, /* this node writes a record */
    STEP_REQUEST,
    STEP_RECONNECT,
    STEP_TIME,
    STEP_COUNT
};

struct input {
    uint8_t step, peer, flags, number;
    uint32_t kind;
    char key[UINT8_MAX + 1];
    struct gv_slice value;
};

static struct gv_gossip *gossip;
static struct gv_mesh mesh;
static struct gv_now now;
static struct gv_arena arena;

/* ---- the engine ---- */

/* A relay forwards the bytes of operations as they came, whatever else is in them. */
static void check_effects(struct gv_slice received)
{
    struct gv_effect effect;
    size_t bytes = 0;
    while (gv_gossip_next_effect(gossip, &effect)) {
        Mesh__Message *message;
        if (effect.kind == GV_EFFECT_SEND && !gv_slice_equal(effect.bytes, received)) {
            GV_ASSERT(gv_codec_unpack(&arena, effect.bytes, &message) == GV_OK);
        }
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        bytes += peer != gossip->self ? peer->records.table.bytes : 0;
    }
    GV_ASSERT(bytes == gossip->nodes.bytes);
}

static void receive(uint64_t session, struct gv_slice bytes)
{
    enum gv_err err = gv_gossip_message(gossip, session, bytes, now);
    GV_ASSERT(err == GV_OK || err == GV_EPROTO);
    check_effects(bytes);
}

static void receive_message(uint64_t session, const Mesh__Message *message)
{
    struct gv_slice bytes;
    GV_ASSERT(gv_kind_pack(&arena, message, &bytes));
    enum gv_err err = gv_gossip_message(gossip, session, bytes, now);
    GV_ASSERT(err == GV_OK || err == GV_EPROTO);
    check_effects(gv_slice_of(NULL, 0));
}

static void connect_peer(uint64_t session, uint64_t boot_id)
{
    Mesh__State state = MESH__STATE__INIT;
    struct gv_gossip_hello hello = {
        .node = {(char)('a' + session)},
        .cluster_id = "c",
        .boot_id = boot_id,
        .incarnation = now.wall_ms,
        .features = MESH__FEATURE__TYPED_RECORDS,
        .gossip_addr = {.family = 4, .ip = {10, 0, 0, (uint8_t)session}, .port = 1}};
    gv_gossip_opened(gossip, session, false, &hello, now);
    check_effects(gv_slice_of(NULL, 0));
    state.synced = true;
    receive_message(session, &GV_MESSAGE(STATE, state, &state));
}

static void add_many_members(void)
{
    static struct gv_member members[GV_DIRECT_MEMBERS_MAX + 4];
    static Mesh__Member records[GV_DIRECT_MEMBERS_MAX + 4], *list[GV_DIRECT_MEMBERS_MAX + 4];
    Mesh__Members message = MESH__MEMBERS__INIT;
    message.members = list;
    for (unsigned i = 0; i < sizeof members / sizeof members[0]; i++) {
        members[i] = (struct gv_member){.boot_id = 100 + i, .incarnation = now.wall_ms};
        (void)snprintf(members[i].name, sizeof members[i].name, "m%u", i);
        gv_codec_member_out(&members[i], "", NULL, &records[i]);
        list[message.n_members++] = &records[i];
    }
    receive_message(1, &GV_MESSAGE(MEMBERS, members, &message));
    now.now_ms += 500;
    gv_gossip_tick(gossip, now);
    check_effects(gv_slice_of(NULL, 0));
    GV_ASSERT(gv_neighbours_is_relaying(gossip));
}

/* ---- the store ---- */

static void shared_changed(void *owner, const struct gv_shared_record *record)
{
    const struct gv_kind *kind = gv_kind_of(record->kind, true);
    GV_ASSERT((record->value != NULL) == (kind->type != NULL));
    GV_ASSERT(kind->fits == NULL || kind->fits(record->value));
    GV_ASSERT(record->key.len <= kind->key_max && record->key.data[record->key.len] == '\0');
    if (owner != NULL) {
        mesh.store.shared_changed(owner, record);
    }
}

static void node_changed(void *owner, const char *node, const struct gv_node_record *record)
{
    const struct gv_kind *kind = gv_kind_of(record->kind, false);
    GV_ASSERT((record->value != NULL) == (kind->type != NULL));
    GV_ASSERT(kind->fits == NULL || kind->fits(record->value));
    GV_ASSERT(record->key.len <= kind->key_max && record->packed.len <= kind->value_max);
    if (owner != NULL) {
        mesh.store.node_changed(owner, node, record);
    }
}

static void open_handlers(void)
{
    static const uint64_t secret[2] = {1, 2};
    static const struct gv_config config = {.block_bytes = 64, .model_memory_ms = 60000};
    const struct gv_tries_limits limits = {
        .max_bytes = 1 << 20, .max_keys = 8, .worker_blocks = 1000, .max_ahead_s = 60};
    memset(&mesh, 0, sizeof mesh);
    mesh.node[0] = 'a';
    mesh.options.config = &config;
    GV_ASSERT(gv_tries_new(limits, &mesh.options.tries) == GV_OK);
    GV_ASSERT(gv_registry_new(&mesh.options.registry) == GV_OK);
    GV_ASSERT(gv_load_new(&mesh.options.load) == GV_OK);
    GV_ASSERT(gv_queues_new(&mesh.options.queues) == GV_OK);
    GV_ASSERT(gv_token_limiter_new(secret, &mesh.options.token_limiter) == GV_OK);
    GV_ASSERT(gv_daily_tokens_new(1, &mesh.options.daily_tokens) == GV_OK);
    gv_listers_init(&mesh);
    gv_worker_records_open(&mesh);
    GV_ASSERT(gv_remote_state_open(&mesh) == GV_OK && gv_tenant_limit_sync_open(&mesh) == GV_OK);
    mesh.store = gv_apply_store(&mesh);
    gv_log_set_level(GV_LOG_ERROR);
}

static void close_handlers(void)
{
    gv_tenant_limit_sync_free(&mesh);
    gv_remote_state_free(&mesh);
    gv_worker_records_free(&mesh);
    gv_listers_deinit(&mesh);
    gv_daily_tokens_free(mesh.options.daily_tokens);
    gv_token_limiter_free(mesh.options.token_limiter);
    gv_queues_free(mesh.options.queues);
    gv_tries_free(mesh.options.tries);
    gv_load_free(mesh.options.load);
    gv_registry_free(mesh.options.registry);
}

/* ---- steps ---- */

static void send_shared(const struct input *input)
{
    Mesh__SharedRecord record = MESH__SHARED_RECORD__INIT, *list = &record;
    Mesh__SharedRecords message = MESH__SHARED_RECORDS__INIT;
    char origin[2] = {(char)('a' + (input->flags >> 1) % (PEERS + 1))};
    record.kind = (Mesh__Kind)input->kind;
    record.key = gv_record_text(input->key);
    record.value = gv_codec_bytes_out(input->value);
    record.version_ms = now.wall_ms - 128 + input->number;
    record.origin = origin;
    record.deleted = input->flags & 1;
    message.records = &list;
    message.n_records = 1;
    receive_message(input->peer, &GV_MESSAGE(SHARED_RECORDS, shared_records, &message));
}

static void send_node_record(const struct input *input)
{
    Mesh__NodeRecord record = MESH__NODE_RECORD__INIT, *list = &record;
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    char node[2] = {(char)('b' + (input->flags >> 6))};
    record.kind = (Mesh__Kind)input->kind;
    record.key = gv_record_text(input->key);
    record.value = gv_codec_bytes_out(input->value);
    record.age_ms = input->flags & 1 ? 1500 : 0;
    record.lifetime_ms = input->flags & 2 ? GV_NOTICE_LIFETIME_MS : 0;
    state.sent_ms = input->flags & 4 ? now.now_ms : 0;
    state.whole = (input->flags & 8) != 0;
    state.node = input->flags & 16 ? node : state.node;
    state.boot_id = 2 + (uint64_t)(input->flags >> 6);
    state.sequence = input->number;
    state.records = &list;
    state.n_records = 1;
    receive_message(input->peer, &GV_MESSAGE(NODE_STATE, node_state, &state));
}

static void write_own(const struct input *input)
{
    bool is_shared = input->flags & 1;
    const ProtobufCMessageDescriptor *type = gv_kind_of(input->kind, is_shared)->type;
    const void *value =
        gv_codec_unpack_as(&arena, type != NULL ? type : &mesh__drain__descriptor, input->value);
    struct gv_slice key = gv_slice_text(input->key);
    struct gv_shared_record shared = {
        .kind = input->kind, .key = key, .value = value, .deleted = (input->flags & 2) != 0};
    struct gv_node_record own = {.kind = input->kind,
                                 .key = key,
                                 .value = value,
                                 .is_major = (input->flags & 2) != 0,
                                 .lifetime_ms = input->flags & 4 ? 100U * input->number : 0};
    if (input->flags & 8) {
        gv_gossip_forget_key(gossip, input->kind, key);
    } else if (is_shared) {
        GV_ASSERT(gv_gossip_put_shared(gossip, &shared, now) != GV_ENOMEM);
    } else {
        gv_gossip_put_own(gossip, &own, now);
    }
}

static void write_worker(void *owner, const char *url)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    struct gv_shared_record record = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .worker = &worker};
    (void)owner;
    worker.listed_as = 7;
    GV_ASSERT(gv_gossip_put_shared(gossip, &record, now) != GV_ENOMEM);
}

static void remove_worker(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    struct gv_shared_record record = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .deleted = true};
    (void)owner;
    (void)is_orphan;
    (void)silent_sources;
    GV_ASSERT(gv_gossip_put_shared(gossip, &record, now) == GV_OK);
}

/* The kind says what else happens: the key is listed or unlisted, or the clock is set back. */
static void pass_time(const struct input *input)
{
    static const struct gv_reconciler_actions actions = {
        .settle_ms = 1000, .write = write_worker, .remove = remove_worker};
    uint64_t ms = (uint64_t)input->number << (input->flags % 20);
    uint8_t digest[16];
    now.now_ms += ms;
    now.wall_ms += input->kind == 3 ? 0 - ms : ms;
    if (input->kind == 1) {
        GV_ASSERT(gv_gossip_list_worker(gossip, gv_slice_text(input->key), 7) == GV_OK);
    } else if (input->kind == 2) {
        gv_gossip_unlist_worker(gossip, gv_slice_text(input->key));
    }
    gv_gossip_publish_list(gossip, 0);
    gv_gossip_tick(gossip, now);
    gv_gossip_reconcile(gossip, &actions, now);
    gv_gossip_compact_shared(gossip);
    gv_gossip_digest(gossip, digest);
}

static void take_step(const struct input *input)
{
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    switch ((enum step)input->step) {
    case STEP_RAW:
        receive(input->peer, input->value);
        break;
    case STEP_SHARED:
        send_shared(input);
        break;
    case STEP_NODE:
        send_node_record(input);
        break;
    case STEP_OWN:
        write_own(input);
        break;
    case STEP_REQUEST:
        request.boot_id = input->number;
        receive_message(input->peer, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
        break;
    case STEP_RECONNECT: /* with a flag, the node has restarted */
        gv_gossip_closed(gossip, input->peer, NULL, false, now);
        now.wall_ms += 1;
        connect_peer(input->peer, input->peer + (input->flags & 1 ? 11U : 1U));
        break;
    case STEP_TIME:
    case STEP_COUNT:
        pass_time(input);
        break;
    }
    check_effects(gv_slice_of(NULL, 0));
}

static struct gv_slice take_bytes(struct gv_slice *rest, size_t len)
{
    struct gv_slice bytes = gv_slice_of(rest->data, len < rest->len ? len : rest->len);
    *rest = gv_slice_of(rest->data + bytes.len, rest->len - bytes.len);
    return bytes;
}

static uint8_t take_byte(struct gv_slice *rest)
{
    return rest->len > 0 ? take_bytes(rest, 1).data[0] : 0;
}

static void read_step(struct gv_slice *rest, struct input *input)
{
    input->step = take_byte(rest) % STEP_COUNT;
    input->peer = (uint8_t)(1 + take_byte(rest) % PEERS);
    input->kind = take_byte(rest) % 48U; /* with more unknown kinds than a node keeps */
    input->flags = take_byte(rest);
    input->number = take_byte(rest);
    struct gv_slice key = take_bytes(rest, take_byte(rest));
    memcpy(input->key, key.data, key.len);
    input->key[key.len] = '\0';
    size_t high = take_byte(rest);
    input->value = take_bytes(rest, high << 8 | take_byte(rest));
}

static void run(uint8_t mode, struct gv_slice rest)
{
    struct gv_gossip_options options = {.node = "a",
                                        .cluster_id = "c",
                                        .boot_id = 1,
                                        .incarnation = now.wall_ms,
                                        .seed = 1,
                                        .member_max = 64,
                                        .log_operations = 64,
                                        .log_bytes = (size_t)64 * 1024,
                                        .node_records_bytes = mode & MODE_SCARCE ? 300 : 0};
    struct gv_gossip_store store = gv_null_store();
    store.owner = mode & MODE_HANDLERS ? &mesh : NULL;
    store.shared_changed = shared_changed;
    store.node_changed = node_changed;
    GV_ASSERT(gv_gossip_new(&options, &store, now.now_ms, &gossip) == GV_OK);
    mesh.gossip = gossip;
    for (uint64_t session = 1; session <= PEERS; session++) {
        connect_peer(session, session + 1);
    }
    if (mode & MODE_RELAYS) {
        add_many_members();
    }
    for (int i = 0; i < STEPS_MAX && rest.len > 0; i++) {
        struct input input;
        gv_arena_reset(&arena);
        read_step(&rest, &input);
        take_step(&input);
    }
    gv_gossip_free(gossip);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice rest = gv_slice_of(data, size);
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    uint8_t mode = take_byte(&rest);
    now = (struct gv_now){.now_ms = 1000, .wall_ms = UINT64_C(1767225600000)};
    gv_arena_init(&arena, GV_MEM_GENERAL, (size_t)4 * GV_UNPACK_BYTES_MAX);
    if (mode & MODE_HANDLERS) {
        open_handlers();
    }
    run(mode, rest);
    if (mode & MODE_HANDLERS) {
        close_handlers();
    }
    gv_arena_deinit(&arena);
    GV_ASSERT(gv_mem_used(GV_MEM_GOSSIP) == used_bytes);
    return 0;
}
