/*
 * The options of service discovery as a whole.
 */
#include "run.h"

static void selectors_are_taken_as_kubectl_and_smg_write_them(void)
{
    struct run run;
    load(&run,
         FLAGS("--service-discovery", "--selector", "a.io/b=c,d!=e", "f==g",
               "--selector=h=", "--decode-selector", "role=decode"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.selector.count, 4);
    CU_ASSERT_EQUAL(run.config.decode_selector.count, 1);
    done(&run);
}

static void mistakes_are_refused_with_what_to_write(void)
{
    refuses(FLAGS("--service-discovery"), "--selector KEY=VALUE");
    refuses(FLAGS("--service-discovery", "--pd-disaggregation"),
            "--prefill-selector and --decode-selector");
    refuses(FLAGS("--service-discovery", "--selector", "app: vllm"), "'app:' is neither KEY=VALUE");
    refuses(FLAGS("--service-discovery", "--router-selector=a=b"), "--mesh-keyring FILE");
    refuses(FLAGS("--service-discovery-namespace", "a/b"), "lower-case letters");
    refuses(FLAGS("--model-id-from", "label:"), "label:KEY");
    refuses(FLAGS("--discovery-provider", "consul"), "write a --discovery-file");
    refuses(FLAGS("--dns-discovery", "yes"), "ipv4, ipv6 and off");
}

static void a_pool_has_a_name_that_kubernetes_allows(void)
{
    char name[400];
    struct run run;
    (void)snprintf(name, sizeof name, "%063d/%0253d", 0, 0);
    load(&run, FLAGS("--inference-pool", "qwen-2.5", name), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.service_discovery, 1);
    done(&run);
    (void)snprintf(name, sizeof name, "%064d/a", 0);
    refuses(FLAGS("--inference-pool", name), "NAMESPACE/NAME");
    (void)snprintf(name, sizeof name, "%0254d", 0);
    refuses(FLAGS("--inference-pool", name), "NAMESPACE/NAME");
    refuses(FLAGS("--inference-pool", "Qwen"), "not 'Qwen'");
    refuses(FLAGS("--inference-pool", "/a"), "not '/a'");
    refuses(FLAGS("--inference-pool", "a/"), "not 'a/'");
    refuses(FLAGS("--inference-pool", "a/b/c"), "not 'a/b/c'");
}

GV_SUITE("config/check_discovery", GV_CASE(a_pool_has_a_name_that_kubernetes_allows),
         GV_CASE(selectors_are_taken_as_kubectl_and_smg_write_them),
         GV_CASE(mistakes_are_refused_with_what_to_write))
