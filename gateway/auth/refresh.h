/* Keeps the auth-file and the issuers' keys up to date, on a thread of its own.
 *
 * Threads: start and stop: main's; take and wait: the loop's; the rest: any.
 * Ownership: the thread publishes immutable snapshots, and whoever takes one frees it.
 * Errors: logged; the last good file and keys stay in use. */
#ifndef MAROON_AUTH_REFRESH_H
#define MAROON_AUTH_REFRESH_H

#include "gateway/auth/file.h"

#define REFRESH_WAITERS_MAX 256

struct request;

struct refresh_snapshot {
    uint64_t generation; /* grows whenever the file or a key set changes */
    struct auth_file *file;
    struct jwks *keys[AUTH_ISSUERS_MAX]; /* by the issuer's index; NULL: none yet */
};

enum refresh_outcome {
    REFRESH_CHANGED = 0, /* there may be a new snapshot, and the request may wait again */
    REFRESH_DONE,        /* the keys were read after the request began to wait */
    REFRESH_FAILED
};

typedef void (*refresh_resume)(struct request *request, enum refresh_outcome outcome);

struct refresh_facts {
    uint64_t fetched, failed, issuers_without_keys;
    bool file_refused;
};

/* Takes over `file`, which was read from `path`, and publishes the first snapshot. Returns false if there is no memory or
 * thread. `dev`: the gateway accepts development tokens. */
bool refresh_start(const char *path, struct auth_file *file, bool dev, refresh_resume resume);
/* Resumes all requests that wait. */
void refresh_stop(void);

/* Returns the newest snapshot, or NULL if it has been taken already. */
struct refresh_snapshot *refresh_take(void);
void refresh_snapshot_free(struct refresh_snapshot *snapshot); /* accepts NULL */
uint64_t refresh_generation(void);

/* Asks for an issuer's keys to be read again. `resume` is called exactly once, on any thread, possibly before this returns. */
void refresh_wait(struct request *request, const char *issuer);

void refresh_facts(struct refresh_facts *ret_facts);

#endif
