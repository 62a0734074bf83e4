/*
 * test_vinectl_help.c - vinectl -h, --help, --help TOPIC and help.
 */
#include "vinectl_run.h"

#include <ctype.h>

#define BRIEF_LINES_MAX 50
#define COLUMNS_MAX     80
#define NAMES_MAX       64
#define NO_NODE         1 /* help asks no node, so any port will do */

struct names {
    char items[NAMES_MAX][32];
    size_t count;
};

/* The first word of each entry below `heading` in the last output; of a flag, its long form. */
static struct names names_below(const char *heading)
{
    struct names names = {0};
    const char *line = strstr(all, heading);
    for (line = line != NULL ? line + strlen(heading) : ""; *line == ' ';
         line = strchr(line, '\n') + 1) {
        if (line[2] != ' ') {
            GV_ASSERT_THAT_FATAL(names.count, <, NAMES_MAX);
            const char *name = line[2] == '-' ? strstr(line, "--") : line;
            CU_ASSERT_EQUAL(sscanf(name, "%31s", names.items[names.count++]), 1);
        }
    }
    GV_ASSERT_THAT(names.count, >, 0);
    return names;
}

static bool print_the_same(const char *const *args, const char *const *other_args)
{
    static char first[sizeof all];
    CU_ASSERT_EQUAL(run(NO_NODE, args), 0);
    memcpy(first, all, sizeof all);
    CU_ASSERT_EQUAL(run(NO_NODE, other_args), 0);
    return all[0] != '\0' && strcmp(first, all) == 0;
}

static void the_brief_help_fits_a_screen_and_lists_every_command(void)
{
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help")), 0);
    struct names commands = names_below("\nCommands:\n");
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("-h")), 0);
    size_t count = 0;
    for (const char *line = all; *line != '\0'; line = strchr(line, '\n') + 1, count++) {
        GV_ASSERT_THAT(strcspn(line, "\n"), <=, COLUMNS_MAX);
    }
    GV_ASSERT_THAT(count, <=, BRIEF_LINES_MAX);
    struct names listed = names_below("\nCommands:\n");
    CU_ASSERT_EQUAL(memcmp(&listed, &commands, sizeof listed), 0);
    CU_ASSERT(printed("\nUsage: vinectl") && printed("\nExamples:") && printed("\n  --endpoint"));
    CU_ASSERT(print_the_same(ARGS("help"), ARGS("-h")));
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("-o", "json")), 2);
    CU_ASSERT(printed("\nEssential flags:"));
}

static void the_topics_together_show_every_flag(void)
{
    static char shown[sizeof all];
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help")), 0);
    struct names flags = names_below("\nFlags:\n");
    struct names topics = names_below("\nHelp topics:\n");
    shown[0] = '\0';
    for (size_t i = 0; i < topics.count; i++) {
        CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help", topics.items[i])), 0);
        GV_ASSERT_LACKS(all, "\nCommands:");
        strncat(shown, all, sizeof shown - strlen(shown) - 1);
    }
    GV_ASSERT_CONTAINS(shown, "Exit codes: 0");
    for (size_t i = 0; i < flags.count; i++) {
        CU_ASSERT_EQUAL(run(NO_NODE, ARGS("help", flags.items[i] + 2)), 0);
        char joined[64];
        snprintf(joined, sizeof joined, "--help=%s", flags.items[i]);
        CU_ASSERT_EQUAL(run(NO_NODE, ARGS(joined)), 0);
        CU_ASSERT(printed(flags.items[i]));
        GV_ASSERT_CONTAINS(shown, all);
    }
}

static void a_topic_or_command_may_be_written_in_any_form_and_case(void)
{
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("-h")), 0);
    const struct names lists[] = {names_below("\nHelp topics:\n"), names_below("\nCommands:\n")};
    for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
        for (size_t i = 0; i < lists[list].count; i++) {
            const char *name = lists[list].items[i];
            char joined[64];
            snprintf(joined, sizeof joined, "--help=%c%s", toupper(name[0]), name + 1);
            CU_ASSERT(print_the_same(ARGS("--help", name), ARGS(joined)));
            CU_ASSERT(print_the_same(ARGS(name, "-h"), ARGS("help", name)));
            GV_ASSERT_LACKS(all, "\nCommands:");
        }
    }
    CU_ASSERT(print_the_same(ARGS("--help", "--timeout", "bad", "--deep"), ARGS("--help")));
    CU_ASSERT(print_the_same(ARGS("keys", "retire", "x", "-h"), ARGS("help", "keys")));
}

static void an_unknown_topic_gets_an_error_that_lists_the_topics(void)
{
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("-h")), 0);
    const struct names lists[] = {names_below("\nHelp topics:\n"), names_below("\nCommands:\n")};
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help=nothing")), 2);
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help=")), 2);
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("help", "\033[2J")), 2);
    CU_ASSERT_PTR_NULL(strchr(all, '\033'));
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("nothing", "-h")), 2);
    CU_ASSERT_EQUAL(run(NO_NODE, ARGS("--help", "nothing")), 2);
    CU_ASSERT(printed("'nothing' is not a topic"));
    for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
        for (size_t i = 0; i < lists[list].count; i++) {
            CU_ASSERT(printed(lists[list].items[i]));
        }
    }
}

GV_SUITE("integration/vinectl_help", GV_CASE(the_brief_help_fits_a_screen_and_lists_every_command),
         GV_CASE(the_topics_together_show_every_flag),
         GV_CASE(a_topic_or_command_may_be_written_in_any_form_and_case),
         GV_CASE(an_unknown_topic_gets_an_error_that_lists_the_topics))
