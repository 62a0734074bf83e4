/*
 * keys.c - vinectl keys: creates and rotates the secret keys of the mesh.
 *
 *     generate [FILE]    write a key ring with one new key, readable by its owner only
 *     list               show which keys each node has, and which one it uses
 *     install NEW --mesh-keyring PRESENT
 *                        send the active key of the ring NEW to all nodes, encrypted with the
 *                        active key of the ring PRESENT, which every node has already
 *     use ID             make all nodes encrypt with this key
 *     retire ID          make all nodes delete this key
 *     edit FILE STEP     see keys_edit.c
 *
 * A step is refused until the one before it is complete on all nodes.
 */
#include "grapevine/crypto/keyring.h"
#include "vinectl/ask.h"
#include "vinectl/commands/keys_edit.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATH     "/grapevine/v1/keys"
#define ROUNDS   20
#define PAUSE_MS 50

/* ---- generate ----------------------------------------------------------------------------------
 */

static enum outcome write_to_stdout(const struct gv_keyring *ring)
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GENERAL, GV_KEYRING_FILE_BYTES);
    enum gv_err err = gv_keyring_format(ring, &text);
    if (err == GV_OK) {
        struct gv_slice bytes = gv_buf_slice(&text);
        fwrite(bytes.data, 1, bytes.len, stdout);
    }
    gv_keyring_wipe(&text);
    return err == GV_OK ? OUTCOME_OK : OUTCOME_DEGRADED;
}

static enum outcome write_to_file(const struct gv_keyring *ring, struct gv_key_id id,
                                  const char *path)
{
    if (access(path, F_OK) == 0) {
        print_error("%s exists; a key ring is never overwritten, choose another name", path);
        return OUTCOME_USAGE;
    }
    errno = 0;
    enum gv_err err = gv_keyring_save(ring, path);
    if (err != GV_OK) {
        print_error("cannot write %s: %s", path, errno != 0 ? strerror(errno) : gv_err_text(err));
        return OUTCOME_DEGRADED;
    }
    char text[GV_KEY_ID_TEXT_BYTES];
    print_line(stdout, "key %s written to %s (mode 0600).", gv_key_id_format(id, text), path);
    print_line(stdout, "For a new cluster, copy the file to every node and start each with");
    print_line(stdout, "    --mesh-keyring %s", path);
    print_line(stdout, "To rotate the key of a running cluster, do not copy it, but run");
    print_line(stdout, "    vinectl keys install %s --mesh-keyring PRESENT", path);
    return OUTCOME_OK;
}

static enum outcome generate(const struct context *context)
{
    struct gv_keyring *ring = gv_keyring_new();
    struct gv_key_id id;
    enum outcome outcome = OUTCOME_DEGRADED;
    if (ring == NULL || gv_keyring_generate(ring, &id) != GV_OK) {
        fputs("vinectl: no key could be made: out of memory\n", stderr);
    } else if (context->arg_count == 1) {
        outcome = write_to_stdout(ring);
    } else {
        outcome = write_to_file(ring, id, context->args[1]);
    }
    gv_keyring_free(ring);
    return outcome;
}

/* ---- what the nodes have -----------------------------------------------------------------------
 */

static bool has(const struct answer *answer, const char *id)
{
    struct gv_report_keys ring = DECODE(keys, answer->json);
    return GV_REPORT_FIND(ring.keys, text, id) != nullptr;
}

static bool uses(const struct answer *answer, const char *id)
{
    return gv_text_is(DECODE(keys, answer->json).active, id);
}

static bool is_member(const struct answer *answer)
{
    return strcmp(answer->status, "left") != 0;
}

/* Dead, and not only cut off from the node that lists it. */
static bool is_dead(const struct answer *answer)
{
    return member_has_status(answer, "dead") && answer->json == NULL;
}

/* A node that is down misses the rotation. With its old ring the others will refuse it. */
static void warn_of_dead(const struct answers *answers)
{
    size_t left = 0;
    for (size_t i = 0; i < answers->count; i++) {
        if (is_dead(&answers->items[i])) {
            print_error("node %s is dead: before it starts again, give it the ring of a node that "
                        "took part",
                        answers->items[i].node);
        }
        left += !is_member(&answers->items[i]);
    }
    if (left > 0) {
        print_error("%zu nodes have left: whoever of them starts again needs the ring of a node "
                    "that took part",
                    left);
    }
}

/* Ask the nodes for their keys, again until the mesh of each one has applied its key ring. */
static void ask_keys_again(const struct context *context, struct answers *answers)
{
    for (int round = 1;; round++) {
        bool applied = true;
        ask_each(context, (struct question){.path = PATH}, answers);
        for (size_t i = 0; i < answers->count; i++) {
            const struct answer *answer = &answers->items[i];
            applied = applied && (answer->json == NULL || DECODE(keys, answer->json).applied);
        }
        if (applied || round == ROUNDS) {
            return;
        }
        pause_ms(PAUSE_MS);
    }
}

static bool ask_keys(const struct context *context, struct answers *answers, enum outcome *outcome)
{
    if (!ask_names(context, answers, outcome)) {
        return false;
    }
    ask_keys_again(context, answers);
    return true;
}

/* Do all nodes have the same keys, active key and fingerprints? */
static bool have_same_keys(const struct answers *answers)
{
    struct gv_report_keys first = {};
    for (size_t i = 0; i < answers->count; i++) {
        if (answers->items[i].json == nullptr) {
            continue;
        }
        struct gv_report_keys ring = DECODE(keys, answers->items[i].json);
        first = first.node == nullptr ? ring : first;
        bool same = gv_text_is(ring.active, first.active) &&
                    gv_text_is(ring.fingerprint, first.fingerprint) &&
                    ring.keys.count == first.keys.count;
        GV_EACH (key, first.keys) {
            same = same && GV_REPORT_FIND(ring.keys, text, key->text) != nullptr;
        }
        if (!same) {
            return false;
        }
    }
    return true;
}

static void print_table(const struct context *context, const struct answers *answers)
{
    static const char *const names[] = {"NODE", "STATUS", "KEY", "USE", "FINGERPRINTS", NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        struct gv_report_keys ring = DECODE(keys, answer->json);
        for (size_t row = 0; row == 0 || row < ring.keys.count; row++) {
            const char *id = row < ring.keys.count ? ring.keys.items[row].text : nullptr;
            table_text(&table, answer->node);
            table_text(&table, answer->status);
            table_text(&table, id);
            table_text(&table, id != nullptr && gv_text_is(ring.active, id) ? "active" : "");
            table_text(&table, ring.fingerprint);
        }
    }
    table_print(&table, context->headers);
    table_deinit(&table);
}

static json_t *as_json(const struct answers *answers)
{
    json_t *list = json_array();
    for (size_t i = 0; i < answers->count; i++) {
        json_t *item = json_pack("{s:s, s:s}", "node", answers->items[i].node, "status",
                                 answers->items[i].status);
        json_object_update(item, answers->items[i].json);
        json_array_append_new(list, item);
    }
    return json_pack("{s:b, s:o}", "agree", (int)have_same_keys(answers), "nodes", list);
}

static enum outcome list(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (!ask_keys(context, &answers, &outcome)) {
        return outcome;
    }
    bool same = have_same_keys(&answers);
    outcome = answers_outcome(&answers, same);
    if (context->json) {
        print_verdict_json(&answers, as_json(&answers));
    } else {
        print_table(context, &answers);
        print_verdict_line(
            &answers, "%s: %zu nodes %s, %zu did not respond%s",
            same ? verdict_word(&answers) : "DEGRADED", answers.answered,
            same ? "have the same keys" : "differ", answers.silent,
            same ? "" : "; end the rotation: repeat keys install, keys use and keys retire");
    }
    answers_deinit(&answers);
    return outcome;
}

/* ---- the steps ---------------------------------------------------------------------------------
 */

/* Have all members that are not dead answered, and does `is_ready` (NULL: no condition) hold for
 * the key on each? */
static bool check_all(const struct answers *answers, const char *id,
                      bool (*is_ready)(const struct answer *, const char *), const char *complaint,
                      enum outcome *outcome)
{
    for (size_t i = 0; i < answers->count; i++) {
        const struct answer *answer = &answers->items[i];
        if (!is_member(answer) || is_dead(answer)) {
            continue;
        }
        if (answer->json == NULL) {
            print_error("node %s (%s) does not respond; bring it back or stop it first",
                        answer->node, answer->status);
            *outcome = OUTCOME_PARTIAL;
            return false;
        }
        if (is_ready != NULL && !is_ready(answer, id)) {
            print_error("node %s %s %s", answer->node, complaint, id);
            *outcome = answers_outcome(answers, false);
            return false;
        }
    }
    return true;
}

static bool does_not_use(const struct answer *answer, const char *id)
{
    return !uses(answer, id);
}

static bool lacks(const struct answer *answer, const char *id)
{
    return !has(answer, id);
}

struct step {
    const char *path;
    char body[GV_KEY_SEALED_TEXT + 32];
    bool (*is_done)(const struct answer *, const char *id);
};

/* Take a step on all nodes, then check that it is done for the key on each. */
static enum outcome run_step(const struct context *context, struct answers *answers,
                             const struct step *step, const char *id)
{
    enum outcome outcome = OUTCOME_OK;
    ask_each(context, (struct question){.path = step->path, .body = gv_slice_text(step->body)},
             answers);
    ask_keys_again(context, answers);
    if (!check_all(answers, id, step->is_done, "is not done with", &outcome)) {
        fputs("vinectl: take this step again\n", stderr);
        return outcome;
    }
    if (answers->silent > 0) {
        print_verdict_line(answers, "PARTIAL: done on %zu of %zu nodes: %s", answers->answered,
                           answers->answered + answers->silent, id);
    } else {
        print_line(stdout, "done on all %zu nodes: %s", answers->answered, id);
    }
    return answers_outcome(answers, true);
}

static struct gv_keyring *load(const char *path)
{
    struct gv_keyring *ring = NULL;
    struct gv_keyring_fault fault;
    if (gv_keyring_load(path, &ring, &fault) != GV_OK) {
        print_error(fault.line == 0 ? "%s: %s" : "%s: %s (line %u)", path, fault.text, fault.line);
        return NULL;
    }
    return ring;
}

static enum outcome install(const struct context *context)
{
    if (context->keyring == NULL) {
        fputs("vinectl: install needs --mesh-keyring with the present ring of the cluster\n",
              stderr);
        return OUTCOME_USAGE;
    }
    struct gv_keyring *fresh = load(context->args[1]);
    struct gv_keyring *present = fresh == NULL ? NULL : load(context->keyring);
    enum outcome outcome = OUTCOME_USAGE;
    if (present != NULL) {
        char id[GV_KEY_ID_TEXT_BYTES];
        char present_id[GV_KEY_ID_TEXT_BYTES];
        char sealed[GV_KEY_SEALED_TEXT];
        struct answers answers;
        (void)gv_key_id_format(gv_keyring_active(fresh), id);
        (void)gv_key_id_format(gv_keyring_active(present), present_id);
        outcome = OUTCOME_OK;
        if (gv_keyring_seal_key(fresh, gv_keyring_active(fresh), present, sealed) != GV_OK) {
            outcome = OUTCOME_DEGRADED;
        } else if (ask_keys(context, &answers, &outcome)) {
            bool is_ready = check_all(&answers, present_id, has,
                                      "does not have the key of --mesh-keyring", &outcome);
            warn_of_dead(&answers);
            if (is_ready) {
                struct step step = {.path = PATH "/install", .is_done = has};
                snprintf(step.body, sizeof step.body, "{\"sealed\":\"%s\"}", sealed);
                outcome = run_step(context, &answers, &step, id);
            }
            answers_deinit(&answers);
        }
    }
    gv_keyring_free(fresh);
    gv_keyring_free(present);
    return outcome;
}

/* Does any node have the key? Otherwise a mistyped id would look like one that is retired already.
 */
static bool is_known(const struct answers *answers, const char *id, enum outcome *outcome)
{
    for (size_t i = 0; i < answers->count; i++) {
        if (has(&answers->items[i], id)) {
            return true;
        }
    }
    print_error("no node has the key %s; vinectl keys list shows those there are", id);
    *outcome = answers_outcome(answers, false);
    return false;
}

/* The steps use and retire: `before` and `after` must hold on all nodes before and after it. */
static enum outcome change_use(const struct context *context, const char *path,
                               bool (*before)(const struct answer *, const char *),
                               const char *complaint,
                               bool (*after)(const struct answer *, const char *))
{
    const char *id = context->args[1];
    struct gv_key_id parsed;
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (gv_key_id_parse(gv_slice_text(id), &parsed) != GV_OK) {
        print_error("'%s' is not a key id: 16 hex digits, see vinectl keys list", id);
        return OUTCOME_USAGE;
    }
    if (!ask_keys(context, &answers, &outcome)) {
        return outcome;
    }
    bool is_ready =
        is_known(&answers, id, &outcome) && check_all(&answers, id, before, complaint, &outcome);
    warn_of_dead(&answers);
    if (is_ready) {
        struct step step = {.path = path, .is_done = after};
        snprintf(step.body, sizeof step.body, "{\"id\":\"%s\"}", id);
        outcome = run_step(context, &answers, &step, id);
    }
    answers_deinit(&answers);
    return outcome;
}

enum outcome keys_command(const struct context *context)
{
    const char *verb = context->arg_count == 0 ? "" : context->args[0];
    if (context->json && (strcmp(verb, "generate") == 0 || strcmp(verb, "edit") == 0)) {
        print_error("keys %s prints only text; run it without -o json", verb);
        return OUTCOME_USAGE;
    }
    if (strcmp(verb, "generate") == 0 && context->arg_count <= 2) {
        return generate(context);
    }
    if (strcmp(verb, "edit") == 0 && context->arg_count >= 3) {
        struct gv_keyring *ring = load(context->args[1]);
        enum outcome outcome = ring == NULL ? OUTCOME_USAGE : keys_edit(context, ring);
        gv_keyring_free(ring);
        return outcome;
    }
    if (strcmp(verb, "list") == 0 && context->arg_count == 1) {
        return list(context);
    }
    if (strcmp(verb, "install") == 0 && context->arg_count == 2) {
        return install(context);
    }
    if (strcmp(verb, "use") == 0 && context->arg_count == 2) {
        return change_use(context, PATH "/use", has, "does not have the key", uses);
    }
    if (strcmp(verb, "retire") == 0 && context->arg_count == 2) {
        return change_use(context, PATH "/retire", does_not_use, "still uses", lacks);
    }
    fputs("vinectl: usage: vinectl keys generate [FILE] | list | install FILE --mesh-keyring "
          "PRESENT | use ID | retire ID | edit FILE STEP\n",
          stderr);
    return OUTCOME_USAGE;
}
