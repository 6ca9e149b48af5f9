#include "controlplane/control_directory.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/files.h"
#include "common/log.h"
#include "controlplane/dump/dump_manifest.h"
#include "dataplane/journal/journal.h"
#include "maroon/error.h"

int control_directory_lock(const struct control_config *config, int *ret_fd) {
    int error = files_lock(config->data_dir, "control.lock", ret_fd);
    int number = errno;
    const char *advice =
        error == MRN_ERR_EXISTS ? "another process uses it: stop that one"
        : number == EROFS       ? "mount it read-write, or change data-dir"
        : number == EACCES      ? "give this user the directory and every file in it (chown -R)"
        : number == ENOSPC      ? "free some space on its file system"
                                : "data-dir must be a directory that this user can write to";
    if (error)
        mrn_log_error("data_dir", "dir=%s error=%s file=control.lock why=%s do=\"%s\"",
                      mrn_log_quote(config->data_dir), mrn_error_name(error),
                      mrn_log_quote(error == MRN_ERR_IO       ? strerror(number)
                                    : error == MRN_ERR_EXISTS ? "it is locked"
                                                              : mrn_error_text(error)),
                      advice);
    return error;
}

/* A store is its number and its journal. One that lost its journal forgot what it promised: it is a
 * new one, with a new number, and must recover from peers (protocol.md §7). The directory is
 * locked: another process may have drawn the number and be about to make the journal. */
void control_directory_check_journal(const struct control_config *config) {
    char number[MAILBOX_PATH_MAX + 32], journal[MAILBOX_PATH_MAX + 32], text[JOURNAL_TEXT_BYTES];
    struct journal_identity identity;
    snprintf(number, sizeof number, "%s/incarnation", config->data_dir);
    snprintf(journal, sizeof journal, "%s/journal", config->data_dir);
    if (config->durable && !access(number, F_OK) &&
        journal_identify(journal, &identity, text) == MRN_ERR_NOT_FOUND) {
        mrn_log_warning("journal_missing", "dir=%s do=\"this store is taken for a new one\"",
                        mrn_log_quote(config->data_dir));
        (void)unlink(number);
    }
}

/* Registered with the node, so that whoever reads a dump can tell that a node of ours wrote it. */
int control_directory_read_dump_key(struct control_config *config) {
    struct dump_signer signer;
    char path[MAILBOX_PATH_MAX + 16];
    if (!config->store.url || !config->store.url[0])
        return 0;
    snprintf(path, sizeof path, "%s/dump.key", config->data_dir);
    int error = dump_signer_load(path, &signer);
    if (error == MRN_ERR_CORRUPT && unlink(path) == 0) {
        mrn_log_warning("file_damaged",
                        "dir=%s file=dump.key using=\"a new key\" do=\"check the disk\"",
                        mrn_log_quote(config->data_dir));
        error = dump_signer_load(path, &signer);
    }
    const char *why = error == MRN_ERR_IO ? strerror(errno) : "it is damaged";
    if (error)
        mrn_log_error("dump_key",
                      "file=%s error=%s why=%s do=\"let this user read and make it, or remove it "
                      "and get a new one\"",
                      mrn_log_quote(path), mrn_error_name(error), mrn_log_quote(why));
    else
        memcpy(config->dump_key, signer.public_key, sizeof config->dump_key);
    sodium_memzero(&signer, sizeof signer);
    return error;
}
