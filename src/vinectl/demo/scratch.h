/*
 * scratch.h - the temporary folder in which the nodes of vinectl demo keep their state and keys.
 * So a demo neither reads nor changes the files of the user's own nodes, which have the same ports.
 * A process of its own removes the folder, however the demo ends.
 */
#ifndef GV_VINECTL_DEMO_SCRATCH_H
#define GV_VINECTL_DEMO_SCRATCH_H

/** Make the folder, and name it in XDG_STATE_HOME. false: a message was printed. */
bool scratch_open(void);

/** Have the folder removed now, and wait for that. A signal handler may call this. */
void scratch_remove(void);

#endif
