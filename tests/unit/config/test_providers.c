/* The options of providers: their mistakes and limits. */
#include "grapevine/api/provider_dialect.h"
#include "grapevine/routing/workers/providers.h"
#include "run.h"

/* Load with the provider "p" and one more flag. `error` is a part of the message; NULL: none. */
static void expect(const char *flag, const char *value, const char *variable, const char *error)
{
    struct run run;
    load(&run, (const char *const[]){"--provider", "p=https://p.test", flag, value, NULL},
         (const char *const[]){variable, NULL});
    CU_ASSERT_EQUAL(run.outcome, error != NULL ? GV_CONFIG_BAD : GV_CONFIG_RUN);
    if (error != NULL) {
        GV_ASSERT_CONTAINS(text_of(&run.err), error);
    }
    GV_ASSERT_LACKS(text_of(&run.err), "SECRET");
    done(&run);
}

static void mistakes_are_named_without_showing_a_secret(void)
{
    static const char *const cases[][3] = {
        {"--provider", "https://q.test", "write NAME=BASE_URL"},
        {"--provider", "q=https://a:SECRET@q.test", "a key belongs in"},
        {"--provider", "q=https://q.test?key=SECRET", "a key belongs in"},
        {"--provider", "p=https://q.test", "given twice"},
        {"--provider-api", "p=gemini", "is none of"},
        {"--provider-api", "q=openai", "add --provider q="},
        {"--provider-api-key-file", "p=SECRET", "cannot be read"},
        {"--provider-api-key-file", "p=/dev/null", "empty"},
        {"--provider-key-header", "p=api-key:SECRET", "only the name"},
        {"--provider-model", "m=theirs", "OUR_NAME=NAME:ITS_MODEL"},
        {"--provider-model", "unknown=p:m", "OUR_NAME=NAME:ITS_MODEL"},
        {"--provider-model", "m=p:a m=p:b", "repeats a name"},
        {"--provider-model", "m=p:org/model:free", NULL},
        {"--provider-api", "p=anthropic:/api/anthropic", NULL},
        {"--provider-api", "p=anthropic:api", "such as anthropic:/anthropic"},
        {"--provider-api", "p=anthropic:/a?key=SECRET", "such as anthropic:/anthropic"},
        {"--provider-api", "p=grapevine:/a", "such as anthropic:/anthropic"},
        {"--provider-kind", "p=other", NULL},
        {"--provider-kind", "p=azure",
         "openai, anthropic, fireworks, deepseek, zai, gemini, other"},
        {"--provider-header", "p=anthropic-workspace-id: SECRET and more, a,b", NULL},
        {"--provider-header", "p=Authorization:Basic SECRET", NULL},
        {"--provider-header", "SECRET=a:b", "NAME=HEADER:VALUE"},
        {"--provider-header", "p=SECRET", "NAME=HEADER:VALUE"},
        {"--provider-header", "p=a=SECRET", "NAME=HEADER:VALUE"},
        {"--provider-header", "p=a:", "NAME=HEADER:VALUE"},
        {"--provider-header", "p=a:SECRET\r\nb: c", "--provider-header"},
        {"--provider-header", "p=Content-Length:SECRET", "set by the router"},
        {"--provider-header", "p=x-grapevine-tenant:SECRET", "set by the router"},
        {"--provider-drop-field", "p=seed p=messages[].reasoning@openai-chat", NULL},
        {"--provider-drop-field", "p=seed@openai p=seed@anthropic", NULL},
        {"--provider-drop-field", "p=seed@openai p=seed", "keep one rule"},
        {"--provider-drop-field", "p=seed@chat", "is none of"},
        {"--provider-drop-field", "p=messages[]", "is not FIELD[@API]"},
        {"--provider-drop-field", "p=a..b", "is not FIELD[@API]"},
        {"--provider-drop-field", "p=a:b", "is not FIELD[@API]"},
        {"--provider-drop-field", "p=stream", "must stay"},
        {"--provider-rename-field", "p=a", "is not FIELD:NEW_NAME"},
        {"--provider-rename-field", "p=a:b.c", "is not FIELD:NEW_NAME"},
        {"--provider-rename-field", "p=a:Model", "must stay"},
        {"--provider-context-tokens", "m=1", "the name of a --provider-model"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        expect(cases[i][0], cases[i][1], NULL, cases[i][2]);
    }
    expect(NULL, NULL, "HTTPS_PROXY=socks5://a:SECRET@h:1", "add p.test to NO_PROXY");
}

static void the_limits_are_exact(void)
{
    char text[4096];
    for (int more = 0; more < 2; more++) {
        for (int i = 1, at = 0; i < GV_PROVIDERS_MAX + more; i++) {
            at += snprintf(text + at, sizeof text - (size_t)at, "p%d=http://h ", i);
        }
        expect("--provider", text, NULL, more ? "no room" : NULL);
        for (int i = 0, at = 0; i < GV_PROVIDER_MODELS_MAX + more; i++) {
            at += snprintf(text + at, sizeof text - (size_t)at, "m%d=p:m ", i);
        }
        expect("--provider-model", text, NULL, more ? "no room" : NULL);
        (void)snprintf(text, sizeof text, "%0*d=http://h", GV_PROVIDER_NAME_MAX - 1 + more, 0);
        expect("--provider", text, NULL, more ? "1 to 63" : NULL);
        (void)snprintf(text, sizeof text, "q=http://h%0*d", GV_PROVIDER_URL_MAX - 9 + more, 0);
        expect("--provider", text, NULL, more ? "255 bytes" : NULL);
    }
}

static void the_limits_of_fields_and_headers_are_exact(void)
{
    char text[8192];
    for (int more = 0; more < 2; more++) {
        for (int i = 0, at = 0; i < GV_PROVIDER_EDITS_MAX + more; i++) {
            at += snprintf(text + at, sizeof text - (size_t)at, "p=f%d ", i);
        }
        expect("--provider-drop-field", text, NULL, more ? "no room" : NULL);
        (void)snprintf(text, sizeof text, "p=%0*d", GV_PROVIDER_FIELD_MAX - 1 + more, 0);
        expect("--provider-drop-field", text, NULL, more ? "127 bytes" : NULL);
        (void)snprintf(text, sizeof text, "p=openai:/%0*d", GV_PROVIDER_FIELD_MAX - 2 + more, 0);
        expect("--provider-api", text, NULL, more ? "127 bytes" : NULL);

        struct run run;
        (void)snprintf(text, sizeof text, "p=a:%0*d", GV_PROVIDER_HEADER_BYTES_MAX - 5 + more, 0);
        load(&run,
             (const char *const[]){"--provider", "p=https://p.test", "--provider-header", text,
                                   "p=b:c", NULL},
             NULL);
        CU_ASSERT_EQUAL(run.outcome, more ? GV_CONFIG_BAD : GV_CONFIG_RUN);
        done(&run);

        const char *flags[GV_PROVIDER_HEADERS_MAX + 5] = {"--provider", "p=https://p.test",
                                                          "--provider-header"};
        char headers[GV_PROVIDER_HEADERS_MAX + 1][32];
        for (int i = 0; i < GV_PROVIDER_HEADERS_MAX + more; i++) {
            (void)snprintf(headers[i], sizeof headers[i], "p=h%d:v", i);
            flags[3 + i] = headers[i];
        }
        load(&run, flags, NULL);
        CU_ASSERT_EQUAL(run.outcome, more ? GV_CONFIG_BAD : GV_CONFIG_RUN);
        done(&run);
    }
}

/* The configuration is only read, and no node is started. */
static void a_host_gives_its_kind_unless_the_operator_names_one(void)
{
    static const char *const cases[][3] = {
        {"p=https://api.openai.com/v1", NULL, "openai"},
        {"p=https://eu.api.openai.com/v1", NULL, "openai"},
        {"p=https://api.openai.com/v1", "p=other", "other"},
        {"p=https://api.deepseek.com", NULL, "deepseek"},
        {"p=https://api.openai.com.test/v1", NULL, "other"},
        {"p=https://p.test", "p=zai", "zai"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *kind = cases[i][1];
        struct run run;
        load(&run,
             (const char *const[]){"--provider", cases[i][0],
                                   kind != NULL ? "--provider-kind" : NULL, kind, NULL},
             NULL);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_STRING_EQUAL(
            gv_provider_kind_of_model(run.config.providers->list[0]->dialect, "m"), cases[i][2]);
        done(&run);
    }
}

GV_SUITE("config/providers", GV_CASE(mistakes_are_named_without_showing_a_secret),
         GV_CASE(the_limits_are_exact), GV_CASE(the_limits_of_fields_and_headers_are_exact),
         GV_CASE(a_host_gives_its_kind_unless_the_operator_names_one))
