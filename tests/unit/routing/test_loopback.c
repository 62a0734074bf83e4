/* test_loopback.c - the URLs of engines on the loopback interface of a host. */
#include "grapevine/routing/workers/loopback.h"
#include "support/suite.h"

#include <stdio.h>

static bool is_loopback(const char *url)
{
    return gv_host_is_loopback(gv_url_host(url));
}

static struct gv_worker worker_at(const char *url, const char *loopback, bool is_local)
{
    struct gv_worker worker = {.is_local = is_local};
    snprintf(worker.url, sizeof worker.url, "%s", url);
    snprintf(worker.labels, sizeof worker.labels, "{\"grapevine/loopback\":\"%s\"}", loopback);
    return worker;
}

static void every_spelling_of_loopback_is_known(void)
{
    static const char *const hosts[] = {
        "localhost",     "localhost.",        "a.localhost", "localhost.localdomain",
        "ip6-localhost", "127.0.0.1",         "127.255.0.3", "0.0.0.0",
        "[::1]",         "[0:0:0:0:0:0:0:1]", "[::]",        "[::ffff:127.0.0.1]"};
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        char url[80];
        snprintf(url, sizeof url, "http://%s:8000/v@1", hosts[i]);
        CU_ASSERT_TRUE(is_loopback(url));
    }
    CU_ASSERT_TRUE(is_loopback("http://localhost@3"));
    CU_ASSERT_TRUE(is_loopback("https://localhost/base"));
}

static void other_hosts_are_no_loopback(void)
{
    static const char *const urls[] = {"http://128.0.0.1:1",
                                       "http://126.255.255.255",
                                       "http://[::2]:1",
                                       "http://[::ffff:10.0.0.1]",
                                       "http://notlocalhost",
                                       "http://localhost.example",
                                       "http://127.0.0.1.example",
                                       "http://engine/localhost",
                                       "http://",
                                       ""};
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        CU_ASSERT_FALSE(is_loopback(urls[i]));
    }
}

static void another_host_leaves_the_rest_of_a_url(void)
{
    char url[GV_WORKER_URL_MAX];
    CU_ASSERT_TRUE(gv_url_with_host("https://[::1]:8/a@2", gv_slice_text("10.0.0.1"), url));
    CU_ASSERT_STRING_EQUAL(url, "https://10.0.0.1:8/a@2");
    CU_ASSERT_TRUE(gv_url_with_host("http://localhost", gv_slice_text("[fd00::1]"), url));
    CU_ASSERT_STRING_EQUAL(url, "http://[fd00::1]");
}

static void a_url_that_would_be_too_long_is_refused(void)
{
    char longest[GV_WORKER_URL_MAX];
    char url[GV_WORKER_URL_MAX];
    snprintf(longest, sizeof longest, "http://a/%0*d", GV_WORKER_URL_MAX - 10, 0);
    CU_ASSERT_TRUE(gv_url_with_host(longest, gv_slice_text("b"), url));
    CU_ASSERT_FALSE(gv_url_with_host(longest, gv_slice_text("bb"), url));
}

static void only_a_node_on_the_host_uses_loopback(void)
{
    char room[GV_WORKER_URL_MAX];
    struct gv_worker worker = worker_at("http://10.0.0.1:8000@1", "[::1]", true);
    CU_ASSERT_TRUE(gv_slice_is(gv_worker_own_url(&worker, room), "http://[::1]:8000@1"));
    worker.is_local = false;
    CU_ASSERT_TRUE(gv_slice_is(gv_worker_own_url(&worker, room), worker.url));
}

static void a_label_that_names_another_host_is_ignored(void)
{
    char room[GV_WORKER_URL_MAX];
    struct gv_worker worker = worker_at("http://10.0.0.1:8000", "10.0.0.2", true);
    CU_ASSERT_TRUE(gv_slice_is(gv_worker_own_url(&worker, room), worker.url));
}

static void engines_on_one_host_reach_each_other_on_loopback(void)
{
    char host[GV_WORKER_URL_MAX];
    struct gv_worker prefill = worker_at("http://[fd00::1]:8000", "[::1]", false);
    gv_worker_host_for(&prefill, "http://[fd00::1]:8001", host);
    CU_ASSERT_STRING_EQUAL(host, "::1");
    gv_worker_host_for(&prefill, "http://[fd00::2]:8001", host);
    CU_ASSERT_STRING_EQUAL(host, "fd00::1");
    gv_worker_host_for(&prefill, "http://localhost:8001", host);
    CU_ASSERT_STRING_EQUAL(host, "fd00::1");
    prefill.is_local = true;
    gv_worker_host_for(&prefill, "http://localhost:8001", host);
    CU_ASSERT_STRING_EQUAL(host, "::1");
}

GV_SUITE("routing/loopback", GV_CASE(every_spelling_of_loopback_is_known),
         GV_CASE(other_hosts_are_no_loopback), GV_CASE(another_host_leaves_the_rest_of_a_url),
         GV_CASE(a_url_that_would_be_too_long_is_refused),
         GV_CASE(only_a_node_on_the_host_uses_loopback),
         GV_CASE(a_label_that_names_another_host_is_ignored),
         GV_CASE(engines_on_one_host_reach_each_other_on_loopback))
