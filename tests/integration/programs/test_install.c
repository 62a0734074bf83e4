/*
 * test_install.c - what `cmake --install` installs is complete and works: the manual pages, the
 * completions and the configuration file have every option, and the programs run from there.
 */
#include "grapevine/config/option.h"
#include "support/process.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Run a script of the shell in which $root is the folder of the installation, and $source that of
 * the project. Its exit code. */
static int run(struct gv_process *process, const char *script)
{
    char root[300];
    const char *source = getenv("GV_SOURCE");
    (void)snprintf(root, sizeof root, "%s/root", gv_test_folder());
    CU_ASSERT_EQUAL(setenv("root", root, 1), 0);
    CU_ASSERT_EQUAL(setenv("source", source == NULL ? "." : source, 1), 0);
    CU_ASSERT_EQUAL(setenv("build", gv_test_bin(), 1), 0);
    const char *const argv[] = {"/bin/bash", "-ec", script, NULL};
    CU_ASSERT_TRUE_FATAL(gv_process_start(process, "script", argv));
    return gv_process_wait(process);
}

static void install(void)
{
    struct gv_process process;
    CU_ASSERT_EQUAL_FATAL(
        run(&process, "DESTDIR=$root cmake --install \"$build/..\" --prefix /usr"), 0);
}

/* Does `text` have `word`, and no letter, digit or '-' directly behind it? */
static bool has_word(const char *text, const char *word)
{
    size_t len = strlen(word);
    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        if (strchr("abcdefghijklmnopqrstuvwxyz0123456789-_", at[len]) == NULL || at[len] == '\0') {
            return true;
        }
    }
    return false;
}

static char *output_of(const char *script)
{
    struct gv_process process;
    CU_ASSERT_EQUAL(run(&process, script), 0);
    FILE *file = fopen(process.log, "re");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    size_t room = 1 << 20;
    char *text = calloc(1, room);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    GV_ASSERT_THAT(fread(text, 1, room - 1, file), >, 0);
    (void)fclose(file);
    return text;
}

static void every_option_is_in_manual_completions_and_configuration(void)
{
    static const struct {
        const char *script;
        const char *before; /* the name of an option */
        bool is_key;        /* its name in files, with _ */
    } places[] = {
        {"zcat $root/usr/share/man/man8/grapevine.8.gz | sed 's/\\\\-/-/g'", "\n.B --", false},
        {"cat $root/usr/share/bash-completion/completions/grapevine", " --", false},
        {"cat $root/usr/share/zsh/vendor-completions/_grapevine", "'*--", false},
        {"cat $root/usr/share/fish/vendor_completions.d/grapevine.fish", " -l ", false},
        {"sed 's/^#//' $root/etc/grapevine/grapevine.yaml", "\n", true},
    };
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    install();
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        char *text = output_of(places[i].script);
        for (size_t j = 0; j < count; j++) {
            char key[GV_OPTION_NAME_BYTES];
            char word[GV_OPTION_NAME_BYTES + 8];
            gv_option_key(&table[j], key);
            (void)snprintf(word, sizeof word, "%s%s", places[i].before,
                           places[i].is_key ? key : table[j].name);
            if (!has_word(text, word)) {
                printf("%s: no option %s\n", places[i].script, table[j].name);
                CU_FAIL("an option is missing");
            }
        }
        free(text);
    }
}

/* Uncomment each line whose value is a default, not a word in capitals or an example. */
static void configuration_file_shows_the_defaults(void)
{
    struct gv_process process;
    install();
    CU_ASSERT_EQUAL(
        run(&process,
            "cd $root; values='^#([a-z_]+: [^ ]+)$'\n"
            "sed -nE \"s/$values/\\1/p\" etc/grapevine/grapevine.yaml |\n"
            "    grep -vE ': (\\[.*|[A-Z]+)$' >defaults.yaml\n"
            "[ $(wc -l <defaults.yaml) -gt 60 ]\n"
            "usr/bin/grapevine --config defaults.yaml --print-config | sed 's/ # .*//' >given\n"
            "usr/bin/grapevine --print-config | sed 's/ # .*//' >default\n"
            "diff default given"),
        0);
    CU_ASSERT_EQUAL(run(&process, "cd $root; usr/bin/grapevine --config "
                                  "etc/grapevine/grapevine.yaml --config-test"),
                    0);
}

static void another_installation_keeps_the_configuration(void)
{
    struct gv_process process;
    install();
    CU_ASSERT_EQUAL(run(&process, "echo 'port: 1' >$root/etc/grapevine/grapevine.yaml"), 0);
    install();
    CU_ASSERT_EQUAL(run(&process, "grep -x 'port: 1' $root/etc/grapevine/grapevine.yaml\n"
                                  "rm $root/etc/grapevine/grapevine.yaml"),
                    0);
}

static void bash_completes_flags_values_and_commands(void)
{
    struct gv_process process;
    install();
    CU_ASSERT_EQUAL(run(&process, "compopt() { :; } # bash has it only inside a completion\n"
                                  "for program in grapevine vinectl; do\n"
                                  "    . $root/usr/share/bash-completion/completions/$program\n"
                                  "done\n"
                                  "try() { # WANTED WORD...\n"
                                  "    local wanted=$1; shift\n"
                                  "    COMP_WORDS=(\"$@\") COMP_CWORD=$(($# - 1))\n"
                                  "    _$1\n"
                                  "    echo \"$*: ${COMPREPLY[*]}\"\n"
                                  "    [ \"${COMPREPLY[*]}\" = \"$wanted\" ]\n"
                                  "}\n"
                                  "try '--mesh-keyring' grapevine --mesh-k\n"
                                  "try 'round_robin' grapevine --policy rou\n"
                                  "try 'round_robin' grapevine --decode-policy rou\n"
                                  "try 'debug' grapevine --port 1 --log-level d\n"
                                  "cd $root; try 'usr' grapevine --config u\n"
                                  "try 'usr' grapevine --discovery-file u\n"
                                  "try 'workers' vinectl --endpoint http://x wor\n"
                                  "try 'install' vinectl keys i\n"
                                  "try 'add drain undrain remove wait' vinectl workers ''\n"
                                  "try 'usr' vinectl keys generate u\n"
                                  "try 'reload' vinectl rel\n"
                                  "try 'cache config' vinectl c\n"
                                  "try 'top' vinectl to\n"
                                  "try '--watch' vinectl workers --wa\n"
                                  "try '' vinectl workers drain URL --wa\n"
                                  "try '--no-wait' vinectl workers drain URL --no\n"
                                  "try '' vinectl models alias a b --te\n"
                                  "try '--tenant' vinectl explain --te\n"
                                  "try '--gone' vinectl nodes forget --g\n"
                                  "try '' vinectl nodes --g\n"
                                  "try 'never' vinectl --color n\n"
                                  "try 'wide' vinectl nodes -o w\n"
                                  "try 'usr' vinectl explain u\n"),
                    0);
}

static void the_manual_is_installed_with_its_pictures(void)
{
    struct gv_process process;
    install();
    CU_ASSERT_EQUAL(run(&process, "for name in README.md CHANGELOG.md SECURITY.md docs; do\n"
                                  "    diff -r $source/$name $root/usr/share/doc/grapevine/$name\n"
                                  "done"),
                    0);
}

/* CMakeLists.txt defines it; tools/package compares the tag. */
static void program_and_changelog_have_one_version(void)
{
    struct gv_process process;
    install();
    CU_ASSERT_EQUAL(run(&process,
                        "cd /; version=$($root/usr/bin/grapevine --version)\n"
                        "[ \"$version\" = 'grapevine " GV_VERSION "' ]\n"
                        "[ \"$($root/usr/bin/vinectl --version)\" = 'vinectl " GV_VERSION "' ]\n"
                        "grep -m1 '^## [0-9]' $source/CHANGELOG.md | grep -x '## " GV_VERSION "'"),
                    0);
}

GV_SUITE("integration/install", GV_CASE(every_option_is_in_manual_completions_and_configuration),
         GV_CASE(configuration_file_shows_the_defaults),
         GV_CASE(another_installation_keeps_the_configuration),
         GV_CASE(bash_completes_flags_values_and_commands),
         GV_CASE(the_manual_is_installed_with_its_pictures),
         GV_CASE(program_and_changelog_have_one_version))
