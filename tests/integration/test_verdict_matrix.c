/*
 * test_verdict_matrix.c - every API, streamed or not, fails in every way at every moment: at a
 * worker alone, and at each worker of a pair. Another worker is well.
 *
 * No request is lost before its output has begun, and none is logged as "ok" whose client has not
 * got the whole answer. The seed draws the later moments, comments, and how bytes are split.
 */
#include "grapevine/base/prng.h"
#include "verdict_fixture.h"

static bool is_whole[SCRIPTS_MAX];

static bool may_be_lost(const struct script *script)
{
    bool has_output = script->is_stream && script->moment > 1 && script->way != WAY_STATUS;
    return script->has_failed &&
           (script->way == WAY_ABORT || (has_output && script->api >= GV_ANSWERS_MESSAGES));
}

static void check_log(struct gv_world_node *node)
{
    for (int i = 0; i < script_count; i++) {
        const struct script *script = &scripts[i];
        const char *outcome = logged(node, i, "outcome");
        bool is_right = is_whole[i] == (strcmp(outcome, "ok") == 0) &&
                        is_whole[i] != may_be_lost(script) &&
                        (script->way != WAY_ABORT || strcmp(outcome, "aborted") == 0);
        if (!is_right) {
            printf("r%d: %s stream=%d prefill=%d way=%d moment=%d: whole=%d outcome=%s\n", i,
                   gv_answers_path(script->api), script->is_stream, script->is_for_prefill,
                   (int)script->way, script->moment, is_whole[i], outcome);
        }
        CU_ASSERT(is_right);
    }
}

static bool can_happen(const struct script *script)
{
    bool is_bare_end = script->way == WAY_END && script->moment < 2;
    bool is_sglang = strcmp(engine_kind, "sglang") == 0; /* it drains on SIGTERM */
    return !(script->way == WAY_END && !script->is_stream) && !is_bare_end &&
           !(script->way == WAY_SIGTERM && is_sglang) &&
           !(script->is_for_prefill && (script->moment > 1 || script->way == WAY_ABORT)) &&
           !(script->moment > 0 && script->way == WAY_STATUS) &&
           !(script->moment > 1 && !script->is_stream);
}

/* Cell `cell` of API x streamed or not x moment. */
static struct script script_of(int cell, enum way way, struct gv_prng *prng)
{
    int moment = cell / (2 * GV_ANSWERS_APIS);
    bool is_busy = gv_prng_below(prng, 2) == 0;
    return (struct script){
        .api = (enum gv_answers_api)(cell % GV_ANSWERS_APIS),
        .is_stream = cell / GV_ANSWERS_APIS % 2 == 0,
        .is_kept_alive = gv_prng_below(prng, 3) == 0,
        .way = way,
        .moment = moment < 2 ? moment : 2 + (int)gv_prng_below(prng, WORDS - 1),
        .status = is_busy ? 503 : 500,
        .text = is_busy ? BUSY : "{}",
    };
}

#define CELLS (3 * 2 * GV_ANSWERS_APIS)

static void run_matrix(const char *kind, int prefills, const char *protocol, uint64_t seed)
{
    const char *const flags[] = {"--disable-circuit-breaker", "--pd-protocol", protocol, NULL};
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    struct gv_world_node *node = begin(kind, prefills + 2, prefills, flags);
    for (enum way way = WAY_STATUS; way < WAY_HOLD; way++) {
        for (int i = 0; i < (prefills > 0 ? 2 : 1) * CELLS; i++) {
            struct script script = script_of(i % CELLS, way, &prng);
            script.is_for_prefill = i >= CELLS;
            if (can_happen(&script)) {
                bool got_all = reads_whole(post(node, &script));
                is_whole[script_count - 1] = got_all;
            }
        }
    }
    check_log(node);
    gv_world_end(&world);
}

static void worker_alone_fails_in_every_way(void)
{
    run_matrix("vllm", 0, "sglang", 1);
}

static void either_worker_of_an_sglang_pair_fails_in_every_way(void)
{
    run_matrix("sglang", 2, "sglang", 2);
}

static void either_worker_of_a_vllm_pair_fails_in_every_way(void)
{
    run_matrix("vllm", 2, "vllm-store", 3);
}

/* One engine gets a request of each cell, and then answers nothing at all. */
static void run_freeze(int prefills, bool is_prefill)
{
    const char *const flags[] = {"--worker-silence-timeout-secs", "10", NULL};
    struct gv_prng prng;
    int fds[SCRIPTS_MAX];
    gv_prng_init(&prng, 4);
    frozen = is_prefill ? 0 : prefills;
    struct gv_world_node *node = begin("sglang", prefills + 2, prefills, flags);
    for (int cell = 0; cell < CELLS; cell++) {
        struct script script = script_of(cell, WAY_HOLD, &prng);
        script.is_for_prefill = is_prefill;
        for (int before = held_count; can_happen(&script) && held_count == before;) {
            int fd = post(node, &script);
            fds[script_count - 1] = fd;
            const struct script *posted = &scripts[script_count - 1];
            GV_AWAIT(posted->has_failed ? held_count > before : gv_talk_has_arrived(fd));
        }
    }
    is_frozen = true;
    for (int i = 0; i < script_count; i++) {
        is_whole[i] = !may_be_lost(&scripts[i]) && reads_whole(fds[i]);
    }
    after_hold = WAY_CLOSE; /* it is killed, which ends the streams that could not move */
    is_held = false;
    for (int i = 0; i < script_count; i++) {
        is_whole[i] = may_be_lost(&scripts[i]) ? reads_whole(fds[i]) : is_whole[i];
    }
    check_log(node);
    gv_world_end(&world);
}

static void frozen_worker_is_left_long_before_the_idle_timeout(void)
{
    run_freeze(0, false);
}

static void either_frozen_worker_of_a_pair_is_left(void)
{
    run_freeze(2, true);
    run_freeze(2, false);
}

GV_VIRTUAL_SUITE("verdict_matrix", GV_CASE(worker_alone_fails_in_every_way),
                 GV_CASE(either_worker_of_an_sglang_pair_fails_in_every_way),
                 GV_CASE(either_worker_of_a_vllm_pair_fails_in_every_way),
                 GV_CASE(frozen_worker_is_left_long_before_the_idle_timeout),
                 GV_CASE(either_frozen_worker_of_a_pair_is_left))
