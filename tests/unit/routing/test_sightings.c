/*
 * The table of past prefixes and marks: what it keeps, what it forgets, and that threads which
 * write one set at once never make a false entry.
 */
#include "grapevine/routing/trie_set/sightings.h"
#include "support/suite.h"

#include <pthread.h>

#define KEY "regular::m"

static uint64_t fingerprint_of(uint32_t number)
{
    return gv_fingerprint_rendezvous(number, gv_slice_text(KEY));
}

/* Worker and stamp follow from the number, so that a reader can tell a torn entry. */
static void touch(struct gv_sightings *sightings, uint32_t number)
{
    uint64_t fingerprint = fingerprint_of(number);
    const struct gv_operation operation = {.kind = GV_OPERATION_TOUCH,
                                           .key = KEY,
                                           .worker = number % 1000,
                                           .stamp = number,
                                           .depth = 7,
                                           .count = 1,
                                           .fingerprints = &fingerprint};
    gv_sightings_note(sightings, &operation);
}

static void a_prompt_leaves_samples_its_end_and_its_marks(void)
{
    struct gv_sightings *sightings = gv_sightings_new(1 << 20);
    struct gv_sighting found;
    uint64_t chain[50];
    for (uint32_t i = 0; i < 50; i++) {
        chain[i] = fingerprint_of(i);
    }
    struct gv_operation operation = {.kind = GV_OPERATION_INSERT,
                                     .key = KEY,
                                     .worker = 3,
                                     .stamp = 100,
                                     .count = 50,
                                     .fingerprints = chain,
                                     .marks = {.count = 2, .digests = 77, .list = {5, 6}}};
    gv_sightings_note(sightings, &operation);
    touch(sightings, 1003);
    operation.worker = 4;
    operation.stamp = 99; /* an older use that arrives later changes nothing */
    gv_sightings_note(sightings, &operation);
    for (uint32_t blocks = 1; blocks <= 50; blocks++) {
        bool is_found = gv_sightings_find_prefix(sightings, chain[blocks - 1], &found);
        CU_ASSERT_EQUAL(is_found, blocks == 4 || blocks % 16 == 0 || blocks == 50);
        if (is_found) {
            CU_ASSERT_EQUAL(found.worker, 3);
            CU_ASSERT_EQUAL(found.stamp, 100);
            CU_ASSERT_EQUAL(found.newer_blocks, 1);
        }
    }
    CU_ASSERT(gv_sightings_find_mark(sightings, 6, KEY, &found));
    CU_ASSERT_EQUAL(found.digests, 77);
    CU_ASSERT(found.has_same_key);
    CU_ASSERT(gv_sightings_find_mark(sightings, 5, "decode::m", &found) && !found.has_same_key);
    CU_ASSERT_FALSE(gv_sightings_find_mark(sightings, 7, KEY, &found));
    gv_sightings_free(sightings);
}

static uint32_t count_found(const struct gv_sightings *sightings, uint32_t from, uint32_t count)
{
    struct gv_sighting found;
    uint32_t sum = 0;
    for (uint32_t i = from; i < from + count; i++) {
        sum += gv_sightings_find_prefix(sightings, fingerprint_of(i), &found);
    }
    return sum;
}

static void a_full_table_forgets_the_oldest(void)
{
    struct gv_sightings *sightings = gv_sightings_new((size_t)4000 * 16);
    for (uint32_t i = 1; i <= 40000; i++) {
        touch(sightings, i);
    }
    CU_ASSERT_EQUAL(count_found(sightings, 1, 40000), 4000);
    CU_ASSERT_EQUAL(count_found(sightings, 1, 20000), 0);
    GV_ASSERT_THAT(count_found(sightings, 39001, 1000), >=, 980);
    gv_sightings_free(sightings);
}

struct writer {
    struct gv_sightings *sightings;
    uint32_t first, false_count;
};

/* Stamp and digests are equal, so a check in which they cancel would pass every torn entry. */
static void mark(struct gv_sightings *sightings, uint32_t number, uint32_t stamp)
{
    const struct gv_operation operation = {
        .key = KEY,
        .worker = stamp % 1000,
        .stamp = stamp,
        .marks = {.count = 1, .digests = stamp, .list = {number}}};
    gv_sightings_note_marks(sightings, &operation);
}

static void *write_and_read_marks(void *argument)
{
    struct writer *writer = argument;
    for (uint32_t i = 0; i < 300000; i++) {
        struct gv_sighting found;
        mark(writer->sightings, writer->first + i % 7, writer->first + i);
        if (gv_sightings_find_mark(writer->sightings, 1 + i % 21, KEY, &found)) {
            writer->false_count += found.worker != found.stamp % 1000;
        }
    }
    return NULL;
}

static void *write_and_read(void *argument)
{
    struct writer *writer = argument;
    for (uint32_t i = 0; i < 50000; i++) {
        struct gv_sighting found;
        uint32_t wanted = 1 + i % 21;
        touch(writer->sightings, writer->first + i % 7);
        if (gv_sightings_find_prefix(writer->sightings, fingerprint_of(wanted), &found)) {
            writer->false_count += found.stamp != wanted || found.worker != wanted;
        }
    }
    return NULL;
}

static void race(void *(*work)(void *))
{
    struct gv_sightings *sightings = gv_sightings_new(1);
    struct writer writers[3];
    pthread_t threads[3];
    for (uint32_t i = 0; i < 3; i++) {
        writers[i] = (struct writer){.sightings = sightings, .first = 1 + 7 * i};
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, work, &writers[i]), 0);
    }
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(pthread_join(threads[i], NULL), 0);
        CU_ASSERT_EQUAL(writers[i].false_count, 0);
    }
    gv_sightings_free(sightings);
}

static void threads_never_read_a_torn_entry(void)
{
    race(write_and_read);
    race(write_and_read_marks);
}

static void only_uses_of_long_enough_prompts_are_noted_and_a_later_one_replaces_them(void)
{
    const uint64_t chain[] = {fingerprint_of(1), fingerprint_of(2), fingerprint_of(3),
                              fingerprint_of(4)};
    struct gv_sightings *sightings = gv_sightings_new(1);
    struct gv_sighting found;
    struct gv_operation operation = {.key = KEY,
                                     .worker = 3,
                                     .stamp = 100,
                                     .count = 3,
                                     .fingerprints = chain,
                                     .marks = {.count = 1, .list = {5, 6}}};
    gv_sightings_note(sightings, &operation);
    operation.count = GV_SIGHTINGS_MIN_BLOCKS;
    operation.kind = GV_OPERATION_WITHDRAW;
    gv_sightings_note(sightings, &operation);
    CU_ASSERT_EQUAL(count_found(sightings, 1, 4), 0);
    CU_ASSERT_FALSE(gv_sightings_find_prefix(sightings, 0, &found)); /* A free slot has zeros. */
    operation.kind = GV_OPERATION_INSERT;
    touch(sightings, 50);
    for (operation.worker = 3; operation.worker <= 9; operation.worker++) {
        gv_sightings_note(sightings, &operation);
        CU_ASSERT(gv_sightings_find_prefix(sightings, chain[3], &found));
        CU_ASSERT_EQUAL(found.worker, operation.worker);
        CU_ASSERT_EQUAL(found.newer_blocks, 0);
    }
    CU_ASSERT_EQUAL(count_found(sightings, 50, 1), 1);
    CU_ASSERT_FALSE(gv_sightings_find_mark(sightings, 6, KEY, &found));
    CU_ASSERT(gv_sightings_find_mark(sightings, 5, KEY, &found));
    CU_ASSERT_EQUAL(found.worker, 9);
    CU_ASSERT_EQUAL(found.stamp, 100);
    gv_sightings_free(sightings);
    gv_sightings_note_marks(NULL, &operation);
    gv_sightings_prefetch(NULL, chain, 0, 4);
    CU_ASSERT_FALSE(gv_sightings_find_prefix(NULL, chain[3], &found));
    CU_ASSERT_FALSE(gv_sightings_find_mark(NULL, 5, KEY, &found));
}

GV_SUITE("routing/sightings", GV_CASE(a_prompt_leaves_samples_its_end_and_its_marks),
         GV_CASE(a_full_table_forgets_the_oldest), GV_CASE(threads_never_read_a_torn_entry),
         GV_CASE(only_uses_of_long_enough_prompts_are_noted_and_a_later_one_replaces_them))
