/*
 * test_vinectl_flags.c - each command of vinectl takes the flags that it acts on, and no others.
 *
 * Commands and flags are read from --help, so a new one fails here until it is in a row.
 */
#include "vinectl_run.h"

#define NO_NODE 1 /* no command gets as far as a request */

#define GLOBAL                                                                                     \
    " --endpoint --api-key-file --cacert --cert --key --tls-name --timeout --output --color "      \
    "--width --help --version --version-verbose "
#define TABLE  " --no-headers "
#define WATCH  " --watch --interval "
#define SELECT " --filter --sort --limit "
#define RULE   " --force --revoke --no-wait "

static const struct row {
    const char *words[4];
    const char *flags;
} rows[] = {
    {{"status"}, TABLE WATCH},
    {{"doctor", "m"}, TABLE},
    {{"top"}, TABLE WATCH},
    {{"events"}, TABLE WATCH SELECT},
    {{"nodes"}, TABLE WATCH SELECT},
    {{"nodes", "forget"}, " --gone "},
    {{"reachability"}, TABLE WATCH},
    {{"gossip"}, TABLE WATCH},
    {{"wait"}, " --for --nodes "},
    {{"workers"}, TABLE WATCH SELECT " --all-nodes "},
    {{"workers", "add", "h:1"}, " --no-wait "},
    {{"workers", "drain", "h:1"}, " --no-wait "},
    {{"workers", "undrain", "h:1"}, " --no-wait "},
    {{"workers", "remove", "h:1"}, " --no-wait "},
    {{"workers", "wait", "h:1"}, " --for "},
    {{"tree"}, TABLE WATCH},
    {{"explain", "-"},
     TABLE SELECT " --all-nodes --one-node --request-path --routing-key --target-worker --priority "
                  "--slo-ttft-ms --dp-rank --tenant "},
    {{"diff"}, TABLE WATCH " --deep "},
    {{"keys", "generate"}, ""},
    {{"keys", "list"}, TABLE WATCH},
    {{"keys", "install", "f"}, " --mesh-keyring "},
    {{"keys", "use", "1"}, ""},
    {{"keys", "retire", "1"}, ""},
    {{"keys", "edit", "f"}, ""},
    {{"cache", "1m"}, TABLE SELECT},
    {{"sessions"}, TABLE WATCH SELECT},
    {{"tenants", "ide"}, TABLE WATCH SELECT},
    {{"models"}, TABLE WATCH SELECT},
    {{"models", "alias", "a", "b"}, RULE},
    {{"models", "split", "a", "b:1"}, RULE},
    {{"models", "fallback", "a", "b"}, RULE " --after "},
    {{"models", "unset", "a"}, RULE},
    {{"settings", "list"}, TABLE WATCH},
    {{"settings", "set", "a", "b"}, ""},
    {{"settings", "unset", "a"}, ""},
    {{"config", "port"}, TABLE WATCH " --all-nodes "},
    {{"reload"}, " --all-nodes "},
    {{"demo"}, ""},
};
#define ROW_COUNT (sizeof rows / sizeof rows[0])

static char help[sizeof all];

/* The entries of --help below `heading`, one after the other; NULL after the last. */
static const char *next_entry(const char *heading, const char *entry)
{
    const char *line =
        entry != NULL ? strchr(entry, '\n') : strchr(strstr(help, heading) + 1, '\n');
    while (strncmp(line, "\n   ", 4) == 0) {
        line = strchr(line + 1, '\n');
    }
    return line[1] == ' ' ? line + 3 : NULL;
}

static void read_help(void)
{
    CU_ASSERT_EQUAL_FATAL(run(NO_NODE, ARGS("--help")), 0);
    memcpy(help, all, sizeof help);
}

#define FLAGS_MAX 40

struct flag {
    char name[32];
    char spaced[36];
    bool has_value;
};

/* The flags that are not global; returns how many. */
static size_t read_flags(struct flag flags[FLAGS_MAX])
{
    size_t count = 0;
    for (const char *entry = NULL; (entry = next_entry("\nFlags:", entry)) != NULL;) {
        GV_ASSERT_THAT_FATAL(count, <, FLAGS_MAX);
        struct flag *flag = &flags[count];
        const char *name = strstr(entry, "--");
        size_t len = strcspn(name, " \n");
        (void)snprintf(flag->name, sizeof flag->name, "%.*s", (int)len, name);
        (void)snprintf(flag->spaced, sizeof flag->spaced, " %.*s ", (int)len, name);
        flag->has_value = name[len] == ' ' && name[len + 1] != ' ';
        count += strstr(GLOBAL, flag->spaced) == NULL;
    }
    return count;
}

/* Run a command with all the flags that it takes, or with all others. Flags are checked before
 * their values, so a wrong --timeout stops a command that has accepted them. */
static void try_flags(const struct row *row, const struct flag *flags, size_t count, bool are_taken)
{
    struct gv_process vinectl;
    const char *argv[2 * FLAGS_MAX + 8] = {"vinectl", "--timeout=never"};
    size_t argc = 2;
    for (const struct flag *flag = flags; flag < flags + count; flag++) {
        if ((strstr(row->flags, flag->spaced) != NULL) == are_taken) {
            argv[argc++] = flag->name;
            argv[argc] = flag->has_value ? "1" : NULL;
            argc += flag->has_value;
        }
    }
    memcpy(argv + argc, row->words, sizeof row->words);
    CU_ASSERT_EQUAL(gv_process_run(&vinectl, "vinectl", argv), 2);
    CU_ASSERT_EQUAL(gv_process_has_said(&vinectl, "--timeout 'never'"), are_taken);
    for (const struct flag *flag = flags; !are_taken && flag < flags + count; flag++) {
        char refusal[64];
        (void)snprintf(refusal, sizeof refusal, " takes no %.31s: ", flag->name);
        CU_ASSERT_EQUAL(gv_process_has_said(&vinectl, refusal),
                        strstr(row->flags, flag->spaced) == NULL);
    }
}

static void every_command_refuses_each_flag_that_it_does_not_act_on(void)
{
    struct flag flags[FLAGS_MAX];
    read_help();
    size_t count = read_flags(flags);
    GV_ASSERT_THAT(count, >, 20);
    for (size_t i = 0; i < ROW_COUNT; i++) {
        try_flags(&rows[i], flags, count, true);
        try_flags(&rows[i], flags, count, false);
    }
}

static void the_rows_have_every_command(void)
{
    read_help();
    for (const char *entry = NULL; (entry = next_entry("\nCommands:", entry)) != NULL;) {
        bool has_row = false;
        for (size_t i = 0; i < ROW_COUNT; i++) {
            has_row =
                has_row || gv_slice_is(gv_slice_of(entry, strcspn(entry, " \n")), rows[i].words[0]);
        }
        CU_ASSERT_TRUE(has_row);
    }
}

static void a_refusal_says_what_to_do(void)
{
    static const struct {
        const char *args[7];
        const char *advice;
    } refusals[] = {
        {{"models", "alias", "coder", "new", "--tenant", "ide"}, "a name of its own"},
        {{"settings", "set", "log-level", "debug", "--one-node"}, "run vinectl reload"},
        {{"sessions", "--tenant=ide"}, "--filter tenant=NAME"},
        {{"nodes", "forget", "--gone", "--filter", "a"}, "it is for events, nodes, workers"},
        {{"reload", "-w"}, "run this one without it"},
        {{"status", "--interval", "5"}, "--watch; add that flag"},
        {{"keys", "generate", "-o", "json"}, "without -o json"}};
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        CU_ASSERT_EQUAL(run(NO_NODE, refusals[i].args), 2);
        CU_ASSERT_TRUE(said(refusals[i].advice));
    }
}

GV_SUITE("integration/vinectl_flags",
         GV_CASE(every_command_refuses_each_flag_that_it_does_not_act_on),
         GV_CASE(the_rows_have_every_command), GV_CASE(a_refusal_says_what_to_do))
