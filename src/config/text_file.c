/*
 * text_file.c - opens and reads the files that users write: configurations and keys.
 */
#include "config/config_internal.h"
#include "grapevine/base/encoding.h"
#include "grapevine/base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Opening a FIFO could block forever, so only regular files are accepted, and paths in /dev and
 * /proc, which name open descriptors ("/dev/stdin", "<(...)" in a shell). NULL: `why` is set. */
static FILE *open_file(const char *path, const char **why)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat about;
    if (fd < 0) {
        *why = strerror(errno);
        return NULL;
    }
    bool is_open_already = strncmp(path, "/dev/", 5) == 0 || strncmp(path, "/proc/", 6) == 0;
    FILE *file = NULL;
    if (fstat(fd, &about) != 0) {
        *why = strerror(errno);
    } else if (S_ISDIR(about.st_mode)) {
        *why = "it is a directory";
    } else if (!S_ISREG(about.st_mode) && !is_open_already) {
        *why = "it is not a regular file";
    } else if (fcntl(fd, F_SETFL, 0) != 0 || (file = fdopen(fd, "r")) == NULL) {
        *why = strerror(errno);
    }
    if (file == NULL) {
        (void)close(fd);
    }
    return file;
}

void gv_config_wipe_text(struct gv_buf *text)
{
    if (text->data != NULL) {
        explicit_bzero(text->data, text->room);
    }
    gv_buf_deinit(text);
}

/* Decode `raw` and add a NUL, in one allocation. */
static enum gv_err decode(struct gv_slice raw, struct gv_buf *text)
{
    enum gv_err err = gv_buf_fit(text, raw.len / 2 * 3 + 2);
    if (err == GV_OK) {
        err = gv_encoding_decode(raw, text);
    }
    if (err == GV_OK) {
        err = gv_buf_append(text, gv_slice_of("", 1));
        text->len -= err == GV_OK ? 1 : 0;
    }
    return err;
}

bool gv_config_read_text(const char *path, size_t bytes_max, struct gv_buf *text,
                         char why[GV_CONFIG_WHY_BYTES])
{
    const char *trouble = "";
    FILE *file = open_file(path, &trouble);
    if (file == NULL) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "cannot be read: %s", trouble);
        return false;
    }
    uint8_t *raw = gv_mem_new(GV_MEM_GENERAL, bytes_max + 1);
    size_t len = raw == NULL ? 0 : fread(raw, 1, bytes_max + 1, file);
    int error = ferror(file) != 0 ? errno : 0;
    (void)fclose(file);
    gv_buf_init(text, GV_MEM_GENERAL, bytes_max / 2 * 3 + 2);
    bool is_read = false;
    if (error != 0) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "cannot be read: %s", strerror(error));
    } else if (len > bytes_max) {
        bool is_large = bytes_max >= 1024 * 1024;
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "is larger than %zu %s",
                       bytes_max / (is_large ? 1024 * 1024 : 1024), is_large ? "MiB" : "KiB");
    } else if (raw == NULL || decode(gv_slice_of(raw, len), text) != GV_OK) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "cannot be read: out of memory");
    } else if (memchr(text->data, '\0', text->len) != NULL) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES,
                       "is not a text file: it has a NUL byte; save it as UTF-8");
    } else {
        is_read = true;
    }
    if (raw != NULL) {
        explicit_bzero(raw, len); /* the pages behind it were never touched */
    }
    gv_mem_free(GV_MEM_GENERAL, raw);
    if (!is_read) {
        gv_config_wipe_text(text);
    }
    return is_read;
}
