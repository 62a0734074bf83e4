/* The options of providers: their mistakes and limits. */
#include "grapevine/routing/workers/providers.h"
#include "run.h"

/* Load with the provider "p" and one more flag. `error` is a part of the message; NULL: none. */
static void expect(const char *flag, const char *value, const char *variable, const char *error)
{
    struct run run;
    load(&run, (const char *const[]){"--provider", "p=https://p.test", flag, value, NULL},
         (const char *const[]){variable, NULL});
    CU_ASSERT_EQUAL(run.outcome, error != NULL ? GV_CONFIG_BAD : GV_CONFIG_RUN);
    CU_ASSERT(error == NULL || strstr(text_of(&run.err), error) != NULL);
    CU_ASSERT_PTR_NULL(strstr(text_of(&run.err), "SECRET"));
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

GV_SUITE("config/providers", GV_CASE(mistakes_are_named_without_showing_a_secret),
         GV_CASE(the_limits_are_exact))
