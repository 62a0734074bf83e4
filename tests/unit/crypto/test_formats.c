/*
 * test_formats.c - what other versions and operators rely on: the layout of packets and of sealed
 * keys, and what is said of a key file that cannot be used.
 */
#include "crypto/crypto_internal.h"
#include "grapevine/crypto/packet.h"
#include "support/files.h"
#include "support/keys.h"
#include "support/process.h"

#include <stdio.h>
#include <sys/stat.h>

/* ---- packets and sealed keys ---- */

static void a_packet_has_the_layout_of_the_protocol(void)
{
    static const uint8_t boot_and_counter[] = {0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1};
    static const char names_and_boot[] = "\2id\4from\2to\0\0\0\0\0\0\0\11";
    struct gv_key_id id;
    struct gv_keyring *ring = gv_test_ring(&id);
    struct gv_packet_box box;
    struct gv_buf out;
    uint8_t key[GV_KEY_BYTES], data[GV_PACKET_HEAD_BYTES + sizeof names_and_boot - 1], plain[2];
    gv_buf_init(&out, GV_MEM_NET, 2 * (GV_PACKET_OVERHEAD + 2));
    CU_ASSERT_EQUAL(gv_packet_box_init(&box, ring, "id", "from", 7), GV_OK);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_packet_seal(&box, "to", 9, gv_slice_text("hi"), &out), GV_OK);
    }
    CU_ASSERT_NOT_EQUAL(gv_packet_seal(&box, "to", 9, gv_slice_text("hi"), &out), GV_OK);
    const uint8_t *packet = out.data, *next = packet + GV_PACKET_OVERHEAD + 2;
    CU_ASSERT_EQUAL(memcmp(packet, "\1\1", 2), 0);
    CU_ASSERT_EQUAL(memcmp(packet + 2, id.bytes, 8), 0);
    CU_ASSERT_EQUAL(memcmp(packet + 18, boot_and_counter, 16), 0);
    CU_ASSERT_EQUAL(gv_get_u64(next + 26), 2);
    CU_ASSERT_NOT_EQUAL(memcmp(packet + 42, next + 42, 8), 0); /* the end of the nonce is random */
    memcpy(data, packet, GV_PACKET_HEAD_BYTES);
    memcpy(data + GV_PACKET_HEAD_BYTES, names_and_boot, sizeof names_and_boot - 1);
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, id, GV_KEY_PACKET, gv_slice_of(packet + 18, 8), key),
                    GV_OK);
    CU_ASSERT_EQUAL(crypto_aead_xchacha20poly1305_ietf_decrypt(plain, NULL, NULL,
                                                               packet + GV_PACKET_HEAD_BYTES, 18,
                                                               data, sizeof data, packet + 26, key),
                    0);
    gv_buf_deinit(&out);
    gv_keyring_free(ring);
}

static void a_packet_without_room_for_its_content_can_be_opened_later(void)
{
    struct gv_packet_box box;
    struct gv_packet_window window = {.highest = 0};
    struct gv_buf packet, none, plain;
    gv_buf_init(&packet, GV_MEM_NET, GV_PACKET_MAX_BYTES);
    gv_buf_init(&none, GV_MEM_NET, 1);
    gv_buf_init(&plain, GV_MEM_NET, 2);
    CU_ASSERT_EQUAL(gv_packet_box_init(&box, NULL, "id", "a", 7), GV_OK);
    CU_ASSERT_EQUAL(gv_packet_seal(&box, "a", 7, gv_slice_text("hi"), &packet), GV_OK);
    CU_ASSERT_NOT_EQUAL(gv_packet_open(&box, "a", &window, gv_buf_slice(&packet), &none), GV_OK);
    CU_ASSERT_EQUAL(gv_packet_open(&box, "a", &window, gv_buf_slice(&packet), &plain), GV_OK);
    gv_buf_deinit(&packet);
    gv_buf_deinit(&none);
    gv_buf_deinit(&plain);
}

static void a_sealed_key_begins_with_both_ids_and_has_a_new_nonce_each_time(void)
{
    struct gv_key_id active, id;
    struct gv_keyring *under = gv_test_ring(&active), *from = gv_test_ring(&id);
    char sealed[2][GV_KEY_SEALED_TEXT], text[GV_KEY_ID_TEXT_BYTES];
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(from, id, under, sealed[i]), GV_OK);
    }
    CU_ASSERT_EQUAL(memcmp(sealed[0], gv_key_id_format(active, text), 16), 0);
    CU_ASSERT_EQUAL(memcmp(sealed[0] + 16, gv_key_id_format(id, text), 16), 0);
    CU_ASSERT_NOT_EQUAL(memcmp(sealed[0] + 64, sealed[1] + 64, 16), 0);
    gv_keyring_free(under);
    gv_keyring_free(from);
}

/* ---- key files ---- */

/* The line of a new key, without its mark and its newline. */
static const char *new_key_line(void)
{
    static char line[80];
    struct gv_keyring *ring = gv_test_ring(NULL);
    struct gv_buf file;
    gv_buf_init(&file, GV_MEM_GENERAL, GV_KEYRING_FILE_BYTES);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_format(ring, &file), GV_OK);
    size_t len = strlen("key  ") + 16 + 44;
    memcpy(line, file.data + file.len - strlen(" active\n") - len, len);
    gv_keyring_wipe(&file);
    gv_keyring_free(ring);
    return line;
}

static const char *fault_of(const char *path)
{
    struct gv_keyring *ring = NULL;
    struct gv_keyring_fault fault;
    enum gv_err err = gv_keyring_load(path, &ring, &fault);
    CU_ASSERT_EQUAL(err == GV_OK, fault.text[0] == '\0');
    gv_keyring_free(ring);
    return fault.text;
}

static const char *write_ring(const char *start, const char *rest)
{
    static char text[2 * GV_KEYRING_FILE_BYTES];
    (void)snprintf(text, sizeof text, "%s%s", start, rest);
    const char *path = gv_test_file("ring", text);
    CU_ASSERT_EQUAL(chmod(path, 0600), 0);
    return path;
}

static void each_flaw_of_a_key_file_is_named(void)
{
    char line[80], twice[96];
    (void)snprintf(line, sizeof line, "%s", new_key_line());
    (void)snprintf(twice, sizeof twice, "\n%s", line);
    const char *const cases[][3] = {
        {"", "", "holds no key; make one with: vinectl keys generate"},
        {"ke", "", "must begin with the word key"},
        {"key 1", "", "the id must be 16 hex digits"},
        {"key 0123456789abcdef AAAA", "", "base64 of exactly 32 bytes"},
        {"key 0123456789abcdef", line + 20, "does not belong to this key"},
        {line, " x", "only the word active"},
        {line, twice, "occurs twice"},
        {line, "", "exactly one key must be marked active"},
        {line, " active\nfingerprint AAAA", "fingerprint must be one line"},
        {line, " 'active'", "a quote or a backslash"},
        {line, " active\\", "a quote or a backslash"},
        {line, " active\x1f", "not plain ASCII"},
        {line, " active\x7f", "copy the file as it is"},
        {line, " active~", "only the word active"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        GV_ASSERT_CONTAINS(fault_of(write_ring(cases[i][0], cases[i][1])), cases[i][2]);
    }
    CU_ASSERT_STRING_EQUAL(fault_of(write_ring(line, " active \n \n#")), "");
}

static void a_key_file_that_cannot_be_read_is_named_with_a_remedy(void)
{
    static char comment[GV_KEYRING_FILE_BYTES + 2];
    GV_ASSERT_CONTAINS(fault_of(gv_test_path("missing")), "no such file; make one with");
    GV_ASSERT_CONTAINS(fault_of(gv_test_folder()), "is it a file");
    memset(comment, '#', GV_KEYRING_FILE_BYTES + 1);
    GV_ASSERT_CONTAINS(fault_of(write_ring(comment, "")), "longer than 16 KiB");
    GV_ASSERT_CONTAINS(fault_of(write_ring(comment + 1, "")), "holds no key");
    const char *path = write_ring(new_key_line(), " active");
    for (mode_t bit = 1; bit <= S_IRGRP; bit <<= 1) {
        CU_ASSERT_EQUAL(chmod(path, 0600 | bit), 0);
        GV_ASSERT_CONTAINS(fault_of(path), "chmod 600 FILE (in Kubernetes with defaultMode: 0400)");
    }
    CU_ASSERT_EQUAL(chmod(path, 0400), 0);
    for (uint64_t nth = 1; nth <= 2; nth++) {
        gv_mem_fail_nth(nth);
        CU_ASSERT_STRING_EQUAL(fault_of(path), "out of memory");
    }
    CU_ASSERT_STRING_EQUAL(fault_of(path), "");
}

GV_SUITE("crypto/formats", GV_CASE(a_packet_has_the_layout_of_the_protocol),
         GV_CASE(a_packet_without_room_for_its_content_can_be_opened_later),
         GV_CASE(a_sealed_key_begins_with_both_ids_and_has_a_new_nonce_each_time),
         GV_CASE(each_flaw_of_a_key_file_is_named),
         GV_CASE(a_key_file_that_cannot_be_read_is_named_with_a_remedy))
