/*
 * continue.h - what the files of `storm continue` share: streams that must be whole although the
 * engines that send them are killed, stopped and removed.
 *
 * Engines are processes of their own (continue_engine.c), so that they can die. The parent has the
 * clients (continue.c) and lets the engines fail one after another (continue_faults.c). An answer
 * is a sequence of words that depends only on the stream, so an engine can continue it from any
 * word. One thread in each process.
 */
#ifndef STORM_CONTINUE_H
#define STORM_CONTINUE_H

#include "harness.h"

#include <stddef.h>

#define CONTINUE_ENGINES_MAX 16
#define CONTINUE_WORD_BYTES  16

struct continue_options {
    uint32_t streams; /* in all */
    uint32_t at_once;
    uint32_t engines;
    uint32_t words;   /* of each stream */
    uint32_t pace_ms; /* between two words */
    uint64_t seed;
    bool is_calm; /* no engine fails */
};

enum continue_fault {
    CONTINUE_KILL = 0, /* SIGKILL; another process takes the port */
    CONTINUE_STOP,     /* SIGSTOP for a while */
    CONTINUE_DRAIN,    /* DELETE /workers/ID, and after a while POST /workers */
    CONTINUE_FAULT_COUNT
};

extern struct continue_options continue_options;

/** Write word `number` of a stream, which begins with a space; returns its length. */
size_t continue_word(uint64_t stream, uint32_t number, char into[CONTINUE_WORD_BYTES]);

/** Run `storm continue`; the exit code. */
int continue_main(int argc, char **argv);

/* ---- continue_engine.c ---- */

/** Be an engine on this port, 0 for any, until killed. The port is written to standard output. */
void continue_engine_run(uint16_t port, uint32_t number, uint32_t pace_ms);

/* ---- continue_faults.c ---- */

/** Start the engines and the router. */
void continue_faults_open(void);

/** Begin or end a fault, if it is time. Call it after each harness_poll(). */
void continue_faults_tick(void);

/** The fault that happened last. */
enum continue_fault continue_faults_last(void);

/** How often it happened. */
uint32_t continue_faults_count(enum continue_fault fault);

/** End the engines and the router. */
void continue_faults_close(void);

/** How long a silent engine is waited for. */
#define CONTINUE_IDLE_MS 2000u

#endif
