/*
 * flags.c - see flags.h.
 */
#include "flags.h"

#include "grapevine/base/slice.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define HELP_COLUMN  27
#define LINE_COLUMNS 100

static const char *program_name;

void flags_refuse(const char *format, ...)
{
    va_list values;
    va_start(values, format);
    fprintf(stderr, "%s: ", program_name);
    vfprintf(stderr, format, values);
    fprintf(stderr, "\nTry %s --help.\n", program_name);
    va_end(values);
    exit(2);
}

static void print_help(const struct flag *flag)
{
    if (flag->name[0] == '\0') {
        printf("\n%s\n", flag->help);
        return;
    }
    int column = printf("  %-*s", HELP_COLUMN - 3, flag->name);
    for (const char *word = flag->help; *word != '\0'; word += strspn(word, " ")) {
        int len = (int)strcspn(word, " ");
        if (column + 1 + len > LINE_COLUMNS) {
            column = printf("\n%*s", HELP_COLUMN - 1, "") - 1;
        }
        column += printf(" %.*s", len, word);
        word += len;
    }
    printf("\n");
}

static void read_name(const struct flag *flag, const char *name, const char *value)
{
    char list[256] = "";
    for (uint32_t i = 0; flag->names[i] != NULL; i++) {
        if (strcmp(flag->names[i], value) == 0) {
            *flag->u32 = i;
            return;
        }
        const char *before = i == 0 ? "" : flag->names[i + 1] == NULL ? " or " : ", ";
        snprintf(list + strlen(list), sizeof list - strlen(list), "%s%s", before, flag->names[i]);
    }
    flags_refuse("%s takes %s; not: %s", name, list, value);
}

static void read_number(const struct flag *flag, const char *name, const char *value)
{
    double largest = flag->u16 != NULL ? UINT16_MAX : flag->u32 != NULL ? UINT32_MAX : 0x1p64;
    double max = flag->max > 0 ? flag->max : largest;
    char *end = NULL;
    double real = strtod(value, &end);
    uint64_t whole = 0;
    bool is_valid = end != value && *end == '\0' && real >= flag->min && real <= max;
    /* A double cannot hold every seed, so plain digits are read as such. */
    if (is_valid && flag->real == NULL && !gv_slice_to_u64(gv_slice_text(value), &whole)) {
        whole = real < 0x1p64 ? (uint64_t)real : 0;
        is_valid = (double)whole == real;
    }
    if (!is_valid) {
        flags_refuse("%s takes %.10g to %.10g; not: %s", name, flag->min, max, value);
    }
    if (flag->real != NULL) {
        *flag->real = real;
    } else if (flag->u16 != NULL) {
        *flag->u16 = (uint16_t)whole;
    } else if (flag->u32 != NULL) {
        *flag->u32 = (uint32_t)whole;
    } else {
        *flag->u64 = whole;
    }
}

static void read_value(const struct flag *flag, const char *name, char *value)
{
    if (flag->text != NULL) {
        *flag->text = value;
    }
    if (flag->read != NULL && !flag->read(value)) {
        flags_refuse("%s takes %s; not: %s", name, flag->takes, value);
    }
    if (flag->names != NULL) {
        read_name(flag, name, value);
    } else if (flag->u16 != NULL || flag->u32 != NULL || flag->u64 != NULL || flag->real != NULL) {
        read_number(flag, name, value);
    }
}

/* Read the flag at argv[0]. Returns the number of arguments that it has used. */
static int read_flag(const struct flag *flag, char **argv)
{
    char name[64];
    size_t len = strcspn(argv[0], "=");
    while (flag->name != NULL && (len == 0 || strcspn(flag->name, " ") != len ||
                                  strncmp(flag->name, argv[0], len) != 0)) {
        flag++;
    }
    if (flag->name == NULL) {
        flags_refuse("what is %s?", argv[0]);
    }
    snprintf(name, sizeof name, "%.*s", (int)len, argv[0]);
    bool is_attached = argv[0][len] == '=';
    bool takes_value = flag->name[len] == ' ';
    if (takes_value ? !is_attached && argv[1] == NULL : is_attached) {
        flags_refuse("%s takes %s value", name, takes_value ? "a" : "no");
    }
    if (takes_value) {
        read_value(flag, name, is_attached ? argv[0] + len + 1 : argv[1]);
    }
    if (flag->on != NULL) {
        *flag->on = true;
    }
    if (flag->off != NULL) {
        *flag->off = false;
    }
    return takes_value && !is_attached ? 2 : 1;
}

void flags_read(const char *program, const char *summary, const struct flag *flags, char **argv)
{
    program_name = program;
    for (argv++; *argv != NULL; argv += read_flag(flags, argv)) {
        if (strcmp(*argv, "--help") == 0) {
            printf("%s - %s\n\n", program, summary);
            for (; flags->name != NULL; flags++) {
                print_help(flags);
            }
            exit(0);
        }
    }
}

char **flags_cut(char **argv)
{
    for (; *argv != NULL; argv++) {
        if (strcmp(*argv, "--") == 0) {
            *argv = NULL;
            return argv + 1;
        }
    }
    return argv;
}
