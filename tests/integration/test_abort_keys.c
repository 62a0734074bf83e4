/* test_abort_keys.c - which key an engine is shown when it is asked to abort a request. */
#include "support/harness.h"

#define ABORT "POST /abort_request "

static atomic_int abort_count;

static bool never_answer_but_aborts(struct gv_fake *fake, int fd)
{
    if (!gv_fake_was_sent(fake, ABORT)) {
        return gv_fake_never(fake, fd);
    }
    abort_count += 1;
    return gv_fake_ok(fake, fd);
}

/* A client leaves while an engine with the key "usual" works for it, whose abort must show `key`.
 */
static void assert_key_of_abort(bool is_added, bool has_operators, const char *key)
{
    static char admin_key[] = "admin";
    static char operator_key[] = "op:A:admin:k";
    static char *operator_keys[] = {operator_key};
    abort_count = 0;
    gv_rig_init(&rig);
    rig.config.abort_requests = 1;
    rig.config.worker_admin_api_key = admin_key;
    rig.config.admin_access_mode = has_operators ? GV_ADMIN_ACCESS_LOCAL : GV_ADMIN_ACCESS_CLIENTS;
    rig.config.control_keys =
        (struct gv_config_list){.items = operator_keys, .count = has_operators ? 1 : 0};
    struct gv_fake *engine = gv_fake_start(never_answer_but_aborts);
    struct gv_worker worker = {.state = GV_WORKER_READY,
                               .by_operator = is_added,
                               .bootstrap_port = -1,
                               .cost = 1,
                               .api_key = "usual",
                               .runtime = "sglang"};
    (void)snprintf(worker.url, sizeof worker.url, "%s", engine->url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &worker), GV_OK);
    gv_rig_start(&rig);
    int fd =
        gv_talk_post_with(rig.port, CHAT, has_operators ? gv_talk_bearer("k") : NULL, GV_RIG_BODY);
    GV_AWAIT(gv_fake_was_sent(engine, CHAT));
    CU_ASSERT_FALSE(gv_fake_was_sent(engine, "Bearer admin"));
    gv_talk_reset(fd);
    GV_AWAIT_THAT(abort_count, ==, 1);
    CU_ASSERT(gv_fake_was_sent(engine, gv_talk_bearer(key)));
    gv_rig_stop(&rig);
}

static void a_worker_of_the_configuration_gets_the_admin_key(void)
{
    assert_key_of_abort(false, false, "admin");
}

/* With --admin-access clients, any client can add a server of its own as a worker. */
static void a_worker_that_anybody_may_have_added_never_gets_the_admin_key(void)
{
    assert_key_of_abort(true, false, "usual");
}

static void a_worker_that_only_an_operator_can_have_added_gets_the_admin_key(void)
{
    assert_key_of_abort(true, true, "admin");
}

GV_SUITE("integration/abort_keys", GV_CASE(a_worker_of_the_configuration_gets_the_admin_key),
         GV_CASE(a_worker_that_anybody_may_have_added_never_gets_the_admin_key),
         GV_CASE(a_worker_that_only_an_operator_can_have_added_gets_the_admin_key))
