/* learning_settings.h - the engine, the template and the traffic of one run of test_learning.c. */
#ifndef GV_TESTS_MODEL_LEARNING_SETTINGS_H
#define GV_TESTS_MODEL_LEARNING_SETTINGS_H

#include "model/dialogs.h"

#define NODES_MAX 3u

enum attention {
    ATTENTION_FULL = 0,
    ATTENTION_WINDOW,
    ATTENTION_MAMBA
};

struct setting {
    uint64_t seed;
    struct chat_template form;
    enum attention attention;
    uint32_t page_tokens;
    bool drops_page; /* the last one of each hit, as with MTP */
    uint32_t node_count;
    uint32_t dialog_kinds; /* a bit for each */
    uint64_t held_tokens, told_tokens;
    double reach;      /* the longest pause of a dialog, in tokens sent meanwhile by tokens held */
    double turnover_s; /* in which as many tokens are sent as the engine holds */
    double refused;    /* share of requests */
};

#define ONE_OF(prng, ...)                                                                          \
    ((const uint32_t[]){__VA_ARGS__}[gv_prng_below(prng, sizeof(const uint32_t[]){__VA_ARGS__} /   \
                                                             sizeof(uint32_t))])

/* An engine that holds what it reports. */
static struct setting draw(uint64_t seed)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    struct setting setting = {.seed = seed, .attention = (enum attention)(seed % 3)};
    setting.form.reasoning = (enum reasoning)(seed / 3 % REASONING_KINDS);
    setting.form.header_tokens = ONE_OF(&prng, 3, 25, 80);
    setting.form.system_tokens = ONE_OF(&prng, 0, 40, 500, 2000);
    setting.page_tokens = setting.attention == ATTENTION_MAMBA
                              ? ONE_OF(&prng, 64, 256, 528)
                              : ONE_OF(&prng, 1, 16, 16, 32, 64, 256);
    setting.node_count = ONE_OF(&prng, 1, 1, NODES_MAX);
    setting.dialog_kinds = 1 + (uint32_t)gv_prng_below(&prng, (1u << DIALOG_KINDS) - 1);
    setting.held_tokens = (uint64_t)log_uniform(&prng, 60000, 250000);
    setting.told_tokens = setting.held_tokens;
    setting.reach = log_uniform(&prng, 0.3, 8);
    setting.turnover_s = log_uniform(&prng, 30, 300);
    setting.refused = ONE_OF(&prng, 0, 2, 10) / 100.0;
    return setting;
}

/* The same with traffic that can show where the cache ends: prompts come back before and after.
 * Without full attention, new questions to documents cannot. */
static struct setting draw_revealing(uint64_t seed)
{
    struct setting setting = draw(seed);
    setting.reach = 6;
    if (setting.attention != ATTENTION_FULL && setting.dialog_kinds == 1u << DIALOG_DOCUMENT) {
        setting.dialog_kinds |= 1u << DIALOG_REPEAT;
    }
    return setting;
}

#endif
