/* test_traceparent.c - the rules of W3C Trace Context for the field's value. */
#include "grapevine/http/traceparent.h"
#include "support/suite.h"

#define TRACE "0123456789abcdef00000000000000f1"
#define SPAN  "00000000000000a2"

static void a_valid_value_is_written_as_version_0_with_the_known_flags(void)
{
    static const char *const values[] = {"00-" TRACE "-" SPAN "-01", "00-" TRACE "-" SPAN "-f1",
                                         "cc-" TRACE "-" SPAN "-01-more"};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        struct gv_traceparent parent;
        char text[GV_TRACEPARENT_BYTES];
        CU_ASSERT_FATAL(gv_traceparent_parse(gv_slice_text(values[i]), &parent));
        gv_traceparent_format(&parent, text);
        CU_ASSERT_STRING_EQUAL(text, values[0]);
    }
}

static void invalid_values_are_refused(void)
{
    static const char *const values[] = {
        "",
        "00-" TRACE "-" SPAN "-0",
        "00-" TRACE "-" SPAN "-01-more",
        "cc-" TRACE "-" SPAN "-01more",
        "ff-" TRACE "-" SPAN "-01",
        "00-" TRACE "_" SPAN "-01",
        "00-" TRACE "-00000000000000A2-01",
        "00-" TRACE "-0000000000000000-01",
        "00-00000000000000000000000000000000-" SPAN "-01",
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        struct gv_traceparent parent;
        CU_ASSERT_FALSE(gv_traceparent_parse(gv_slice_text(values[i]), &parent));
    }
}

static void a_repeated_field_counts_as_none(void)
{
    struct gv_header field = {gv_slice_text("TraceParent"),
                              gv_slice_text("00-" TRACE "-" SPAN "-01")};
    struct gv_header fields[] = {field, field};
    for (size_t count = 0; count <= 2; count++) {
        struct gv_head head = {.headers = fields, .header_count = count};
        struct gv_traceparent parent;
        CU_ASSERT_EQUAL(gv_traceparent_find(&head, &parent), count == 1);
    }
}

GV_SUITE("http/traceparent", GV_CASE(a_valid_value_is_written_as_version_0_with_the_known_flags),
         GV_CASE(invalid_values_are_refused), GV_CASE(a_repeated_field_counts_as_none))
