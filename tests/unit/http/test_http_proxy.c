/* The values of HTTPS_PROXY and NO_PROXY. */
#include "grapevine/http/http_proxy.h"
#include "support/suite.h"

static void a_proxy_may_lack_its_scheme_and_have_credentials(void)
{
    static const char *const cases[][3] = {
        {"proxy:3128", "proxy:3128", ""},  {"HTTP://[::1]:8/", "[::1]:8", ""},
        {"http://a@p:1", "p:1", "YTo="},   {"a:b@p:1", "p:1", "YTpi"},
        {"a:b%40@p:1", "p:1", "YTpiQA=="}, {"a:b@@p:1", "p:1", "YTpiQA=="},
        {"a:%@p:1", "p:1", "YTol"}};
    struct gv_http_proxy proxy;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(gv_http_proxy_parse(gv_slice_text(cases[i][0]), &proxy), GV_OK);
        CU_ASSERT_STRING_EQUAL(proxy.uri.authority, cases[i][1]);
        CU_ASSERT_STRING_EQUAL(proxy.credentials, cases[i][2]);
    }
    CU_ASSERT_EQUAL(gv_http_proxy_parse(gv_slice_text("socks5://p:1"), &proxy), GV_EUNSUPPORTED);
    CU_ASSERT_EQUAL(gv_http_proxy_parse(gv_slice_text("a:b@"), &proxy), GV_EINVAL);
}

static void the_limit_on_credentials_is_exact(void)
{
    char text[GV_HTTP_PROXY_USER_BYTES_MAX + sizeof ":@p"];
    struct gv_http_proxy proxy;
    memset(text, ':', sizeof text);
    memcpy(text + GV_HTTP_PROXY_USER_BYTES_MAX, ":@p", sizeof ":@p");
    CU_ASSERT_EQUAL(gv_http_proxy_parse(gv_slice_text(text + 1), &proxy), GV_OK);
    CU_ASSERT_EQUAL(gv_http_proxy_parse(gv_slice_text(text), &proxy), GV_ETOOBIG);
}

static bool is_bypassed(const char *list, const char *url)
{
    struct gv_uri uri;
    CU_ASSERT_EQUAL(gv_uri_parse(gv_slice_text(url), &uri), GV_OK);
    return gv_http_proxy_is_bypassed(list, &uri);
}

static void no_proxy_names_domains_networks_and_ports(void)
{
    static const char *const lists[] = {"*", "a.test", ".a.test", "*.A.test.",
                                        "b, api.a.test:443,"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        CU_ASSERT(is_bypassed(lists[i], "https://api.a.test"));
    }
    CU_ASSERT(!is_bypassed(",.,pi.a.test,api.a,a.test:80,0.0.0.0/0", "https://api.a.test"));
    CU_ASSERT(is_bypassed("192.0.2.0/24", "https://192.0.2.7"));
    CU_ASSERT(is_bypassed("192.0.2.7:8", "https://192.0.2.7:8"));
    CU_ASSERT(!is_bypassed("2.7,192.0.2.8/29", "https://192.0.2.7"));
    CU_ASSERT(is_bypassed("::1", "https://[::1]") && is_bypassed("[::1]:443", "https://[::1]"));
}

GV_SUITE("http/http_proxy", GV_CASE(a_proxy_may_lack_its_scheme_and_have_credentials),
         GV_CASE(the_limit_on_credentials_is_exact),
         GV_CASE(no_proxy_names_domains_networks_and_ports))
