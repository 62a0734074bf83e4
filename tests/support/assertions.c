/* assertions.c - see assertions.h. */
#include "support/assertions.h"

#include "support/process.h"
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#undef CU_assertImplementation

#define VALUE_BYTES   32
#define EXCERPT_BYTES 600 /* of each text that is shown */
#define CONTEXT_BYTES 100 /* of an excerpt, before the first difference */
#define MESSAGE_BYTES 2048

static uint64_t case_began_at_ms;

void gv_assertions_begin_case(void)
{
    case_began_at_ms = gv_test_now_ms();
}

static void end_suite(struct gv_assertion site)
{
    printf("FAILED\n");
    unsigned number = 1;
    for (CU_pFailureRecord at = CU_get_failure_list(); at != NULL; at = at->pNext) {
        printf("    %u. %s:%u  - %s\n", number++, at->strFileName, at->uiLineNumber,
               at->strCondition);
    }
    printf("    %u. %s:%u  - %s\n", number, site.file, site.line, site.text);
    gv_test_end_suite("a wait seems to have run out");
}

void gv_assert_holds(struct gv_assertion site, bool holds)
{
    if (!holds && gv_test_now_ms() >= case_began_at_ms + GV_TEST_WAIT_MIN_MS) {
        end_suite(site);
    }
    CU_assertImplementation(holds, site.line, site.text, site.file, "", site.is_fatal);
}

/* A long double holds every integer of 64 bits exactly. */
static long double number_at(enum gv_value_type type, const void *values, size_t index)
{
    switch (type) {
    case GV_VALUE_INT:
        return ((const int *)values)[index];
    case GV_VALUE_UNSIGNED:
        return ((const unsigned *)values)[index];
    case GV_VALUE_INT64:
        return ((const int64_t *)values)[index];
    case GV_VALUE_UINT64:
    case GV_VALUE_POINTER:
        return ((const uint64_t *)values)[index];
    case GV_VALUE_FLOAT:
        return ((const float *)values)[index];
    case GV_VALUE_DOUBLE:
        return ((const double *)values)[index];
    }
    abort();
}

struct shown {
    char text[VALUE_BYTES];
};

static struct shown show(enum gv_value_type type, const void *values, size_t index)
{
    struct shown shown;
    long double number = number_at(type, values, index);
    if (type == GV_VALUE_POINTER) {
        snprintf(shown.text, sizeof shown.text, "%#llx", (unsigned long long)number);
    } else {
        bool is_whole = type != GV_VALUE_FLOAT && type != GV_VALUE_DOUBLE;
        snprintf(shown.text, sizeof shown.text, is_whole ? "%.0Lf" : "%.15Lg", number);
    }
    return shown;
}

void gv_assert_pair(struct gv_assertion site, bool holds, enum gv_value_type type,
                    const void *values)
{
    char message[MESSAGE_BYTES];
    if (!holds) {
        snprintf(message, sizeof message, "%.600s, but they are %s and %s", site.text,
                 show(type, values, 0).text, show(type, values, 1).text);
        site.text = message;
    }
    gv_assert_holds(site, holds);
}

void gv_assert_between(struct gv_assertion site, enum gv_value_type type, const void *values)
{
    char message[MESSAGE_BYTES];
    long double value = number_at(type, values, 0);
    bool holds = value >= number_at(type, values, 1) && value <= number_at(type, values, 2);
    if (!holds) {
        snprintf(message, sizeof message, "%.600s is %s, and not between %s and %s", site.text,
                 show(type, values, 0).text, show(type, values, 1).text,
                 show(type, values, 2).text);
        site.text = message;
    }
    gv_assert_holds(site, holds);
}

void gv_assert_near(struct gv_assertion site, double left, double right, double tolerance)
{
    const double values[] = {left, right};
    gv_assert_pair(site, fabs(left - right) <= fabs(tolerance), GV_VALUE_DOUBLE, values);
}

static bool is_related(const char *left, enum gv_text_relation relation, const char *right)
{
    switch (relation) {
    case GV_TEXT_EQUALS:
        return strcmp(left, right) == 0;
    case GV_TEXT_DIFFERS:
        return strcmp(left, right) != 0;
    case GV_TEXT_CONTAINS:
        return strstr(left, right) != NULL;
    case GV_TEXT_LACKS:
        return strstr(left, right) == NULL;
    }
    abort();
}

/* Long texts are shown from shortly before the place that made the assertion fail. */
static size_t excerpt_start(const char *left, enum gv_text_relation relation, const char *right)
{
    size_t at = relation == GV_TEXT_LACKS ? (size_t)(strstr(left, right) - left) : 0;
    while (relation == GV_TEXT_EQUALS && left[at] == right[at]) {
        at++;
    }
    return at > CONTEXT_BYTES ? at - CONTEXT_BYTES : 0;
}

void gv_assert_text(struct gv_assertion site, const char *left, enum gv_text_relation relation,
                    const char *right)
{
    char message[MESSAGE_BYTES];
    bool has_null = left == NULL || right == NULL;
    bool holds = !has_null && is_related(left, relation, right);
    if (has_null) {
        snprintf(message, sizeof message, "%.600s, but a text is NULL", site.text);
        site.text = message;
    } else if (!holds) {
        size_t start = excerpt_start(left, relation, right);
        size_t right_start = relation == GV_TEXT_EQUALS ? start : 0;
        snprintf(message, sizeof message, "%.600s, but they are %s\"%.*s\" and %s\"%.*s\"",
                 site.text, start > 0 ? "..." : "", EXCERPT_BYTES, left + start,
                 right_start > 0 ? "..." : "", EXCERPT_BYTES, right + right_start);
        site.text = message;
    }
    gv_assert_holds(site, holds);
}
