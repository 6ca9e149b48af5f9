#include "controlplane/deploy/upload.h"

#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "maroon/application.h"
#include "maroon/error.h"

#define STEP_MS 1
#define PIECE_BYTES (WIRE_ORDER_MAX_BYTES - (uint32_t)sizeof(struct wire_order_piece))
#define AHEAD_BYTES (12 * PIECE_BYTES) /* a replica has room for 16 orders */
#define AGAIN_NS UINT64_C(100000000)   /* without progress */
#define GIVE_UP_NS UINT64_C(10000000000)

struct upload {
    struct loop *loop;
    struct mailbox *mailbox;
    struct loop_timer timer;
    uint8_t *file; /* NULL: none is under way */
    uint32_t file_bytes;
    struct wire_hash code;
    pthread_t checker;
    bool checks; /* there is such a thread, which reads the file */
    _Atomic bool checked;
    upload_check check;
    bool right; /* the thread's until then, with what is wrong */
    char wrong[UPLOAD_ERROR_BYTES];
    uint64_t nonce;
    uint32_t received, ordered; /* bytes: in the state; on their way there besides */
    bool known;                 /* the state has its OFFER */
    uint64_t moved_ns, again_ns;
    char error[CODES_TEXT_BYTES];
};

struct upload *upload_create(struct loop *loop, struct mailbox *mailbox, upload_check check) {
    struct upload *upload = calloc(1, sizeof *upload);
    if (upload) {
        upload->loop = loop;
        upload->mailbox = mailbox;
        upload->check = check;
    }
    return upload;
}

static void end(struct upload *upload, const char *error) {
    loop_timer_clear(upload->loop, &upload->timer);
    free(upload->file);
    upload->file = NULL;
    snprintf(upload->error, sizeof upload->error, "%s", error);
    if (error[0])
        mrn_log_warning("upload_ended", "received_bytes=%u of=%u why=%s", upload->received,
                        upload->file_bytes, mrn_log_quote(error));
    else
        mrn_log_info("uploaded", "bytes=%u", upload->file_bytes);
}

void upload_destroy(struct upload *upload) {
    if (!upload)
        return;
    loop_timer_clear(upload->loop, &upload->timer);
    if (upload->checks)
        pthread_join(upload->checker, NULL);
    free(upload->file);
    free(upload);
}

/* ---- the file ---- */

static void *check_file(void *context) {
    struct upload *upload = context;
    upload->right = upload->check(upload->file, upload->file_bytes, upload->wrong);
    atomic_store(&upload->checked, true);
    return NULL;
}

/* True: it is right, or something is wrong and the upload is over. */
static bool is_checked(struct upload *upload) {
    if (!upload->checks)
        return true;
    if (!atomic_load(&upload->checked))
        return false;
    pthread_join(upload->checker, NULL);
    upload->checks = false;
    upload->moved_ns = loop_now_ns(upload->loop);
    upload->again_ns = upload->moved_ns - AGAIN_NS; /* at once */
    if (!upload->right)
        end(upload, upload->wrong);
    return true;
}

/* ---- orders ---- */

static bool offer(struct upload *upload) {
    const struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, upload->nonce}, upload->code, upload->file_bytes};
    struct mailbox_order order = {.length_bytes = sizeof offer};
    memcpy(order.bytes, &offer, sizeof offer);
    return !mailbox_send_order(upload->mailbox, &order);
}

/* The next bytes; false: there is no room for them now. */
static bool piece(struct upload *upload) {
    uint32_t left = upload->file_bytes - upload->ordered;
    uint32_t bytes = left < PIECE_BYTES ? left : PIECE_BYTES;
    const struct wire_order_piece head = {
        {WIRE_ORDER_PIECE, upload->nonce}, upload->code, upload->ordered};
    struct mailbox_order order = {.length_bytes = (uint32_t)sizeof head + bytes};
    memcpy(order.bytes, &head, sizeof head);
    memcpy(order.bytes + sizeof head, upload->file + upload->ordered, bytes);
    if (mailbox_send_order(upload->mailbox, &order))
        return false;
    upload->ordered += bytes;
    return true;
}

/* A refusal of ours: of the OFFER (no room, too many), or of the last piece (it is no application). */
static const char *refusal(const struct upload *upload, const struct codes_page *page) {
    for (uint32_t i = 0; i < page->outcome_count; i++)
        if (page->outcomes[i].nonce == upload->nonce && page->outcomes[i].code != MRN_CODE_OK &&
            page->outcomes[i].code != MRN_CODE_OUT_OF_RANGE) /* a piece before it got lost */
            return page->outcomes[i].text;
    return NULL;
}

/* Takes up what the state says. False: it is over. */
static bool look(struct upload *upload, uint64_t now_ns) {
    struct mailbox_facts facts;
    const struct codes_page *page = codes_lock(mailbox_codes(upload->mailbox));
    mailbox_facts_read(mailbox_status(upload->mailbox), &facts);
    const struct codes_entry *entry = codes_find(page, &upload->code);
    const char *why = refusal(upload, page);
    if (entry && entry->status != CODES_COMING)
        end(upload, "");
    else if (facts.role != MAILBOX_ROLE_LEADER)
        end(upload, "another node leads now: upload it there");
    else if (why)
        end(upload, why[0] ? why : "refused");
    else if (now_ns - upload->moved_ns > GIVE_UP_NS)
        end(upload, "the cluster commits nothing");
    else if (entry && (!upload->known || entry->received_bytes > upload->received)) {
        upload->known = true;
        upload->received = entry->received_bytes;
        upload->moved_ns = upload->again_ns = now_ns;
    }
    codes_unlock(mailbox_codes(upload->mailbox));
    return upload->file != NULL;
}

static void step(void *context) {
    struct upload *upload = context;
    uint64_t now_ns = loop_now_ns(upload->loop);
    if (!is_checked(upload)) {
        loop_timer_set(upload->loop, &upload->timer, STEP_MS, step, upload);
        return;
    }
    if (!upload->file || !look(upload, now_ns))
        return;
    bool again = now_ns - upload->again_ns >= AGAIN_NS;
    if (again || upload->ordered < upload->received)
        upload->ordered = upload->received;
    if (again) {
        upload->again_ns = now_ns;
        if (!upload->known)
            (void)offer(upload);
    }
    while (upload->known && upload->ordered < upload->file_bytes &&
           upload->ordered - upload->received < AHEAD_BYTES && piece(upload)) {
    }
    loop_timer_set(upload->loop, &upload->timer, STEP_MS, step, upload);
}

int upload_begin(struct upload *upload, void *file, uint32_t file_bytes,
                 const struct wire_hash *code) {
    if (upload->file) {
        free(file);
        return memcmp(&upload->code, code, sizeof *code) ? MRN_ERR_EXISTS : 0;
    }
    upload->file = file;
    upload->file_bytes = file_bytes;
    upload->code = *code;
    upload->received = upload->ordered = 0;
    upload->known = false;
    upload->error[0] = upload->wrong[0] = '\0';
    atomic_store(&upload->checked, false);
    upload->checks = !pthread_create(&upload->checker, NULL, check_file, upload);
    if (!upload->checks) {
        end(upload, "no memory to check the file");
        return MRN_ERR_NO_MEMORY;
    }
    randombytes_buf(&upload->nonce, sizeof upload->nonce);
    step(upload);
    return 0;
}

bool upload_runs(const struct upload *upload, struct wire_hash *ret_code) {
    if (upload->file)
        *ret_code = upload->code;
    return upload->file != NULL;
}

const char *upload_error(const struct upload *upload) {
    return upload->error;
}
