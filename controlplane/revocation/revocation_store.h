/* The list of revoked names in the object store, beside the dumps.
 *
 * Each object revoked/CLUSTER/NAME is a whole list, named by its content. A writer deletes an object only
 * after it has stored a larger list that includes it. The union of the objects therefore never shrinks,
 * whichever nodes write at the same time and however little a node knows.
 *
 * Messages have room for DUMP_TEXT_BYTES. */
#ifndef MAROON_REVOCATION_STORE_H
#define MAROON_REVOCATION_STORE_H

#include "controlplane/control.h"
#include "controlplane/dump/dump_store.h"
#include "security/revocations.h"

/* Adds the names of all stored lists; blocks. If a list is damaged or has another key, it adds the others
 * and returns MRN_ERR_CORRUPT. Other errors are MRN_ERR_FULL and those of the store. */
int revocation_store_read(struct dump_store *store, const struct dump_key *key, const char *cluster,
                          struct revocations *names, char *ret_text);

/* A thread that stores the list after each change and once an hour, and retries failures. It is separate
 * from the dump thread, which a large dump occupies for minutes. One thread may call these functions. */
struct revocation_uploader;

/* `config` names the store, the key file and the cluster. It and `names` must outlive the uploader. */
int revocation_uploader_start(const struct control_config *config, const struct revocations *names,
                              struct revocation_uploader **ret_uploader, char *ret_text);
void revocation_uploader_stop(struct revocation_uploader *uploader); /* NULL is allowed */

/* Call this after the set has grown. */
void revocation_uploader_wake(struct revocation_uploader *uploader);

/* Returns how many names of the set are stored. The message is "" unless the last attempt failed. */
uint32_t revocation_uploader_status(struct revocation_uploader *uploader, char *ret_text);

#endif
