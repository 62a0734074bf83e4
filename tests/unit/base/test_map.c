/* The hash table: published SipHash vectors, limits, iteration, and out of memory. */
#include "grapevine/base/map.h"
#include "grapevine/base/prng.h"
#include "support/suite.h"
#include <stdio.h>

static const uint64_t secret[2] = {UINT64_C(0x0706050403020100), UINT64_C(0x0f0e0d0c0b0a0908)};

/* Reference vectors of the SipHash paper: key 00..0f, message 00 01 02 .. of each length. */
static void the_hash_is_siphash_2_4(void)
{
    static const struct {
        size_t len;
        uint64_t hash;
    } vectors[] = {{0, UINT64_C(0x726fdb47dd0e0e31)},
                   {1, UINT64_C(0x74f839c593dc67fd)},
                   {7, UINT64_C(0xab0200f58b01d137)},
                   {8, UINT64_C(0x93f5f5799a932462)},
                   {15, UINT64_C(0xa129ca6149be45e5)}};
    uint8_t message[16];
    for (uint8_t i = 0; i < 16; i++) {
        message[i] = i;
    }
    for (size_t i = 0; i < sizeof vectors / sizeof vectors[0]; i++) {
        CU_ASSERT_EQUAL(gv_siphash(secret, gv_slice_of(message, vectors[i].len)), vectors[i].hash);
    }
}

static void a_key_is_found_until_it_is_removed(void)
{
    struct gv_map map;
    int one = 1;
    int two = 2;
    gv_map_init(&map, GV_MEM_GENERAL, 10, NULL);
    CU_ASSERT_PTR_NULL(gv_map_find(&map, gv_slice_text("a")));
    CU_ASSERT_PTR_NULL(gv_map_take(&map, gv_slice_text("a")));
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text("a"), &one), GV_OK);
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text(""), &two), GV_OK);
    CU_ASSERT_PTR_EQUAL(gv_map_find(&map, gv_slice_text("a")), &one);
    CU_ASSERT_PTR_EQUAL(gv_map_find(&map, gv_slice_text("")), &two);
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text("a"), &two), GV_OK);
    CU_ASSERT_EQUAL(map.count, 2);
    CU_ASSERT_PTR_EQUAL(gv_map_take(&map, gv_slice_text("a")), &two);
    CU_ASSERT_PTR_NULL(gv_map_find(&map, gv_slice_text("a")));
    CU_ASSERT_EQUAL(map.count, 1);
    gv_map_deinit(&map);
}

static void the_limit_on_keys_is_exact(void)
{
    struct gv_map map;
    int value = 0;
    char key[16];
    gv_map_init(&map, GV_MEM_GENERAL, 100, secret);
    for (int i = 0; i < 100; i++) {
        snprintf(key, sizeof key, "k%d", i);
        CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text(key), &value), GV_OK);
    }
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text("one more"), &value), GV_EFULL);
    CU_ASSERT_EQUAL(map.count, 100);
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text("k5"), &value), GV_OK);
    CU_ASSERT_PTR_NOT_NULL(gv_map_take(&map, gv_slice_text("k5")));
    CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text("one more"), &value), GV_OK);
    gv_map_deinit(&map);
}

static void keys_can_be_removed_during_an_iteration(void)
{
    struct gv_map map;
    int value = 0;
    char name[16];
    gv_map_init(&map, GV_MEM_GENERAL, 1000, NULL);
    for (int i = 0; i < 500; i++) {
        snprintf(name, sizeof name, "k%d", i);
        CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_text(name), &value), GV_OK);
    }
    size_t cursor = 0;
    size_t visited = 0;
    struct gv_slice key;
    void *found;
    while (gv_map_next(&map, &cursor, &key, &found)) {
        char copy[16];
        CU_ASSERT_TRUE(gv_slice_copy_text(key, copy, sizeof copy));
        CU_ASSERT_PTR_EQUAL(gv_map_take(&map, gv_slice_text(copy)), &value);
        visited += 1;
    }
    CU_ASSERT_EQUAL(visited, 500);
    CU_ASSERT_EQUAL(map.count, 0);
    gv_map_deinit(&map);
}

/* Short keys are stored in the table, longer ones outside; the lengths cover both. */
static void keys_of_all_lengths_are_distinguished(void)
{
    struct gv_map map;
    int values[40][2];
    char name[48];
    gv_map_init(&map, GV_MEM_GENERAL, 100, NULL);
    for (size_t len = 1; len < 40; len++) {
        for (size_t last = 0; last < 2; last++) {
            memset(name, 'k', len);
            name[len - 1] = (char)('a' + last);
            CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_of(name, len), &values[len][last]), GV_OK);
        }
    }
    memset(name, 'x', sizeof name);
    for (size_t len = 1; len < 40; len++) {
        for (size_t last = 0; last < 2; last++) {
            memset(name, 'k', len);
            name[len - 1] = (char)('a' + last);
            struct gv_slice key = gv_slice_of(name, len);
            CU_ASSERT_PTR_EQUAL(gv_map_find(&map, key), &values[len][last]);
            CU_ASSERT_PTR_EQUAL(gv_map_take(&map, key), &values[len][last]);
            CU_ASSERT_PTR_NULL(gv_map_find(&map, key));
        }
    }
    CU_ASSERT_EQUAL(map.count, 0);
    gv_map_deinit(&map);
}

/* 400 keys are added and removed at random; an array of flags is the reference. */
static void random_operations_agree_with_an_array(void)
{
    struct gv_map map;
    struct gv_prng prng;
    bool is_present[400] = {false};
    int values[400];
    gv_map_init(&map, GV_MEM_GENERAL, 400, NULL);
    gv_prng_init(&prng, 7);
    for (int step = 0; step < 20000; step++) {
        size_t i = (size_t)gv_prng_below(&prng, 400);
        char name[32];
        snprintf(name, sizeof name, i % 2 == 0 ? "key-%zu" : "key-of-some-length-%zu", i);
        struct gv_slice key = gv_slice_text(name);
        CU_ASSERT_PTR_EQUAL(gv_map_find(&map, key), is_present[i] ? &values[i] : NULL);
        if (gv_prng_below(&prng, 2) == 0) {
            CU_ASSERT_EQUAL(gv_map_put(&map, key, &values[i]), GV_OK);
            is_present[i] = true;
        } else {
            CU_ASSERT_PTR_EQUAL(gv_map_take(&map, key), is_present[i] ? &values[i] : NULL);
            is_present[i] = false;
        }
    }
    GV_ASSERT_THAT(map.room, <=, 2048);
    gv_map_deinit(&map);
}

static void a_put_that_runs_out_of_memory_changes_nothing(void)
{
    struct gv_map map;
    int value = 0;
    char name[32];
    size_t before = gv_mem_used(GV_MEM_REGISTRY);
    gv_map_init(&map, GV_MEM_REGISTRY, 1000, NULL);
    size_t failures = 0;
    for (int i = 0; i < 50; i++) {
        snprintf(name, sizeof name, "key-beyond-its-slot-%d", i);
        for (uint64_t nth = 1;; nth++) {
            gv_mem_fail_nth(nth);
            enum gv_err err = gv_map_put(&map, gv_slice_text(name), &value);
            gv_mem_fail_nth(0);
            if (err == GV_OK) {
                break;
            }
            CU_ASSERT_EQUAL(err, GV_ENOMEM);
            CU_ASSERT_EQUAL(map.count, (size_t)i);
            CU_ASSERT_PTR_NULL(gv_map_find(&map, gv_slice_text(name)));
            failures += 1;
        }
    }
    GV_ASSERT_THAT(failures, >, 50);
    gv_map_deinit(&map);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), before);
}

static void a_map_that_was_large_shrinks_and_keeps_its_keys(void)
{
    struct gv_map map;
    int value = 1;
    gv_map_init(&map, GV_MEM_GENERAL, 10000, NULL);
    for (uint32_t i = 0; i < 10000; i++) {
        CU_ASSERT_EQUAL(gv_map_put(&map, gv_slice_of(&i, sizeof i), &value), GV_OK);
    }
    size_t full_room = map.room;
    gv_map_shrink(&map);
    CU_ASSERT_EQUAL(map.room, full_room);
    for (uint32_t i = 10; i < 10000; i++) {
        (void)gv_map_take(&map, gv_slice_of(&i, sizeof i));
    }
    gv_mem_fail_nth(1);
    gv_map_shrink(&map);
    CU_ASSERT_EQUAL(map.room, full_room);
    gv_map_shrink(&map);
    CU_ASSERT_EQUAL(map.room, 32);
    for (uint32_t i = 0; i < 20; i++) {
        CU_ASSERT_PTR_EQUAL(gv_map_find(&map, gv_slice_of(&i, sizeof i)), i < 10 ? &value : NULL);
    }
    gv_map_deinit(&map);
}

GV_SUITE("base/map", GV_CASE(the_hash_is_siphash_2_4), GV_CASE(a_key_is_found_until_it_is_removed),
         GV_CASE(keys_of_all_lengths_are_distinguished), GV_CASE(the_limit_on_keys_is_exact),
         GV_CASE(keys_can_be_removed_during_an_iteration),
         GV_CASE(random_operations_agree_with_an_array),
         GV_CASE(a_put_that_runs_out_of_memory_changes_nothing),
         GV_CASE(a_map_that_was_large_shrinks_and_keeps_its_keys))
