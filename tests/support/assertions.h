/*
 * assertions.h - CUnit's assertions, with the values that a failed comparison had.
 *
 *     test_fifo.c:31  - fifo.count == 3, but they are 2 and 3
 *
 * CUnit prints only the text of a condition. So its comparisons are replaced here, and those that
 * it lacks are added. Each argument is evaluated once. tools/lint/run refuses a comparison inside
 * CU_ASSERT(), which would hide its values.
 */
#ifndef GV_TESTS_SUPPORT_ASSERTIONS_H
#define GV_TESTS_SUPPORT_ASSERTIONS_H

#include <CUnit/CUnit.h>
#include <stdlib.h>

/** `op` is one of C's six comparisons, as in GV_ASSERT_THAT(count, <=, 3). */
#define GV_ASSERT_THAT(left, op, right)       GV_COMPARE(left, op, right, false)
#define GV_ASSERT_THAT_FATAL(left, op, right) GV_COMPARE(left, op, right, true)

/** Both bounds belong to the range. */
#define GV_ASSERT_BETWEEN(value, least, most)                                                      \
    do {                                                                                           \
        typedef GV_COMMON_TYPE(value, (least) + (most)) gv_type;                                   \
        const gv_type gv_values[] = {(gv_type)(value), (gv_type)(least), (gv_type)(most)};         \
        gv_assert_between(GV_SITE(#value, false), GV_VALUE_TYPE(gv_values[0]), gv_values);         \
    } while (0)

#define GV_ASSERT_CONTAINS(text, part)                                                             \
    gv_assert_text(GV_SITE(#text " contains " #part, false), text, GV_TEXT_CONTAINS, part)
#define GV_ASSERT_LACKS(text, part)                                                                \
    gv_assert_text(GV_SITE(#text " lacks " #part, false), text, GV_TEXT_LACKS, part)

#undef CU_ASSERT_EQUAL
#undef CU_ASSERT_EQUAL_FATAL
#undef CU_ASSERT_NOT_EQUAL
#undef CU_ASSERT_NOT_EQUAL_FATAL
#undef CU_ASSERT_DOUBLE_EQUAL
#undef CU_ASSERT_STRING_EQUAL
#undef CU_ASSERT_STRING_EQUAL_FATAL
#undef CU_ASSERT_STRING_NOT_EQUAL
#define CU_ASSERT_EQUAL(left, right) GV_COMPARE_AS(left, ==, right, #left " == " #right, false)
#define CU_ASSERT_EQUAL_FATAL(left, right) GV_COMPARE_AS(left, ==, right, #left " == " #right, true)
#define CU_ASSERT_NOT_EQUAL(left, right) GV_COMPARE_AS(left, !=, right, #left " != " #right, false)
#define CU_ASSERT_NOT_EQUAL_FATAL(left, right)                                                     \
    GV_COMPARE_AS(left, !=, right, #left " != " #right, true)
#define CU_ASSERT_DOUBLE_EQUAL(left, right, tolerance)                                             \
    gv_assert_near(GV_SITE(#left " is within " #tolerance " of " #right, false), (double)(left),   \
                   (double)(right), (double)(tolerance))
#define CU_ASSERT_STRING_EQUAL(left, right)                                                        \
    gv_assert_text(GV_SITE(#left " equals " #right, false), (const char *)(left), GV_TEXT_EQUALS,  \
                   (const char *)(right))
#define CU_ASSERT_STRING_EQUAL_FATAL(left, right)                                                  \
    gv_assert_text(GV_SITE(#left " equals " #right, true), (const char *)(left), GV_TEXT_EQUALS,   \
                   (const char *)(right))
#define CU_ASSERT_STRING_NOT_EQUAL(left, right)                                                    \
    gv_assert_text(GV_SITE(#left " differs from " #right, false), (const char *)(left),            \
                   GV_TEXT_DIFFERS, (const char *)(right))

/* A fatal assertion does not return. This one shows that to the analyzer. */
#undef CU_ASSERT_PTR_NOT_NULL_FATAL
#define CU_ASSERT_PTR_NOT_NULL_FATAL(pointer)                                                      \
    do {                                                                                           \
        bool gv_is_set = (pointer) != NULL;                                                        \
        gv_assert_holds(GV_SITE(#pointer " != NULL", true), gv_is_set);                            \
        if (!gv_is_set) {                                                                          \
            abort();                                                                               \
        }                                                                                          \
    } while (0)

/* ---- what those macros are made of ---- */

struct gv_assertion {
    const char *text;
    const char *file;
    unsigned line;
    bool is_fatal;
};

/* C promotes the operands of a comparison to one of these. */
enum gv_value_type {
    GV_VALUE_INT = 0,
    GV_VALUE_UNSIGNED,
    GV_VALUE_INT64,
    GV_VALUE_UINT64,
    GV_VALUE_FLOAT,
    GV_VALUE_DOUBLE,
    GV_VALUE_POINTER,
};

enum gv_text_relation {
    GV_TEXT_EQUALS = 0,
    GV_TEXT_DIFFERS,
    GV_TEXT_CONTAINS,
    GV_TEXT_LACKS
};

#define GV_SITE(text, is_fatal)     ((struct gv_assertion){text, __FILE__, __LINE__, is_fatal})
#define GV_COMMON_TYPE(left, right) typeof(1 ? (left) : (right))
/* clang-format off */
#define GV_VALUE_TYPE(value)                                                                       \
    _Generic((value), int: GV_VALUE_INT, unsigned: GV_VALUE_UNSIGNED,                              \
             long: GV_VALUE_INT64, unsigned long: GV_VALUE_UINT64,                                 \
             long long: GV_VALUE_INT64, unsigned long long: GV_VALUE_UINT64,                       \
             float: GV_VALUE_FLOAT, double: GV_VALUE_DOUBLE, default: GV_VALUE_POINTER)
/* clang-format on */

#define GV_COMPARE(left, op, right, is_fatal)                                                      \
    GV_COMPARE_AS(left, op, right, #left " " #op " " #right, is_fatal)
#define GV_COMPARE_AS(left, op, right, text, is_fatal)                                             \
    do {                                                                                           \
        typedef GV_COMMON_TYPE(left, right) gv_type;                                               \
        const gv_type gv_values[] = {(gv_type)(left), (gv_type)(right)};                           \
        gv_assert_pair(GV_SITE(text, is_fatal), gv_values[0] op gv_values[1],                      \
                       GV_VALUE_TYPE(gv_values[0]), gv_values);                                    \
    } while (0)

void gv_assert_pair(struct gv_assertion site, bool holds, enum gv_value_type type,
                    const void *values);
void gv_assert_between(struct gv_assertion site, enum gv_value_type type, const void *values);
void gv_assert_near(struct gv_assertion site, double left, double right, double tolerance);
void gv_assert_text(struct gv_assertion site, const char *left, enum gv_text_relation relation,
                    const char *right);

/* CUnit's other assertions pass through here too, so that any of them can end the suite. */
#define CU_assertImplementation(holds, line, text, file, function, is_fatal)                       \
    gv_assert_holds((struct gv_assertion){text, file, line, is_fatal}, holds)
void gv_assert_holds(struct gv_assertion site, bool holds);

/** Called before each case. Once a case is as old as the shortest wait that can run out, a failed
 * assertion ends the program: what follows a failed wait mostly waits in vain as well. */
void gv_assertions_begin_case(void);

#endif
