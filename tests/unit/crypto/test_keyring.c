/* The key ring: file format and mode, limits, derived keys, and rotation. */
#include "grapevine/crypto/keyring.h"
#include "support/keys.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define ID     "9ea90a6f9b50c44e"
#define SECRET "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="

static enum gv_err parse(const char *text, struct gv_keyring_fault *fault)
{
    struct gv_keyring *ring = NULL;
    enum gv_err err = gv_keyring_parse(gv_slice_text(text), &ring, fault);
    CU_ASSERT_EQUAL(ring != NULL, err == GV_OK);
    CU_ASSERT_EQUAL(strlen(fault->text) > 0, err != GV_OK);
    gv_keyring_free(ring);
    return err;
}

static void a_key_file_may_have_comments_and_whitespace(void)
{
    struct gv_keyring_fault fault;
    CU_ASSERT_EQUAL(parse("key " ID " " SECRET " active\n", &fault), GV_OK);
    CU_ASSERT_EQUAL(parse("# c\r\n\n  key\t" ID "  " SECRET " active # c\r\n", &fault), GV_OK);
    CU_ASSERT_EQUAL(parse("key " ID " " SECRET " active", &fault), GV_OK);
}

static void a_dash_stands_for_the_id_of_a_key(void)
{
    struct gv_keyring_fault fault;
    struct gv_keyring *ring = nullptr;
    char id[GV_KEY_ID_TEXT_BYTES];
    CU_ASSERT_EQUAL_FATAL(gv_keyring_parse(gv_slice_text("key - " SECRET " active"), &ring, &fault),
                          GV_OK);
    CU_ASSERT_STRING_EQUAL(gv_key_id_format(gv_keyring_active(ring), id), ID);
    gv_keyring_free(ring);
    CU_ASSERT_EQUAL(parse("key -- " SECRET " active\n", &fault), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("key - AAAA active\n", &fault), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("key - " SECRET " active\nkey " ID " " SECRET "\n", &fault), GV_EEXISTS);
}

static void errors_in_a_key_file_have_their_line_number(void)
{
    static const struct {
        const char *text;
        enum gv_err err;
        unsigned line;
    } cases[] = {{"", GV_EINVAL, 0},
                 {"# nothing\n", GV_EINVAL, 0},
                 {"key " ID " " SECRET "\n", GV_EINVAL, 0},
                 {"\nkeys " ID " " SECRET " active\n", GV_EINVAL, 2},
                 {"key\n", GV_EINVAL, 1},
                 {"key 9ea90a6f9b50c44 " SECRET " active\n", GV_EINVAL, 1},
                 {"key 9ea90a6f9b50c44g " SECRET " active\n", GV_EINVAL, 1},
                 {"key 9ea90a6f9b50c44f " SECRET " active\n", GV_EINVAL, 1},
                 {"key " ID " AAAA active\n", GV_EINVAL, 1},
                 {"key " ID " " SECRET "AAAA active\n", GV_EINVAL, 1},
                 {"key " ID " !!!! active\n", GV_EINVAL, 1},
                 {"key " ID " " SECRET " passive\n", GV_EINVAL, 1},
                 {"key " ID " " SECRET " active now\n", GV_EINVAL, 1},
                 {"key " ID " " SECRET " active\n\nkey " ID " " SECRET "\n", GV_EEXISTS, 3}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_keyring_fault fault;
        CU_ASSERT_EQUAL(parse(cases[i].text, &fault), cases[i].err);
        CU_ASSERT_EQUAL(fault.line, cases[i].line);
    }
}

static void a_truncated_key_file_is_an_error(void)
{
    static const char text[] = "key " ID " " SECRET " active";
    for (size_t len = 0; len < sizeof text - 1; len++) {
        struct gv_keyring *ring = NULL;
        struct gv_keyring_fault fault;
        CU_ASSERT_EQUAL(gv_keyring_parse(gv_slice_of(text, len), &ring, &fault), GV_EINVAL);
        CU_ASSERT_PTR_NULL(ring);
    }
}

static void a_ring_holds_at_most_16_keys(void)
{
    struct gv_key_id id;
    struct gv_keyring *ring = gv_keyring_new();
    for (size_t i = 0; i < GV_KEYRING_KEYS_MAX; i++) {
        CU_ASSERT_EQUAL(gv_keyring_generate(ring, &id), GV_OK);
        CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_id(ring, i), id));
    }
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &id), GV_EFULL);
    CU_ASSERT_EQUAL(gv_keyring_count(ring), GV_KEYRING_KEYS_MAX);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(ring), gv_keyring_id(ring, 0)));
    gv_keyring_free(ring);
}

static void the_active_key_cannot_be_removed(void)
{
    struct gv_key_id ids[3];
    struct gv_key_id none = {{0}};
    struct gv_keyring *ring = gv_keyring_new();
    for (size_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_keyring_generate(ring, &ids[i]), GV_OK);
    }
    CU_ASSERT_EQUAL(gv_keyring_use(ring, none), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, ids[1]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, ids[1]), GV_EREFUSED);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, ids[0]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, ids[0]), GV_ENOTFOUND);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(ring), ids[1]));
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, ids[2]), GV_OK);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(ring), ids[1]));
    CU_ASSERT_FALSE(gv_keyring_has(ring, ids[2]));
    CU_ASSERT_EQUAL(gv_keyring_count(ring), 1);
    gv_keyring_free(ring);
}

static void null_is_a_ring_without_keys(void)
{
    CU_ASSERT_EQUAL(gv_keyring_count(NULL), 0);
    CU_ASSERT_TRUE(gv_key_id_is_none(gv_keyring_active(NULL)));
    CU_ASSERT_FALSE(gv_keyring_has(NULL, (struct gv_key_id){{1}}));
    gv_keyring_free(NULL);
}

static void key_ids_are_formatted_and_parsed(void)
{
    char text[GV_KEY_ID_TEXT_BYTES];
    struct gv_key_id id;
    CU_ASSERT_EQUAL(gv_key_id_parse(gv_slice_text(ID), &id), GV_OK);
    CU_ASSERT_STRING_EQUAL(gv_key_id_format(id, text), ID);
    CU_ASSERT_STRING_EQUAL(gv_key_id_format((struct gv_key_id){{0}}, text), "none");
    CU_ASSERT_EQUAL(gv_key_id_parse(gv_slice_text(ID "0"), &id), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_key_id_parse(gv_slice_text(""), &id), GV_EINVAL);
}

static void derived_keys_differ_by_key_purpose_and_context(void)
{
    uint8_t keys[5][GV_KEY_BYTES];
    struct gv_key_id first;
    struct gv_key_id second;
    struct gv_slice none = gv_slice_text("");
    struct gv_keyring *ring = gv_keyring_new();
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &first), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, first, GV_KEY_FINGERPRINT, none, keys[0]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, first, GV_KEY_SESSION, none, keys[1]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, first, GV_KEY_PACKET, none, keys[2]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, first, GV_KEY_PACKET, gv_slice_text("7"), keys[3]),
                    GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, second, GV_KEY_FINGERPRINT, none, keys[4]), GV_OK);
    for (size_t i = 0; i < 5; i++) {
        for (size_t j = 0; j < i; j++) {
            CU_ASSERT_NOT_EQUAL(memcmp(keys[i], keys[j], GV_KEY_BYTES), 0);
        }
    }
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, first, GV_KEY_FINGERPRINT, none, keys[1]), GV_OK);
    CU_ASSERT_EQUAL(memcmp(keys[0], keys[1], GV_KEY_BYTES), 0);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, (struct gv_key_id){{9}}, GV_KEY_SESSION, none, keys[1]),
                    GV_ENOTFOUND);
    gv_keyring_free(ring);
}

/* The first eight bytes of each key were computed with the BLAKE2b of Python's hashlib. */
static void derived_keys_are_equal_on_every_processor(void)
{
    static const uint64_t golden[] = {[GV_KEY_FINGERPRINT] = UINT64_C(0xfd7ccd27cc69ec5e),
                                      [GV_KEY_TRANSFER] = UINT64_C(0x5eb38aecffa2bb2b),
                                      [GV_KEY_SESSION] = UINT64_C(0xabf562be1d8fb74b),
                                      [GV_KEY_PACKET] = UINT64_C(0x2b034603f16aea82),
                                      [GV_KEY_DIGEST] = UINT64_C(0x1c567f96d7c21b94)};
    struct gv_keyring *ring;
    struct gv_keyring_fault fault;
    uint8_t key[GV_KEY_BYTES];
    CU_ASSERT_EQUAL_FATAL(
        gv_keyring_parse(gv_slice_text("key " ID " " SECRET " active"), &ring, &fault), GV_OK);
    for (enum gv_key_purpose purpose = 0; purpose <= GV_KEY_DIGEST; purpose++) {
        CU_ASSERT_EQUAL(gv_keyring_derive(ring, gv_keyring_active(ring), purpose,
                                          gv_slice_text("\xC3\xA9"), key),
                        GV_OK);
        CU_ASSERT_EQUAL(memcmp(key, &golden[purpose], sizeof golden[0]), 0);
    }
    gv_keyring_free(ring);
}

static void a_ring_is_saved_with_mode_0600_and_loaded_again(void)
{
    char folder[] = "/tmp/keyring-XXXXXX";
    char path[64];
    struct gv_key_id ids[2];
    struct stat about;
    struct gv_keyring_fault fault;
    struct gv_keyring *ring = gv_keyring_new();
    struct gv_keyring *again = NULL;
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(folder));
    (void)snprintf(path, sizeof path, "%s/ring", folder);
    CU_ASSERT_EQUAL(gv_keyring_load(path, &again, &fault), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &ids[0]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &ids[1]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, ids[1]), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_save(ring, path), GV_OK);
    CU_ASSERT_EQUAL(stat(path, &about), 0);
    CU_ASSERT_EQUAL(about.st_mode & 0777, 0600);
    CU_ASSERT_EQUAL(gv_keyring_load(path, &again, &fault), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_count(again), 2);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(again), ids[1]));
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_id(again, 0), ids[0]));
    gv_keyring_free(again);
    gv_keyring_free(ring);
    (void)unlink(path);
    CU_ASSERT_EQUAL(rmdir(folder), 0); /* no temporary file is left */
}

/* Windows PowerShell writes UTF-16 with ">", and editors add a byte-order mark. */
static void a_key_file_saved_on_windows_is_read(void)
{
    static const char text[] = "# ours\r\nkey " ID " " SECRET " active\r\n";
    char marked[sizeof text + 3] = "\xef\xbb\xbf";
    char wide[2 * sizeof text] = "\xff\xfe";
    memcpy(marked + 3, text, sizeof text);
    for (size_t i = 0; i < sizeof text - 1; i++) {
        wide[2 + 2 * i] = text[i];
    }
    const struct gv_slice files[] = {gv_slice_of(marked, sizeof text + 2),
                                     gv_slice_of(wide, 2 * sizeof text)};
    for (size_t i = 0; i < 2; i++) {
        char path[] = "/tmp/keyring-XXXXXX";
        struct gv_keyring_fault fault;
        struct gv_keyring *ring = NULL;
        int fd = mkstemp(path);
        CU_ASSERT_EQUAL_FATAL(write(fd, files[i].data, files[i].len), (ssize_t)files[i].len);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_OK);
        gv_keyring_free(ring);
        CU_ASSERT_EQUAL(close(fd), 0);
        CU_ASSERT_EQUAL(unlink(path), 0);
    }
}

/* As a Secret in a pod with an fsGroup: of root, mode 0440. Needs root, who can give files away. */
static void a_key_file_of_another_owner_may_be_readable_by_its_group(void)
{
    char path[] = "/tmp/keyring-XXXXXX";
    static const char text[] = "key " ID " " SECRET " active\n";
    struct gv_keyring_fault fault;
    struct gv_keyring *ring = NULL;
    int fd = mkstemp(path);
    CU_ASSERT_EQUAL(write(fd, text, sizeof text - 1), (ssize_t)sizeof text - 1);
    if (fchown(fd, geteuid() + 1, (gid_t)-1) == 0) {
        CU_ASSERT_EQUAL(fchmod(fd, 0440), 0);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_OK);
        gv_keyring_free(ring);
        CU_ASSERT_EQUAL(fchmod(fd, 0460), 0);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_EREFUSED);
        CU_ASSERT_EQUAL(fchmod(fd, 0444), 0);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_EREFUSED);
    } else {
        printf("not root: skipped ");
    }
    CU_ASSERT_EQUAL(close(fd), 0);
    CU_ASSERT_EQUAL(unlink(path), 0);
}

static void a_key_file_accessible_to_others_is_rejected(void)
{
    static const mode_t wrong[] = {0640, 0604, 0620, 0602, 0610, 0601, 0644};
    static const mode_t right[] = {0600, 0400};
    char path[] = "/tmp/keyring-XXXXXX";
    static const char text[] = "key " ID " " SECRET " active\n";
    struct gv_keyring_fault fault;
    struct gv_keyring *ring = NULL;
    int fd = mkstemp(path);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    CU_ASSERT_EQUAL(write(fd, text, sizeof text - 1), (ssize_t)sizeof text - 1);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        CU_ASSERT_EQUAL(fchmod(fd, wrong[i]), 0);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_EREFUSED);
        GV_ASSERT_CONTAINS(fault.text, "chmod 600");
    }
    for (size_t i = 0; i < sizeof right / sizeof right[0]; i++) {
        CU_ASSERT_EQUAL(fchmod(fd, right[i]), 0);
        CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_OK);
        gv_keyring_free(ring);
    }
    CU_ASSERT_EQUAL(gv_keyring_load("/tmp", &ring, &fault), GV_EIO);
    CU_ASSERT_EQUAL(ftruncate(fd, GV_KEYRING_FILE_BYTES + 1), 0);
    CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_ETOOBIG);
    CU_ASSERT_EQUAL(ftruncate(fd, GV_KEYRING_FILE_BYTES), 0);
    CU_ASSERT_EQUAL(gv_keyring_load(path, &ring, &fault), GV_EINVAL);
    (void)close(fd);
    (void)unlink(path);
}

static void a_failed_save_leaks_nothing(void)
{
    struct gv_key_id id;
    struct gv_keyring *ring = gv_keyring_new();
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &id), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_save(ring, "/nowhere/at/all"), GV_EIO);
    size_t before = gv_mem_used(GV_MEM_GENERAL);
    uint64_t nth = 1;
    for (;; nth++) {
        gv_mem_fail_nth(nth);
        enum gv_err err = gv_keyring_save(ring, "/nowhere/at/all");
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
        if (err == GV_EIO) {
            break;
        }
        CU_ASSERT_EQUAL(err, GV_ENOMEM);
    }
    GV_ASSERT_THAT(nth, >, 2);
    gv_keyring_free(ring);
}

/* ---- rotation ---- */

static void the_fingerprint_seed_survives_removal_of_the_first_key(void)
{
    struct gv_key_id first;
    struct gv_key_id second;
    uint8_t before[GV_KEY_BYTES];
    uint8_t after[GV_KEY_BYTES];
    struct gv_keyring *ring = gv_test_ring(&first);
    struct gv_keyring *read = NULL;
    struct gv_keyring_fault fault;
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GENERAL, GV_KEYRING_FILE_BYTES);
    CU_ASSERT_EQUAL(gv_keyring_fingerprint(ring, before), GV_OK);
    struct gv_key_id fingerprint = gv_keyring_fingerprint_id(ring);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, first), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_format(ring, &text), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_parse(gv_buf_slice(&text), &read, &fault), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_fingerprint(read, after), GV_OK);
    CU_ASSERT_EQUAL(memcmp(before, after, sizeof before), 0);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_fingerprint_id(read), fingerprint));
    CU_ASSERT_EQUAL(gv_keyring_count(read), 1);
    gv_keyring_wipe(&text);
    gv_keyring_free(read);
    gv_keyring_free(ring);
}

static void an_invalid_fingerprint_line_is_an_error(void)
{
    static const char key[] = "key 9ea90a6f9b50c44e AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= "
                              "active\n";
    static const char *const wrong[] = {"fingerprint\n", "fingerprint AAEC\n",
                                        ("fingerprint AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= "
                                         "more\n")};
    static const char line[] = "fingerprint AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n";
    char text[512];
    for (size_t i = 0; i < 5; i++) {
        struct gv_keyring *ring = NULL;
        struct gv_keyring_fault fault;
        bool is_good = i == 4;
        (void)snprintf(text, sizeof text, "%s%s%s", key, i < 3 ? wrong[i] : line,
                       i == 3 ? line : "");
        CU_ASSERT_EQUAL(gv_keyring_parse(gv_slice_text(text), &ring, &fault),
                        is_good ? GV_OK : GV_EINVAL);
        CU_ASSERT_EQUAL(fault.line, is_good ? 0 : i == 3 ? 3 : 2);
        gv_keyring_free(ring);
    }
}

static void an_encrypted_key_needs_the_encrypting_key(void)
{
    struct gv_key_id old_id;
    struct gv_key_id new_id;
    struct gv_key_id other_id;
    struct gv_key_id id;
    struct gv_keyring *present = gv_test_ring(&old_id);
    struct gv_keyring *fresh = gv_test_ring(&new_id);
    struct gv_keyring *other = gv_test_ring(&other_id);
    char sealed[GV_KEY_SEALED_TEXT];
    CU_ASSERT_EQUAL(gv_keyring_seal_key(fresh, old_id, present, sealed), GV_ENOTFOUND);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, new_id, present, sealed), GV_OK);
    CU_ASSERT_EQUAL(strlen(sealed), GV_KEY_SEALED_TEXT - 1);
    CU_ASSERT_EQUAL(gv_keyring_open_key(other, gv_slice_text(sealed), &id), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(gv_keyring_open_key(present, gv_slice_of(sealed, 175), &id), GV_EINVAL);
    for (size_t i = 16; i < GV_KEY_SEALED_TEXT - 1;
         i += 5) { /* behind the id of the encrypting key */
        char damaged[GV_KEY_SEALED_TEXT];
        memcpy(damaged, sealed, sizeof damaged);
        damaged[i] = damaged[i] == '0' ? '1' : '0';
        CU_ASSERT_EQUAL(gv_keyring_open_key(present, gv_slice_text(damaged), &id), GV_EAUTH);
    }
    CU_ASSERT_EQUAL(gv_keyring_count(present), 1);
    CU_ASSERT_EQUAL(gv_keyring_open_key(present, gv_slice_text(sealed), &id), GV_OK);
    CU_ASSERT_TRUE(gv_key_id_equal(id, new_id) && gv_keyring_has(present, new_id));
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(present), old_id));
    CU_ASSERT_EQUAL(gv_keyring_open_key(present, gv_slice_text(sealed), &id), GV_EEXISTS);
    gv_keyring_free(present);
    gv_keyring_free(fresh);
    gv_keyring_free(other);
}

static void a_retyped_or_pasted_ring_is_read_or_its_flaw_is_named(void)
{
    static const char *const cases[][2] = {
        {"", "holds no key"},
        {"\"key " ID " " SECRET " active\"\n", "a quote or a backslash"},
        {"key " ID " " SECRET " active\\n", "a quote or a backslash"},
        {"key " ID " " SECRET "\xc2\xa0"
         "active\n",
         "not plain ASCII"},
        {"\x1b[32mkey " ID " " SECRET " active\n", "not plain ASCII"}};
    struct gv_keyring_fault fault;
    CU_ASSERT_EQUAL(parse("Key " ID " " SECRET " ACTIVE # José's\n", &fault), GV_OK);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(parse(cases[i][0], &fault), GV_EINVAL);
        GV_ASSERT_CONTAINS(fault.text, cases[i][1]);
    }
}

GV_SUITE("crypto/keyring", GV_CASE(a_key_file_may_have_comments_and_whitespace),
         GV_CASE(a_dash_stands_for_the_id_of_a_key),
         GV_CASE(errors_in_a_key_file_have_their_line_number),
         GV_CASE(a_truncated_key_file_is_an_error), GV_CASE(a_ring_holds_at_most_16_keys),
         GV_CASE(the_active_key_cannot_be_removed), GV_CASE(null_is_a_ring_without_keys),
         GV_CASE(key_ids_are_formatted_and_parsed),
         GV_CASE(derived_keys_differ_by_key_purpose_and_context),
         GV_CASE(derived_keys_are_equal_on_every_processor),
         GV_CASE(a_ring_is_saved_with_mode_0600_and_loaded_again),
         GV_CASE(a_key_file_saved_on_windows_is_read),
         GV_CASE(a_key_file_of_another_owner_may_be_readable_by_its_group),
         GV_CASE(a_key_file_accessible_to_others_is_rejected), GV_CASE(a_failed_save_leaks_nothing),
         GV_CASE(the_fingerprint_seed_survives_removal_of_the_first_key),
         GV_CASE(an_invalid_fingerprint_line_is_an_error),
         GV_CASE(an_encrypted_key_needs_the_encrypting_key),
         GV_CASE(a_retyped_or_pasted_ring_is_read_or_its_flaw_is_named))
