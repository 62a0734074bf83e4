/*
 * test_learning.c - what nodes believe of an engine's cache, against a model of the engine: the
 * product's placement, learning and estimator in virtual time, with engines and traffic drawn from
 * seeds. GV_SEEDS=FIRST-LAST runs other seeds, and prints each one. GV_QUICK=1 leaves out engines
 * with pages of one token, whose model takes most of the time.
 *
 * The nodes share one set of tries, and see each other's sums at each estimate.
 */
#include "model/learning_settings.h"
#include "model/node.h"
#include "model/paged_cache.h"
#include "model/seeds.h"
#include <stdio.h>
#include <string.h>

#define KEY           "regular::m"
#define TREE_BYTES    (UINT64_C(64) << 20)
#define WALL_MS       ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define SESSIONS_MAX  2048u
#define RUNNING_MAX   4u
#define NAMES_MAX     65536u
#define NODE_REQUESTS 1500u /* of a run, for each node */

struct session {
    struct dialog dialog;
    double due; /* by the clock of tokens; INFINITY: it is running; NAN: it is over */
    uint32_t sent_at_s;
};

struct running {
    struct session *session; /* NULL: none */
    struct node *node;
    struct gv_reservation reservation;
    struct gv_placement_answer answer;
    uint32_t ends[2]; /* in pages: of the prompt, and of what it shared */
};

struct run {
    struct setting setting;
    struct gv_prng prng;
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct node nodes[NODES_MAX];
    struct paged_cache engine;
    struct session sessions[SESSIONS_MAX];
    uint32_t session_count;
    struct running running[RUNNING_MAX];
    uint32_t request_count;
    double tokens; /* sent and generated so far: the clock */
    uint64_t estimated_at_ms;
    /* Results. */
    uint32_t least_trust, most_trust;
    uint32_t emptied_count;
    uint32_t
        lost_count; /* prompts that the engine lacked because of a flush, until it was noticed */
    uint32_t known_count; /* those of them that is_known() */
    uint32_t sure_at_s;   /* the newer three quarters of the cache began then, at the flush */
    double share_of_truth;
    bool was_uncached;
};

static struct run run;
static uint64_t chain[NAMES_MAX], asked[NAMES_MAX], names[NAMES_MAX];

/* ---- the nodes ---- */

static uint64_t now_ms(void)
{
    return 1 +
           (uint64_t)(run.tokens / (double)run.setting.held_tokens * run.setting.turnover_s * 1000);
}

static uint32_t now_s(void)
{
    return gv_stamp_from_wall_ms(WALL_MS + now_ms());
}

static void estimate(void)
{
    struct gv_operation watermarks[8];
    run.estimated_at_ms = now_ms();
    for (uint32_t i = 0; i < run.setting.node_count; i++) {
        struct node *node = &run.nodes[i];
        node->remote = (struct gv_load_prompts){.bytes = 0};
        for (uint32_t other = 0; other < run.setting.node_count; other++) {
            struct gv_load_prompts sums = gv_load_own_prompts(run.nodes[other].placement.load, 0);
            if (other != i) {
                gv_load_prompts_add(&node->remote, &sums, 1);
            }
        }
        gv_estimator_update(&node->estimator, now_ms());
        struct gv_load_belief belief = gv_load_belief(node->placement.load, 0);
        run.least_trust =
            belief.trust_permille < run.least_trust ? belief.trust_permille : run.least_trust;
        run.most_trust =
            belief.trust_permille > run.most_trust ? belief.trust_permille : run.most_trust;
        run.was_uncached |= belief.is_uncached;
    }
    (void)gv_tries_sweep(run.tries, WALL_MS + now_ms(), watermarks, 8);
}

static void begin(struct setting setting)
{
    static const char *const model = "m";
    struct gv_worker worker = {.url = "http://10.0.0.1",
                               .state = GV_WORKER_READY,
                               .capacity_tokens = setting.told_tokens,
                               .model_count = 1,
                               .models = &model};
    struct gv_tries_limits limits = gv_usual_tries(64u << 20, 8, TREE_BYTES / BLOCK_BYTES);
    limits.ghost_percent = 100;
    memset(&run, 0, sizeof run);
    run.setting = setting;
    run.least_trust = UINT32_MAX;
    gv_prng_init(&run.prng, ~setting.seed);
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&run.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(run.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &run.tries), GV_OK);
    for (uint32_t i = 0; i < setting.node_count; i++) {
        open_node(&run.nodes[i], run.registry, run.tries, TREE_BYTES);
        struct gv_cache_told told = {.block_tokens = run.setting.page_tokens,
                                     .has_full_attention = run.setting.attention == ATTENTION_FULL};
        gv_engine_cache_set_told(gv_load_cache(run.nodes[i].placement.load, 0), &told);
    }
    /* Only SGLang has pages of one token, and it keeps the window of each prefix. */
    uint32_t window =
        setting.page_tokens > 1 ? (511 + setting.page_tokens) / setting.page_tokens : 0;
    const uint32_t state_pages[] = {0, window, 1};
    paged_cache_init(&run.engine, setting.held_tokens, setting.page_tokens,
                     state_pages[setting.attention]);
    estimate();
}

static void end(void)
{
    for (uint32_t i = 0; i < run.setting.node_count; i++) {
        close_node(&run.nodes[i]);
    }
    gv_tries_free(run.tries);
    gv_registry_free(run.registry);
    paged_cache_deinit(&run.engine);
}

/* ---- requests ---- */

/* What the router reads in the request. */
static struct gv_plan plan_of(const struct dialog *dialog)
{
    static char key[] = KEY;
    struct gv_plan plan = {.model = gv_slice_text("m"),
                           .records = true,
                           .text_bytes = dialog_size(dialog, dialog->count, true),
                           .leg_count = 1,
                           .legs = {{.key = key, .chain = chain}}};
    plan.legs[0].count = dialog_cut(dialog, dialog->count, true, BLOCK_BYTES, chain);
    uint32_t answer = dialog->count - 2;
    if (dialog->pieces[answer].kind == PIECE_ANSWER) {
        uint32_t count = answer - (dialog->pieces[answer - 1].kind == PIECE_REASONING);
        plan.legs[0].asked = asked;
        plan.legs[0].asked_count = dialog_cut(dialog, count, true, BLOCK_BYTES, asked);
        plan.answered_bytes = dialog_size(dialog, answer + 1, true);
        plan.ends_round = dialog->pieces[answer + 1].kind == PIECE_QUESTION &&
                          dialog->pieces[count - 1].kind != PIECE_QUESTION;
    }
    return plan;
}

static void send(struct node *node, const struct gv_plan *plan, struct gv_reservation *reservation)
{
    struct gv_placement_query query = {
        .plan = plan, .now_ms = now_ms(), .wall_ms = WALL_MS + now_ms()};
    const struct gv_registry_view *view = gv_registry_acquire(run.registry);
    *reservation = (struct gv_reservation){.has_load = false};
    struct gv_pick pick = gv_placement_pick(&node->placement, view, &query, reservation);
    CU_ASSERT_EQUAL_FATAL(pick.result, GV_PICK_PLACED);
    gv_placement_record(&node->placement, plan, pick.worker, gv_slice_text(""), reservation);
    gv_registry_release(run.registry, view);
}

/* The engine is busy, or the prompt has an addition that is longer than its whole cache. Time
 * passes before it says so. */
static void refuse(struct node *node, struct dialog dialog)
{
    struct gv_reservation reservation;
    double held = (double)run.setting.held_tokens;
    if (gv_prng_below(&run.prng, 4) == 0) {
        dialog_add(&dialog, &run.prng, PIECE_TEXT, held, 3 * held);
    }
    struct gv_plan plan = plan_of(&dialog);
    send(node, &plan, &reservation);
    estimate();
    gv_placement_settle(&node->placement, &plan, &reservation, false);
    (void)gv_placement_finish(&node->placement, &reservation, GV_BREAKER_NEUTRAL, now_ms());
}

static void pause_session(struct session *session, bool is_short)
{
    double most = is_short ? 0.05 : run.setting.reach;
    session->due =
        run.tokens + (double)run.setting.held_tokens * log_uniform(&run.prng, most / 30, most);
}

/* The session that is due, or else a new one. */
static struct session *next_session(void)
{
    for (uint32_t i = 0; i < run.session_count; i++) {
        if (run.sessions[i].due <= run.tokens) {
            return &run.sessions[i];
        }
    }
    struct session *session = run.sessions;
    while (session < run.sessions + run.session_count && !isnan(session->due)) {
        session++;
    }
    run.session_count += session == run.sessions + run.session_count;
    GV_ASSERT_THAT_FATAL(run.session_count, <, SESSIONS_MAX);
    uint64_t kind;
    do {
        kind = gv_prng_below(&run.prng, DIALOG_KINDS);
    } while ((run.setting.dialog_kinds >> kind & 1) == 0);
    dialog_begin(&session->dialog, &run.prng, &run.setting.form, (enum dialog_kind)kind);
    return session;
}

/* Does nothing but a flush explain that the engine lacks this prompt? */
static bool is_known(const struct session *session, const struct gv_plan *plan)
{
    bool is_new_question = session->dialog.kind == DIALOG_DOCUMENT;
    return session->sent_at_s >= run.sure_at_s && !plan->ends_round &&
           (run.setting.attention == ATTENTION_FULL || !is_new_question);
}

static void start(struct running *running, struct session *session, struct node *node)
{
    struct dialog rendered;
    struct gv_plan plan = plan_of(&session->dialog);
    uint32_t page = run.setting.page_tokens;
    *running = (struct running){.session = session, .node = node};
    session->due = INFINITY;
    send(node, &plan, &running->reservation);
    dialog_render(&session->dialog, &run.setting.form, &rendered);
    uint32_t tokens = dialog_size(&rendered, rendered.count, false);
    uint32_t count = dialog_cut(&rendered, rendered.count, false, page, names);
    uint32_t *ends = running->ends;
    ends[0] = (tokens - 1) / page;
    uint32_t had = page * paged_cache_find(&run.engine, names, ends[0], true, &ends[1]);
    uint32_t cached = page * paged_cache_find(&run.engine, names, ends[0], false, &ends[1]);
    if (run.emptied_count == 0 && had >= cached + tokens / 2 && had >= cached + 256 + page) {
        run.lost_count += 1;
        run.known_count += is_known(session, &plan);
    }
    session->sent_at_s = now_s();
    paged_cache_store(&run.engine, names, count, ends, now_s());
    gv_placement_first_output(&node->placement, &running->reservation);
    cached -= run.setting.drops_page && cached > 0 ? page : 0;
    running->answer = (struct gv_placement_answer){
        .prompt_tokens = tokens, .cached_tokens = cached, .has_cached = true};
}

static void finish(struct running *running)
{
    struct dialog rendered;
    struct dialog *dialog = &running->session->dialog;
    struct gv_placement *placement = &running->node->placement;
    struct gv_plan plan = plan_of(dialog);
    uint32_t asked_count = dialog->count;
    dialog_answer(dialog, &run.prng, &run.setting.form);
    dialog_render(dialog, &run.setting.form, &rendered);
    uint32_t tokens = dialog_size(&rendered, rendered.count, false);
    uint32_t count = dialog_cut(&rendered, rendered.count, false, run.setting.page_tokens, names);
    paged_cache_store(&run.engine, names, count, running->ends, running->session->sent_at_s);
    running->answer.output_tokens = tokens - running->answer.prompt_tokens;
    gv_placement_settle(placement, &plan, &running->reservation, true);
    (void)gv_placement_finish(placement, &running->reservation, GV_BREAKER_GOOD, now_ms());
    run.emptied_count +=
        gv_placement_learn(placement, &plan, &running->reservation, &running->answer) > 0;
    run.tokens += tokens - run.setting.form.system_tokens;
    bool calls = dialog->calls_left > 0;
    running->session->due = NAN; /* free */
    if (dialog_go_on(dialog, &run.prng, &run.setting.form, asked_count)) {
        pause_session(running->session, calls);
    }
    running->session = NULL;
}

/* Send one request, after the oldest of `overlap` has ended. */
static void step(uint32_t overlap, uint32_t node_count)
{
    struct running *running = &run.running[run.request_count++ % overlap];
    struct node *node = &run.nodes[gv_prng_below(&run.prng, node_count)];
    if (running->session != NULL) {
        finish(running);
    }
    if (now_ms() >= run.estimated_at_ms + GV_ESTIMATOR_INTERVAL_MS) {
        estimate();
    }
    struct session *session = next_session();
    if (gv_prng_unit(&run.prng) < run.setting.refused) {
        refuse(node, session->dialog);
        pause_session(session, false);
    } else {
        start(running, session, node);
    }
}

static void serve(uint32_t node_requests)
{
    for (uint32_t i = 0; i < node_requests * run.setting.node_count; i++) {
        step(RUNNING_MAX, run.setting.node_count);
    }
    for (uint32_t i = 0; i < RUNNING_MAX; i++) {
        if (run.running[i].session != NULL) {
            finish(&run.running[i]);
        }
    }
}

/* ---- results ---- */

static int compare_names(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* The capacity in use, as a multiple of the blocks in the tries that are newer than the engine's
 * oldest page. Unlike the trust, this does not depend on how tokens are converted. */
static double share_of_truth_now(void)
{
    struct gv_tries_cursor cursor = {.key = 0};
    struct gv_operation operation;
    uint32_t oldest_s = run.engine.pages[run.engine.pages[0].newer].used_at_s;
    size_t count = 0;
    while (gv_tries_next(run.tries, &cursor, oldest_s, chain, 1024, &operation)) {
        for (uint32_t i = 0; i < operation.count && count < NAMES_MAX; i++) {
            names[count++] = operation.fingerprints[i];
        }
    }
    qsort(names, count, sizeof names[0], compare_names);
    size_t distinct = 1;
    for (size_t i = 1; i < count; i++) {
        distinct += names[i] != names[i - 1];
    }
    return (double)gv_tries_worker_capacity(run.tries, 0) / (double)distinct;
}

/* Serve requests. What is newer than the oldest page varies, so the result is a mean over the end.
 */
static double serve_and_compare(void)
{
    const uint32_t parts = 20;
    const uint32_t compared = 6;
    double sum = 0;
    for (uint32_t i = 0; i < parts; i++) {
        serve(NODE_REQUESTS / parts);
        sum += i + compared >= parts ? log(share_of_truth_now()) : 0;
    }
    run.share_of_truth = exp(sum / compared);
    return run.share_of_truth;
}

static double trust(void)
{
    return gv_load_belief(run.nodes[0].placement.load, 0).trust_permille / (double)GV_TRUST_FULL;
}

static bool is_within(double value, double factor)
{
    return value >= 1 / factor && value <= factor;
}

static void conclude(bool is_good)
{
    const struct setting *setting = &run.setting;
    if (!is_good || getenv("GV_SEEDS") != NULL) {
        printf(
            "%s seed=%u attention=%d reasoning=%d page=%u header=%u system=%u nodes=%u dialogs=%x "
            "reach=%.1f turnover=%.0f refused=%.2f: trust=%.2f least=%u most=%u truth=%.2f "
            "emptied=%u lost=%u known=%u\n",
            is_good ? "good" : "BAD", (unsigned)setting->seed, (int)setting->attention,
            (int)setting->form.reasoning, setting->page_tokens, setting->form.header_tokens,
            setting->form.system_tokens, setting->node_count, setting->dialog_kinds, setting->reach,
            setting->turnover_s, setting->refused, trust(), run.least_trust, run.most_trust,
            run.share_of_truth, run.emptied_count, run.lost_count, run.known_count);
    }
    CU_ASSERT(is_good);
    end();
}

static void (*check_engine)(uint64_t seed);

static void check_unless_slow(uint64_t seed)
{
    if (getenv("GV_QUICK") == NULL || draw(seed).page_tokens > 1) {
        check_engine(seed);
    }
}

/* Twelve seeds in a row have each kind of attention with each kind of reasoning. */
static void for_engines(uint64_t last, void (*check)(uint64_t seed))
{
    check_engine = check;
    for_seeds(last, check_unless_slow);
}

/* ---- properties ---- */

static bool was_believed(void)
{
    return run.least_trust >= 800 && run.most_trust <= 1250 && !run.was_uncached &&
           !gv_tries_have_tiers(run.tries);
}

static void check_honest(uint64_t seed)
{
    begin(draw(seed));
    double share_of_truth = serve_and_compare();
    conclude(was_believed() && run.emptied_count == 0 && is_within(share_of_truth, 1.5));
}

static void engine_that_holds_what_it_reports_is_believed_at_every_moment(void)
{
    for_engines(12, check_honest);
}

static void check_dropped_page(uint64_t seed)
{
    struct setting setting = draw(seed);
    setting.page_tokens = seed % 2 == 0 ? 528 : 1648;
    setting.attention = ATTENTION_MAMBA;
    setting.drops_page = true;
    setting.told_tokens = setting.held_tokens = 4000000;
    setting.reach = 0.05;
    setting.refused = 0;
    begin(setting);
    serve(NODE_REQUESTS / 3);
    conclude(was_believed() && run.emptied_count == 0);
}

static void engine_that_drops_the_last_page_of_each_hit_is_believed(void)
{
    for_seeds(12, check_dropped_page);
}

/* After the flush, one node gets one request at a time, so that each is answered before the next is
 * counted. An engine without full attention misses some prompts anyway if the template changes
 * their end, so it takes more there. */
static void check_emptied(uint64_t seed)
{
    struct setting setting = draw_revealing(seed);
    setting.reach = 1.5;
    setting.held_tokens = setting.told_tokens = 2 * setting.held_tokens;
    begin(setting);
    serve(NODE_REQUESTS / 2);
    bool was_quiet = run.emptied_count == 0;
    uint32_t at = run.engine.pages[0].newer;
    for (uint32_t i = 0; i < run.engine.count / 4; i++) {
        at = run.engine.pages[at].newer;
    }
    run.sure_at_s = run.engine.pages[at].used_at_s;
    paged_cache_flush(&run.engine);
    for (uint32_t i = 0; i < NODE_REQUESTS && run.emptied_count == 0; i++) {
        step(1, 1);
    }
    serve(NODE_REQUESTS / 4);
    bool strays =
        setting.attention != ATTENTION_FULL && setting.form.reasoning >= REASONING_DROPPED;
    conclude(was_quiet && run.emptied_count == 1 && run.known_count <= (strays ? 10 : 5) &&
             was_believed());
}

static void emptied_engine_is_noticed_within_five_known_prompts_and_keeps_its_size(void)
{
    for_engines(12, check_emptied);
}

static void check_size(uint64_t seed, double held_by_told)
{
    struct setting setting = draw_revealing(seed);
    setting.told_tokens = (uint64_t)((double)setting.held_tokens / held_by_told);
    begin(setting);
    double share_of_truth = serve_and_compare();
    conclude(is_within(trust() / held_by_told, 1.5) && is_within(share_of_truth, 1.5) &&
             !run.was_uncached && !gv_tries_have_tiers(run.tries));
}

static void check_half(uint64_t seed)
{
    check_size(seed, 0.5);
}

static void check_fourfold(uint64_t seed)
{
    check_size(seed, 4);
}

static void half_the_reported_size_is_found(void)
{
    for_engines(6, check_half);
}

static void four_times_the_reported_size_is_found_and_is_no_tier(void)
{
    for_engines(6, check_fourfold);
}

static void check_unreported(uint64_t seed)
{
    struct setting setting = draw_revealing(seed);
    setting.held_tokens = seed % 2 == 0 ? 24576 : setting.held_tokens;
    setting.told_tokens = 0;
    begin(setting);
    double share_of_truth = serve_and_compare();
    conclude(is_within(share_of_truth, 1.5) && run.emptied_count == 0 && !run.was_uncached);
}

static void size_of_an_engine_that_reports_none_is_found(void)
{
    for_engines(6, check_unreported);
}

GV_SUITE("model/learning", GV_CASE(engine_that_holds_what_it_reports_is_believed_at_every_moment),
         GV_CASE(emptied_engine_is_noticed_within_five_known_prompts_and_keeps_its_size),
         GV_CASE(engine_that_drops_the_last_page_of_each_hit_is_believed),
         GV_CASE(half_the_reported_size_is_found),
         GV_CASE(four_times_the_reported_size_is_found_and_is_no_tier),
         GV_CASE(size_of_an_engine_that_reports_none_is_found))
