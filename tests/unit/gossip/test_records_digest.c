/* The part of the shared records in the digest that operators compare. The values are those of
 * release 0.7.0: with others, the nodes of a cluster would seem to differ during its upgrade. */
#include "fixture.h"

static constexpr uint64_t DAY_MS = UINT64_C(86400000);
static constexpr uint64_t VERSION_MS = WALL_MS - 1000;
static constexpr uint64_t ALL_KINDS = UINT64_C(0xeaf81f125fb3f8af);

static uint64_t digest(void)
{
    uint8_t shown[16];
    uint64_t half = 0;
    gv_gossip_digest(here, shown);
    for (size_t i = 16; i-- > 8;) {
        half = half << 8 | shown[i];
    }
    return half;
}

static void put(uint32_t kind, const char *key, const void *value, uint64_t version_ms,
                bool is_deleted)
{
    Mesh__SharedRecord record = gv_peer_shared_record(kind, key, value, version_ms, "n1");
    record.deleted = is_deleted;
    send_shared(1, record);
    drain();
    CU_ASSERT_EQUAL(refused(), 0);
}

/* A record and a tombstone of each kind that counts. */
static void begin_with_all_kinds(void)
{
    static const uint32_t kinds[] = {GV_KIND_WORKER, GV_KIND_DRAIN, GV_KIND_REMOVAL,
                                     GV_KIND_DEPARTED_MODEL, GV_KIND_SETTING};
    begin();
    join("n1", 1);
    CU_ASSERT_EQUAL(digest(), 0);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        put(kinds[i], "kept", nullptr, VERSION_MS + i, false);
        put(kinds[i], "deleted", nullptr, VERSION_MS, true);
    }
}

static void records_count_and_tombstones_do_until_they_expire(void)
{
    begin_with_all_kinds();
    CU_ASSERT_EQUAL(digest(), ALL_KINDS);
    now.wall_ms = VERSION_MS + DAY_MS;
    gv_wire_begin(here, now);
    CU_ASSERT_EQUAL(digest(), ALL_KINDS);
    now.wall_ms += 1;
    gv_wire_begin(here, now);
    CU_ASSERT_EQUAL(digest(), UINT64_C(0x8d19e52caef075d9));
    end();
}

static void rules_long_names_and_high_pools_do_not_count(void)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    begin_with_all_kinds();
    worker.pool = (Mesh__Pool)256;
    put(GV_KIND_WORKER, "k", &worker, 1, false);
    put(GV_KIND_DRAIN, key_of(504, 0), nullptr, 1, false);
    put(GV_KIND_MODEL_RULE, "k", nullptr, VERSION_MS, true);
    CU_ASSERT_EQUAL(digest(), ALL_KINDS);
    put(GV_KIND_DRAIN, key_of(503, 0), nullptr, 1, false);
    CU_ASSERT_EQUAL(digest(), UINT64_C(0x4e5dd1a8fe4dd71e));
    worker.pool = (Mesh__Pool)255;
    put(GV_KIND_WORKER, "k", &worker, 2, false);
    CU_ASSERT_EQUAL(digest(), UINT64_C(0xb6c3fa8d8a5b7da6));
    end();
}

static void unknown_kinds_count_unless_their_number_is_below_17(void)
{
    begin_with_all_kinds();
    put(16, "k", nullptr, 1, false);
    CU_ASSERT_EQUAL(digest(), ALL_KINDS);
    put(17, "k", nullptr, 1, false);
    CU_ASSERT_EQUAL(digest(), UINT64_C(0x9b24f3aafec5617f));
    end();
}

/* Eight tombstones have one version, so the order of their names decides which count. */
static void only_the_newest_4096_tombstones_of_four_kinds_count(void)
{
    static const uint32_t kinds[] = {GV_KIND_WORKER, GV_KIND_DRAIN, GV_KIND_REMOVAL,
                                     GV_KIND_DEPARTED_MODEL};
    static const uint64_t hashes[] = {UINT64_C(0x1123afc89fff4f23), UINT64_C(0x56cd5c90bbb8bd41),
                                      UINT64_C(0x32c3b1ccd96377f0), UINT64_C(0xf9ee7c631300ebf9),
                                      UINT64_C(0x343d0b9eb4c54dfd)};
    begin();
    join("n1", 1);
    for (unsigned i = 0; i < 4100; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%u", i);
        put(kinds[i % 4], key, nullptr, WALL_MS - 5000 + i / 8, true);
        if (i >= 4095) {
            CU_ASSERT_EQUAL(digest(), hashes[i - 4095]);
        }
    }
    end();
}

GV_SUITE("gossip/records_digest", GV_CASE(records_count_and_tombstones_do_until_they_expire),
         GV_CASE(rules_long_names_and_high_pools_do_not_count),
         GV_CASE(unknown_kinds_count_unless_their_number_is_below_17),
         GV_CASE(only_the_newest_4096_tombstones_of_four_kinds_count))
