/*
 * replay_corpus.c - runs a fuzz target on every file of a directory, without libFuzzer.
 *
 * It is linked with all fuzz_*.c to test_fuzz, which ctest runs on each corpus/<name>. It prints
 * the number of files and fails when there are none. A file over the size limit is an error, to
 * keep the corpus small.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX ((size_t)1 << 20)
#define PATH_BYTES_MAX 4096

static int (*target)(const uint8_t *data, size_t size);

/* The input is in memory of its exact size, so that ASan detects a read beyond its end. */
static int replay(const char *path)
{
    static uint8_t bytes[FILE_BYTES_MAX + 1];
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        perror(path);
        return -1;
    }
    size_t size = fread(bytes, 1, sizeof bytes, file);
    (void)fclose(file);
    if (size > FILE_BYTES_MAX) {
        (void)fprintf(stderr, "%s: larger than %zu bytes\n", path, FILE_BYTES_MAX);
        return -1;
    }
    uint8_t *exact = malloc(size == 0 ? 1 : size);
    if (exact == NULL) {
        return -1;
    }
    memcpy(exact, bytes, size);
    (void)target(exact, size);
    free(exact);
    return 0;
}

int main(int argc, char **argv)
{
    char symbol[128];
    (void)snprintf(symbol, sizeof symbol, "gv_fuzz_%s", argc == 3 ? argv[1] : "");
    *(void **)&target = dlsym(dlopen(NULL, RTLD_NOW), symbol);
    if (target == NULL) {
        (void)fprintf(stderr, "usage: %s NAME FOLDER, for a file fuzz_NAME.c\n", argv[0]);
        return 2;
    }
    DIR *folder = opendir(argv[2]);
    if (folder == NULL) {
        perror(argv[2]);
        return 2;
    }
    size_t count = 0;
    int failed = 0;
    for (struct dirent *entry = readdir(folder); entry != NULL; entry = readdir(folder)) {
        char path[PATH_BYTES_MAX];
        if (entry->d_name[0] == '.') {
            continue;
        }
        int len = snprintf(path, sizeof path, "%s/%s", argv[2], entry->d_name);
        if (len < 0 || (size_t)len >= sizeof path || replay(path) != 0) {
            failed = 1;
        }
        count += 1;
    }
    (void)closedir(folder);
    printf("replayed %zu files of %s\n", count, argv[2]);
    return failed != 0 || count == 0 ? 1 : 0;
}
