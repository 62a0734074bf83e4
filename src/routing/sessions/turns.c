/* turns.c - enters the turns of this node and of the others into the table; see sessions.h. */
#include "routing/sessions/turn_note.h"
#include "routing/sessions/turn_table.h"

#define FLAG_VALUES 8u /* of the flags below GV_TURN_REJECTIONS together */

_Static_assert(GV_WORKERS_MAX <= UINT16_MAX, "a worker's index fits into a turn");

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

/* Operations of different nodes arrive in any order. */
static void replace(struct gv_turn *known, const struct gv_turn *turn)
{
    if (turn->stamp > known->stamp ||
        (turn->stamp == known->stamp && (turn->id != known->id || turn->number >= known->number))) {
        *known = *turn;
    }
}

static struct gv_turn *entry_of(struct gv_turn_table *sessions, const struct gv_turn *turn,
                                enum gv_turn_index index, uint32_t first, uint32_t second)
{
    return &gv_turn_table_add(sessions, gv_turn_key(index, first, second), turn, false)->turn;
}

static void put(struct gv_turn_table *sessions, const struct gv_turn *turn,
                enum gv_turn_index index, uint32_t first, uint32_t second)
{
    if (first != 0) {
        replace(entry_of(sessions, turn, index, first, second), turn);
    }
}

/* Complete `turn` from the latest one of its session, and make it the latest. */
static void follow_latest(struct gv_turn_table *sessions, struct gv_turn *turn)
{
    struct gv_turn *latest = entry_of(sessions, turn, GV_BY_ID, turn->id, 0);
    turn->turns_here = 1;
    if (latest->id != 0 && turn->number > 0) {
        uint32_t step = (uint32_t)turn->number - latest->number;
        if (turn->position == 0 && latest->position != 0) {
            turn->position = latest->position + step;
        }
        turn->name = turn->name != 0 ? turn->name : latest->name;
        if (turn->worker == latest->worker && turn->number >= latest->number) {
            turn->turns_here = gv_turn_saturate((uint64_t)latest->turns_here + step);
        }
    }
    if (turn->number > 0 || latest->number == 0) {
        replace(latest, turn);
    }
}

/* Returns whether the list has the length now. */
static bool add_length(struct gv_turn_table *sessions, const struct sent *sent, uint64_t key,
                       bool may_drop)
{
    uint32_t *lengths = gv_turn_table_add(sessions, key, &sent->turn, true)->lengths;
    uint32_t count = 0;
    for (; count < GV_SESSION_ENDS_MAX && lengths[count] != 0; count++) {
        if (lengths[count] == sent->bytes) {
            return true;
        }
    }
    if (count == GV_SESSION_ENDS_MAX && !may_drop) {
        return false;
    }
    memmove(lengths + 1, lengths, (GV_SESSION_ENDS_MAX - 1) * sizeof *lengths);
    lengths[0] = sent->bytes;
    return true;
}

/* Returns whether the turn, or its worker, is new to the table. */
static bool enter(struct gv_turn_table *sessions, struct sent *sent)
{
    struct gv_turn *turn = &sent->turn;
    gv_mutex_lock(&sessions->lock);
    follow_latest(sessions, turn);
    struct gv_turn *known = entry_of(sessions, turn, GV_BY_END, turn->end, turn->blocks);
    if (known->id != 0 && turn->name != 0 && known->name != turn->name) {
        known = entry_of(sessions, turn, GV_BY_OWN_END, turn->end, turn->name);
    }
    bool is_new = known->id != turn->id || (turn->number > 0 && known->worker != turn->worker);
    replace(known, turn);
    put(sessions, turn, GV_BY_LAST, sent->last, 0);
    put(sessions, turn, GV_BY_POSITION, turn->position, 0);
    if (turn->name != 0) {
        /* A side question does not take the name from a conversation. */
        known = entry_of(sessions, turn, GV_BY_NAME, turn->name, turn->digests);
        if (turn->number > 0 || known->number == 0) {
            replace(known, turn);
        }
    }
    if (sent->bytes > 0 &&
        !add_length(sessions, sent, gv_turn_key(GV_BY_ANCHOR, sent->anchor, 0), false)) {
        (void)add_length(sessions, sent, gv_turn_key(GV_BY_BLOCK, sent->block, 0), true);
    }
    if (sent->bytes > 0 && sent->last != 0 && turn->position == 0) {
        put(sessions, turn, GV_BY_TAIL, (uint32_t)sent->block, sent->tenant);
    }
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

/* Snapshots and nodes up to 0.4.0 send no notes, but still show where a prompt has ended. Decode
 * legs have none either, and are no turns. */
static void enter_bare(struct gv_turn_table *sessions, const struct gv_operation *operation,
                       struct sent *sent)
{
    struct gv_turn *turn = &sent->turn;
    if (gv_slice_starts_with(gv_slice_text(operation->key), gv_pool_name(GV_POOL_DECODE))) {
        return;
    }
    turn->id = gv_turn_first_id(turn->end, sent->last);
    turn->turns_here = 1;
    turn->flags = GV_TURN_OVERFLOW; /* it may have been one */
    gv_mutex_lock(&sessions->lock);
    put(sessions, turn, GV_BY_BARE_END, turn->end, turn->blocks);
    put(sessions, turn, GV_BY_LAST, sent->last, 0);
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
