/*
 * Fields of multipart/form-data bodies.
 */
#include "grapevine/http/form.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>

#define TYPE "multipart/form-data; boundary=xx"
#define FILE_PART                                                                                  \
    "--xx\r\nContent-Disposition: form-data; name=\"file\"; filename=\"model\"\r\n"                \
    "Content-Type: audio/wav\r\n\r\n\x01\n--x\r\n\x00\x7f\r\n"
#define MODEL_PART "--xx\r\ncontent-disposition: form-data; name=\"model\"\r\n\r\nwhisper\r\n"

/* The value, or NULL. The body is in memory of its exact size, for ASan. */
static const char *find(const char *type, const char *body, size_t len)
{
    static char found[64];
    struct gv_slice value;
    char *exact = malloc(len + 1);
    memcpy(exact, body, len);
    char *trimmed = realloc(exact, len == 0 ? 1 : len);
    bool is_found = gv_form_find(gv_slice_text(type), gv_slice_of(trimmed, len), "model", &value);
    if (is_found) {
        CU_ASSERT_FATAL(gv_slice_copy_text(value, found, sizeof found));
    }
    free(trimmed);
    return is_found ? found : NULL;
}

static void a_field_is_found_before_and_behind_a_file(void)
{
    static const char before[] = MODEL_PART FILE_PART "--xx--\r\n";
    static const char behind[] = FILE_PART MODEL_PART "--xx--\r\n";
    CU_ASSERT_STRING_EQUAL(find(TYPE, before, sizeof before - 1), "whisper");
    CU_ASSERT_STRING_EQUAL(find(TYPE, behind, sizeof behind - 1), "whisper");
    CU_ASSERT_STRING_EQUAL(
        find("Multipart/Form-Data; charset=a; Boundary=\"xx\"", before, sizeof before - 1),
        "whisper");
}

static void a_field_is_found_once_its_end_has_arrived(void)
{
    static const char body[] = MODEL_PART FILE_PART;
    size_t needed = sizeof MODEL_PART - 1 + 4; /* with the delimiter of the next part */
    for (size_t len = 0; len < sizeof body; len++) {
        CU_ASSERT_EQUAL(find(TYPE, body, len) != NULL, len >= needed);
    }
}

static void a_form_without_the_field_has_none(void)
{
    static const char *const types[] = {
        "", "application/json", "multipart/form-data",
        "multipart/form-data; boundary=", "multipart/form-data; boundary=yy"};
    static const char body[] = MODEL_PART "--xx--\r\n";
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        CU_ASSERT_PTR_NULL(find(types[i], body, sizeof body - 1));
    }
    CU_ASSERT_PTR_NULL(find(TYPE, FILE_PART "--xx--", sizeof FILE_PART + 5));
}

GV_SUITE("http/form", GV_CASE(a_field_is_found_before_and_behind_a_file),
         GV_CASE(a_field_is_found_once_its_end_has_arrived),
         GV_CASE(a_form_without_the_field_has_none))
