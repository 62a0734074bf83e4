/* test_sender.c - the class, tenant and longest wait of a request, by its header fields and flags.
 */
#include "../config/run.h"
#include "grapevine/proxy/sender.h"

static struct run run;

static void configure(const char *const *flags)
{
    load(&run, flags, NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
}

/* Of names and values in turn. Static. */
static const struct gv_head *head_of(const char *const *texts)
{
    static struct gv_header fields[4];
    static struct gv_head head;
    head = (struct gv_head){.headers = fields};
    for (; texts[0] != NULL; texts += 2) {
        fields[head.header_count++] =
            (struct gv_header){gv_slice_text(texts[0]), gv_slice_text(texts[1])};
    }
    return &head;
}

#define HEAD(...)  head_of(FLAGS(__VA_ARGS__))
#define ASKED(...) gv_sender_asked_class(&run.config, HEAD(__VA_ARGS__))
#define SMG        "x-smg-priority"
#define OBJECTIVE  "x-llm-d-inference-objective"
#define DYNAMO     "x-dynamo-request-priority"

static enum gv_priority granted(const char *tenant, enum gv_priority asked)
{
    return gv_sender_of(&run.config, gv_slice_text(tenant), asked).priority;
}

static void first_header_that_can_be_read_names_the_class(void)
{
    configure(FLAGS("--objective-class", "batch=bulk", "batch-now=Interactive", "bulk=default"));
    CU_ASSERT_EQUAL(ASKED("other", "bulk"), GV_PRIORITY_COUNT);
    CU_ASSERT_EQUAL(ASKED(SMG, "SYSTEM"), GV_PRIORITY_SYSTEM);
    CU_ASSERT_EQUAL(ASKED(SMG, "batch"), GV_PRIORITY_COUNT);
    CU_ASSERT_EQUAL(ASKED(OBJECTIVE, "batch"), GV_PRIORITY_BULK);
    CU_ASSERT_EQUAL(ASKED(OBJECTIVE, "batch-now"), GV_PRIORITY_INTERACTIVE);
    CU_ASSERT_EQUAL(ASKED(OBJECTIVE, "bulk"), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(ASKED(OBJECTIVE, "interactive"), GV_PRIORITY_INTERACTIVE);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "1"), GV_PRIORITY_INTERACTIVE);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "+7"), GV_PRIORITY_INTERACTIVE);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "-0"), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "-1"), GV_PRIORITY_BULK);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "-"), GV_PRIORITY_COUNT);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "1", OBJECTIVE, "batch", SMG, "default"), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "1", OBJECTIVE, "batch", SMG, "?"), GV_PRIORITY_BULK);
    CU_ASSERT_EQUAL(ASKED(DYNAMO, "1", OBJECTIVE, "?", SMG, ""), GV_PRIORITY_INTERACTIVE);
    done(&run);
}

static void by_default_tenants_cannot_raise_their_class_and_others_up_to_interactive(void)
{
    configure(FLAGS("--trust-tenant-header", "--tenant-max-class", "ops=system", "night=bulk",
                    "--tenant-weight", "big=3"));
    CU_ASSERT_EQUAL(granted("", GV_PRIORITY_SYSTEM), GV_PRIORITY_INTERACTIVE);
    CU_ASSERT_EQUAL(granted("", GV_PRIORITY_DEFAULT), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(granted("big", GV_PRIORITY_INTERACTIVE), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(granted("unknown", GV_PRIORITY_INTERACTIVE), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(granted("unknown", GV_PRIORITY_BULK), GV_PRIORITY_BULK);
    CU_ASSERT_EQUAL(granted("ops", GV_PRIORITY_SYSTEM), GV_PRIORITY_SYSTEM);
    CU_ASSERT_EQUAL(granted("ops", GV_PRIORITY_DEFAULT), GV_PRIORITY_DEFAULT);
    CU_ASSERT_EQUAL(granted("night", GV_PRIORITY_DEFAULT), GV_PRIORITY_BULK);
    CU_ASSERT_EQUAL(gv_sender_of(&run.config, gv_slice_text("big"), GV_PRIORITY_BULK).weight, 3);
    CU_ASSERT_EQUAL(gv_sender_of(&run.config, gv_slice_text("ops"), GV_PRIORITY_BULK).weight, 1);
    done(&run);
}

static void highest_class_of_the_operator_holds_for_all_without_their_own(void)
{
    static const char *const names[] = {"System", "interactive", "default", "bulk", "nonsense"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        enum gv_priority highest =
            i < GV_PRIORITY_COUNT ? (enum gv_priority)i : GV_PRIORITY_DEFAULT;
        configure(FLAGS("--priority-scheduler-enabled", "--priority-scheduler-default-max-class",
                        names[i], "--tenant-api-keys", "ops:sk", "--tenant-max-class",
                        "ops=interactive"));
        CU_ASSERT_EQUAL(granted("", GV_PRIORITY_SYSTEM), highest);
        CU_ASSERT_EQUAL(granted("acme", GV_PRIORITY_SYSTEM), highest);
        CU_ASSERT_EQUAL(granted("ops", GV_PRIORITY_SYSTEM), GV_PRIORITY_INTERACTIVE);
        if (i >= GV_PRIORITY_COUNT) {
            CU_ASSERT(has_message(&run, "'nonsense' is taken as default"));
        }
        done(&run);
    }
}

static bool names(const struct gv_head *head, const char *tenant)
{
    return gv_slice_is(gv_sender_named_tenant(&run.config, head), tenant);
}

static void header_names_a_tenant_only_if_the_operator_trusts_that_header(void)
{
    configure(FLAGS("--tenant-header-name", "x-team"));
    CU_ASSERT(names(HEAD("x-team", "a", "x-smg-tenant-id", "b"), ""));
    CU_ASSERT(has_message(&run, "no effect without --trust-tenant-header"));
    done(&run);
    configure(FLAGS("--trust-tenant-header"));
    CU_ASSERT(names(HEAD("x-llm-d-inference-fairness-id", "a", "x-smg-tenant-id", "b"), "b"));
    CU_ASSERT(names(HEAD("x-llm-d-inference-fairness-id", "a"), "a"));
    done(&run);
    configure(FLAGS("--trust-tenant-header", "--tenant-header-name", "X-Team"));
    CU_ASSERT(names(HEAD("x-smg-tenant-id", "b", "x-team", "a"), "a"));
    CU_ASSERT(names(HEAD("x-llm-d-inference-fairness-id", "a", "x-smg-tenant-id", "b"), ""));
    done(&run);
}

static bool is_limited(const char *tenant, const char *ttl, uint64_t ms, const char *source)
{
    struct gv_wait_limit limit =
        gv_sender_wait_limit(&run.config, gv_slice_text(tenant), HEAD(GV_SENDER_TTL_HEADER, ttl));
    return limit.ms == ms && strcmp(limit.source, source) == 0;
}

static void shortest_limit_of_client_tenant_and_operator_holds(void)
{
    configure(NULL);
    CU_ASSERT(is_limited("", "", 0, "") && is_limited("", "0s", 0, "") &&
              is_limited("", "x", 0, ""));
    CU_ASSERT(is_limited("", "30s", 30000, GV_SENDER_TTL_HEADER));
    done(&run);
    configure(FLAGS("--max-wait-secs", "60", "--trust-tenant-header", "--tenant-max-wait-secs",
                    "quick=0.5", "slow=90"));
    CU_ASSERT(is_limited("slow", "2m", 60000, "--max-wait-secs"));
    CU_ASSERT(is_limited("quick", "501ms", 500, "--tenant-max-wait-secs"));
    CU_ASSERT(is_limited("quick", "499ms", 499, GV_SENDER_TTL_HEADER));
    CU_ASSERT(is_limited("quick", "0", 500, "--tenant-max-wait-secs"));
    done(&run);
}

static uint32_t target_of(const char *tenant)
{
    return gv_sender_of(&run.config, gv_slice_text(tenant), GV_PRIORITY_DEFAULT).target_ms;
}

static void target_of_a_tenant_replaces_that_of_the_node(void)
{
    configure(NULL);
    CU_ASSERT_EQUAL(target_of(""), 0);
    done(&run);
    configure(FLAGS("--ttft-target-secs", "2.5", "--trust-tenant-header", "--tenant-weight",
                    "big=3", "--tenant-ttft-target-secs", "chat=2.007", "evals=90"));
    CU_ASSERT_EQUAL(target_of(""), 2500);
    CU_ASSERT_EQUAL(target_of("big"), 2500);
    CU_ASSERT_EQUAL(target_of("unknown"), 2500);
    CU_ASSERT_EQUAL(target_of("chat"), 2007);
    CU_ASSERT_EQUAL(target_of("evals"), 90000);
    done(&run);
}

static void header_asks_for_a_target_in_milliseconds_up_to_the_limit(void)
{
    static const struct {
        const char *text;
        uint32_t ms;
    } rows[] = {{"250", 250},
                {"250.0", 250},
                {"0.2", 1},
                {"3599999", 3599999},
                {"3600000", GV_TTFT_TARGET_MAX_MS},
                {"3600001", GV_TTFT_TARGET_MAX_MS},
                {"99999999999999999999999", GV_TTFT_TARGET_MAX_MS}};
    static const char *const ignored[] = {"", "0", "-5", "2s", ".", "1.2.3", "nan", "5, 6"};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(gv_sender_asked_target(HEAD(GV_SENDER_TTFT_HEADER, rows[i].text)),
                        rows[i].ms);
    }
    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++) {
        CU_ASSERT_EQUAL(gv_sender_asked_target(HEAD(GV_SENDER_TTFT_HEADER, ignored[i])), 0);
    }
    CU_ASSERT_EQUAL(gv_sender_asked_target(HEAD("X-SLO-TTFT-MS", "7")), 7);
    CU_ASSERT_EQUAL(gv_sender_asked_target(HEAD("x-slo-ttft-ms", "7", GV_SENDER_TTFT_HEADER, "9")),
                    9);
}

#define TIMEOUT "x-stainless-timeout"
#define READ    "x-stainless-read-timeout"
#define LANG    "x-stainless-lang"

static void stated_timeout_is_a_limit_unless_a_keep_alive_ends_or_resets_it(void)
{
    static const struct {
        const char *texts[7];
        uint64_t keep_alive_ms, ms;
        const char *source;
    } rows[] = {{{LANG, "js", TIMEOUT, "600"}, 0, 599000, TIMEOUT},
                {{LANG, "js", TIMEOUT, "600"}, 15000, 0, ""},
                {{LANG, "js", TIMEOUT, "16"}, 15000, 15000, TIMEOUT},
                {{LANG, "js", TIMEOUT, "16"}, 14999, 0, ""},
                {{LANG, "python", READ, "600.0"}, 0, 599000, READ},
                {{LANG, "python", TIMEOUT, "600", READ, "600"}, 15000, 0, ""},
                {{LANG, "python", TIMEOUT, "NOT_GIVEN", READ, "7.5"}, 15000, 6500, READ},
                {{LANG, "go", TIMEOUT, "600"}, 15000, 599000, TIMEOUT},
                {{LANG, "java", TIMEOUT, "600", READ, "60"}, 15000, 599000, TIMEOUT},
                {{LANG, "java", TIMEOUT, "600", READ, "60"}, 0, 59000, READ},
                {{LANG, "unknown", TIMEOUT, "600"}, 15000, 0, ""},
                {{LANG, "go"}, 0, 0, ""},
                {{READ, "4.004"}, 0, 4004 - GV_SENDER_TIMEOUT_LEAD_MS, READ},
                {{READ, "3.996"}, 0, 2997, READ},
                {{READ, "0.001"}, 0, 1, READ}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_wait_limit limit =
            gv_sender_patience(head_of(rows[i].texts), rows[i].keep_alive_ms);
        CU_ASSERT_EQUAL(limit.ms, rows[i].ms);
        CU_ASSERT_STRING_EQUAL(limit.source, rows[i].source);
        CU_ASSERT_EQUAL(limit.is_clients, rows[i].ms > 0);
    }
}

static void timeout_that_is_no_positive_number_is_ignored(void)
{
    static const char *const values[] = {"",    "0",   "0.0",   "-5",  "None", "NOT_GIVEN", "inf",
                                         "nan", "NaN", "1e-05", "5,5", "5 5",  "."};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        CU_ASSERT_EQUAL(gv_sender_patience(HEAD(TIMEOUT, values[i], READ, values[i]), 0).ms, 0);
    }
    /* A number beyond 64 bits does not wrap around to a short time. */
    uint64_t ms = gv_sender_patience(HEAD(TIMEOUT, "18446744073709551617"), 0).ms;
    GV_ASSERT_THAT(ms > 0 ? ms : UINT64_MAX, >, 86400000);
}

static void request_that_asks_for_no_class_gets_that_of_its_tenant(void)
{
    static const struct {
        const char *tenant, *max_class;
        enum gv_priority usual, highest;
    } rows[] = {{"", "auto", GV_PRIORITY_DEFAULT, GV_PRIORITY_INTERACTIVE},
                {"other", "auto", GV_PRIORITY_DEFAULT, GV_PRIORITY_DEFAULT},
                {"other", "system", GV_PRIORITY_DEFAULT, GV_PRIORITY_SYSTEM},
                {"other", "bulk", GV_PRIORITY_BULK, GV_PRIORITY_BULK},
                {"chat", "auto", GV_PRIORITY_INTERACTIVE, GV_PRIORITY_INTERACTIVE},
                {"evals", "auto", GV_PRIORITY_BULK, GV_PRIORITY_BULK},
                {"ops", "auto", GV_PRIORITY_DEFAULT, GV_PRIORITY_SYSTEM},
                {"ide", "bulk", GV_PRIORITY_INTERACTIVE, GV_PRIORITY_INTERACTIVE},
                {"ide", "system", GV_PRIORITY_INTERACTIVE, GV_PRIORITY_SYSTEM},
                {"night", "auto", GV_PRIORITY_BULK, GV_PRIORITY_DEFAULT}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        configure(FLAGS("--trust-tenant-header", "--max-class", rows[i].max_class,
                        "--tenant-max-class", "chat=interactive", "evals=bulk", "ops=system",
                        "--tenant-class", "ops=default", "ide=interactive", "night=bulk",
                        "evals=bulk"));
        CU_ASSERT_EQUAL(granted(rows[i].tenant, GV_PRIORITY_COUNT), rows[i].usual);
        CU_ASSERT_EQUAL(granted(rows[i].tenant, GV_PRIORITY_SYSTEM), rows[i].highest);
        CU_ASSERT_EQUAL(granted(rows[i].tenant, GV_PRIORITY_BULK), GV_PRIORITY_BULK);
        done(&run);
    }
}

GV_SUITE("proxy/sender", GV_CASE(first_header_that_can_be_read_names_the_class),
         GV_CASE(by_default_tenants_cannot_raise_their_class_and_others_up_to_interactive),
         GV_CASE(highest_class_of_the_operator_holds_for_all_without_their_own),
         GV_CASE(header_names_a_tenant_only_if_the_operator_trusts_that_header),
         GV_CASE(target_of_a_tenant_replaces_that_of_the_node),
         GV_CASE(header_asks_for_a_target_in_milliseconds_up_to_the_limit),
         GV_CASE(shortest_limit_of_client_tenant_and_operator_holds),
         GV_CASE(stated_timeout_is_a_limit_unless_a_keep_alive_ends_or_resets_it),
         GV_CASE(timeout_that_is_no_positive_number_is_ignored),
         GV_CASE(request_that_asks_for_no_class_gets_that_of_its_tenant))
