/* test_file_path.c - "~/" and variables in the paths of options. */
#include "run.h"

#include <limits.h>

static void load_yaml(struct run *run, const char *yaml, const char *variable)
{
    load(run, FLAGS("--config", write_file(yaml)), FLAGS("HOME=/tmp", "EMPTY=", variable));
    (void)unlink(path);
    CU_ASSERT_EQUAL_FATAL(run->outcome, GV_CONFIG_RUN);
}

static void expect_path(const char *written, const char *meant, const char *warning)
{
    struct run run;
    char yaml[128];
    (void)snprintf(yaml, sizeof yaml, "state_dir: '%s'\n", written);
    load_yaml(&run, yaml, "POD_1=a $HOME");
    CU_ASSERT_STRING_EQUAL(run.config.state_dir, meant);
    if (warning != NULL) {
        CU_ASSERT(has_message(&run, warning));
    } else {
        GV_ASSERT_LACKS(text_of(&run.err), "literally");
    }
    done(&run);
}

static void the_home_folder_and_variables_are_expanded_once(void)
{
    expect_path("~/x", "/tmp/x", NULL);
    expect_path("~", "/tmp", NULL);
    expect_path("${HOME}/x", "/tmp/x", NULL);
    expect_path("$HOME/${POD_1}x", "/tmp/a $HOMEx", NULL);
    expect_path("/a/~/b$/c$", "/a/~/b$/c$", NULL);
}

static void a_path_that_cannot_be_expanded_stays_with_a_warning(void)
{
    static const char *const forms[] = {"~me/x", "${HOME", "${", "${}", "${HOME:-/a}/x"};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        expect_path(forms[i], forms[i], "only ~/, $NAME and ${NAME}");
    }
    expect_path("${UNSET}/x", "${UNSET}/x", "empty or not set");
    expect_path("$EMPTY/x", "$EMPTY/x", "empty or not set");
}

static void a_folder_with_the_literal_name_stays_in_use(void)
{
    char folder[] = "/tmp/grapevine-${POD_1}-XXXXXX";
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(folder));
    expect_path(folder, folder, "this very name exists");
    (void)rmdir(folder);
}

static void a_path_is_expanded_up_to_the_longest_that_the_system_takes(void)
{
    for (size_t len = PATH_MAX - 1; len <= PATH_MAX; len++) {
        struct run run;
        char variable[PATH_MAX + 3] = "A=";
        memset(variable + 2, '/', len);
        load_yaml(&run, "state_dir: $A\n", variable);
        if (len < PATH_MAX) {
            CU_ASSERT_EQUAL(strlen(run.config.state_dir), len);
        } else {
            CU_ASSERT(has_message(&run, "too long"));
        }
        done(&run);
    }
}

static void lists_and_key_files_are_expanded_and_other_values_are_not(void)
{
    struct run run;
    char key_file[sizeof path];
    char variable[sizeof path + 4];
    memcpy(key_file, write_file("sesame\n"), sizeof key_file);
    (void)snprintf(variable, sizeof variable, "KEY=%s", key_file + strlen("/tmp/"));
    load_yaml(&run,
              "worker_api_key_file: ~/$KEY\n"
              "ca_cert_path: [~/a, $HOME/b]\n"
              "provider_ca_cert_path: ~/a, ~/b\n"
              "provider: [p=https://127.0.0.1:1]\n"
              "provider_model: [cloud=p:$HOME]\n"
              "provider_api_key_file: [p=~/$KEY]\n",
              variable);
    CU_ASSERT_STRING_EQUAL(run.config.worker_api_key, "sesame");
    CU_ASSERT_STRING_EQUAL(run.config.ca_cert_paths.items[1], "/tmp/b");
    CU_ASSERT_STRING_EQUAL(run.config.provider_ca_paths.items[1], "/tmp/b");
    CU_ASSERT_STRING_EQUAL(run.config.provider_key_files.items[0] + 2, key_file);
    CU_ASSERT_STRING_EQUAL(run.config.provider_models.items[0], "cloud=p:$HOME");
    done(&run);
    (void)unlink(key_file);
}

static void every_option_that_is_named_like_a_file_is_expanded(void)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        const char *end = strrchr(table[i].name, '-');
        if (end != NULL &&
            (strcmp(end, "-path") == 0 || strcmp(end, "-file") == 0 || strcmp(end, "-dir") == 0)) {
            if (!table[i].has_paths) {
                CU_ASSERT_EQUAL(table[i].type, GV_OPTION_KEY_FILE);
            }
        }
    }
}

GV_SUITE("config/file_path", GV_CASE(the_home_folder_and_variables_are_expanded_once),
         GV_CASE(a_path_that_cannot_be_expanded_stays_with_a_warning),
         GV_CASE(a_folder_with_the_literal_name_stays_in_use),
         GV_CASE(a_path_is_expanded_up_to_the_longest_that_the_system_takes),
         GV_CASE(lists_and_key_files_are_expanded_and_other_values_are_not),
         GV_CASE(every_option_that_is_named_like_a_file_is_expanded))
