/*
 * test_stored_files.c - the files that earlier releases have stored open whole. tests/stored/ has
 * them, and says what was done to the nodes that wrote them.
 */
#include "grapevine/crypto/identity.h"
#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "grapevine/routing/workers/labels.h"
#include "integration/stepped_mesh.h"
#include "support/state_node.h"

#include <sys/stat.h>

#define LISTED  "http://127.0.0.1:18601"
#define REMOVED "http://127.0.0.1:18602"
#define ADDED   "http://127.0.0.1:18603"

static constexpr uint64_t WRITTEN_MS = UINT64_C(1799520100000); /* within two minutes */

/* Until the next call. */
static const char *stored(const char *release, const char *name)
{
    static char path[400];
    const char *source = getenv("GV_SOURCE");
    (void)snprintf(path, sizeof path, "%s/tests/stored/%s/%s", source != nullptr ? source : ".",
                   release, name);
    return path;
}

static const char *text_of(const char *release, const char *name)
{
    static char text[2048];
    CU_ASSERT_TRUE_FATAL(gv_test_read(stored(release, name), text, sizeof text));
    return text;
}

/* Node `a` opens a state directory with only this file, long after it was written. */
static void open_with(const char *release, const char *name)
{
    uint64_t later_ms = WRITTEN_MS + 400 * GV_DAY_MS;
    gv_test_skip_ms(gv_clock_wall_ms() < later_ms ? later_ms - gv_clock_wall_ms() : 0);
    begin();
    give_state_dir(&a);
    a.config.enable_mesh = strcmp(name, "mesh.state") != 0; /* It must call no saved member. */
    CU_ASSERT_EQUAL(mkdir(a.state_dir, 0700), 0);
    gv_test_write(state_file(&a, name), text_of(release, name));
    CU_ASSERT_EQUAL(chmod(state_file(&a, name), 0600), 0);
    gv_test_mesh_open(&a, nullptr);
}

static struct gv_keyring *ring_of(const char *release, const char *name)
{
    struct gv_keyring *ring = nullptr;
    struct gv_keyring_fault fault;
    CU_ASSERT_EQUAL_FATAL(gv_keyring_parse(gv_slice_text(text_of(release, name)), &ring, &fault),
                          GV_OK);
    return ring;
}

static void key_rings_keep_their_key_and_are_written_back_as_they_were(void)
{
    static const char *const rows[][2] = {{"generated.keys", "66a7bb6dfd770d12"},
                                          {"mesh.keys", "a26e69b7a00eb28a"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_keyring *ring = ring_of("0.1.0", rows[i][0]);
        char id[GV_KEY_ID_TEXT_BYTES];
        struct gv_buf text;
        gv_buf_init(&text, GV_MEM_GENERAL, 4096);
        CU_ASSERT_STRING_EQUAL(gv_key_id_format(gv_keyring_active(ring), id), rows[i][1]);
        CU_ASSERT_EQUAL(gv_keyring_format(ring, &text), GV_OK);
        CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&text), text_of("0.1.0", rows[i][0])));
        gv_buf_deinit(&text);
        gv_keyring_free(ring);
    }
}

static void a_node_keeps_its_identity(void)
{
    static const uint8_t begins[] = {0x2c, 0xa3, 0x54, 0x28, 0x27, 0x60, 0xb0, 0x3d};
    open_with("0.1.0", "node.key");
    CU_ASSERT_EQUAL(memcmp(gv_identity_public(a.mesh->identity), begins, sizeof begins), 0);
    end();
}

static void saved_members_are_known_with_and_without_identities(void)
{
    static const struct {
        const char *release;
        uint16_t port;
    } rows[] = {{"0.1.0", 18625}, {"0.7.0", 18685}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_gossip_seed members[2] = {};
        open_with(rows[i].release, "mesh.state");
        CU_ASSERT_EQUAL(gv_saved_state_members(a.mesh, members, 2), 1);
        CU_ASSERT_STRING_EQUAL(members[0].node, "node-b");
        CU_ASSERT_EQUAL(members[0].addr.port, rows[i].port);
        CU_ASSERT_EQUAL(logged("state."), 0);
        end();
    }
}

static void added_drained_and_removed_workers_return_and_are_saved_in_the_same_form(void)
{
    static const char *const releases[] = {"0.2.0", "0.3.0"};
    for (size_t i = 0; i < sizeof releases / sizeof releases[0]; i++) {
        open_with(releases[i], "workers.json");
        struct gv_worker worker = worker_at(&a, ADDED);
        CU_ASSERT_EQUAL(logged("refused=0"), 1);
        CU_ASSERT_EQUAL(worker.priority, 7);
        CU_ASSERT_TRUE(gv_slice_is(gv_worker_label(&worker, "rack"), "r7"));
        CU_ASSERT_STRING_EQUAL(key_at(&a, ADDED), "engine-key");
        CU_ASSERT_TRUE(has_override(&a, GV_KIND_DRAIN, ADDED));
        CU_ASSERT_TRUE(has_override(&a, GV_KIND_REMOVAL, REMOVED));
        CU_ASSERT_EQUAL(state_at(&a, REMOVED), ABSENT);

        const char *path = state_file(&a, "workers.json");
        CU_ASSERT_EQUAL(unlink(path), 0);
        gv_saved_workers_touch(a.mesh);
        gv_saved_workers_save(a.mesh);
        CU_ASSERT_EQUAL(gv_test_count_lines(path, "{\"url\": \"drained:" ADDED "\""), 1);
        CU_ASSERT_EQUAL(gv_test_count_lines(path, "{\"url\": \"removed:" REMOVED "\""), 1);
        CU_ASSERT_EQUAL(gv_test_count_lines(path, "\"pool\": 255"), 2);
        end();
    }
}

static void an_alias_returns(void)
{
    open_with("0.3.0", "models.json");
    const struct gv_shared_record *rule =
        gv_gossip_find_shared(a.mesh->gossip, GV_KIND_MODEL_RULE, gv_slice_text("coder"));
    GV_ASSERT(rule != nullptr);
    CU_ASSERT_EQUAL_FATAL(rule->model_rule->n_targets, 1);
    CU_ASSERT_STRING_EQUAL(rule->model_rule->targets[0]->model, "mock-model");
    CU_ASSERT_EQUAL(rule->model_rule->targets[0]->weight, 1);
    end();
}

static void the_tokens_of_a_provider_count_on_their_day(void)
{
    struct gv_daily_tokens *daily = nullptr;
    struct gv_slice text = gv_slice_text(text_of("0.4.0", "provider-tokens.state"));
    CU_ASSERT_EQUAL_FATAL(gv_daily_tokens_new(1, &daily), GV_OK);
    CU_ASSERT_TRUE(gv_daily_tokens_decode(daily, text, WRITTEN_MS));
    CU_ASSERT_EQUAL(gv_daily_tokens_sum(daily, UINT64_C(0x7b61cff47a5e4747), WRITTEN_MS), 37);
    gv_daily_tokens_free(daily);
}

static struct gv_state_file *read_routing_state(const char *release)
{
    struct gv_state_file *node = state_node_new(65536);
    struct gv_keyring *ring = ring_of(release, "mesh.keys");
    struct gv_key_id id = gv_keyring_fingerprint_id(ring);
    FILE *stream = fopen(stored(release, "routing.state"), "rbe");
    GV_ASSERT(stream != nullptr);
    memcpy(&node->state.key_id, id.bytes, sizeof node->state.key_id);
    node->wall_ms = WRITTEN_MS;
    CU_ASSERT_PTR_NULL(gv_state_file_read(node, stream));
    (void)fclose(stream);
    gv_keyring_free(ring);
    return node;
}

/* The hits were two at each of two distances. Release 0.5.0 knew them less exactly. */
static void prompts_sessions_and_measurements_return(void)
{
    static const struct {
        const char *release;
        uint32_t near, far;
    } rows[] = {{"0.5.0", 54, 74}, {"0.6.0", 55, 72}, {"0.7.0", 55, 72}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_state_file *node = read_routing_state(rows[i].release);
        const struct gv_swapper *state = &node->state.swapper;
        uint32_t worker = 0;
        CU_ASSERT_EQUAL(gv_registry_index(node->state.registry, gv_slice_text(LISTED), &worker),
                        GV_OK);
        struct gv_sessions_stats sessions = gv_sessions_stats(gv_tries_sessions(state->tries));
        CU_ASSERT_EQUAL(gv_tries_live_blocks(state->tries, "regular::mock-model", worker), 74);
        CU_ASSERT_EQUAL(sessions.records[GV_RECORD_SESSION], 2);
        GV_ASSERT_BETWEEN(gv_load_own_prompts(state->load, worker).tokens, 8895, 8906);
        CU_ASSERT_EQUAL(gv_load_cache(state->load, worker)->hits[rows[i].near], 2);
        CU_ASSERT_EQUAL(gv_load_cache(state->load, worker)->hits[rows[i].far], 2);
        state_node_free(node);
    }
}

GV_SUITE("integration/stored_files",
         GV_CASE(key_rings_keep_their_key_and_are_written_back_as_they_were),
         GV_CASE(a_node_keeps_its_identity),
         GV_CASE(saved_members_are_known_with_and_without_identities),
         GV_CASE(added_drained_and_removed_workers_return_and_are_saved_in_the_same_form),
         GV_CASE(an_alias_returns), GV_CASE(the_tokens_of_a_provider_count_on_their_day),
         GV_CASE(prompts_sessions_and_measurements_return))
