/*
 * files.h - small text files that tests write for the programs under test, or read from them.
 */
#ifndef GV_TESTS_SUPPORT_FILES_H
#define GV_TESTS_SUPPORT_FILES_H

#include <stddef.h>

#define GV_TEST_PATHS_MAX 64

/** The path of `name` in gv_test_folder(); valid until the program ends. A program may use
 * GV_TEST_PATHS_MAX different names. */
const char *gv_test_path(const char *name);

/** Make `text` the content of the file at `path`. */
void gv_test_write(const char *path, const char *text);

/** The same by a rename, as editors and configuration maps do: no reader sees a part of it. */
void gv_test_replace(const char *path, const char *text);

/** Write `text` to gv_test_path(name), and return that path. */
const char *gv_test_file(const char *name, const char *text);

/** Make the folders between `root` and the file at `path`, which begins with `root`. */
void gv_test_make_parents(const char *root, const char *path);

/** Remove that file, and the folders below `root` that become empty. */
void gv_test_remove_with_parents(const char *root, const char *path);

/** Read as much of a file as fits into `text`, NUL-terminated. False, with "": it cannot be opened.
 */
bool gv_test_read(const char *path, char *text, size_t size);

/** The number of lines of a file that contain `needle`. */
int gv_test_count_lines(const char *path, const char *needle);

#endif
