/*
 * dialogs.h - made-up chats, agents and questions to documents, for test_learning.c: as the bytes
 * that a router sees, and as the tokens that a chat template makes of them.
 */
#ifndef GV_TESTS_MODEL_DIALOGS_H
#define GV_TESTS_MODEL_DIALOGS_H

#include "grapevine/base/prng.h"
#include <math.h>

#define PIECES_MAX      80
#define DIALOG_TOKENS   6000 /* a dialog ends when it has more */
#define THINKING_TOKENS 3    /* with which a template opens the reasoning of the next answer */

enum piece_kind {
    PIECE_TEMPLATE = 0, /* has no bytes */
    PIECE_TEXT,         /* a system prompt, a document, or what a tool has returned */
    PIECE_QUESTION,
    PIECE_REASONING,
    PIECE_ANSWER
};

/* Pieces with different names differ in their first byte and token. */
struct piece {
    uint64_t name;
    uint32_t tokens, bytes;
    enum piece_kind kind;
};

enum dialog_kind {
    DIALOG_CHAT = 0,
    DIALOG_AGENT,    /* calls tools before it answers a question */
    DIALOG_DOCUMENT, /* each question follows the document alone */
    DIALOG_REPEAT,   /* the same prompt again */
    DIALOG_KINDS
};

enum reasoning {
    REASONING_NONE = 0,
    REASONING_KEPT,    /* the client sends it back, and the template renders it */
    REASONING_DROPPED, /* the template renders it only after the last question, as Qwen3's does */
    REASONING_UNSENT,  /* the client does not send it back */
    REASONING_KINDS
};

struct chat_template {
    uint32_t header_tokens; /* before the first message */
    uint32_t system_tokens; /* of a system prompt that all dialogs share */
    enum reasoning reasoning;
};

struct dialog {
    struct piece pieces[PIECES_MAX];
    uint32_t count;
    uint32_t calls_left; /* of tools, for this question */
    enum dialog_kind kind;
};

static double log_uniform(struct gv_prng *prng, double least, double most)
{
    return least * pow(most / least, gv_prng_unit(prng));
}

static void dialog_add(struct dialog *dialog, struct gv_prng *prng, enum piece_kind kind,
                       double least, double most)
{
    double tokens = log_uniform(prng, least, most);
    double bytes = tokens * (3 + 2 * gv_prng_unit(prng));
    dialog->pieces[dialog->count++] =
        (struct piece){gv_prng_next(prng), (uint32_t)tokens, (uint32_t)bytes, kind};
}

static void dialog_ask(struct dialog *dialog, struct gv_prng *prng)
{
    dialog_add(dialog, prng, PIECE_QUESTION, 15, dialog->kind == DIALOG_DOCUMENT ? 60 : 400);
    dialog->calls_left = dialog->kind == DIALOG_AGENT ? (uint32_t)gv_prng_below(prng, 5) : 0;
}

static void dialog_begin(struct dialog *dialog, struct gv_prng *prng,
                         const struct chat_template *form, enum dialog_kind kind)
{
    dialog->kind = kind;
    dialog->count = 2;
    dialog->pieces[0] = (struct piece){1, form->header_tokens, 0, PIECE_TEMPLATE};
    dialog->pieces[1] = (struct piece){2, form->system_tokens, 4 * form->system_tokens, PIECE_TEXT};
    if (kind == DIALOG_DOCUMENT || kind == DIALOG_REPEAT) {
        dialog_add(dialog, prng, PIECE_TEXT, 300, 4000);
    }
    dialog_ask(dialog, prng);
}

/* Add what the engine generates. */
static void dialog_answer(struct dialog *dialog, struct gv_prng *prng,
                          const struct chat_template *form)
{
    if (form->reasoning != REASONING_NONE) {
        dialog_add(dialog, prng, PIECE_REASONING, 50, 1500);
    }
    dialog_add(dialog, prng, PIECE_ANSWER, 20, 400);
}

static uint32_t dialog_size(const struct dialog *dialog, uint32_t count, bool in_bytes)
{
    uint32_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        size += in_bytes ? dialog->pieces[i].bytes : dialog->pieces[i].tokens;
    }
    return size;
}

/* Make the next prompt, after the first `asked` pieces were answered. false: the dialog is over. */
static bool dialog_go_on(struct dialog *dialog, struct gv_prng *prng,
                         const struct chat_template *form, uint32_t asked)
{
    if (dialog->kind == DIALOG_REPEAT || dialog->kind == DIALOG_DOCUMENT) {
        dialog->count = asked - (dialog->kind == DIALOG_DOCUMENT);
    } else if (form->reasoning == REASONING_UNSENT) {
        dialog->pieces[asked] = dialog->pieces[--dialog->count];
    }
    if (dialog->calls_left > 0) {
        dialog->calls_left -= 1;
        dialog_add(dialog, prng, PIECE_TEXT, 30, 1000);
    } else if (gv_prng_below(prng, 4) == 0 || dialog->count + 20 > PIECES_MAX ||
               dialog_size(dialog, dialog->count, false) > DIALOG_TOKENS) {
        return false;
    } else if (dialog->kind != DIALOG_REPEAT) {
        dialog_ask(dialog, prng);
    }
    return true;
}

/* The dialog as the engine gets it. A prompt ends with the beginning of the reasoning, which a
 * template that drops reasoning drops, too. */
static void dialog_render(const struct dialog *dialog, const struct chat_template *form,
                          struct dialog *rendered)
{
    const struct piece opening = {3, THINKING_TOKENS, 0, PIECE_TEMPLATE};
    uint32_t question = dialog->count - 1;
    while (dialog->pieces[question].kind != PIECE_QUESTION) {
        question--;
    }
    rendered->count = 0;
    for (uint32_t i = 0; i < dialog->count; i++) {
        struct piece piece = dialog->pieces[i];
        bool is_reasoning = piece.kind == PIECE_REASONING;
        if (is_reasoning && form->reasoning == REASONING_DROPPED && i < question) {
            continue;
        }
        rendered->pieces[rendered->count] = opening;
        rendered->count += is_reasoning;
        rendered->pieces[rendered->count++] = piece;
    }
    rendered->pieces[rendered->count] = opening;
    rendered->count +=
        form->reasoning != REASONING_NONE && dialog->pieces[dialog->count - 1].kind != PIECE_ANSWER;
}

static uint64_t mix(uint64_t a, uint64_t b)
{
    uint64_t x = (a ^ (b * UINT64_C(0x9E3779B97F4A7C15))) * UINT64_C(0xBF58476D1CE4E5B9);
    return (x ^ (x >> 29)) * UINT64_C(0x94D049BB133111EB) | 1;
}

/* Name the prefixes of the first `count` pieces that end at each multiple of `unit`, and in bytes
 * also the whole. Returns how many. */
static uint32_t dialog_cut(const struct dialog *dialog, uint32_t count, bool in_bytes,
                           uint32_t unit, uint64_t *names)
{
    uint64_t before = 0;
    uint32_t made = 0;
    uint32_t begin = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t end = begin + (in_bytes ? dialog->pieces[i].bytes : dialog->pieces[i].tokens);
        before = mix(before, dialog->pieces[i].name);
        for (; (made + 1) * unit <= end; made++) {
            names[made] = mix(before, made + 1);
        }
        begin = end;
    }
    if (in_bytes && begin % unit != 0) {
        names[made++] = before;
    }
    return made;
}

#endif
