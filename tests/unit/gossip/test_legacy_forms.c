/*
 * Each kind of record and the digests, in both directions, against the bytes of old nodes.
 *
 * The messages and hashes in this file were written by the gossip engine as it was before typed
 * records (commit f936385b), and must never be made anew with today's translation.
 */
#include "old_session.h"

#include <stdlib.h>

#define VERSION_MS (WALL_MS - 5)
#define DAY_MS     UINT64_C(86400000)
#define URL        "http://w"

/* It holds until the next call. */
static struct gv_slice bytes_of(const char *hex)
{
    static uint8_t bytes[512];
    size_t len = strlen(hex) / 2;
    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    }
    return gv_slice_of(bytes, len);
}

/* ---- shared records ---- */

struct shared_form {
    uint32_t kind;
    bool deleted;
    const char *key;
    const void *(*value)(void); /* NULL: it is empty */
    const char *hex;
};

static char letters[][2] = {"a", "b", "c", "d", "e", "f", "g", "h", "i",
                            "j", "k", "l", "m", "n", "o", "p", "q", "r"};

static const void *full_worker(void)
{
    static char *models[18];
    static Mesh__Worker worker = MESH__WORKER__INIT;
    for (worker.n_models = 0; worker.n_models < 18; worker.n_models++) {
        models[worker.n_models] = letters[worker.n_models];
    }
    worker.models = models;
    worker.pool = MESH__POOL__PREFILL;
    worker.runtime = gv_record_text("vllm");
    worker.labels = gv_record_text("{\"a\":\"b\"}");
    worker.bootstrap_port = 8998;
    worker.priority = -3;
    worker.cost = 1.5;
    worker.capacity_tokens = 4;
    worker.health_timeout_ms = 5;
    worker.health_interval_ms = 6;
    worker.health_successes = 7;
    worker.health_failures = 8;
    worker.drain_settle_ms = 9;
    worker.unprobed = worker.by_operator = true;
    worker.listed_as = 10;
    return &worker;
}

static const void *deleted_worker(void)
{
    static Mesh__Worker worker = MESH__WORKER__INIT;
    worker.pool = MESH__POOL__DECODE;
    worker.by_operator = true;
    return &worker;
}

static const void *full_rule(void)
{
    static char *fallbacks[] = {letters[2], letters[3]};
    static Mesh__ModelRule__Target targets[2], *list[] = {&targets[0], &targets[1]};
    static Mesh__ModelRule rule = MESH__MODEL_RULE__INIT;
    for (size_t i = 0; i < 2; i++) {
        mesh__model_rule__target__init(&targets[i]);
        targets[i].model = letters[i];
        targets[i].weight = i == 0 ? 90 : 10;
    }
    rule.targets = list;
    rule.fallbacks = fallbacks;
    rule.n_targets = rule.n_fallbacks = 2;
    rule.fallback_wait_ms = 250;
    return &rule;
}

static const void *full_setting(void)
{
    static Mesh__Setting setting = MESH__SETTING__INIT;
    setting.value = gv_record_text("random");
    return &setting;
}

static const struct shared_form shared_forms[] = {
    {GV_KIND_WORKER, false, URL, full_worker,
     "428c010a89010a08687474703a2f2f7718fbd7c1a28c3422026e31280130cc8c0138054100000000"
     "0000f83f48045204766c6c6d5a01615a01625a01635a01645a01655a01665a01675a01685a01695a"
     "016a5a016b5a016c5a016d5a016e5a016f5a017062097b2261223a2262227d680570067807800108"
     "8801019001099a0101719a010172a00101ad010a000000"},
    {GV_KIND_WORKER, true, "http://gone", deleted_worker,
     "42230a210a0b687474703a2f2f676f6e65100118fbd7c1a28c3422026e3128023001a00101"},
    {GV_KIND_DRAIN, false, URL, NULL,
     "42240a220a10647261696e65643a687474703a2f2f7718fbd7c1a28c3422026e3128ff013001"},
    {GV_KIND_DRAIN, true, "http://u", NULL,
     "42260a240a10647261696e65643a687474703a2f2f75100118fbd7c1a28c3422026e3128ff013001"},
    {GV_KIND_REMOVAL, false, "http://r", NULL,
     "42240a220a1072656d6f7665643a687474703a2f2f7218fbd7c1a28c3422026e3128ff013001"},
    {GV_KIND_DEPARTED_MODEL, false, "regular::m", NULL,
     "42270a250a1364657061727465643a726567756c61723a3a6d18fbd7c1a28c3422026e3128ff0130"
     "01"},
    {GV_KIND_MODEL_RULE, false, "alias", full_rule,
     "422c122a0a05616c69617318fbd7c1a28c3422026e3148fa015a01615a0162620539302031309a01"
     "01639a010164"},
    {GV_KIND_MODEL_RULE, true, "former", NULL,
     "421912170a06666f726d6572100118fbd7c1a28c3422026e313001"},
    {GV_KIND_SETTING, false, "policy", full_setting,
     "a2011d0a1b0a06706f6c696379120672616e646f6d20fbd7c1a28c342a026e31"},
    {GV_KIND_SETTING, true, "unset", NULL, "a201160a140a05756e736574180120fbd7c1a28c342a026e31"}};

#define SHARED_FORMS (sizeof shared_forms / sizeof shared_forms[0])

static Mesh__SharedRecord typed_of(const struct shared_form *form)
{
    Mesh__SharedRecord record = gv_peer_shared_record(
        form->kind, form->key, form->value != NULL ? form->value() : NULL, VERSION_MS, "n1");
    record.deleted = form->deleted;
    return record;
}

static void shared_records_are_sent_as_an_old_node_sends_them(void)
{
    begin_mixed();
    for (size_t i = 0; i < SHARED_FORMS; i++) {
        send_shared(TYPED, typed_of(&shared_forms[i]));
        CU_ASSERT(gv_slice_equal(sent_to_old(), bytes_of(shared_forms[i].hex)));
    }
    end();
}

static void shared_records_of_an_old_node_are_passed_on_as_typed_ones(void)
{
    begin_mixed();
    for (size_t i = 0; i < SHARED_FORMS; i++) {
        Mesh__SharedRecord wanted = typed_of(&shared_forms[i]);
        CU_ASSERT_EQUAL(gv_gossip_message(here, OLD, bytes_of(shared_forms[i].hex), now), GV_OK);
        Mesh__Message *sent = next_sent(TYPED, MESH__MESSAGE__BODY_SHARED_RECORDS);
        CU_ASSERT(
            has_bytes(gv_codec_bytes_in(gv_peer_value(sent)), gv_peer_shared_records(&wanted, 1)));
        mesh__message__free_unpacked(sent, NULL);
    }
    end();
}

/* ---- digests ---- */

#define ALL_WORKERS UINT64_C(0xb24453f542c03e80)
#define ALL_RULES   UINT64_C(0x4bbc13b056048b9b)

static void begin_with_all_shared(void)
{
    begin_mixed();
    for (size_t i = 0; i < SHARED_FORMS; i++) {
        send_shared(TYPED, typed_of(&shared_forms[i]));
    }
    drain();
}

/* The digest that operators compare has the first hash in its second half. */
static void check_hashes(uint64_t workers, uint64_t rules)
{
    struct gv_shared_hashes hashes;
    Mesh__Digest typed = MESH__DIGEST__INIT;
    uint8_t shown[16];
    uint64_t half = 0;
    gv_shared_store_hashes(here, &hashes);
    typed.shared = hashes.list;
    typed.n_shared = hashes.count;
    typed.shared_sum = gv_shared_hashes_sum(&hashes);
    typed.wall_ms = now.wall_ms;
    struct gv_slice bytes = to_old(&GV_MESSAGE(DIGEST, digest, &typed));
    Legacy__Message *old = legacy__message__unpack(NULL, bytes.len, bytes.data);
    GV_ASSERT(old != NULL && old->body_case == LEGACY__MESSAGE__BODY_DIGEST);
    CU_ASSERT_EQUAL(old->digest->workers, workers);
    CU_ASSERT_EQUAL(old->digest->rules, rules);
    CU_ASSERT_EQUAL(old->digest->n_shared, 0);
    CU_ASSERT_EQUAL(old->digest->shared_sum, 0);
    legacy__message__free_unpacked(old, NULL);
    CU_ASSERT_EQUAL(from_old(bytes)->digest->wall_ms, now.wall_ms);
    gv_gossip_digest(here, shown);
    for (size_t i = 16; i-- > 8;) {
        half = half << 8 | shown[i];
    }
    CU_ASSERT_EQUAL(half, workers);
}

static void an_old_node_is_sent_the_hashes_that_it_computes_itself(void)
{
    begin_mixed();
    check_hashes(0, 1);
    end();
    begin_with_all_shared();
    check_hashes(ALL_WORKERS, ALL_RULES);
    now.wall_ms = VERSION_MS + DAY_MS;
    gv_wire_begin(here, now);
    check_hashes(ALL_WORKERS, ALL_RULES);
    now.wall_ms += 1; /* the tombstones expire, except that of the rule */
    gv_wire_begin(here, now);
    check_hashes(UINT64_C(0x361181377e88f169), ALL_RULES);
    end();
}

/* The old name of a drain has at most 511 bytes, and the pool of a worker is one byte. */
static void records_without_an_old_form_are_neither_sent_nor_hashed(void)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    worker.pool = (Mesh__Pool)256;
    begin_with_all_shared();
    send_shared(TYPED, gv_peer_shared_record(GV_KIND_DRAIN, key_of(504, 0), NULL, 1, "x"));
    send_shared(TYPED, gv_peer_shared_record(GV_KIND_WORKER, "k", &worker, 1, "x"));
    check_hashes(ALL_WORKERS, ALL_RULES);
    send_shared(TYPED, gv_peer_shared_record(1000, "k", NULL, 1, "x"));
    check_hashes(ALL_WORKERS, ALL_RULES);
    CU_ASSERT_EQUAL(sent_to_old().len, 0);
    CU_ASSERT_EQUAL(refused(), 0);
    send_shared(TYPED, gv_peer_shared_record(GV_KIND_DRAIN, key_of(503, 0), NULL, 1, "x"));
    GV_ASSERT_THAT(sent_to_old().len, >, 0);
    worker.pool = (Mesh__Pool)255;
    send_shared(TYPED, gv_peer_shared_record(GV_KIND_WORKER, "k", &worker, 2, "x"));
    GV_ASSERT_THAT(sent_to_old().len, >, 0);
    end();
}

/* An old node has four kinds in one table. Eight tombstones have one version, so the order of their
 * old names decides which are forgotten. */
static void the_old_hash_has_only_the_newest_4096_tombstones_of_four_kinds(void)
{
    static const uint32_t kinds[] = {GV_KIND_WORKER, GV_KIND_DRAIN, GV_KIND_REMOVAL,
                                     GV_KIND_DEPARTED_MODEL};
    static const uint64_t hashes[] = {UINT64_C(0x1123afc89fff4f23), UINT64_C(0x56cd5c90bbb8bd41),
                                      UINT64_C(0x32c3b1ccd96377f0), UINT64_C(0xf9ee7c631300ebf9),
                                      UINT64_C(0x343d0b9eb4c54dfd)};
    begin_mixed();
    for (unsigned i = 0; i < 4100; i++) {
        static char key[16];
        (void)snprintf(key, sizeof key, "k%u", i);
        Mesh__SharedRecord record =
            gv_peer_shared_record(kinds[i % 4], key, NULL, WALL_MS - 5000 + i / 8, "n1");
        record.deleted = true;
        send_shared(TYPED, record);
        drain();
        if (i >= 4095) {
            check_hashes(hashes[i - 4095], 1);
        }
    }
    end();
}

/* The old node repeats a digest until a repair is due. Returns the records that it is sent. */
static size_t repaired_by(uint64_t workers, uint64_t rules)
{
    Legacy__Digest digest = LEGACY__DIGEST__INIT;
    uint64_t repairs = gv_gossip_counters(here)->repairs;
    size_t count = 0;
    digest.workers = workers;
    digest.rules = rules;
    for (int i = 0; i < 10 && gv_gossip_counters(here)->repairs == repairs; i++) {
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(DIGEST, digest, &digest)), GV_OK);
    }
    for (struct gv_slice bytes = sent_to_old(); bytes.len > 0; bytes = sent_to_old()) {
        count += from_old(bytes)->shared_records->n_records;
    }
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->repairs, repairs + (count > 0));
    return count;
}

static void an_old_digest_is_answered_with_the_table_that_differs(void)
{
    begin_with_all_shared();
    send_shared(TYPED, gv_peer_shared_record(1000, "k", NULL, 1, "x"));
    CU_ASSERT_EQUAL(repaired_by(ALL_WORKERS, ALL_RULES), 0);
    CU_ASSERT_EQUAL(repaired_by(ALL_WORKERS, 0), 0); /* 0.1.0 and 0.2.0 have no rules */
    CU_ASSERT_EQUAL(repaired_by(ALL_WORKERS, 1), 2);
    CU_ASSERT_EQUAL(repaired_by(0, ALL_RULES), SHARED_FORMS - 2);
    end();
}

/* ---- node records ---- */

/* `here` writes the record, and the old node sends it. Each does so for the first time, unless the
 * value is NULL, which deletes the record of the last call. */
static void check_node_form(uint32_t kind, const char *key, const void *value, const char *hex)
{
    struct gv_node_record record = {.kind = kind, .key = gv_slice_text(key), .value = value};
    if (value != NULL) {
        end();
        begin_mixed();
    } else {
        now.now_ms += 50;
    }
    gv_gossip_put_own(here, &record, now);
    CU_ASSERT(gv_slice_equal(sent_to_old(), bytes_of(hex)));
    CU_ASSERT_EQUAL(gv_gossip_message(here, OLD, bytes_of(hex), now), GV_OK);
    CU_ASSERT(holds("old", kind, key, value));
    CU_ASSERT_EQUAL(table_of("old")->count, 1);
    CU_ASSERT_EQUAL(row_of("old", kind, key)->value->lifetime_ms,
                    gv_kind_of(kind, false)->lifetime_ms);
}

static Mesh__CacheEstimate *full_cache(void)
{
    static Mesh__CacheEstimate cache = MESH__CACHE_ESTIMATE__INIT;
    static Mesh__CacheEstimate__Tier tiers[3];
    for (uint64_t i = 0; i < 3; i++) {
        mesh__cache_estimate__tier__init(&tiers[i]);
        tiers[i].loaded_bytes = 26 + 3 * i;
        tiers[i].loaded_us = 27 + 3 * i;
        tiers[i].held_tokens = 28 + 3 * i;
    }
    cache.weight = 22;
    cache.level = 23;
    cache.is_open = true;
    cache.fill_bytes = 24;
    cache.fill_tokens = 25;
    cache.events = MESH__CACHE_EVENTS__EVENTS_DECISIVE;
    cache.device = &tiers[0];
    cache.host = &tiers[1];
    cache.disk = &tiers[2];
    return &cache;
}

#define BASE(name) .base = PROTOBUF_C_MESSAGE_INIT(&mesh__##name##__descriptor)

/* The serial of a report from an old node is the number of its message. */
static void a_load_has_its_old_form(void)
{
    Mesh__EngineReport report = {BASE(engine_report),
                                 .serial = 1,
                                 .age_ms = 7,
                                 .running = 8,
                                 .waiting = 9,
                                 .foreign = 10,
                                 .has_usage = true,
                                 .usage_permille = 11,
                                 .used_tokens = 12,
                                 .progress = 13,
                                 .prefilled_tokens = 14,
                                 .generated_tokens = 15};
    Mesh__Predictions predictions = {BASE(predictions), .count = 18, .predicted_tokens = 19,
                                     .reported_tokens = 20, .trust_permille = 21};
    Mesh__DecodeTimes decode = {BASE(decode_times), .responses = 35,      .tokens = 36,   .us = 37,
                                .beside = 38,       .beside_squared = 39, .beside_us = 40};
    Mesh__Admission admission = {
        BASE(admission),          .fell_at = 41,          .limit_blocks = 42,
        .correction_blocks = -43, .sent_blocks = 44,      .computed_blocks = 45,
        .reused_blocks = 46,      .contested_blocks = 47, .cycle_seconds = 48};
    Mesh__Load load = {BASE(load),
                       .requests = 1,
                       .queued_bytes = 2,
                       .streamed_bytes = 3,
                       .kv_bytes = 4,
                       .prompt_bytes = 5,
                       .prompt_tokens = 6,
                       .prefill_bytes = 16,
                       .prefill_us = 17,
                       .report = &report,
                       .admission = &admission,
                       .decode = &decode,
                       .cache = full_cache(),
                       .predictions = &predictions};
    begin_mixed();
    check_node_form(
        GV_KIND_LOAD, URL, &load,
        "4a76080112720a08687474703a2f2f7710011802221b080710081809200a280c300c3d0d00000045"
        "0e0000004d0f000000280530063a2b0810101118122013281430153a062324252627284016481752"
        "091a1b1c1d1e1f202122580460186819700140034804512a00000029000000585562052c2d2e2f30");
    check_node_form(GV_KIND_LOAD, URL, NULL, "4a0e0802120a0a08687474703a2f2f77");
    report = (Mesh__EngineReport){BASE(engine_report), .serial = 1, .running = 8};
    load = (Mesh__Load){BASE(load), .report = &report};
    check_node_form(GV_KIND_LOAD, URL, &load, "4a120801120e0a08687474703a2f2f7722021008");
    load = (Mesh__Load){BASE(load), .extra_sequences = 63};
    check_node_form(GV_KIND_LOAD, URL, &load, "4a110801120d0a08687474703a2f2f7788013f");
    end();
}

static void the_records_of_limits_have_their_old_forms(void)
{
    Mesh__RateDemand demand = {BASE(rate_demand), .millirequests_per_second = 1500};
    Mesh__TokenAccount account = {BASE(token_account), .spent = 1,  .claim = 2,
                                  .risk = 3,           .origin = 4, .expiries = 5};
    Mesh__DepartedAccount departed = {BASE(departed_account), .spent = 1, .origin = 4,
                                      .expiries = 5};
    Mesh__DailyTokens daily = {BASE(daily_tokens), .tokens = 7, .serial = 8, .is_own = true};
    Mesh__ProviderPause pause = {BASE(provider_pause),
                                 .reason = MESH__PAUSE_REASON__PAUSE_NO_CREDIT,
                                 .resumes_at_ms = WALL_MS + 9};
    begin_mixed();
    check_node_form(GV_KIND_RATE_DEMAND, "acme", &demand,
                    "4a14080112100a0b74656e616e743a61636d6518dc0b");
    check_node_form(GV_KIND_TOKEN_ACCOUNT, "a1", &account,
                    "4a1a080112160a0a74656e616e743a23613110021801280430054803");
    check_node_form(GV_KIND_DEPARTED_ACCOUNT, "a1:4", &departed,
                    "4a1a080112160a0e74656e616e743a25313a61313a34180128043005");
    check_node_form(GV_KIND_DAILY_TOKENS, "1:2:3", &daily,
                    "4a1b080112170a0f74656e616e743a40313a313a323a33100818074001");
    check_node_form(GV_KIND_PROVIDER_PAUSE, "b2", &pause,
                    "4a1b080112170a0c74656e616e743a21313a623210021889d8c1a28c34");
    end();
}

static void health_and_lists_have_their_old_forms(void)
{
    uint64_t hash = gv_worker_list_key(gv_slice_text(URL)).worker;
    uint32_t description = 7;
    Mesh__Health health = {BASE(health), .state = MESH__WORKER_STATE__NOT_READY,
                           .since_ms = WALL_MS, .reason = gv_record_text("refused")};
    Mesh__WorkerList list = {BASE(worker_list),
                             .version = 1,
                             .hashes = &hash,
                             .n_hashes = 1,
                             .descriptions = &description,
                             .n_descriptions = 1,
                             .silent_sources = 5};
    begin_mixed();
    check_node_form(GV_KIND_HEALTH, URL, &health,
                    "4a2008011a1c0a08687474703a2f2f7710021880d8c1a28c34220772656675736564");
    check_node_form(GV_KIND_HEALTH, URL, NULL, "4a0e08021a0a0a08687474703a2f2f77");
    check_node_form(GV_KIND_WORKER_LIST, "", &list,
                    "4a1808013a1408011208a739185bf56b34c91a04070000002005");
    CU_ASSERT(gv_gossip_may_list(here, "old", gv_slice_text(URL)));
    CU_ASSERT_FALSE(gv_gossip_may_list(here, "old", gv_slice_text("http://other")));
    end();
}

static void notices_have_their_old_forms(void)
{
    Mesh__Queue__Flow first = {BASE(queue__flow), .id = 11, .service = 13, .release_age_ms = 15};
    Mesh__Queue__Flow second = {BASE(queue__flow), .id = 12, .service = 14, .release_age_ms = 16};
    Mesh__Queue__Flow *flows[] = {&first, &second};
    Mesh__Queue queue = {BASE(queue),
                         .waiting_system = 1,
                         .waiting_interactive = 2,
                         .waiting_default = 3,
                         .waiting_bulk = 4,
                         .first_flow = 5,
                         .first_age_ms = 6,
                         .first_passed_ms = 7,
                         .oldest_age_ms = 8,
                         .reason = MESH__HOLD_REASON__HOLD_SLOTS,
                         .due_in_ms = -9,
                         .releases_per_hour = 10,
                         .flows = flows,
                         .n_flows = 2};
    Mesh__KeptPlaces__Place left = {BASE(kept_places__place), .id = 1, .age_ms = 3};
    Mesh__KeptPlaces__Place used = {BASE(kept_places__place), .id = 2, .age_ms = UINT32_MAX};
    Mesh__KeptPlaces__Place *places[] = {&left, &used};
    Mesh__KeptPlaces kept = {BASE(kept_places), .places = places, .n_places = 2};
    begin_mixed();
    check_node_form(
        GV_KIND_QUEUE, "regular::m", &queue,
        "4a49080142450a0a726567756c61723a3a6d10e8071a040102030421050000000000000028063008"
        "3803401152100b000000000000000c000000000000005a020d0e62020f10680780010a");
    check_node_form(
        GV_KIND_KEPT_PLACES, "", &kept,
        "4a47080142430a06706c6163657310e8071a040000000028ffffffff0f30ffffffff0f40fdffffff"
        "0f68ffffffff0f7210010000000000000002000000000000007a0603ffffffff0f");
    end();
}

GV_SUITE("gossip/legacy_forms", GV_CASE(shared_records_are_sent_as_an_old_node_sends_them),
         GV_CASE(shared_records_of_an_old_node_are_passed_on_as_typed_ones),
         GV_CASE(an_old_node_is_sent_the_hashes_that_it_computes_itself),
         GV_CASE(records_without_an_old_form_are_neither_sent_nor_hashed),
         GV_CASE(the_old_hash_has_only_the_newest_4096_tombstones_of_four_kinds),
         GV_CASE(an_old_digest_is_answered_with_the_table_that_differs),
         GV_CASE(a_load_has_its_old_form), GV_CASE(the_records_of_limits_have_their_old_forms),
         GV_CASE(health_and_lists_have_their_old_forms), GV_CASE(notices_have_their_old_forms))
