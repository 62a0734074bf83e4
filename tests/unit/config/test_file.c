/*
 * The configuration file: errors, limits and lists.
 */
#include "run.h"

#include <sys/stat.h>

static void refuses_file(const char *file, const char *text)
{
    struct run run;
    load(&run, FLAGS("--config", write_file(file)), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_BAD);
    CU_ASSERT(has_message(&run, text));
    CU_ASSERT(has_message(&run, path));
    done(&run);
    (void)unlink(path);
}

static void errors_in_a_file_have_their_position(void)
{
    refuses_file("port: 1\nprot: 2\n", ":2:1: unknown key 'prot'; did you mean port?");
    refuses_file("port: 1\nhost: a\nport: 2\n", ":3:1: key 'port' is here twice");
    refuses_file("mesh-port: 1\nmesh_port: 2\n", ":2:1: key 'mesh_port' is here twice");
    refuses_file("port: 70000\n", ":1:7: port: 70000 is out of range; allowed is 0..65535");
    refuses_file("a: &x 1\n", "anchors");
    refuses_file("port: *x\n", "");
    refuses_file("port: !!int 5\n", "tags (!name) are not allowed");
    refuses_file("log_json: maybe\n", ":1:11: log_json: 'maybe' is not true or false");
    refuses_file("port:\n", ":1:6: port: has no value");
    refuses_file("port: 1\n\thost: a\n", "; the line has a tab, and YAML requires spaces");
    refuses_file("port:\xc2\xa0"
                 "1\n",
                 "are wanted; the line has a no-break space");
    refuses_file("```yaml\nport: 1\n```\n", ":1:1: found character that cannot start any token; "
                                            "remove the lines with ```");
    refuses_file("port: 1\nhost: a\x1a", ":2:8: a control character, which YAML forbids");
    refuses_file("port: [1]\n", ":1:7: one value is expected here, not a list");
    refuses_file("port: {a: 1}\n", ":1:7: a plain value is expected here, not a mapping");
    refuses_file("seeds: [[a]]\n", ":1:9: a list of plain values is expected here");
    refuses_file("- port\n", ":1:1: lines of 'key: value' are wanted");
    refuses_file("port: 1\n---\nport: 2\n", "more than one document");
    refuses_file("port: \"1\n", ":");
    refuses_file("? [a]\n: 1\n", ":1:3: a key is expected here");
    refuses(FLAGS("--config", "/nowhere/x.yaml"), "/nowhere/x.yaml: cannot be read");
    refuses(FLAGS("--config", ""), "--config: needs a path");
}

/* As left by an empty template variable. The error has the position and a solution. */
static void an_empty_key_in_a_file_is_an_error(void)
{
    refuses_file("port: 1\napi_key:\n", ":2:9: api_key: has no value, and would protect nothing; "
                                        "give one, or leave api-key out");
    refuses_file("api_key: \"\"\n", ":1:10: api_key: has no value");
    refuses_file("api_key: NULL\n", ":1:10: api_key: has no value");
    refuses_file("tenant_api_keys: []\n", ":1:18: tenant_api_keys: has no value");
    refuses_file("control_plane_api_keys: []\n", ":1:25: control_plane_api_keys: has no value");
    refuses_file("api_key: []\n", ":1:10: api_key: has no value");
    refuses_file("api_key:\n  -\n", ":2:4: api_key: has no value");
    refuses_file("api_key: [\" \", a]\n", ":1:11: api_key: has no value");
    refuses_file("api_key_file: ~\n", ":1:15: api_key_file: has no value");
    refuses_file("tenant_api_keys:\n", "tenant_api_keys: has no value");
    refuses_file("tenant_api_keys_file: ''\n", "tenant_api_keys_file: has no value");
    refuses_file("control_plane_api_keys: null\n", "control_plane_api_keys: has no value");
    refuses_file("worker_api_key: ''\n", "worker_api_key: has no value");
    refuses_file("tls_client_ca_path:\n", "tls_client_ca_path: has no value");
    refuses_file("admin_tls_client_ca_path: ''\n", "admin_tls_client_ca_path: has no value");
    struct run run; /* as written by --print-config, so it must load */
    load(&run,
         FLAGS("--config", write_file("tls_client_ca_path: []\ntls_cert_path: a\ntls_key_path: b\n"
                                      "seeds:\n")),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, "tls-client-ca-path is an empty list, so clients need no"));
    done(&run);
    (void)unlink(path);
}

/* Every option that restricts access, in every form in which a template leaves it empty. */
static void no_option_that_protects_may_be_empty(void)
{
    static const char *const forms[] = {"",      " ''", " \"\"", " ~",    " null",
                                        " NULL", " []", "\n  -", " ['']", " [' ', '\t']"};
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    size_t tested = 0;
    for (size_t i = 0; i < count; i++) {
        char key[GV_OPTION_NAME_BYTES];
        gv_option_key(&table[i], key);
        for (size_t form = 0; gv_option_needs_value(&table[i]) && form < 10; form++) {
            bool is_printed = table[i].is_guard && strcmp(forms[form], " []") == 0;
            char text[120];
            (void)snprintf(text, sizeof text, "%s:%s\n", key, forms[form]);
            if (!is_printed) { /* --print-config writes [] for authorities */
                refuses_file(text, ":");
                tested += 1;
            }
        }
    }
    GV_ASSERT_THAT(tested, >=, 98);
}

static void a_file_over_its_size_limit_is_an_error(void)
{
    char *large = malloc(GV_CONFIG_FILE_BYTES_MAX + 2);
    memset(large, '\n', GV_CONFIG_FILE_BYTES_MAX + 1);
    large[GV_CONFIG_FILE_BYTES_MAX + 1] = '\0';
    refuses_file(large, "larger than 32 MiB");
    large[GV_CONFIG_FILE_BYTES_MAX] = '\0'; /* the very limit: an empty file */
    struct run run;
    load(&run, FLAGS("--config", write_file(large)), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
    (void)unlink(path);
    free(large);
    char deep[200] = "unknown: ";
    memset(deep + strlen(deep), '[', 100);
    refuses_file(deep, "unknown key 'unknown'");
}

/* Opening a FIFO without a writer must not block. */
static void a_fifo_or_directory_is_rejected_immediately(void)
{
    static const char *const flags[] = {"--config", "--api-key-file"};
    static const char *const fifo = "fifo_of_test_file";
    (void)unlink(fifo);
    CU_ASSERT_EQUAL_FATAL(mkfifo(fifo, 0600), 0);
    for (size_t i = 0; i < 2; i++) {
        refuses(FLAGS(flags[i], "/"), "it is a directory");
        refuses(FLAGS(flags[i], fifo), "it is not a regular file");
    }
    (void)unlink(fifo);
    struct run run;
    load(&run, FLAGS("--config", "/dev/null"), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
}

static void a_file_can_have_lists_and_scalars(void)
{
    struct run run;
    load(&run,
         FLAGS("--config", write_file("# a comment\npd_disaggregation: true\nprefill:\n"
                                      "  - http://a:1 8998\n  - http://b:1\ndecode: http://c:1\n"
                                      "seeds: []\napi_key: [one, two]\nlog_level: warn\n")),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.prefill_count, 2);
    CU_ASSERT_EQUAL(run.config.prefills[0].bootstrap_port, 8998);
    CU_ASSERT_EQUAL(run.config.decode_urls.count, 1);
    CU_ASSERT_EQUAL(run.config.seeds.count, 0);
    CU_ASSERT_EQUAL(run.config.api_keys.count, 2);
    CU_ASSERT_EQUAL(run.config.log_level, GV_LOG_WARN);
    done(&run);
    (void)unlink(path);
    load(&run, FLAGS("--config", write_file("")), NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
    (void)unlink(path);
}

/* Write `len` bytes, load the file, and expect `port: 8080`, two keys and the model name. */
static void loads(const char *bytes, size_t len)
{
    struct run run;
    FILE *file = fopen(write_file(""), "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    CU_ASSERT_EQUAL(fwrite(bytes, 1, len, file), len);
    (void)fclose(file);
    load(&run, FLAGS("--config", path), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.port, 8080);
    CU_ASSERT_EQUAL(run.config.api_keys.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.model, "José");
    done(&run);
    (void)unlink(path);
}

static size_t as_utf16(const char *text, bool is_big, bool has_mark, char *to)
{
    size_t len = 0;
    for (const char *at = has_mark ? "\xff" : text; *at != '\0';
         at = *at == '\xff' ? text : at + 1) {
        unsigned unit = (unsigned char)*at;
        if (*at == '\xff') {
            unit = 0xfeff;
        } else if (*at == '\xc3') { /* two bytes: é */
            at += 1;
            unit = 0xc0u | ((unsigned char)*at & 0x3fu);
        }
        to[len++] = (char)(is_big ? unit >> 8 : unit & 0xff);
        to[len++] = (char)(is_big ? unit & 0xff : unit >> 8);
    }
    return len;
}

static void a_file_saved_on_windows_gives_the_same_configuration(void)
{
    static const char plain[] = "port: 8080\napi_key:\n  - one\n  - two\nmodel: José";
    static const char marked[] =
        "\xef\xbb\xbfport: 8080\napi_key:\n  - one\n  - two\nmodel: José\n";
    static const char crlf[] = "port: 8080\r\napi_key:\r\n  - one\r\n  - two\r\nmodel: José\r\n";
    char wide[256];
    loads(plain, strlen(plain));
    loads(marked, strlen(marked));
    loads(crlf, strlen(crlf));
    for (int form = 0; form < 4; form++) {
        loads(wide, as_utf16(crlf, form % 2 == 0, form / 2 == 0, wide));
    }
    refuses_file("port: 8080\nmodel: Jos\xe9\n",
                 ":2:11: the byte 0xe9 is not UTF-8; save the file as UTF-8");
}

static void a_file_in_utf32_is_refused_with_advice(void)
{
    static const char text[] = "\xff\xfe\0\0k\0\0\0";
    FILE *file = fopen(write_file(""), "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    CU_ASSERT_EQUAL(fwrite(text, 1, sizeof text - 1, file), sizeof text - 1);
    (void)fclose(file);
    refuses(FLAGS("--config", path), "it has a NUL byte; save it as UTF-8");
    refuses(FLAGS("--api-key-file", path), "it has a NUL byte; save it as UTF-8");
    (void)unlink(path);
}

GV_SUITE("config/file", GV_CASE(a_file_saved_on_windows_gives_the_same_configuration),
         GV_CASE(errors_in_a_file_have_their_position), GV_CASE(an_empty_key_in_a_file_is_an_error),
         GV_CASE(no_option_that_protects_may_be_empty),
         GV_CASE(a_file_over_its_size_limit_is_an_error),
         GV_CASE(a_fifo_or_directory_is_rejected_immediately),
         GV_CASE(a_file_can_have_lists_and_scalars),
         GV_CASE(a_file_in_utf32_is_refused_with_advice))
