/* test_model_access.c - which models and workers a caller's list allows. */
#include "grapevine/proxy/access/model_access.h"
#include "request_fixture.h"

static const struct gv_allowlist unrestricted;

/* Each of `patterns` is followed by a comma. */
static struct gv_allowlist list_of(const char *patterns)
{
    return (struct gv_allowlist){
        .patterns = gv_slice_text(patterns), .restricts_engines = true, .is_own = true};
}

static bool allows(const char *patterns, const char *name)
{
    struct gv_allowlist list = list_of(patterns);
    return gv_model_access_allows(&list, gv_proxy_view(&proxy), gv_slice_text(name));
}

static void begin_with_engines(void)
{
    begin(LIST("--provider", "p=https://p.test", "--provider-model", "paid=p:theirs",
               "--allow-providers-without-tenant"));
    (void)add_worker("http://any", "", NULL);
    (void)add_worker("http://llama", "sglang", LIST("llama", "served-as", "sql"));
    (void)add_worker("http://ollama", "ollama", LIST("qwen:latest", "qwen:7b"));
    (void)add_worker("http://short", "sglang", LIST("m"));
}

static void a_name_is_served_if_an_engine_lists_it_or_takes_it_for_a_listed_one(void)
{
    static const char *const names[] = {"llama", "sql", "qwen", "m", "llam", "llama:sql", "paid"};
    begin_with_engines();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        CU_ASSERT_EQUAL(gv_model_access_is_served(gv_proxy_view(&proxy), gv_slice_text(names[i])),
                        i < 4);
    }
    end();
}

static void a_listed_model_is_judged_by_its_whole_name(void)
{
    begin_with_engines();
    CU_ASSERT(allows("llama,", "llama"));
    CU_ASSERT(allows("*,", "llama"));
    CU_ASSERT_FALSE(allows("llama,", "sql"));
    CU_ASSERT_FALSE(allows("qwen,7b,", "qwen:7b"));
    CU_ASSERT(gv_model_access_allows(&unrestricted, gv_proxy_view(&proxy), gv_slice_text("sql")));
    end();
}

static void the_short_name_of_ollama_is_judged_as_the_model_that_it_means(void)
{
    begin_with_engines();
    CU_ASSERT(allows("qwen:latest,", "qwen"));
    CU_ASSERT(allows("*,", "qwen"));
    CU_ASSERT_FALSE(allows("qwen,qwen:7b,", "qwen"));
    end();
}

static void an_adapter_needs_both_parts_or_an_entry_that_goes_beyond_its_base(void)
{
    begin_with_engines();
    CU_ASSERT(allows("llama,mine,", "llama:mine"));
    CU_ASSERT(allows("m,a,", "m:a"));
    CU_ASSERT(allows("*,", "llama:mine"));
    CU_ASSERT(allows("llama:mine,", "llama:mine"));
    CU_ASSERT(allows("llama:*,", "llama:mine"));
    CU_ASSERT(allows("llama,a:b,", "llama:a:b"));
    CU_ASSERT_FALSE(allows("llama,", "llama:mine"));
    CU_ASSERT_FALSE(allows("mine,", "llama:mine"));
    CU_ASSERT_FALSE(allows("llama*,", "llama:mine"));
    CU_ASSERT_FALSE(allows("llama,mine,", "llama-mine"));
    CU_ASSERT_FALSE(allows("qwen,7b:mine,", "qwen:7b:mine"));
    end();
}

static void another_unlisted_name_needs_an_entry_and_a_length_that_a_model_can_have(void)
{
    char name[2 * GV_WORKER_MODEL_MAX + 1] = "";
    begin_with_engines();
    CU_ASSERT(allows("new*,", "new:mine"));
    CU_ASSERT_FALSE(allows("llama,", "new"));
    memset(name, 'x', sizeof name - 2);
    CU_ASSERT(allows("*,", name));
    name[sizeof name - 2] = 'x';
    CU_ASSERT_FALSE(allows("*,", name));
    end();
}

static void a_providers_model_needs_its_whole_name_in_the_list(void)
{
    begin_with_engines();
    CU_ASSERT(allows("paid,", "paid"));
    CU_ASSERT_FALSE(allows("*,", "paid"));
    CU_ASSERT_FALSE(
        gv_model_access_allows(&unrestricted, gv_proxy_view(&proxy), gv_slice_text("paid")));
    end();
}

static void a_worker_is_judged_by_its_first_model_or_by_all_but_its_aliases(void)
{
    static const struct {
        const char *patterns, *url;
        uint32_t alias_count;
        bool allows_default, allows_all;
    } rows[] = {{"llama,served-as,sql,", "http://llama", 0, true, true},
                {"llama,sql,", "http://llama", 0, true, false},
                {"llama,sql,", "http://llama", 1, true, true},
                {"llama,served-as,", "http://llama", 1, true, false},
                {"served-as,sql,", "http://llama", 0, false, false},
                {"*,", "http://llama", 0, true, true},
                {"m,", "http://short", 0, true, true},
                {"*,", "http://any", 0, false, false}};
    begin_with_engines();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_allowlist list = list_of(rows[i].patterns);
        struct gv_worker worker = *worker_at(rows[i].url);
        worker.alias_count = rows[i].alias_count;
        CU_ASSERT_EQUAL(gv_model_access_allows_default(&list, &worker), rows[i].allows_default);
        CU_ASSERT_EQUAL(gv_model_access_allows_all(&list, &worker), rows[i].allows_all);
        CU_ASSERT(gv_model_access_allows_default(&unrestricted, &worker));
        CU_ASSERT(gv_model_access_allows_all(&unrestricted, &worker));
    }
    end();
}

static bool leads_to(const char *patterns, const char *rule_name, const char *name,
                     const char *target)
{
    const struct gv_allowlist list = list_of(patterns);
    const struct gv_name_rule rule = {.name = rule_name};
    const struct gv_ruled_name ruled = {&list, gv_proxy_view(&proxy), &rule, gv_slice_text(name)};
    struct gv_names_query query = gv_model_access_query(&ruled);
    return query.allows(query.owner, target);
}

static void the_target_of_a_rule_is_judged_with_the_adapter_of_the_request(void)
{
    begin_with_engines();
    CU_ASSERT(leads_to("llama,", "chat", "chat", "llama"));
    CU_ASSERT_FALSE(leads_to("chat,", "chat", "chat", "llama"));
    CU_ASSERT(leads_to("llama:mine,", "chat", "chat:mine", "llama"));
    CU_ASSERT_FALSE(leads_to("llama,", "chat", "chat:mine", "llama"));
    CU_ASSERT(leads_to("llama,", "gpt*", "gpt-4:mine", "llama"));
    CU_ASSERT(leads_to("gpt-4,", "gpt*", "gpt-4", "gpt*"));
    CU_ASSERT_FALSE(leads_to("llama,", "llama", "llama:mine", "llama"));
    end();
}

GV_SUITE("proxy/model_access",
         GV_CASE(a_name_is_served_if_an_engine_lists_it_or_takes_it_for_a_listed_one),
         GV_CASE(a_listed_model_is_judged_by_its_whole_name),
         GV_CASE(the_short_name_of_ollama_is_judged_as_the_model_that_it_means),
         GV_CASE(an_adapter_needs_both_parts_or_an_entry_that_goes_beyond_its_base),
         GV_CASE(another_unlisted_name_needs_an_entry_and_a_length_that_a_model_can_have),
         GV_CASE(a_providers_model_needs_its_whole_name_in_the_list),
         GV_CASE(a_worker_is_judged_by_its_first_model_or_by_all_but_its_aliases),
         GV_CASE(the_target_of_a_rule_is_judged_with_the_adapter_of_the_request))
