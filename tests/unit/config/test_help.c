/*
 * The output of -h, --help and --help TOPIC.
 */
#include "run.h"

#include <ctype.h>

#define BRIEF_LINES_MAX 50
#define COLUMNS_MAX     80
#define TOPICS_MAX      32

struct topics {
    char names[TOPICS_MAX][GV_OPTION_NAME_BYTES];
    size_t count;
};

/* The output of a command line that succeeds without a message. The caller frees it. */
static char *output_of(const char *const *flags)
{
    struct run run;
    load(&run, flags, NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_DONE);
    CU_ASSERT_STRING_EQUAL(text_of(&run.err), "");
    char *text = strdup(text_of(&run.out));
    done(&run);
    return text;
}

static bool print_the_same(const char *const *flags, const char *const *other_flags)
{
    char *text = output_of(flags);
    char *other = output_of(other_flags);
    bool same = text[0] != '\0' && strcmp(text, other) == 0;
    free(text);
    free(other);
    return same;
}

/* Also checks the width of each line. */
static size_t count_lines(const char *text)
{
    size_t count = 0;
    for (const char *line = text; *line != '\0'; count++) {
        size_t len = strcspn(line, "\n");
        if (len > COLUMNS_MAX) {
            printf("too wide: %.*s\n", (int)len, line);
            CU_FAIL("a line does not fit a terminal");
        }
        line += len + (line[len] == '\n' ? 1 : 0);
    }
    return count;
}

static size_t count_entries(const char *text, const char *name)
{
    char start[GV_OPTION_NAME_BYTES + 8];
    (void)snprintf(start, sizeof start, "\n  --%s", name);
    size_t count = 0;
    for (const char *at = strstr(text, start); at != NULL; at = strstr(at + 1, start)) {
        count += strchr(" \n", at[strlen(start)]) != NULL ? 1 : 0;
    }
    return count;
}

/* What follows the first `mark` in `text`, which must have one. */
static const char *behind(const char *text, const char *mark)
{
    const char *found = strstr(text, mark);
    CU_ASSERT_PTR_NOT_NULL(found);
    return found != NULL ? found + strlen(mark) : "";
}

/* The topics as a user finds them, in -h. */
static struct topics read_topics(void)
{
    struct topics topics = {0};
    char *brief = output_of(FLAGS("-h"));
    for (const char *line = behind(brief, "\nHelp topics\n"); *line == ' ';
         line = behind(line, "\n")) {
        GV_ASSERT_THAT_FATAL(topics.count, <, TOPICS_MAX);
        CU_ASSERT_EQUAL(sscanf(line, "%63s", topics.names[topics.count++]), 1);
    }
    free(brief);
    CU_ASSERT_EQUAL(topics.count, GV_OPTION_GROUP_COUNT + 1);
    return topics;
}

static void the_brief_help_fits_a_screen_and_has_the_essentials(void)
{
    char *brief = output_of(FLAGS("-h"));
    GV_ASSERT_THAT(count_lines(brief), <=, BRIEF_LINES_MAX);
    GV_ASSERT_CONTAINS(brief, "\nUsage: grapevine");
    GV_ASSERT_CONTAINS(brief, "grapevine --worker-urls http");
    GV_ASSERT_CONTAINS(brief, " --seeds routers");
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(count_entries(brief, table[i].name), table[i].brief != NULL ? 1 : 0);
    }
    CU_ASSERT_EQUAL(count_entries(brief, "worker-urls"), 1);
    CU_ASSERT_EQUAL(count_entries(brief, "config"), 1);
    free(brief);
}

static void the_topics_show_every_option_once_and_are_the_whole_help(void)
{
    struct topics topics = read_topics();
    char *whole = output_of(FLAGS("--help"));
    GV_ASSERT_THAT(count_lines(whole), >, BRIEF_LINES_MAX);
    const char *listed = behind(behind(whole, "\nEssential options\n"), "\nHelp topics\n");
    const char *sections = listed;
    while (*sections == ' ') {
        sections = behind(sections, "\n");
    }
    const char *rest = sections;
    for (size_t i = 0; i < topics.count; i++) {
        char *section = output_of(FLAGS("--help", topics.names[i]));
        CU_ASSERT_EQUAL_FATAL(rest[0], '\n');
        CU_ASSERT_EQUAL_FATAL(strncmp(rest + 1, section, strlen(section)), 0);
        GV_ASSERT_CONTAINS(section, "\n  --");
        rest += 1 + strlen(section);
        free(section);
    }
    CU_ASSERT_STRING_EQUAL(rest, "");
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(count_entries(sections, table[i].name), 1);
    }
    free(whole);
}

static void a_topic_may_be_written_in_any_form_and_case(void)
{
    struct topics topics = read_topics();
    for (size_t i = 0; i < topics.count; i++) {
        const char *name = topics.names[i];
        char joined[GV_OPTION_NAME_BYTES + 8];
        (void)snprintf(joined, sizeof joined, "--help=%.63s", name);
        char *upper = joined + strlen("--help=");
        for (char *at = upper; *at != '\0'; at++) {
            *at = (char)toupper((unsigned char)*at);
        }
        CU_ASSERT(print_the_same(FLAGS("--help", name), FLAGS(joined)));
        CU_ASSERT(print_the_same(FLAGS("--help", name), FLAGS("-h", upper)));
        CU_ASSERT(print_the_same(FLAGS("--help", name), FLAGS("--port", "bad", joined, "--x")));
    }
    CU_ASSERT(print_the_same(FLAGS("--help", "failover"), FLAGS("--help", "retries")));
    CU_ASSERT(print_the_same(FLAGS("--help", "Gossip"), FLAGS("--help", "cluster")));
}

static void the_name_of_an_option_shows_it_whole_and_alone(void)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        char word[GV_OPTION_NAME_BYTES + 16];
        (void)snprintf(word, sizeof word, "--help=--%s", table[i].name);
        char *text = output_of(FLAGS(word));
        CU_ASSERT_EQUAL(strncmp(text + 4, table[i].name, strlen(table[i].name)), 0);
        GV_ASSERT_LACKS(text, "\n  --");
        GV_ASSERT_THAT(count_lines(text), <, 20);
        const char *last_word = strrchr(table[i].help, ' ') + 1;
        GV_ASSERT_CONTAINS(text, last_word);
        gv_option_variable(&table[i], word);
        GV_ASSERT_CONTAINS(text, word);
        free(text);
    }
    CU_ASSERT(print_the_same(FLAGS("--help", "Mesh_Port"), FLAGS("--help=--mesh-port")));
    CU_ASSERT(print_the_same(FLAGS("--help", "mesh-peer-urls"), FLAGS("--help", "seeds")));
    CU_ASSERT(print_the_same(FLAGS("--help", "config-test"), FLAGS("--help=--config-test")));
}

static void an_unknown_topic_gets_an_error_that_lists_the_topics(void)
{
    char overlong[200] = {0};
    memset(overlong, 'x', sizeof overlong - 1);
    const char *const words[] = {"nothing", "", "-", "and", "\033[2J", overlong};
    struct topics topics = read_topics();
    for (size_t i = 0; i < 2 * sizeof words / sizeof words[0]; i++) {
        char joined[sizeof overlong + 8];
        (void)snprintf(joined, sizeof joined, "--help=%s", words[i / 2]);
        bool is_joined = i % 2 == 0;
        struct run run;
        load(&run, is_joined ? FLAGS(joined) : FLAGS("--help", words[i / 2]), NULL);
        CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
        CU_ASSERT_EQUAL(run.out.len, 0);
        CU_ASSERT(has_message(&run, "error: --help: '"));
        CU_ASSERT_PTR_NULL(strchr(text_of(&run.err), '\033'));
        for (size_t j = 0; j < topics.count; j++) {
            CU_ASSERT(has_message(&run, topics.names[j]));
        }
        done(&run);
    }
}

static void help_takes_precedence_over_other_flags(void)
{
    CU_ASSERT(print_the_same(FLAGS("--port", "bad", "--help"), FLAGS("--help")));
    CU_ASSERT(print_the_same(FLAGS("--help", "--port", "bad"), FLAGS("--help")));
    CU_ASSERT(print_the_same(FLAGS("launch", "--help", "--no-such-flag"), FLAGS("--help")));
    CU_ASSERT(print_the_same(FLAGS("--config-test", "-h", "--version"), FLAGS("-h")));
    CU_ASSERT(print_the_same(FLAGS("--version", "--help", "tls"), FLAGS("--version")));
    CU_ASSERT(print_the_same(FLAGS("--help=nothing", "--version"), FLAGS("--version")));
    CU_ASSERT(print_the_same(FLAGS("--help=nothing", "--help"), FLAGS("--help")));
    CU_ASSERT(print_the_same(FLAGS("--help=tls", "--print-config"), FLAGS("--help", "tls")));
}

GV_SUITE("config/help", GV_CASE(the_brief_help_fits_a_screen_and_has_the_essentials),
         GV_CASE(the_topics_show_every_option_once_and_are_the_whole_help),
         GV_CASE(a_topic_may_be_written_in_any_form_and_case),
         GV_CASE(the_name_of_an_option_shows_it_whole_and_alone),
         GV_CASE(an_unknown_topic_gets_an_error_that_lists_the_topics),
         GV_CASE(help_takes_precedence_over_other_flags))
