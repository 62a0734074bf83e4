/* test_isolation.c - the ids and salts that keep tenants apart. */
#include "api/request/scoped_ids.h"
#include "grapevine/api/isolation.h"
#include "grapevine/api/path.h"
#include "grapevine/http/splice.h"
#include "support/suite.h"
#include <stdio.h>

#define VALUE_BYTES 64
#define A           gv_isolation_owner(gv_slice_text("a"))
#define B           gv_isolation_owner(gv_slice_text("b"))

/* The inside of the string that an engine reads as the member `name`, after it was added. */
static struct gv_slice added(const char *name, const char *body, uint64_t owner, char *value)
{
    struct gv_buf buf;
    struct gv_slice found;
    gv_buf_init(&buf, GV_MEM_GENERAL, strlen(body));
    CU_ASSERT_EQUAL_FATAL(gv_buf_append_text(&buf, body), GV_OK);
    CU_ASSERT_EQUAL(strcmp(name, "cache_salt") == 0 ? gv_isolation_add_salt(&buf, owner)
                                                    : gv_isolation_add_id(&buf, owner, 7),
                    GV_OK);
    CU_ASSERT_FATAL(gv_splice_find(gv_buf_slice(&buf), name, &found));
    CU_ASSERT(gv_slice_copy_text(gv_slice_of(found.data + 1, found.len - 2), value, VALUE_BYTES));
    gv_buf_deinit(&buf);
    return gv_slice_text(value);
}

static void an_id_tells_its_owner_in_every_release(void)
{
    char text[VALUE_BYTES];
    struct gv_slice id = added("request_id", "{\"request_id\":\"resp_1\" }\n", A, text);
    CU_ASSERT_STRING_EQUAL(text, "resp_gv10000000000000007c866f4d5493ed507");
    CU_ASSERT(gv_path_is_id(id) && gv_isolation_is_own_id(id));
    CU_ASSERT(gv_isolation_is_owner(id, A));
    CU_ASSERT_FALSE(gv_isolation_is_owner(id, B));
    CU_ASSERT_FALSE(
        gv_isolation_is_own_id(gv_slice_text("resp_0123456789abcdef0123456789abcdef012")));
}

static void no_tenant_can_choose_the_salt_of_another(void)
{
    static const char *const bodies[] = {"{\"cache_salt\":\"%s\"}", "{\"cache\\u005fsalt\":\"%s\"}",
                                         "{\"cache_salt\":[\"%s\"]}"};
    char first[VALUE_BYTES];
    char other[VALUE_BYTES];
    char body[2 * VALUE_BYTES];
    struct gv_slice salt = added("cache_salt", "{}", A, first);
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        const char *mark = strstr(bodies[i], "%s");
        (void)snprintf(body, sizeof body, "%.*s%s%s", (int)(mark - bodies[i]), bodies[i], first,
                       mark + 2);
        CU_ASSERT_FALSE(gv_slice_equal(added("cache_salt", body, B, other), salt));
    }
    (void)snprintf(body, sizeof body, "{\"cache_salt\":\"%s\"}", first);
    CU_ASSERT(gv_slice_equal(added("cache_salt", body, A, other), salt));
    CU_ASSERT_FALSE(
        gv_slice_equal(added("cache_salt", "{\"cache_salt\":\"user 1\"}", A, other), salt));
}

/* Nodes of two releases in one cluster must send the same salt, or each turn misses the cache. */
static void the_salt_is_that_of_release_0_7_0(void)
{
    char text[VALUE_BYTES];
    (void)added("cache_salt", "{}", A, text);
    CU_ASSERT_STRING_EQUAL(text, "480c3578a447f359e640a842c7003737");
}

static enum gv_err scope_empty_hashes(size_t count, size_t *before)
{
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_GENERAL, 1 << 20);
    enum gv_err err = gv_buf_append_text(&body, "{\"features\":{\"mm_hashes\":{\"image\":[\"\"");
    for (size_t i = 1; i < count && err == GV_OK; i++) {
        err = gv_buf_append_text(&body, ",\"\"");
    }
    err = err == GV_OK ? gv_buf_append_text(&body, "]}}}") : err;
    *before = body.len;
    err = err == GV_OK ? gv_isolation_apply((struct gv_isolation){.owner = A}, &body) : err;
    CU_ASSERT_EQUAL(body.len, *before + (err == GV_OK ? 17 * count : 0));
    gv_buf_deinit(&body);
    return err;
}

static void prefixes_may_double_a_body_and_add_the_spare_bytes(void)
{
    size_t first_bytes;
    CU_ASSERT_EQUAL(scope_empty_hashes(1, &first_bytes), GV_OK);
    /* Each further id adds 3 bytes to the body, and 17 to its prefixes. */
    size_t most = (GV_SCOPED_IDS_SPARE_BYTES + first_bytes - 3) / (17 - 3);
    CU_ASSERT_EQUAL(scope_empty_hashes(most, &first_bytes), GV_OK);
    CU_ASSERT_EQUAL(scope_empty_hashes(most + 1, &first_bytes), GV_ETOOBIG);
}

GV_SUITE("api/isolation", GV_CASE(an_id_tells_its_owner_in_every_release),
         GV_CASE(the_salt_is_that_of_release_0_7_0),
         GV_CASE(prefixes_may_double_a_body_and_add_the_spare_bytes),
         GV_CASE(no_tenant_can_choose_the_salt_of_another))
