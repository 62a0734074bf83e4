/*
 * test_units.c - the value of every unit, in each kind of option that takes units.
 */
#include "run.h"

struct amount {
    const char *text;
    uint64_t value;
};

static void assert_amounts(const char *flag, size_t offset, const struct amount *amounts)
{
    for (; amounts->text != NULL; amounts++) {
        struct run run;
        uint64_t value;
        load(&run, FLAGS(flag, amounts->text), NULL);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        memcpy(&value, (const char *)&run.config + offset, sizeof value);
        CU_ASSERT_EQUAL(value, amounts->value);
        done(&run);
    }
}

static void an_option_of_seconds_takes_units_from_milliseconds_to_days(void)
{
    static const struct amount amounts[] = {
        {"2", 2000},       {"2ms", 2},       {"2s", 2000},  {"2m", 120000}, {"2h", 7200000},
        {"2d", 172800000}, {"1.5 M", 90000}, {"0.0001", 1}, {"0", 0},       {NULL, 0}};
    assert_amounts("--model-memory-secs", offsetof(struct gv_config, model_memory_ms), amounts);
    refuses(FLAGS("--model-memory-secs", "1w"), "'1w' is not a time");
}

static void an_option_of_milliseconds_takes_units_up_to_minutes(void)
{
    static const struct amount amounts[] = {{"200", 200},   {"200ms", 200},  {"2s", 2000},
                                            {"2m", 120000}, {"0.5m", 30000}, {NULL, 0}};
    assert_amounts("--retry-max-backoff-ms", offsetof(struct gv_config, retry_max_backoff_ms),
                   amounts);
    refuses(FLAGS("--retry-max-backoff-ms", "0.1h"), "'0.1h' is not a time in milliseconds");
    refuses(FLAGS("--retry-max-backoff-ms", "100.5"), "'100.5' is not a whole number");
}

static void a_size_takes_binary_and_decimal_units(void)
{
    static const struct amount amounts[] = {
        {"4000000", 4000000},   {"4000000B", 4000000}, {"4000KB", 4000000},
        {"4MB", 4000000},       {"1GB", 1000000000},   {"0.5TB", 500000000000},
        {"4096KiB", 1U << 22},  {"4096K", 1U << 22},   {"4MiB", 1U << 22},
        {"4M", 1U << 22},       {"1GiB", 1U << 30},    {"1G", 1U << 30},
        {"0.5TiB", 1ULL << 39}, {"0.5T", 1ULL << 39},  {NULL, 0}};
    assert_amounts("--trie-memory-bytes", offsetof(struct gv_config, trie_memory_bytes), amounts);
}

GV_SUITE("config/units", GV_CASE(an_option_of_seconds_takes_units_from_milliseconds_to_days),
         GV_CASE(an_option_of_milliseconds_takes_units_up_to_minutes),
         GV_CASE(a_size_takes_binary_and_decimal_units))
