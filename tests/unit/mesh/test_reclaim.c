/*
 * test_reclaim.c - workers and models that come and go leave nothing behind. Time is simulated.
 */
#include "parts.h"
#include "support/usual_limits.h"

#include <stdio.h>
#include <string.h>

#define ALIVE           16    /* workers at any time */
#define WORKERS         20000 /* more than there are indexes */
#define WORKERS_A_MODEL 10
#define STEP_MS         3000 /* from one new worker to the next */

static struct gv_now now;

static void begin(void)
{
    struct gv_tries_limits limits = gv_usual_tries((size_t)64 << 20, 1024, 10000);
    static const struct gv_config config = {.worker_api_key = NULL};
    gv_log_set_level(GV_LOG_ERROR);
    open_parts(&config, limits);
    CU_ASSERT_EQUAL_FATAL(gv_reclaim_open(&mesh), GV_OK);
    now = gv_mesh_now();
}

static void end(void)
{
    gv_reclaim_free(&mesh);
    close_parts();
}

static void pass(uint64_t ms)
{
    struct gv_operation watermarks[16];
    now.now_ms += ms;
    now.wall_ms += ms;
    (void)gv_tries_sweep(mesh.options.tries, now.wall_ms, watermarks, 16);
    gv_worker_records_settle(&mesh, UINT64_MAX); /* removals are dated by the real clock */
    gv_reclaim_look(&mesh, now);
}

/* The worker is given a prompt, and another node tells of its load. */
static void use(const char *url, const char *model)
{
    char key[GV_KEY_MAX];
    uint64_t chain[4] = {1, 2, 3, 4};
    struct gv_operation operation;
    Mesh__Load load = MESH__LOAD__INIT;
    load.prompt_bytes = 9;
    load.prompt_tokens = 3;
    CU_ASSERT_EQUAL_FATAL(gv_key_compose(GV_POOL_REGULAR, gv_slice_text(model), key), GV_OK);
    CU_ASSERT_TRUE(
        gv_tries_record(mesh.options.tries, key, chain, 4, index_of(url), now.wall_ms, &operation));
    hear("there", GV_KIND_LOAD, url, &load);
}

static void remove_worker(const char *url)
{
    struct gv_operation watermark;
    gv_tries_forget(mesh.options.tries, "*", index_of(url), GV_WATERMARK_REMOVED, now.wall_ms,
                    &watermark);
    hear_worker(url, "", true);
}

static void name_of(uint32_t number, char url[64], char model[64])
{
    (void)snprintf(url, 64, "http://10.%u.%u.%u:8000", number >> 16, number >> 8 & 255,
                   number & 255);
    (void)snprintf(model, 64, "adapter-%u", number / WORKERS_A_MODEL);
}

/* What grows, or must not. */
struct footprint {
    size_t registry_bytes, gossip_bytes, trie_bytes;
    uint32_t index_end, keys;
};

static struct footprint measure(void)
{
    struct gv_tries_stats stats;
    gv_tries_stats(mesh.options.tries, &stats);
    return (struct footprint){.registry_bytes = gv_mem_used(GV_MEM_REGISTRY),
                              .gossip_bytes = gv_mem_used(GV_MEM_GOSSIP),
                              .trie_bytes = stats.bytes,
                              .index_end = gv_registry_index_end(mesh.options.registry),
                              .keys = stats.keys};
}

static void workers_and_models_of_a_year_leave_memory_where_it_was(void)
{
    struct footprint early = {.keys = 0};
    char url[64];
    char model[64];
    begin();
    for (uint32_t i = 0; i < WORKERS; i++) {
        name_of(i, url, model);
        hear_worker(url, model, false);
        use(url, model);
        if (i >= ALIVE) {
            name_of(i - ALIVE, url, model);
            remove_worker(url);
        }
        pass(STEP_MS);
        if (i == WORKERS / 4) {
            early = measure();
        }
    }
    struct footprint late = measure();
    CU_ASSERT_EQUAL(mesh.counters.apply_refused, 0);
    CU_ASSERT_EQUAL(mesh.counters.loads_dropped, 0);
    GV_ASSERT_THAT(late.index_end, <=, early.index_end + 2);
    GV_ASSERT_THAT(late.keys, <=, early.keys + 2);
    GV_ASSERT_THAT(late.registry_bytes, <=, early.registry_bytes + early.registry_bytes / 50);
    GV_ASSERT_THAT(late.gossip_bytes, <=, early.gossip_bytes + early.gossip_bytes / 50);
    GV_ASSERT_THAT(late.trie_bytes, <=, early.trie_bytes + early.trie_bytes / 50);
    end();
}

/* The next worker with the same index starts without the cache, the load and the trust of the old
 * one. */
static void a_worker_with_a_used_index_starts_anew(void)
{
    static const char *const old = "http://10.0.0.1:8000";
    static const char *const next = "http://10.0.0.2:8000";
    static const uint64_t chain[4] = {1, 2, 3, 4};
    begin();
    hear_worker(old, "m", false);
    use(old, "m");
    uint32_t index = index_of(old);
    gv_load_take(mesh.options.load, index, 100);
    gv_load_note_prompt(mesh.options.load, index, 100, 10);
    remove_worker(old);
    pass(GV_RECLAIM_AFTER_MS / 2);
    pass(GV_RECLAIM_AFTER_MS);
    CU_ASSERT_EQUAL(index_of(old), index); /* a request is still in flight there */
    gv_load_give(mesh.options.load, index, 100);
    pass(1000); /* it leaves the registry */
    pass(GV_RECLAIM_AFTER_MS);
    hear_worker(next, "m", false);
    CU_ASSERT_EQUAL(index_of(next), index);
    CU_ASSERT_EQUAL(gv_load_own_prompts(mesh.options.load, index).bytes, 0);
    uint32_t depth = 9;
    gv_tries_match(mesh.options.tries, "regular::m", chain, 4, &index, 1, &depth);
    CU_ASSERT_EQUAL(depth, 0);
    struct gv_operation insert = {.worker = index,
                                  .key = "regular::m",
                                  .stamp =
                                      gv_stamp_from_wall_ms(now.wall_ms) - 60, /* a clock behind */
                                  .count = 4,
                                  .fingerprints = chain};
    CU_ASSERT_EQUAL(gv_tries_apply(mesh.options.tries, &insert, now.wall_ms), GV_OK);
    gv_tries_match(mesh.options.tries, "regular::m", chain, 4, &index, 1, &depth);
    CU_ASSERT_EQUAL(depth, 4);
    end();
}

static void an_index_is_kept_until_the_worker_was_gone_for_ten_minutes(void)
{
    static const char *const url = "http://10.0.0.1:8000";
    char known[GV_WORKER_URL_MAX];
    begin();
    hear_worker(url, "m", false);
    pass(GV_RECLAIM_AFTER_MS * 2);
    CU_ASSERT_TRUE(gv_registry_url(mesh.options.registry, 0, known));
    remove_worker(url);
    pass(1000);
    pass(GV_RECLAIM_AFTER_MS - 1);
    CU_ASSERT_TRUE(gv_registry_url(mesh.options.registry, 0, known));
    pass(1000);
    CU_ASSERT_FALSE(gv_registry_url(mesh.options.registry, 0, known));
    end();
}

static void indexes_are_given_back_soon_while_many_wait(void)
{
    char url[64];
    char model[64];
    begin();
    for (uint32_t i = 0; i <= GV_RECLAIM_IDLE_MAX; i++) {
        if (i == GV_RECLAIM_IDLE_MAX) {
            pass(1000);
            pass(GV_RECLAIM_SOON_MS);
            CU_ASSERT_EQUAL(index_of(url), GV_RECLAIM_IDLE_MAX - 1);
        }
        name_of(i, url, model);
        hear_worker(url, model, false);
        remove_worker(url);
    }
    pass(1000);
    CU_ASSERT_EQUAL(index_of(url), GV_RECLAIM_IDLE_MAX); /* it has only just gone */
    CU_ASSERT_EQUAL(index_of("http://next"), 0);
    end();
}

GV_SUITE("mesh/reclaim", GV_CASE(workers_and_models_of_a_year_leave_memory_where_it_was),
         GV_CASE(indexes_are_given_back_soon_while_many_wait),
         GV_CASE(a_worker_with_a_used_index_starts_anew),
         GV_CASE(an_index_is_kept_until_the_worker_was_gone_for_ten_minutes))
