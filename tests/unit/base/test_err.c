/* The names and descriptions of error codes. */
#include "grapevine/base/err.h"
#include "support/suite.h"
#include <string.h>

static void every_error_code_has_a_unique_name_and_text(void)
{
    for (int i = 0; i < (int)GV_ERR_COUNT; i++) {
        CU_ASSERT_EQUAL(strncmp(gv_err_name((enum gv_err)i), "GV_", 3), 0);
        GV_ASSERT_THAT(strlen(gv_err_text((enum gv_err)i)), >, 0);
        for (int j = 0; j < i; j++) {
            CU_ASSERT_STRING_NOT_EQUAL(gv_err_name((enum gv_err)i), gv_err_name((enum gv_err)j));
            CU_ASSERT_STRING_NOT_EQUAL(gv_err_text((enum gv_err)i), gv_err_text((enum gv_err)j));
        }
    }
}

static void gv_ok_is_zero(void)
{
    CU_ASSERT_EQUAL((int)GV_OK, 0);
    CU_ASSERT_STRING_EQUAL(gv_err_name(GV_OK), "GV_OK");
    CU_ASSERT_STRING_EQUAL(gv_err_name(GV_EINVAL), "GV_EINVAL");
    CU_ASSERT_STRING_EQUAL(gv_err_name(GV_ESTALE), "GV_ESTALE");
}

static void an_unknown_code_has_a_placeholder_name(void)
{
    CU_ASSERT_STRING_EQUAL(gv_err_name(GV_ERR_COUNT), "GV_E?");
    CU_ASSERT_STRING_EQUAL(gv_err_name((enum gv_err)((int)GV_ERR_COUNT + 7)), "GV_E?");
    CU_ASSERT_STRING_EQUAL(gv_err_text(GV_ERR_COUNT), "unknown error");
}

GV_SUITE("base/err", GV_CASE(every_error_code_has_a_unique_name_and_text), GV_CASE(gv_ok_is_zero),
         GV_CASE(an_unknown_code_has_a_placeholder_name))
