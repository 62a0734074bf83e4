/*
 * lock.h - mutexes and read-write locks whose calls cannot fail.
 *
 * POSIX locks fail only when they are misused, so every failure is an assertion here. Few files may
 * use locks; tools/lint/lock_files.txt lists them. A lock is held for a short, bounded time and
 * never while a callback runs, with the one exception that routing/workers/registry.h describes.
 */
#ifndef GV_BASE_LOCK_H
#define GV_BASE_LOCK_H

#include <pthread.h>

struct gv_mutex {
    pthread_mutex_t inner;
};

struct gv_rwlock {
    pthread_rwlock_t inner;
};

void gv_mutex_init(struct gv_mutex *mutex);
void gv_mutex_deinit(struct gv_mutex *mutex);
void gv_mutex_lock(struct gv_mutex *mutex);
void gv_mutex_unlock(struct gv_mutex *mutex);

void gv_rwlock_init(struct gv_rwlock *lock);
void gv_rwlock_deinit(struct gv_rwlock *lock);
void gv_rwlock_read(struct gv_rwlock *lock);
void gv_rwlock_write(struct gv_rwlock *lock);
void gv_rwlock_unlock(struct gv_rwlock *lock);

#endif
