/* An operation from gv_gossip_publish() to the store of another node, and the text that is signed.
 */
#include "transcript.h"

#include "gossip/replication/pack.h"

#define WITHDRAW 3

static const uint64_t prints[GV_OPERATION_PRINTS_MAX + 1] = {7, 8};
static struct gv_gossip_operation expected;
static uint32_t applied_count;

static void compare(void *owner, const struct gv_gossip_operation *got)
{
    (void)owner;
    applied_count += 1;
    CU_ASSERT_EQUAL(got->kind, expected.kind);
    CU_ASSERT_TRUE(gv_slice_equal(got->key, expected.key));
    CU_ASSERT_TRUE(gv_slice_equal(got->worker, expected.worker));
    CU_ASSERT_EQUAL(got->stamp, expected.stamp);
    CU_ASSERT_EQUAL(got->reason, expected.reason);
    CU_ASSERT_EQUAL(got->depth, expected.depth);
    CU_ASSERT_EQUAL(got->parent, expected.parent);
    CU_ASSERT_EQUAL(got->withdrawn, expected.withdrawn);
    CU_ASSERT_EQUAL(got->former_stamp, expected.former_stamp);
    CU_ASSERT_EQUAL_FATAL(got->count, expected.count);
    for (uint32_t i = 0; i < got->count; i++) {
        CU_ASSERT_EQUAL(got->fingerprints[i], prints[i]);
    }
    CU_ASSERT_EQUAL(got->marks.digests, expected.marks.digests);
    CU_ASSERT_EQUAL(got->marks.count, expected.marks.count);
    CU_ASSERT_EQUAL(got->marks.note_bytes, expected.marks.note_bytes);
    CU_ASSERT_EQUAL(memcmp(got->marks.list, expected.marks.list, sizeof got->marks.list), 0);
    CU_ASSERT_EQUAL(memcmp(got->marks.note, expected.marks.note, sizeof got->marks.note), 0);
}

static struct gv_gossip_operation operation_of(uint8_t kind, uint32_t count)
{
    return (struct gv_gossip_operation){.kind = kind,
                                        .key = gv_slice_text("k"),
                                        .worker = gv_slice_text("http://w"),
                                        .stamp = STAMP_NOW,
                                        .fingerprints = prints,
                                        .count = count};
}

/* `here` publishes it, and gets the same batch back as one of its peer's log. `change` may be NULL.
 */
static void check_round_trip(struct gv_gossip_operation operation, void (*change)(Mesh__TreeOp *))
{
    fixture_apply = compare;
    begin_with("a");
    expected = operation;
    applied_count = 0;
    CU_ASSERT_EQUAL(gv_gossip_publish(here, &operation, now), GV_OK);
    Mesh__Message *message = next_sent(1, MESH__MESSAGE__BODY_BATCH);
    GV_ASSERT(message != NULL);
    Mesh__Batch batch = *message->batch;
    Mesh__TreeOp sent = *batch.operations[0];
    batch.origin = gv_record_text("a");
    batch.boot_id = 20;
    batch.operations = (Mesh__TreeOp *[]){&sent};
    if (change != NULL) {
        change(&sent);
    }
    send(1, &GV_MESSAGE(BATCH, batch, &batch));
    CU_ASSERT_EQUAL(applied_count, 1);
    mesh__message__free_unpacked(message, NULL);
    end();
}

static void every_kind_of_operation_arrives_with_all_its_fields(void)
{
    struct gv_gossip_operation operation = operation_of(0, 2);
    operation.depth = 4;
    operation.parent = 6;
    check_round_trip(operation, NULL);
    operation.kind = WITHDRAW;
    operation.withdrawn = 1;
    operation.former_stamp = 9;
    check_round_trip(operation, NULL);
    operation = operation_of(1, 1);
    operation.marks =
        (struct gv_marks){.digests = 3, .count = 1, .list = {5}, .note_bytes = 1, .note = {2}};
    check_round_trip(operation, NULL);
    operation = operation_of(2, 0);
    operation.reason = 2;
    check_round_trip(operation, NULL);
}

static void add_what_a_later_version_may_send(Mesh__TreeOp *operation)
{
    static uint32_t marks[1 + GV_MARKS_MAX + 1];
    static uint8_t longer[sizeof expected.marks.note + 1];
    memcpy(marks, operation->marks, operation->n_marks * sizeof *marks);
    memcpy(longer, operation->note.data, operation->note.len);
    operation->marks = marks;
    operation->n_marks += 1;
    operation->note = (ProtobufCBinaryData){operation->note.len + 1, longer};
}

static void further_marks_and_the_rest_of_a_longer_note_are_dropped(void)
{
    struct gv_gossip_operation operation = operation_of(0, 1);
    operation.marks.count = GV_MARKS_MAX;
    operation.marks.note_bytes = sizeof operation.marks.note;
    memset(operation.marks.list, 1, sizeof operation.marks.list);
    memset(operation.marks.note, 2, sizeof operation.marks.note);
    check_round_trip(operation, add_what_a_later_version_may_send);
}

static bool is_valid(uint8_t kind, uint32_t count, uint32_t withdrawn)
{
    struct gv_gossip_operation operation = operation_of(kind, count);
    operation.withdrawn = withdrawn;
    return gv_operation_is_valid(&operation);
}

static void each_kind_has_its_number_of_fingerprints(void)
{
    for (uint32_t count = 0; count <= 2; count++) {
        CU_ASSERT_EQUAL(is_valid(0, count, 0), count > 0);
        CU_ASSERT_EQUAL(is_valid(1, count, 0), count == 1);
        CU_ASSERT_EQUAL(is_valid(2, count, 0), count == 0);
        CU_ASSERT_EQUAL(is_valid(WITHDRAW, count, 2), count > 0);
        CU_ASSERT_FALSE(is_valid(WITHDRAW, count, 0));
        CU_ASSERT_FALSE(is_valid(WITHDRAW + 1, count, 1));
    }
    CU_ASSERT_TRUE(is_valid(0, GV_OPERATION_PRINTS_MAX, 0));
    CU_ASSERT_FALSE(is_valid(0, GV_OPERATION_PRINTS_MAX + 1, 0));
}

static void an_operation_is_kept_for_peers_until_it_is_older_than_the_limit(void)
{
    fixture_options.log_keep_ms = 5000;
    begin_with("ab");
    publish_many(1);
    send_operations(1, "a", 20, 1, 1);
    chat(5);
    mark();
    request_range(2, 1, 1, 1);
    request_range(2, 20, 1, 1);
    CU_ASSERT_STRING_EQUAL(did(""), "batch b here:1-1; batch b a:1-1");
    chat(5);
    request_range(2, 1, 1, 1);
    request_range(2, 20, 1, 1);
    CU_ASSERT_STRING_EQUAL(did("gone"), "gone b 1 oldest 2; gone b 20 oldest 0");
    end();
}

static void operations_that_leave_the_log_before_they_were_sent_are_gone(void)
{
    fixture_options.log_operations = 2;
    begin_with("a");
    publish_many(3);
    CU_ASSERT_STRING_EQUAL(did(""), "gone a 1 oldest 2");
    mark();
    publish_many(2);
    CU_ASSERT_STRING_EQUAL(did(""), "batch a here:4-5");
    end();
}

static char signed_text[1024];

static void note_signed_text(void *owner, struct gv_slice text,
                             uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    sign(owner, text, signature);
    for (size_t i = 0; i < text.len; i++) {
        (void)snprintf(signed_text + 2 * i, 3, "%02x", text.data[i]);
    }
}

/* Nodes of all releases must compose the same bytes. membership/member_auth.c has the layout. */
static void the_signed_text_of_a_member_has_its_documented_layout(void)
{
    begin_with("");
    struct gv_member *self = member_named("here");
    self->incarnation = UINT64_C(0x0807060504030201);
    self->ready = true;
    (void)strcpy(self->http_url, "u");
    (void)strcpy(self->version, "v");
    here->options.signer.sign = note_signed_text;
    gv_member_auth_sign_self(here);
    CU_ASSERT_STRING_EQUAL(signed_text,
                           "677261706576696e65206d656d626572203100" /* the label */
                           "0101010101010101010101010101010101010101010101010101010101010101"
                           "0163"             /* the cluster */
                           "0468657265"       /* the name */
                           "0100000000000000" /* the boot id */
                           "0102030405060708" /* the incarnation */
                           "0001"             /* not left, and ready */
                           "040a000001d107"   /* 10.0.0.1:2001 */
                           "01750176");
    self->gossip_addr = (struct gv_addr){.family = 6, .ip = {[15] = 9}, .port = 1};
    gv_member_auth_sign_self(here);
    GV_ASSERT_CONTAINS(signed_text, "08000106000000000000000000000000000000090100"
                                    "01750176");
    self->gossip_addr.port = 0;
    gv_member_auth_sign_self(here);
    GV_ASSERT_CONTAINS(signed_text, "0800010001750176");
    end();
}

static void the_log_may_be_full_to_the_byte(void)
{
    begin_with("");
    publish_many(2);
    size_t bytes = here->replication.log.bytes;
    end();
    for (size_t lacking = 0; lacking <= 1; lacking++) {
        fixture_options.log_bytes = bytes - lacking;
        begin_with("");
        publish_many(2);
        CU_ASSERT_EQUAL(here->replication.log.oldest, 1 + lacking);
        end();
    }
}

GV_SUITE("gossip/operations", GV_CASE(every_kind_of_operation_arrives_with_all_its_fields),
         GV_CASE(further_marks_and_the_rest_of_a_longer_note_are_dropped),
         GV_CASE(each_kind_has_its_number_of_fingerprints),
         GV_CASE(an_operation_is_kept_for_peers_until_it_is_older_than_the_limit),
         GV_CASE(operations_that_leave_the_log_before_they_were_sent_are_gone),
         GV_CASE(the_signed_text_of_a_member_has_its_documented_layout),
         GV_CASE(the_log_may_be_full_to_the_byte))
