/*
 * log_capture.h - writes the log of the test program itself to a file, and counts lines in it.
 */
#ifndef GV_TESTS_SUPPORT_LOG_CAPTURE_H
#define GV_TESTS_SUPPORT_LOG_CAPTURE_H

/** Write messages of level GV_LOG_INFO and above to a new file from now on. Only one capture at a
 * time. */
void gv_capture_open(void);

/** Stop the capture and delete the file. */
void gv_capture_close(void);

/** The number of lines logged so far that contain all three texts. */
int gv_capture_lines(const char *one, const char *two, const char *three);

#endif
