/* The four rules of grapevine/gossip/worker_lists.h at one node, with their times. */
#include "transcript.h"

#define URL       "http://w"
#define SETTLE_MS 3000
#define OURS      11 /* descriptions */
#define THEIRS    22

static bool writes_fail;
static uint64_t list_version;

static void put_worker(const char *url, bool is_deleted, uint32_t listed_as)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    worker.listed_as = listed_as;
    struct gv_shared_record record = {.kind = GV_KIND_WORKER,
                                      .key = gv_slice_text(url),
                                      .deleted = is_deleted,
                                      .worker = &worker};
    CU_ASSERT_EQUAL(gv_gossip_put_shared(here, &record, now), GV_OK);
}

static void write_worker(void *owner, const char *url)
{
    (void)owner;
    add_line();
    note("write %s", url);
    if (!writes_fail) {
        put_worker(url, false, OURS);
    }
}

static void remove_worker(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    (void)owner;
    add_line();
    note("remove %s%s silent %" PRIu32, url, is_orphan ? " orphan" : "", silent_sources);
    put_worker(url, true, 0);
}

/* The reconciler is called now, and every 10 ms until `ms` have passed. */
static void reconcile_for(uint64_t ms)
{
    static const struct gv_reconciler_actions actions = {
        .settle_ms = SETTLE_MS, .write = write_worker, .remove = remove_worker};
    gv_gossip_reconcile(here, &actions, now);
    transcribe();
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += 10) {
        now.now_ms += 10;
        now.wall_ms += 10;
        gv_gossip_reconcile(here, &actions, now);
        transcribe();
    }
}

/* The description 0 makes an empty list, here and for peers. */
static void list_here(uint32_t description, uint32_t silent_sources)
{
    gv_gossip_unlist_worker(here, gv_slice_text(URL));
    if (description != 0) {
        CU_ASSERT_EQUAL(gv_gossip_list_worker(here, gv_slice_text(URL), description), GV_OK);
    }
    gv_gossip_publish_list(here, silent_sources);
}

static void list_at(uint64_t session, uint32_t description, uint32_t silent_sources)
{
    uint64_t hash = gv_worker_list_key(gv_slice_text(URL)).worker;
    Mesh__WorkerList list = MESH__WORKER_LIST__INIT;
    list.version = ++list_version;
    list.hashes = &hash;
    list.descriptions = &description;
    list.n_hashes = list.n_descriptions = description != 0;
    list.silent_sources = silent_sources;
    send_node_record(session, list_version, gv_peer_node_record(GV_KIND_WORKER_LIST, "", &list));
}

/* `a` writes or deletes a record, a millisecond later than whatever happened last. */
static void send_worker(const char *url, bool is_deleted, bool by_operator, uint32_t listed_as)
{
    Mesh__Worker worker = MESH__WORKER__INIT;
    worker.by_operator = by_operator;
    worker.listed_as = listed_as;
    now.now_ms += 1;
    now.wall_ms += 1;
    Mesh__SharedRecord record =
        gv_peer_shared_record(GV_KIND_WORKER, url, &worker, now.wall_ms, "a");
    record.deleted = is_deleted;
    send_shared(1, record);
}

static const struct gv_shared_record *record_of(const char *url)
{
    return gv_gossip_find_worker(here, gv_slice_text(url));
}

/* `a` has written the worker, and only `a` lists it. */
static void begin_with_their_worker(void)
{
    begin_with("a");
    list_here(0, 0);
    list_at(1, THEIRS, 0);
    send_worker(URL, false, false, THEIRS);
    reconcile_for(0);
    mark();
}

static void begin_with_our_worker(void)
{
    begin_with("a");
    list_here(OURS, 0);
    list_at(1, 0, 0);
    reconcile_for(20);
    CU_ASSERT_STRING_EQUAL(when("write " URL), "0");
    mark();
}

static void a_write_that_fails_is_repeated_after_the_settle_time(void)
{
    begin_with("");
    writes_fail = true;
    list_here(OURS, 0);
    reconcile_for(SETTLE_MS - 10);
    writes_fail = false;
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(when("write"), "0 3000");
    end();
}

static void a_worker_stays_away_for_the_settle_time_after_an_operator_has_deleted_it(void)
{
    begin_with_our_worker();
    send_worker(URL, true, true, 0);
    mark();
    now.now_ms += 500;
    now.wall_ms += 500;
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(when("write"), "3000");
    end();
}

static void the_settle_time_counts_from_the_last_rank_that_an_operator_has_deleted(void)
{
    begin_with_our_worker();
    send_worker(URL "@0", false, false, OURS);
    send_worker(URL "@1", false, false, OURS);
    send_worker(URL "@2", false, false, OURS);
    send_worker(URL, true, false, 0); /* an engine is replaced by its ranks */
    CU_ASSERT_TRUE(record_of(URL)->deleted);
    send_worker(URL "@0", true, true, 0);
    send_worker(URL "@2", true, true, 0);
    reconcile_for(1000);
    CU_ASSERT_EQUAL(gv_gossip_find_engine(here, gv_slice_text(URL)), record_of(URL "@1"));
    CU_ASSERT_STRING_EQUAL(did("write"), "");
    send_worker(URL "@1", true, true, 0);
    mark();
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(when("write"), "3000");
    end();
}

/* Each letter is the vote of a peer: for `o`urs, `t`heirs, `a`nother, `n`one, or `-` without a
 * list. A capital one has a silent source. This node votes for ours. */
static bool is_rewritten_with(const char *votes, bool by_operator)
{
    static const char *const peers[] = {"a", "ab", "abc"};
    begin_with(peers[strlen(votes) - 1]);
    send_worker(URL, false, by_operator, THEIRS);
    for (size_t i = 0; votes[i] != '\0'; i++) {
        char vote = (char)(votes[i] | ('a' - 'A'));
        uint32_t description = vote == 'o' ? OURS : vote == 't' ? THEIRS : vote == 'a';
        if (vote != '-') {
            list_at(i + 1, description, vote != votes[i]);
        }
    }
    list_here(OURS, 0);
    reconcile_for(1000);
    size_t writes = how_often("write");
    GV_ASSERT_THAT(writes, <=, 1);
    end();
    return writes == 1;
}

static void a_description_needs_more_votes_than_that_of_the_record(void)
{
    CU_ASSERT_FALSE(is_rewritten_with("t", false));
    CU_ASSERT_TRUE(is_rewritten_with("to", false));
    CU_ASSERT_FALSE(is_rewritten_with("tot", false));
    CU_ASSERT_TRUE(is_rewritten_with("aan", false));
    CU_ASSERT_FALSE(is_rewritten_with("-", false));
    CU_ASSERT_TRUE(is_rewritten_with("-o", false));
    CU_ASSERT_FALSE(is_rewritten_with("oo", true));
}

static void the_vote_of_a_node_with_a_silent_source_counts_half(void)
{
    CU_ASSERT_TRUE(is_rewritten_with("T", false));
    CU_ASSERT_FALSE(is_rewritten_with("TT", false));
    CU_ASSERT_TRUE(is_rewritten_with("tO", false));
    CU_ASSERT_FALSE(is_rewritten_with("tTO", false));
}

static void a_node_removes_at_once_what_it_was_the_last_to_list(void)
{
    begin_with_our_worker();
    list_at(1, 0, 4);
    list_here(0, 1);
    reconcile_for(0);
    CU_ASSERT_STRING_EQUAL(did("remove"), "remove " URL " silent 5");
    CU_ASSERT_EQUAL(here->reconciler.watches.count, 0);
    end();
}

static void one_node_is_chosen_for_each_removal_and_the_others_follow_within_two_seconds(void)
{
    size_t at_once = 0;
    begin_with_their_worker();
    for (uint32_t i = 0; i < 40; i++) {
        send_worker(key_of(2, i), false, false, THEIRS);
    }
    mark();
    reconcile_for(SETTLE_MS + GV_RECONCILE_BACKUP_MS);
    CU_ASSERT_EQUAL(how_often("remove"), 40);
    for (size_t i = 0; i < line_count; i++) {
        at_once += begins_with(&lines[i], "remove") && lines[i].at_ms == SETTLE_MS;
        if (begins_with(&lines[i], "remove") && lines[i].at_ms != SETTLE_MS) {
            GV_ASSERT_BETWEEN(lines[i].at_ms, SETTLE_MS + 1000, SETTLE_MS + 1900);
        }
    }
    GV_ASSERT_BETWEEN(at_once, 10, 30);
    end();
}

static void an_orphan_is_removed_after_the_settle_time_without_a_list(void)
{
    begin_with_their_worker();
    join("b", 2);
    list_at(2, 0, 0);
    report(2, "a", GV_MEMBER_LEFT, "");
    reconcile_for(2000);
    list_at(2, THEIRS, 0);
    reconcile_for(0);
    mark();
    report(2, "b", GV_MEMBER_LEFT, "");
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(when("remove " URL " orphan"), "3000");
    end();
}

/* How the worker is removed when `a` no longer lists it. */
static const char *removal_after(bool is_restarted, uint32_t silent_sources)
{
    begin_with_their_worker();
    if (is_restarted) {
        gv_gossip_closed(here, 1, NULL, false, now);
        connect_peer("a", 2, 21, 2);
    }
    list_at(is_restarted ? 2 : 1, 0, silent_sources);
    reconcile_for(SETTLE_MS + GV_RECONCILE_BACKUP_MS);
    const char *removal = did("remove");
    end();
    return removal;
}

static void a_list_withdraws_a_worker_unless_a_source_is_silent_since_a_restart(void)
{
    CU_ASSERT_STRING_EQUAL(removal_after(false, 1), "remove " URL " silent 1");
    CU_ASSERT_STRING_EQUAL(removal_after(true, 0), "remove " URL " silent 0");
    CU_ASSERT_STRING_EQUAL(removal_after(true, 1), "remove " URL " orphan silent 1");
}

static void a_deletion_is_refuted_at_once_by_a_lister_and_after_a_second_by_others(void)
{
    for (int is_lister = 0; is_lister <= 1; is_lister++) {
        (is_lister ? begin_with_our_worker : begin_with_their_worker)();
        now.wall_ms += 500; /* the clock of `a` is ahead */
        send_worker(URL, true, false, 0);
        uint64_t deleted_ms = now.wall_ms;
        now.wall_ms -= 500;
        CU_ASSERT_FALSE(record_of(URL)->deleted);
        mark();
        reconcile_for(2000);
        CU_ASSERT_STRING_EQUAL(when("records a"), is_lister ? "0" : "1000");
        GV_ASSERT_THAT(record_of(URL)->version_ms, >, deleted_ms);
        end();
    }
}

static void a_member_without_a_list_may_list_anything(void)
{
    begin_with("a");
    list_here(0, 0);
    put_worker(URL, false, THEIRS);
    reconcile_for(5000);
    CU_ASSERT_TRUE(gv_gossip_may_list(here, "a", gv_slice_text(URL)));
    CU_ASSERT_FALSE(gv_gossip_may_list(here, "here", gv_slice_text(URL)));
    CU_ASSERT_FALSE(gv_gossip_may_list(here, "unknown", gv_slice_text(URL)));
    CU_ASSERT_STRING_EQUAL(did("remove"), "");
    mark();
    report(1, "a", GV_MEMBER_LEFT, "");
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(when("remove " URL " orphan"), "3000");
    CU_ASSERT_FALSE(gv_gossip_may_list(here, "a", gv_slice_text(URL)));
    end();
}

static void a_joining_node_writes_provisional_records_and_removes_nothing(void)
{
    fixture_options.expects_seeds = true;
    begin_with("");
    put_worker("http://unlisted", false, THEIRS);
    list_here(OURS, 0);
    reconcile_for(4000);
    CU_ASSERT_EQUAL(record_of(URL)->version_ms, OURS);
    CU_ASSERT_STRING_EQUAL(did("remove"), "");
    gv_anti_entropy_set_ready(here);
    reconcile_for(250);
    GV_ASSERT_THAT(record_of(URL)->version_ms, >, WALL_MS);
    end();
}

static void a_node_that_has_no_list_or_leaves_applies_no_rule(void)
{
    begin_with("");
    put_worker("http://unlisted", false, THEIRS);
    reconcile_for(4000);
    list_here(OURS, 0);
    gv_gossip_leave(here, now);
    reconcile_for(4000);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    end();
}

/* 1,250 workers take 15,000 bytes, and there are two other nodes. */
static void lists_are_paced_to_1000_received_bytes_per_millisecond(void)
{
    begin_with("ab");
    writes_fail = true;
    for (uint32_t i = 0; i < 1250; i++) {
        CU_ASSERT_EQUAL(gv_gossip_list_worker(here, gv_slice_text(key_of(4, i)), OURS), GV_OK);
    }
    for (int i = 0; i < 4; i++) {
        gv_gossip_publish_list(here, 0);
        reconcile_for(10);
    }
    reconcile_for(100);
    CU_ASSERT_STRING_EQUAL(when("records a"), "0 30 60");
    writes_fail = false;
    end();
}

static void a_listed_url_has_up_to_511_bytes(void)
{
    begin_with("");
    CU_ASSERT_EQUAL(gv_gossip_list_worker(here, gv_slice_text(key_of(511, 0)), OURS), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_list_worker(here, gv_slice_text(key_of(512, 0)), OURS), GV_ETOOBIG);
    end();
}

static void a_list_that_is_not_newer_is_ignored(void)
{
    Mesh__WorkerList empty = MESH__WORKER_LIST__INIT;
    begin_with_their_worker();
    empty.version = list_version;
    send_node_record(1, list_version + 1, gv_peer_node_record(GV_KIND_WORKER_LIST, "", &empty));
    CU_ASSERT_TRUE(gv_gossip_may_list(here, "a", gv_slice_text(URL)));
    end();
}

GV_SUITE("gossip/reconciler", GV_CASE(a_write_that_fails_is_repeated_after_the_settle_time),
         GV_CASE(a_worker_stays_away_for_the_settle_time_after_an_operator_has_deleted_it),
         GV_CASE(the_settle_time_counts_from_the_last_rank_that_an_operator_has_deleted),
         GV_CASE(a_description_needs_more_votes_than_that_of_the_record),
         GV_CASE(the_vote_of_a_node_with_a_silent_source_counts_half),
         GV_CASE(a_node_removes_at_once_what_it_was_the_last_to_list),
         GV_CASE(one_node_is_chosen_for_each_removal_and_the_others_follow_within_two_seconds),
         GV_CASE(an_orphan_is_removed_after_the_settle_time_without_a_list),
         GV_CASE(a_list_withdraws_a_worker_unless_a_source_is_silent_since_a_restart),
         GV_CASE(a_deletion_is_refuted_at_once_by_a_lister_and_after_a_second_by_others),
         GV_CASE(a_member_without_a_list_may_list_anything),
         GV_CASE(a_joining_node_writes_provisional_records_and_removes_nothing),
         GV_CASE(a_node_that_has_no_list_or_leaves_applies_no_rule),
         GV_CASE(lists_are_paced_to_1000_received_bytes_per_millisecond),
         GV_CASE(a_listed_url_has_up_to_511_bytes), GV_CASE(a_list_that_is_not_newer_is_ignored))
