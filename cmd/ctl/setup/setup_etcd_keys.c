/* Reads, compares and copies the keys of etcd members. */
#include <inttypes.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define PAGE_KEYS 100 /* one transaction writes a page, and etcd allows it 128 operations */
#define LOOPBACK "127.0.0.1"
#define LOG SETUP_ETCD_DATA "/rebuild.log"
#define TIMEOUT_MS 60000
#define POLL_US 100000

/* ---- reading and comparing ---- */

/* Returns the response, or NULL. Takes `request`. */
static json_t *call(const char *host, const char *method, json_t *request) {
    const char *text;
    char *body = ctl_must(json_dumps(request, JSON_COMPACT));
    const long status = setup_request(
        setup_format("https://%s:" SETUP_ETCD_CLIENT_PORT "/v3/kv/%s", host, method), body, &text);
    free(body);
    json_decref(request);
    return status == 200 ? json_loads(text, 0, NULL) : NULL;
}

struct position {
    const char *cluster_id;
    uint64_t revision; /* 0 if the member is not part of a quorum */
};

static struct position read_position(const char *host) {
    json_t *response = call(host, "range", json_pack("{ss}", "key", "AA=="));
    const json_t *header = json_object_get(response, "header");
    const struct position position = {setup_format("%s", ctl_said(header, "cluster_id")),
                                      ctl_number(header, "revision")};
    json_decref(response);
    return position;
}

/* Returns an array of all keys at the revision, in etcd's format, or NULL. */
static json_t *read_keys(const char *host, uint64_t revision) {
    json_t *keys = ctl_must(json_array());
    for (bool has_more = true; has_more;) {
        const size_t count = json_array_size(keys);
        const char *last = count ? ctl_said(json_array_get(keys, count - 1), "key") : "AA==";
        json_t *page = call(host, "range",
                            json_pack("{ss ss si sI}", "key", last, "range_end", "AA==", "limit",
                                      PAGE_KEYS, "revision", (json_int_t)revision));
        if (!page) {
            json_decref(keys);
            return NULL;
        }
        json_t *found = json_object_get(page, "kvs");
        for (size_t i = count ? 1 : 0; i < json_array_size(found); i++)
            json_array_append(keys, json_array_get(found, i));
        has_more = json_is_true(json_object_get(page, "more"));
        json_decref(page);
    }
    return keys;
}

bool setup_etcd_differs(const char *host, const char *other_host) {
    const struct position before = read_position(host), other = read_position(other_host),
                          after = read_position(host);
    if (!before.revision || !other.revision || !after.revision ||
        strcmp(before.cluster_id, other.cluster_id) != 0)
        return false;
    /* The three reads are linearizable. */
    if (other.revision < before.revision || after.revision < other.revision)
        return true;

    json_t *keys = read_keys(host, other.revision),
           *other_keys = read_keys(other_host, other.revision);
    const bool differs = keys && other_keys && !json_equal(keys, other_keys);
    json_decref(keys);
    json_decref(other_keys);
    return differs;
}

/* ---- an etcd that neither the nodes nor other members can reach ---- */

struct private_etcd {
    const char *name, *peer_url;
    const char *directory;
    struct stat owner;
    pid_t pid;
};

static _Noreturn void run_etcd(const struct private_etcd *etcd, const char *flag) {
    static const char SCRIPT[] =
        "exec env -i PATH=\"$PATH\" ETCD_UNSUPPORTED_ARCH=arm64 etcd \"$@\""
        " --listen-client-urls=https://" LOOPBACK ":" SETUP_ETCD_CLIENT_PORT
        " --advertise-client-urls=https://" LOOPBACK ":" SETUP_ETCD_CLIENT_PORT
        " --listen-peer-urls=https://" LOOPBACK ":" SETUP_ETCD_PEER_PORT
        " --cert-file=$0/etcd.pem --key-file=$0/etcd.pem --trusted-ca-file=$0/etcd-ca.crt"
        " --peer-cert-file=$0/etcd.pem --peer-key-file=$0/etcd.pem"
        " --peer-trusted-ca-file=$0/etcd-ca.crt --peer-client-cert-auth >>" LOG " 2>&1";
    const char *arguments[] = {"setpriv",
                               setup_format("--reuid=%u", etcd->owner.st_uid),
                               setup_format("--regid=%u", etcd->owner.st_gid),
                               "--clear-groups",
                               "--pdeathsig=KILL",
                               "sh",
                               "-c",
                               SCRIPT,
                               SETUP_ETC,
                               setup_format("--data-dir=%s", etcd->directory),
                               setup_format("--name=%s", etcd->name),
                               setup_format("--initial-advertise-peer-urls=%s", etcd->peer_url),
                               setup_format("--initial-cluster=%s=%s", etcd->name, etcd->peer_url),
                               flag,
                               NULL};
    app_exec((char *const *)(uintptr_t)arguments);
}

/* Returns its revision once it serves, or 0. The caller stops it in either case. */
static uint64_t start_etcd(struct private_etcd *etcd, const char *flag) {
    etcd->pid = app_fork();
    if (etcd->pid == 0)
        run_etcd(etcd, flag);
    for (const uint64_t until_ms = clock_now_ms() + TIMEOUT_MS;
         etcd->pid > 0 && clock_now_ms() < until_ms; (void)usleep(POLL_US)) {
        const uint64_t revision = read_position(LOOPBACK).revision;
        if (waitpid(etcd->pid, NULL, WNOHANG) != 0)
            etcd->pid = -1;
        else if (revision)
            return revision;
    }
    return 0;
}

static void stop_etcd(const struct private_etcd *etcd) {
    if (etcd->pid > 0 && kill(etcd->pid, SIGTERM) == 0)
        (void)app_wait(etcd->pid);
}

/* ---- copying ---- */

/* Returns "" unless `text` is base64. */
static const char *decode(const char *text) {
    const size_t length = strlen(text);
    char *bytes = ctl_must(calloc(1, length + 1));
    const int error = sodium_base642bin((uint8_t *)bytes, length, text, length, NULL, NULL, NULL,
                                        sodium_base64_VARIANT_ORIGINAL);
    const char *decoded = setup_format("%s", error ? "" : bytes);
    free(bytes);
    return decoded;
}

/* A term is term_base plus a revision, and the revisions of the new etcd start again. */
static const char *value_to_copy(const json_t *entry, uint64_t revision) {
    const char *value = ctl_said(entry, "value"),
               *name = strrchr(decode(ctl_said(entry, "key")), '/');
    uint64_t base;
    if (!name || strcmp(name, "/term_base") != 0 ||
        arbiter_decode_number(decode(value), "termBase", &base))
        return value;

    char encoded[128], *raised = ctl_must(arbiter_encode_number("termBase", base + revision));
    sodium_bin2base64(encoded, sizeof encoded, (const uint8_t *)raised, strlen(raised),
                      sodium_base64_VARIANT_ORIGINAL);
    free(raised);
    return setup_format("%s", encoded);
}

/* Keys with leases are left out, as if they had expired: no node is running to renew them. */
static bool write_keys(const json_t *keys, uint64_t revision) {
    for (size_t first = 0; first < json_array_size(keys); first += PAGE_KEYS) {
        json_t *puts = ctl_must(json_array());
        for (size_t i = first; i < first + PAGE_KEYS && i < json_array_size(keys); i++) {
            const json_t *entry = json_array_get(keys, i);
            if (!ctl_number(entry, "lease"))
                json_array_append_new(puts, ctl_must(json_pack("{s{ss ss}}", "request_put", "key",
                                                               ctl_said(entry, "key"), "value",
                                                               value_to_copy(entry, revision))));
        }
        json_t *response = call(LOOPBACK, "txn", json_pack("{so}", "success", puts));
        if (!response)
            return false;
        json_decref(response);
    }
    return true;
}

/* --force-new-cluster is used only to read, and only on a copy. After a power loss, etcd before 3.5.22 drops
 * writes from its log that it keeps in its database, so members that joined it would differ from it. */
bool setup_copy_etcd(const char *name, const char *peer_url, const char *directory) {
    const char *log = LOG, *data = SETUP_ETCD_DATA "/member";
    struct private_etcd etcd = {.name = name, .peer_url = peer_url, .directory = directory};
    if (stat(SETUP_ETCD_DATA, &etcd.owner) || !SETUP_RUN("rm", "-rf", directory, log) ||
        !SETUP_RUN("install", "-d", "-m700", setup_format("-o%u", etcd.owner.st_uid),
                   setup_format("-g%u", etcd.owner.st_gid), directory) ||
        !SETUP_RUN("cp", "-a", data, directory))
        return ctl_fail("cannot copy the etcd member's data to %s; check the free space",
                        directory);

    const uint64_t revision = start_etcd(&etcd, "--force-new-cluster");
    json_t *keys = revision ? read_keys(LOOPBACK, revision) : NULL;
    stop_etcd(&etcd);
    if (!keys)
        return ctl_fail("etcd cannot read this member's data; see " LOG
                        ", or use --rebuild-etcd on another host");

    bool is_copied = SETUP_RUN("rm", "-r", setup_format("%s/member", directory));
    if (is_copied) {
        is_copied = start_etcd(&etcd, setup_format("--initial-cluster-token=%08" PRIx32,
                                                   randombytes_random())) &&
                    write_keys(keys, revision);
        stop_etcd(&etcd);
    }
    json_decref(keys);
    return is_copied || ctl_fail("cannot write the keys into a new etcd; see " LOG);
}
