/*
 * The search list of resolv.conf: which names are asked for, and in which order.
 */
#include "net/dns_search.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static struct gv_dns_search search;

static void read_text(const char *text)
{
    char path[] = "/tmp/grapevine-resolv-XXXXXX";
    int fd = mkstemp(path);
    CU_ASSERT_EQUAL(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    (void)close(fd);
    gv_dns_search_read(&search, path);
    (void)unlink(path);
}

/* All names for `host`, each followed by a space. */
static const char *names_of(const char *host)
{
    static char all[4096];
    char name[GV_DNS_NAME_BYTES];
    size_t len = 0;
    for (uint32_t step = 0; gv_dns_search_name(&search, host, step, name); step++) {
        len += (size_t)snprintf(all + len, sizeof all - len, "%s ", name);
    }
    return all;
}

static void a_name_with_fewer_dots_than_ndots_is_asked_for_last(void)
{
    read_text("# of a pod\nnameserver 192.0.2.1\nsearch a.test\tb.test # c.test\r\n"
              "options timeout:1 ndots:2\n");
    CU_ASSERT_STRING_EQUAL(names_of("x.y"), "x.y.a.test x.y.b.test x.y ");
    CU_ASSERT_STRING_EQUAL(names_of("x.y.z"), "x.y.z x.y.z.a.test x.y.z.b.test ");
    CU_ASSERT_STRING_EQUAL(names_of("x."), "x. ");
}

static void the_last_list_counts_and_variables_go_before_the_file(void)
{
    read_text("search a.test b.test\ndomain c.test\n;search d.test\n");
    CU_ASSERT_STRING_EQUAL(names_of("x"), "x.c.test x ");
    read_text("search .\n");
    CU_ASSERT_STRING_EQUAL(names_of("x"), "x ");
    (void)setenv("LOCALDOMAIN", "e.test", 1);
    (void)setenv("RES_OPTIONS", "ndots:0", 1);
    read_text("search a.test\noptions ndots:5\n");
    CU_ASSERT_STRING_EQUAL(names_of("x"), "x x.e.test ");
    (void)unsetenv("LOCALDOMAIN");
    (void)unsetenv("RES_OPTIONS");
}

static void names_domains_and_ndots_are_limited(void)
{
    char text[2 * GV_DNS_SEARCH_BYTES];
    char name[GV_DNS_NAME_BYTES];
    for (int extra = 0; extra <= 1; extra++) {
        (void)snprintf(text, sizeof text, "search %0*d\n", GV_DNS_NAME_BYTES - 3 + extra, 0);
        read_text(text);
        CU_ASSERT_TRUE(gv_dns_search_name(&search, "x", 0, name));
        CU_ASSERT_EQUAL(strlen(name), extra == 0 ? GV_DNS_NAME_BYTES - 1 : 1);

        (void)snprintf(text, sizeof text, "search %0*d z\n", GV_DNS_SEARCH_BYTES - 3 + extra, 0);
        read_text(text);
        CU_ASSERT_STRING_EQUAL(names_of("x"), extra == 0 ? "x.z x " : "x ");

        (void)snprintf(text, sizeof text, "options ndots:%d\n", GV_DNS_NDOTS_MAX + extra);
        read_text(text);
        CU_ASSERT_EQUAL(search.ndots, GV_DNS_NDOTS_MAX);
    }
}

GV_SUITE("net/dns_search", GV_CASE(a_name_with_fewer_dots_than_ndots_is_asked_for_last),
         GV_CASE(the_last_list_counts_and_variables_go_before_the_file),
         GV_CASE(names_domains_and_ndots_are_limited))
