/* test_model_guard.c - a request stays with the models that its caller may use. */
#include "proxy/names/model_guard.h"
#include "proxy/names/model_plans.h"
#include "request_fixture.h"

static void begin_without_workers(void)
{
    begin(LIST("--provider", "p=https://p.test", "--provider-model", "paid=p:theirs",
               "--tenant-models", "acme=a,a2,mine,a:own*", "both=a,b", "rich=paid,a", "idle=z",
               "wide=a*"));
}

static void begin_with_workers(void)
{
    begin_without_workers();
    (void)add_worker("http://b", "", LIST("b"));
    (void)add_worker("http://a", "", LIST("a", "secret"));
}

static bool passes(const char *tenant, const char *path, const char *model)
{
    make_call(&call, tenant, path, model);
    return gv_model_guard_check(request);
}

static bool may_get_it(const char *url)
{
    return gv_model_guard_allows(request, worker_at(url));
}

static void a_named_model_must_be_in_the_list_of_its_tenant(void)
{
    begin_with_workers();
    CU_ASSERT(passes("acme", CHAT, "a"));
    CU_ASSERT(may_get_it("http://b")); /* The model settles its workers. */
    CU_ASSERT_FALSE(passes("acme", CHAT, "b"));
    CU_ASSERT_FALSE(passes("unlisted", CHAT, "b"));
    CU_ASSERT(passes(NULL, CHAT, "b"));
    make_call(&call, "acme", CHAT, "a");
    request->plan.whole_name = (char[]){"a:secret"};
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    end();
}

static void a_prompt_leaves_only_for_a_provider_that_the_tenant_was_given(void)
{
    static const char *const tenants[] = {"rich", "acme", "unlisted", NULL};
    begin_with_workers();
    for (size_t i = 0; i < sizeof tenants / sizeof tenants[0]; i++) {
        CU_ASSERT_EQUAL(passes(tenants[i], CHAT, "paid"), i == 0);
        CU_ASSERT(gv_model_guard_may_send(request, &call.endpoint));
        call.endpoint.provider = request->plan.provider;
        CU_ASSERT_EQUAL(gv_model_guard_may_send(request, &call.endpoint), i == 0);
    }
    make_call(&call, "rich", CHAT, "paid");
    request->plan.model = gv_slice_text("");
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(request->guard.workers, GV_GUARD_ANY_WORKER);
    request->guard.workers = GV_GUARD_ALL_MODELS;
    CU_ASSERT(gv_model_guard_allows(request, &request->plan.provider->worker));
    end();
}

static void a_request_without_a_model_goes_to_workers_whose_first_model_is_allowed(void)
{
    static const char *const models[] = {"", GV_MODEL_UNKNOWN};
    begin(LIST("--tenant-models", "acme=a,unknown", "idle=z,unknown"));
    (void)add_worker("http://b", "", LIST("b", "a"));
    (void)add_worker("http://a", "", LIST("a", "secret"));
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT(passes("acme", CHAT, models[i]));
        CU_ASSERT(may_get_it("http://a"));
        CU_ASSERT_FALSE(may_get_it("http://b"));
        CU_ASSERT_FALSE(passes("idle", CHAT, models[i]));
    }
    end();
}

static void a_worker_shows_its_models_only_to_a_tenant_that_may_use_them_all(void)
{
    begin_with_workers();
    CU_ASSERT(passes("both", "/lora-adapters", ""));
    CU_ASSERT(may_get_it("http://b"));
    CU_ASSERT_FALSE(may_get_it("http://a"));
    CU_ASSERT_FALSE(passes("both", "/lora-adapters", "a"));
    CU_ASSERT(passes("acme", "/api/show", "a"));
    CU_ASSERT_FALSE(passes("acme", "/api/show", ""));
    make_call(&call, "acme", "/get_model_info", "");
    call.client.asks_description = true;
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    call.client.tenant = NULL; /* A reload may take the list away. */
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(request->guard.workers, GV_GUARD_ANY_WORKER);
    end();
}

static bool reaches_holder(enum gv_method method, const char *path, const char *url)
{
    make_call(&call, "acme", path, "");
    request->route = gv_route_of(method, gv_slice_text(path));
    request->plan.has_holder = true;
    request->plan.holder = worker_at(url)->engine;
    return gv_model_guard_check(request);
}

static void a_stored_response_of_a_lost_model_can_be_read_but_not_continued(void)
{
    begin_with_workers();
    CU_ASSERT(reaches_holder(GV_METHOD_GET, "/v1/responses/r", "http://b"));
    CU_ASSERT_FALSE(reaches_holder(GV_METHOD_POST, "/v1/responses", "http://b"));
    CU_ASSERT(reaches_holder(GV_METHOD_POST, "/v1/responses", "http://a"));
    CU_ASSERT_FALSE(passes("idle", "/tokenize", ""));
    end();
}

static bool awaits(const char *key)
{
    make_call(&call, "wide", CHAT, "");
    plan_for_key(key);
    return gv_model_guard_check(request);
}

static void a_request_may_wait_for_an_allowed_default_model_until_models_are_known(void)
{
    begin_without_workers();
    (void)add_worker("http://any", "", NULL);
    CU_ASSERT(awaits("regular::a"));
    CU_ASSERT_FALSE(awaits("regular::b"));
    CU_ASSERT_FALSE(passes("wide", CHAT, ""));
    (void)add_worker("http://b", "", LIST("b"));
    (void)add_worker("http://last", "", NULL);
    CU_ASSERT_FALSE(awaits("regular::a"));
    end();
}

/* ---- other fields that name a model ---- */

static bool passes_with_body(const char *body)
{
    gv_buf_init(&request->body, GV_MEM_BUFFER, 4096);
    CU_ASSERT_EQUAL(gv_buf_append_text(&request->body, body), GV_OK);
    request->prompt.has_more_models = true;
    bool is_allowed = gv_model_guard_check(request);
    gv_buf_deinit(&request->body);
    return is_allowed;
}

static void every_field_that_can_choose_a_model_is_checked(void)
{
    static const struct {
        const char *tenant, *model, *body;
        bool is_allowed;
    } rows[] = {{"acme", "a", "", true},
                {"acme", "a", "{\"Model\":\"a2\"}", true},
                {"acme", "a", "{\"Model\":\"b\"}", false},
                {"acme", "a", "{\"Model\":\"own1\"}", false},
                {"acme", "a", "{\"lora_path\":\"mine\"}", true},
                {"acme", "a", "{\"lora_path\":\"own1\"}", true},
                {"acme", "a2", "{\"lora_path\":\"own1\"}", false},
                {"acme", "", "{\"lora_path\":\"own1\"}", false},
                {"acme", "a", "{\"lora_path\":\"secret\"}", false},
                {"wide", "a", "{\"lora_path\":\"secret\"}", false},
                {"wide", "a", "{\"lora_path\":\"adapter\"}", true},
                {"unlisted", "a", "{\"lora_path\":\"secret\"}", false}};
    begin_with_workers();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        make_call(&call, rows[i].tenant, CHAT, rows[i].model);
        CU_ASSERT_STRING_EQUAL(passes_with_body(rows[i].body) == rows[i].is_allowed ? rows[i].body
                                                                                    : "misjudged",
                               rows[i].body);
    }
    end();
}

static void an_adapter_fits_behind_its_base_up_to_the_length_of_two_names(void)
{
    char body[3 * GV_WORKER_MODEL_MAX];
    begin_with_workers();
    for (int more = 0; more < 2; more++) {
        (void)snprintf(body, sizeof body, "{\"lora_path\":\"own%0*d\"}",
                       2 * GV_WORKER_MODEL_MAX - (int)strlen("a:own") + more, 0);
        make_call(&call, "acme", CHAT, "a");
        CU_ASSERT_EQUAL(passes_with_body(body), more == 0);
    }
    end();
}

static void fields_are_read_again_only_after_a_reload(void)
{
    begin_with_workers();
    CU_ASSERT(passes("acme", CHAT, "a"));
    call.client.head.query = gv_slice_text("model=b");
    CU_ASSERT(gv_model_guard_check(request));
    struct gv_proxy_shared reloaded = shared;
    proxy.shared = &reloaded;
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    end();
}

/* ---- names with a rule ---- */

/* Make acme's request for the name `name`, which now uses the first of `models`. */
static struct gv_model_plans *plan_options(const char *name, const char *const *models)
{
    static union {
        struct gv_model_plans plans;
        char room[sizeof(struct gv_model_plans) + 4 * sizeof(struct gv_planned_model)];
    } memory;
    struct gv_model_plans *plans = &memory.plans;
    memset(&memory, 0, sizeof memory);
    (void)snprintf(plans->name, sizeof plans->name, "%s", name);
    make_call(&call, "acme", CHAT, models[0]);
    for (plans->count = 1; models[plans->count] != NULL; plans->count++) {
        plans->options[plans->count].plan.model = gv_slice_text(models[plans->count]);
    }
    request->model_plans = plans;
    return plans;
}

static void a_client_may_repeat_its_alias_unless_an_engine_serves_that_name(void)
{
    begin_with_workers();
    (void)plan_options("alias", LIST("a"));
    CU_ASSERT(passes_with_body("{\"Model\":\"alias\"}"));
    (void)plan_options("alias", LIST("a"));
    CU_ASSERT_FALSE(passes_with_body("{\"Model\":\"other\"}"));
    (void)plan_options("b", LIST("a"));
    CU_ASSERT_FALSE(passes_with_body("{\"Model\":\"b\"}"));
    end();
}

static void a_request_that_has_lost_its_model_moves_to_the_first_allowed_one_in_use(void)
{
    begin_with_workers();
    struct gv_model_plans *plans = plan_options("alias", LIST("b", "mine", "a", "a2"));
    plans->options[1].choice.is_idle = true;
    request->queueing.has_lacked_worker = true;
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT(gv_slice_is(request->plan.model, "a"));
    CU_ASSERT_EQUAL(plans->reason, GV_FALLBACK_NO_WORKER);
    CU_ASSERT_FALSE(request->queueing.has_lacked_worker);
    for (uint32_t i = 0; i < plans->count; i++) {
        CU_ASSERT_EQUAL(plans->options[i].is_closed, i == 0);
    }
    plans = plan_options("alias", LIST("b", "a"));
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(plans->reason, GV_FALLBACK_NO_WORKER);
    end();
}

static void a_fallback_is_kept_while_it_is_allowed_and_else_left_for_the_preferred_model(void)
{
    begin_with_workers();
    struct gv_model_plans *plans = plan_options("alias", LIST("a", "a2", "b"));
    gv_model_plans_use(plans, 1, &request->plan);
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(plans->current, 1);
    gv_model_plans_use(plans, 2, &request->plan);
    plans->reason = GV_FALLBACK_NO_WORKER;
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(plans->current, 0);
    CU_ASSERT_EQUAL(plans->reason, GV_FALLBACK_UNAVAILABLE);
    end();
}

static void a_request_that_cannot_move_is_refused(void)
{
    begin_with_workers();
    (void)plan_options("alias", LIST("b", "secret"));
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    plan_options("alias", LIST("b", "a"))->is_bound = true;
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    (void)plan_options("alias", LIST("b", "a"));
    request->retry.has_begun = true;
    CU_ASSERT_FALSE(gv_model_guard_check(request));
    end();
}

static void a_reload_lets_a_request_ask_the_limits_of_its_models_again(void)
{
    begin_with_workers();
    struct gv_model_plans *plans = plan_options("alias", LIST("a", "a2"));
    CU_ASSERT(gv_model_guard_check(request));
    plans->options[1].limited_until_ms = 5;
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(plans->options[1].limited_until_ms, 5);
    struct gv_proxy_shared reloaded = shared;
    proxy.shared = &reloaded;
    CU_ASSERT(gv_model_guard_check(request));
    CU_ASSERT_EQUAL(plans->options[1].limited_until_ms, 0);
    end();
}

/* ---- refusals ---- */

static bool is_ambiguous(const char *tenant, const char *path, const char *model)
{
    CU_ASSERT(passes(tenant, path, model));
    return gv_model_guard_is_ambiguous(request);
}

static void a_request_must_name_its_model_if_several_could_give_other_responses(void)
{
    begin_without_workers();
    (void)add_worker("http://any", "", NULL);
    (void)add_worker("http://b", "", LIST("b"));
    (void)add_worker("http://a", "", LIST("a", "secret"));
    (void)add_worker("http://twin", "", LIST("a"));
    CU_ASSERT_FALSE(is_ambiguous("acme", "/tokenize", ""));
    CU_ASSERT_FALSE(is_ambiguous("both", "/tokenize", "a"));
    CU_ASSERT_FALSE(is_ambiguous("both", CHAT, ""));
    CU_ASSERT_FALSE(is_ambiguous("both", "/custom", ""));
    CU_ASSERT(is_ambiguous("both", "/tokenize", ""));
    CU_ASSERT(is_ambiguous(NULL, "/tokenize", ""));
    request->upload.is_open = true;
    CU_ASSERT_FALSE(gv_model_guard_is_ambiguous(request));
    request->upload.is_open = false;
    request->plan.has_holder = true;
    CU_ASSERT_FALSE(gv_model_guard_is_ambiguous(request));
    set_state("http://b", GV_WORKER_DRAINING);
    CU_ASSERT_FALSE(is_ambiguous(NULL, "/tokenize", ""));
    end();
}

static bool hides_models(const char *const *flags, const char *tenant)
{
    begin(flags);
    make_call(&call, tenant, CHAT, "none");
    gv_model_guard_word_refusal(request);
    bool hides = request->detail != NULL && strcmp(request->detail, GV_MODEL_ACCESS_DETAIL) == 0;
    end();
    return hides;
}

static void a_refusal_does_not_tell_a_hidden_model_from_an_unknown_one(void)
{
    const char *const *restricted = LIST("--tenant-models", "acme=a", "other=*");
    const char *const *provided = LIST("--provider", "p=https://p.test", "--provider-model",
                                       "paid=p:theirs", "--allow-providers-without-tenant");
    CU_ASSERT(hides_models(restricted, "acme"));
    CU_ASSERT_FALSE(hides_models(restricted, "other"));
    CU_ASSERT(hides_models(provided, "acme"));
    CU_ASSERT_FALSE(hides_models(provided, NULL));
}

GV_SUITE("proxy/model_guard", GV_CASE(a_named_model_must_be_in_the_list_of_its_tenant),
         GV_CASE(a_prompt_leaves_only_for_a_provider_that_the_tenant_was_given),
         GV_CASE(a_request_without_a_model_goes_to_workers_whose_first_model_is_allowed),
         GV_CASE(a_worker_shows_its_models_only_to_a_tenant_that_may_use_them_all),
         GV_CASE(a_stored_response_of_a_lost_model_can_be_read_but_not_continued),
         GV_CASE(a_request_may_wait_for_an_allowed_default_model_until_models_are_known),
         GV_CASE(every_field_that_can_choose_a_model_is_checked),
         GV_CASE(an_adapter_fits_behind_its_base_up_to_the_length_of_two_names),
         GV_CASE(fields_are_read_again_only_after_a_reload),
         GV_CASE(a_client_may_repeat_its_alias_unless_an_engine_serves_that_name),
         GV_CASE(a_request_that_has_lost_its_model_moves_to_the_first_allowed_one_in_use),
         GV_CASE(a_fallback_is_kept_while_it_is_allowed_and_else_left_for_the_preferred_model),
         GV_CASE(a_request_that_cannot_move_is_refused),
         GV_CASE(a_reload_lets_a_request_ask_the_limits_of_its_models_again),
         GV_CASE(a_request_must_name_its_model_if_several_could_give_other_responses),
         GV_CASE(a_refusal_does_not_tell_a_hidden_model_from_an_unknown_one))
