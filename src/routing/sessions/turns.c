/* turns.c - enters the turns of this node and of the others into the table; see sessions.h. */
#include "routing/sessions/turn_note.h"
#include "routing/sessions/turn_table.h"

#define FLAG_VALUES 8u /* of the flags below GV_TURN_REJECTIONS together */

static_assert(GV_WORKERS_MAX <= UINT16_MAX, "a worker's index fits into a turn");

/* A turn, and what else its keys are made of. */
struct sent {
    struct gv_turn turn;
    uint32_t last; /* gv_outline.last with the tenant; 0: not known */
    uint32_t tenant;
    uint32_t bytes; /* of the prompt; 0: the next two are not known */
    /* The fingerprints of the last anchor and the last block before the prompt's last block; 0 at
     * its start. */
    uint64_t anchor, block;
};

/* ---- the table ---- */

static const struct gv_turn_record *holder_of(const struct gv_turn_table *sessions,
                                              const struct gv_turn_record *record,
                                              enum gv_turn_index index)
{
    return gv_turn_table_find(sessions, index, gv_turn_key_of(record, index));
}

static uint32_t tag_of(enum gv_turn_index index, uint32_t first, uint32_t second)
{
    return first != 0 ? gv_turn_tag(gv_turn_key(index, first, second)) : 0;
}

/* Complete `turn` from the latest one of its session. */
static void follow(struct gv_turn *turn, const struct gv_turn *latest)
{
    uint32_t step = (uint32_t)turn->number - latest->number;
    if (turn->position == 0 && latest->position != 0) {
        turn->position = latest->position + step;
    }
    turn->name = turn->name != 0 ? turn->name : latest->name;
    if (turn->worker == latest->worker && turn->number >= latest->number) {
        turn->turns_here = gv_turn_saturate((uint64_t)latest->turns_here + step);
    }
}

/* Note what a new turn means for the latest one of its session. Turns that were read before either
 * was known have the same number. The longer one wins, because it may extend the other. */
static void settle(struct gv_turn_table *sessions, struct gv_turn_record *record,
                   const struct gv_turn_record *latest)
{
    const struct gv_turn *turn = &record->turn;
    const struct gv_turn *rival = &latest->turn;
    if (turn->number == rival->number + 1 && turn->branch == 0) {
        gv_turn_table_settle(sessions, latest, GV_FATE_CONTINUED);
    } else if (turn->number <= rival->number && turn->number < UINT16_MAX) {
        bool is_longer =
            turn->blocks != rival->blocks ? turn->blocks > rival->blocks : turn->end > rival->end;
        if (turn->number == rival->number && is_longer) {
            gv_turn_table_settle(sessions, latest, GV_FATE_OUTRUN);
        } else {
            record->fate = GV_FATE_OUTRUN;
        }
    }
}

/* The key of the list that gets the prompt's length. */
static uint64_t choose_list(const struct gv_turn_table *sessions, const struct sent *sent)
{
    uint32_t lengths[GV_SESSION_ENDS_MAX];
    uint64_t key = gv_turn_key(GV_BY_ANCHOR, sent->anchor, 0);
    uint32_t count = gv_turn_table_lengths(sessions, key, lengths);
    bool fits = count < GV_SESSION_ENDS_MAX;
    for (uint32_t i = 0; i < count; i++) {
        fits = fits || lengths[i] == sent->bytes;
    }
    return fits ? key : gv_turn_key(GV_BY_BLOCK, sent->block, 0);
}

/* Returns whether the turn, or its worker, is new to the table. */
static bool enter(struct gv_turn_table *sessions, const struct sent *sent)
{
    struct gv_turn_record record = {
        .turn = sent->turn, .last_tag = tag_of(GV_BY_LAST, sent->last, 0), .bytes = sent->bytes};
    struct gv_turn *turn = &record.turn;
    gv_mutex_lock(&sessions->lock);
    const struct gv_turn_record *latest = holder_of(sessions, &record, GV_BY_ID);
    if (latest != NULL && turn->number > 0) {
        follow(turn, &latest->turn);
    }
    enum gv_turn_index by_end = GV_BY_END;
    const struct gv_turn_record *same = holder_of(sessions, &record, by_end);
    if (same != NULL && turn->name != 0 && same->turn.name != turn->name) {
        by_end = GV_BY_OWN_END;
        same = holder_of(sessions, &record, by_end);
    }
    bool is_known = same != NULL && same->turn.id == turn->id;
    bool is_new = !is_known || (turn->number > 0 && same->turn.worker != turn->worker);
    if (latest != NULL && turn->number > 0 && !is_known) {
        settle(sessions, &record, latest);
    }
    record.anchor_tag = sent->bytes > 0 ? gv_turn_tag(choose_list(sessions, sent)) : 0;
    if (sent->bytes > 0 && sent->last != 0 && turn->position == 0) {
        record.tail_tag = tag_of(GV_BY_TAIL, (uint32_t)sent->block, sent->tenant);
    }
    record.keys = GV_KEY_BIT(GV_BY_ID) | GV_KEY_BIT(by_end) | GV_KEY_BIT(GV_BY_POSITION) |
                  GV_KEY_BIT(GV_BY_NAME) | GV_KEY_BIT(GV_BY_TASK) | GV_KEYS_TAGGED;
    gv_turn_table_add(sessions, record, same);
    gv_mutex_unlock(&sessions->lock);
    return is_new;
}

/* `chain` is the end of a prompt, from the block behind the anchor `parent` on. */
static void locate_end(struct sent *sent, uint64_t parent, const uint64_t *chain, uint32_t count)
{
    uint32_t anchored = (count - 1) / GV_ANCHOR_BLOCKS * GV_ANCHOR_BLOCKS;
    sent->anchor = anchored > 0 ? chain[anchored - 1] : parent;
    sent->block = count > 1 ? chain[count - 2] : parent;
}

/* ---- a turn of this node ---- */

static void write_note(const struct gv_turn_table *sessions, const struct gv_plan *plan,
                       const struct sent *sent, struct gv_marks *marks)
{
    const struct gv_turn *turn = &sent->turn;
    const struct gv_plan_leg *leg = &plan->legs[0];
    bool is_brief = plan->session.is_in_step &&
                    plan->session.stamp / GV_MARKS_REFRESH_S == turn->stamp / GV_MARKS_REFRESH_S;
    uint32_t name = is_brief ? 0 : turn->name;
    const uint32_t fields[GV_NOTE_FIELD_COUNT] = {
        [GV_NOTE_ID] = turn->id != gv_turn_first_id(turn->end, name) ? turn->id : 0,
        [GV_NOTE_END] = turn->end != (uint32_t)leg->chain[leg->count - 1] ? turn->end : 0,
        [GV_NOTE_POSITION] = is_brief ? 0 : turn->position,
        [GV_NOTE_NAME] = name,
        [GV_NOTE_STATE] = (turn->number * GV_TURN_BRANCHES + turn->branch) * FLAG_VALUES +
                          turn->flags % FLAG_VALUES,
        [GV_NOTE_SPARE] = sent->bytes > 0 ? leg->count * sessions->block_bytes - sent->bytes : 0};
    gv_turn_note_encode(fields, plan->session.rejections, marks);
    if (sent->last != 0 && marks->count == 0) {
        marks->digests = turn->digests;
        marks->list[marks->count++] = sent->last;
    }
}

static uint8_t flags_of(const struct gv_plan *plan)
{
    return (uint8_t)((plan->legs[0].is_overflow ? GV_TURN_OVERFLOW : 0) |
                     (plan->session.is_compacted ? GV_TURN_COMPACTED : 0) |
                     (plan->session.link == GV_LINK_REPLACES ? GV_TURN_REPLACES : 0) |
                     plan->session.rejections * GV_TURN_REJECTIONS);
}

bool gv_sessions_add_turn(struct gv_turn_table *sessions, const struct gv_plan *plan,
                          uint32_t worker, uint32_t stamp, struct gv_marks *marks)
{
    const struct gv_session *session = &plan->session;
    const struct gv_plan_leg *leg = &plan->legs[0];
    if (sessions == NULL || session->id == 0) {
        return false;
    }
    uint32_t tenant = session->sender.tenant;
    struct sent sent = {.turn = {.id = session->id,
                                 .stamp = stamp,
                                 .end = leg->outline.end ^ tenant,
                                 .name = session->sender.name,
                                 .number = gv_turn_saturate(session->turns),
                                 .turns_here = 1,
                                 .blocks = gv_turn_blocks(sessions, plan->text_bytes),
                                 .worker = (uint16_t)worker,
                                 .key = gv_turn_hash_key(leg->key),
                                 .branch = session->branch,
                                 .flags = flags_of(plan)},
                        .tenant = tenant};
    if (gv_plan_has_marks(plan)) {
        sent.last = leg->outline.last ^ tenant;
        sent.turn.digests = leg->outline.digests;
        sent.turn.position = gv_turn_position(&leg->outline, tenant);
    }
    if (leg->count > 0) {
        sent.bytes = leg->count == sent.turn.blocks ? (uint32_t)plan->text_bytes : 0;
        locate_end(&sent, 0, leg->chain, leg->count);
        write_note(sessions, plan, &sent, marks);
    }
    return enter(sessions, &sent);
}

/* ---- a turn of another node ---- */

/* Snapshots have no notes, but still show where a prompt has ended. Decode
 * legs have none either, and are no turns. */
static void enter_bare(struct gv_turn_table *sessions, const struct gv_operation *operation,
                       struct sent *sent)
{
    struct gv_turn *turn = &sent->turn;
    if (gv_slice_starts_with(gv_slice_text(operation->key), gv_pool_name(GV_POOL_DECODE))) {
        return;
    }
    turn->id = gv_turn_first_id(turn->end, sent->last);
    turn->flags = GV_TURN_OVERFLOW; /* it may have been one */
    const struct gv_turn_record record = {.turn = *turn,
                                          .last_tag = tag_of(GV_BY_LAST, sent->last, 0),
                                          .keys =
                                              GV_KEY_BIT(GV_BY_BARE_END) | GV_KEY_BIT(GV_BY_LAST)};
    gv_mutex_lock(&sessions->lock);
    gv_turn_table_add(sessions, record, holder_of(sessions, &record, GV_BY_BARE_END));
    gv_mutex_unlock(&sessions->lock);
}

void gv_sessions_apply(struct gv_turn_table *sessions, const struct gv_operation *operation)
{
    if (sessions == NULL) {
        return;
    }
    const struct gv_marks *marks = &operation->marks;
    uint32_t blocks = operation->depth + operation->count;
    uint32_t fields[GV_NOTE_FIELD_COUNT];
    struct sent sent = {.turn = {.stamp = operation->stamp,
                                 .end = (uint32_t)operation->fingerprints[operation->count - 1],
                                 .digests = marks->digests,
                                 .turns_here = 1,
                                 .blocks = gv_turn_saturate(blocks),
                                 .worker = (uint16_t)operation->worker,
                                 .key = gv_turn_hash_key(operation->key)},
                        .last = marks->count > 0 ? marks->list[0] : 0};
    struct gv_turn *turn = &sent.turn;
    uint8_t rejections = 0;
    if (!gv_turn_note_decode(marks, fields, &rejections)) {
        enter_bare(sessions, operation, &sent);
        return;
    }
    /* The end of a text is its last fingerprint with the tenant. That of token ids is not, so the
     * result is no tenant's then, and GV_BY_TAIL does not find them. */
    sent.tenant = fields[GV_NOTE_END] != 0 ? fields[GV_NOTE_END] ^ turn->end : 0;
    turn->end = fields[GV_NOTE_END] != 0 ? fields[GV_NOTE_END] : turn->end;
    turn->name = fields[GV_NOTE_NAME];
    turn->id =
        fields[GV_NOTE_ID] != 0 ? fields[GV_NOTE_ID] : gv_turn_first_id(turn->end, turn->name);
    turn->position = fields[GV_NOTE_POSITION];
    turn->flags = (uint8_t)(fields[GV_NOTE_STATE] % FLAG_VALUES + rejections * FLAG_VALUES);
    turn->branch = fields[GV_NOTE_STATE] / FLAG_VALUES % GV_TURN_BRANCHES;
    turn->number = gv_turn_saturate(fields[GV_NOTE_STATE] / FLAG_VALUES / GV_TURN_BRANCHES);
    if (operation->kind == GV_OPERATION_INSERT && fields[GV_NOTE_SPARE] < sessions->block_bytes) {
        sent.bytes = blocks * sessions->block_bytes - fields[GV_NOTE_SPARE];
        locate_end(&sent, operation->parent, operation->fingerprints, operation->count);
    }
    (void)enter(sessions, &sent);
}
