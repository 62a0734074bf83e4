/* test_spellings.c - a configuration is understood in every usual spelling, or a message names the
 * cause. */
#include "run.h"

#include "grapevine/base/prng.h"
#include "grapevine/config/model_option.h"
#include "grapevine/config/tenant_models.h"
#include "grapevine/config/terms.h"
#include "grapevine/routing/workers/providers.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define PROVIDER                                                                                   \
    "--provider", "paid=http://127.0.0.1:1/v1", "--provider-model", "cloud=paid:large",            \
        "--trust-tenant-header", "--worker-urls", "http://127.0.0.1:2"
#define TEXT_BYTES 512

static const char *const models[] = {"m", "cloud", "org/three:8b", "sonnet[1m]"};

/* Write the first `count` models as the value of `name`, in a spelling that `prng` draws. */
static void spell(struct gv_prng *prng, const char *name, size_t count, char text[TEXT_BYTES])
{
    static const char *const commas[] = {",", ", ", "，", "， ", "、"};
    static const char *const frames[][3] = {{"", "", ""},   {"[", "]", ""},   {"\"", "\"", ""},
                                            {"'", "'", ""}, {"[", "]", "\""}, {"[", "]", "'"},
                                            {"", "", "\""}};
    const char *const *frame = frames[gv_prng_below(prng, COUNT(frames))];
    int len = snprintf(text, TEXT_BYTES, "%s=%s", name, frame[0]);
    for (size_t i = 0; i < count; i++) {
        const char *comma = i > 0 ? commas[gv_prng_below(prng, COUNT(commas))] : "";
        len += snprintf(text + len, TEXT_BYTES - (size_t)len, "%s%s%s%s", comma, frame[2],
                        models[i], frame[2]);
    }
    (void)snprintf(text + len, TEXT_BYTES - (size_t)len, "%s", frame[1]);
}

static void load_file(struct run *run, const char *text)
{
    load(run, FLAGS(PROVIDER, "--config", write_file(text)), NULL);
    (void)unlink(path);
}

/* Give `value` to the option `flag`, by a flag, a variable or the file. */
static void load_value(struct run *run, uint64_t source, const char *flag, const char *value)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(flag + 2));
    char name[GV_OPTION_NAME_BYTES];
    char text[2 * TEXT_BYTES];
    if (source == 0) {
        load(run, FLAGS(PROVIDER, flag, value), NULL);
    } else if (source == 1) {
        gv_option_variable(option, name);
        (void)snprintf(text, sizeof text, "%s=%s", name, value);
        load(run, FLAGS(PROVIDER), FLAGS(text));
    } else {
        gv_option_key(option, name);
        (void)snprintf(text, sizeof text, "%s:\n  - %s\n", name, value);
        load_file(run, text);
    }
}

static void a_tenants_list_is_understood_in_every_spelling(void)
{
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        size_t count = 1 + gv_prng_below(&prng, COUNT(models));
        char value[TEXT_BYTES];
        spell(&prng, "acme", count, value);
        struct run run;
        load_value(&run, seed % 3, "--tenant-models", value);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        GV_ASSERT_LACKS(text_of(&run.err), "WARNING");
        struct gv_allowlist list = gv_allowlist_of(&run.config, gv_slice_text("acme"));
        for (size_t i = 0; i < COUNT(models); i++) {
            CU_ASSERT_EQUAL(gv_allowlist_matches(&list, gv_slice_text(models[i]), 0), i < count);
        }
        done(&run);
    }
}

static void several_fallbacks_are_understood_in_every_spelling(void)
{
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        size_t count = 1 + gv_prng_below(&prng, COUNT(models));
        char value[TEXT_BYTES];
        spell(&prng, "gone", count, value);
        struct run run;
        load_value(&run, seed % 3, "--model-fallback", value);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        struct gv_names *names;
        char why[GV_NAMES_WHY_BYTES];
        CU_ASSERT_FATAL(gv_model_option_table(&run.config, &names, why));
        const struct gv_name_rule *rule = gv_names_get(names, 0);
        CU_ASSERT_EQUAL_FATAL(rule->fallback_count, count);
        for (size_t i = 0; i < count; i++) {
            CU_ASSERT_STRING_EQUAL(rule->fallbacks[i], models[i]);
        }
        gv_names_free(names);
        done(&run);
    }
}

static void a_split_may_have_its_sides_in_one_item(void)
{
    for (uint64_t source = 0; source < 3; source++) {
        struct run run;
        load_value(&run, source, "--model-split", "coder=old:90, new:10");
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL_FATAL(run.config.model_splits.count, 2);
        CU_ASSERT_STRING_EQUAL(run.config.model_splits.items[1], "coder=new:10");
        done(&run);
    }
}

static void what_may_be_a_name_starts_with_a_warning(void)
{
    static const char *const doubts[][2] = {{"a=m cloud", "with its space"},
                                            {"a=m;cloud", "with its semicolon"},
                                            {"a=m,\xc2\xa0org", "with its no-break space"},
                                            {"a=[m,cloud", "with its bracket"},
                                            {"a=m,\"cloud", "with its quote"},
                                            {"a=m,Cloud", "letter case matters"}};
    static const char *const flags[] = {"--tenant-models", "--model-fallback"};
    for (size_t i = 0; i < COUNT(flags) * COUNT(doubts); i++) {
        struct run run;
        const char *const *doubt = doubts[i / COUNT(flags)];
        load_value(&run, 2, flags[i % COUNT(flags)], doubt[0]);
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT(has_message(&run, doubt[1]));
        done(&run);
    }
}

static void an_alias_with_a_comma_is_read_to_the_letter(void)
{
    struct run run;
    load_value(&run, 2, "--model-alias", "a=m,cloud");
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_FATAL(has_message(&run, "read to the letter"));
    CU_ASSERT_STRING_EQUAL(run.config.model_aliases.items[0], "a=m,cloud");
    done(&run);
}

static void blanks_are_no_part_of_a_providers_model(void)
{
    struct run run;
    write_file("provider_model:\n  - 'cloud = paid: large'\n");
    load(&run, FLAGS("--provider", "paid=http://127.0.0.1:1", "--config", path), NULL);
    (void)unlink(path);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_STRING_EQUAL(run.config.providers->models[0]->name, "cloud");
    CU_ASSERT_STRING_EQUAL(run.config.providers->models[0]->remote, "large");
    done(&run);
}

static void a_providers_key_behind_a_name_gets_a_warning(void)
{
    static const char *const files[][2] = {{"OPENAI_API_KEY=sk-example\n", "'OPENAI_API_KEY='"},
                                           {"api_key=sk-example\n", "'api_key='"}};
    for (size_t i = 0; i < COUNT(files); i++) {
        char value[TEXT_BYTES];
        (void)snprintf(value, sizeof value, "paid=%s", write_file(files[i][0]));
        struct run run;
        load_value(&run, 0, "--provider-api-key-file", value);
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT(has_message(&run, files[i][1]));
        GV_ASSERT_LACKS(text_of(&run.err), "sk-example");
        done(&run);
        (void)unlink(path);
    }
}

static void a_path_may_have_blanks_and_commas(void)
{
    static const char *const ends[] = {" My Keys", "  two", ",v2", ", old and new"};
    for (size_t i = 0; i < 3 * COUNT(ends); i++) {
        char file[TEXT_BYTES / 4];
        char value[TEXT_BYTES];
        (void)snprintf(file, sizeof file, "%s%s", write_file("sk-example\n"), ends[i / 3]);
        CU_ASSERT_EQUAL_FATAL(rename(path, file), 0);
        struct run run;
        (void)snprintf(value, sizeof value, "paid=%s", file);
        load_value(&run, i % 3, "--provider-api-key-file", value);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_STRING_EQUAL(run.config.providers->list[0]->key, "sk-example");
        done(&run);
        (void)snprintf(value, sizeof value, "%s %s,/missing.pem /other.pem", file, file);
        load_value(&run, i % 2, "--ca-cert-path", value);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL_FATAL(run.config.ca_cert_paths.count, 4);
        CU_ASSERT_STRING_EQUAL(run.config.ca_cert_paths.items[1], file);
        done(&run);
        (void)unlink(file);
    }
}

static void a_fault_of_yaml_is_named_with_its_line(void)
{
    static const char *const files[][3] = {
        {"tenant_models:\n  - *=small\n", ":2:5:", "requires quotes"},
        {"tenant_models: [a=m, *=small]\n", ":1:22:", "requires quotes"},
        {"cors_allowed_origins: *\n", ":1:23:", "requires quotes"},
        {"tenant_models:\n  - *small\n", ":2:5:", "requires quotes"},
        {"api_key: @secret\n", ":1:10:", "requires quotes"},
        {"provider_model:\n  - c=paid: large\n", ":2:5:", "no space behind a colon"},
        {"port\xc2\xa0: 1\n", ":1:1:", "no-break space"},
        {"port: 1\xc2\xa0\n", ":1:7:", "no-break space"},
        {"host: a\nport:\xc2\xa0"
         "1\nlog_level: info\n",
         ":2:1:", "no-break space"},
        {"host: a\nlog_level: \xe3\x80\x80info\n", ":2:12:", "ideographic space"}};
    for (size_t i = 0; i < COUNT(files); i++) {
        struct run run;
        load_file(&run, files[i][0]);
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
        CU_ASSERT(has_message(&run, files[i][1]) && has_message(&run, files[i][2]));
        done(&run);
    }
}

static const char *text_in(const struct run *run, const struct gv_option *option)
{
    return *(const char *const *)(const void *)((const char *)&run->config + option->offset);
}

/* Give `value` by a flag, a variable, or as a scalar of the file. */
static void load_scalar(struct run *run, uint64_t source, const struct gv_option *option,
                        const char *value)
{
    char name[GV_OPTION_NAME_BYTES];
    char text[TEXT_BYTES];
    if (source < 2) {
        (void)snprintf(text, sizeof text, "--%s", option->name);
        load_value(run, source, text, value);
    } else {
        gv_option_key(option, name);
        (void)snprintf(text, sizeof text, "%s: %s\n", name, value);
        load_file(run, text);
    }
}

/* Helm writes "off" and "on" back as booleans. */
static void an_option_that_can_be_off_takes_every_word_for_that(void)
{
    static const char *const words[][2] = {
        {"off", "on"}, {"false", "true"}, {"No", "Yes"}, {"OFF", "True"}};
    size_t count;
    size_t tried = 0;
    const struct gv_option *table = gv_option_table(&count);
    for (const struct gv_option *option = table; option < table + count; option++) {
        bool names_off =
            strstr(option->help, "'off'") != NULL || strcmp(option->default_text, "off") == 0;
        if (option->type == GV_OPTION_TEXT && names_off) {
            CU_ASSERT_TRUE(option->has_off);
        }
        for (size_t i = 0; option->has_off && i < 3 * COUNT(words); i++, tried++) {
            struct run run;
            load_scalar(&run, i % 3, option, words[i / 3][0]);
            CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
            CU_ASSERT_STRING_EQUAL(text_in(&run, option), "off");
            done(&run);
            load_scalar(&run, i % 3, option, words[i / 3][1]);
            CU_ASSERT_EQUAL_FATAL((run.outcome == GV_CONFIG_RUN), (option->on_text != NULL));
            if (option->on_text != NULL) {
                CU_ASSERT_STRING_EQUAL(text_in(&run, option), option->on_text);
            } else {
                CU_ASSERT_TRUE(has_message(&run, "off")); /* it lists the values */
            }
            done(&run);
        }
    }
    GV_ASSERT_THAT(tried, >=, 8 * 3 * COUNT(words));
    refuses(FLAGS("--hold-tool-calls", "maybe"), "neither on nor off");
}

static void a_tenants_time_takes_the_units_of_other_times(void)
{
    static const struct {
        const char *item;
        uint32_t ms;
    } rows[] = {{"chat=2", 2000},
                {"chat=500ms", 500},
                {"chat=30s", 30000},
                {"chat=5m", 300000},
                {"chat=1h", 3600000}};
    for (size_t i = 0; i < 3 * COUNT(rows); i++) {
        struct run run;
        load_value(&run, i % 3, "--tenant-ttft-target-secs", rows[i / 3].item);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL(run.config.tenant_terms[0].ttft_target_ms, rows[i / 3].ms);
        done(&run);
        load_value(&run, i % 3, "--tenant-max-wait-secs", rows[i / 3].item);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL(run.config.tenant_terms[0].max_wait_ms, rows[i / 3].ms);
        done(&run);
    }
    refuses(FLAGS(PROVIDER, "--tenant-ttft-target-secs", "chat=61m"),
            "such as chat=2 or chat=500ms");
    refuses(FLAGS(PROVIDER, "--tenant-ttft-target-secs", "chat=0s"), "above 0");
    refuses(FLAGS(PROVIDER, "--config", write_file("tenant_ttft_target_secs:\n  chat: 2\n")),
            "write items with names as [NAME=VALUE");
    (void)unlink(path);
}

static void the_limits_file_names_what_only_looks_like_a_space(void)
{
    static const char *const rows[][2] = {
        {"default_policy:\n\ttokens_per_minute: 5\n", ":2: not valid YAML"},
        {"default_policy:\n\ttokens_per_minute: 5\n", "has a tab"},
        {"default_policy:\n\xc2\xa0\xc2\xa0tokens_per_minute: 5\n", "no-break space"},
        {"default_policy:\n  tokens_per_minute:\xc2\xa0"
         "5\n",
         "no-break space"},
        {"default_policy:\n  tokens_per_minute: 5\n  requests_per_minute:\xc2\xa0"
         "5\n",
         "no-break space"}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        refuses(FLAGS("--tenant-rate-limit-config", write_file(rows[i][0])), rows[i][1]);
        (void)unlink(path);
    }
}

GV_SUITE("config/spellings", GV_CASE(an_option_that_can_be_off_takes_every_word_for_that),
         GV_CASE(a_tenants_time_takes_the_units_of_other_times),
         GV_CASE(the_limits_file_names_what_only_looks_like_a_space),
         GV_CASE(a_tenants_list_is_understood_in_every_spelling),
         GV_CASE(several_fallbacks_are_understood_in_every_spelling),
         GV_CASE(a_split_may_have_its_sides_in_one_item),
         GV_CASE(what_may_be_a_name_starts_with_a_warning),
         GV_CASE(an_alias_with_a_comma_is_read_to_the_letter),
         GV_CASE(blanks_are_no_part_of_a_providers_model),
         GV_CASE(a_providers_key_behind_a_name_gets_a_warning),
         GV_CASE(a_path_may_have_blanks_and_commas),
         GV_CASE(a_fault_of_yaml_is_named_with_its_line))
