#include "security/report.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#include "common/clock.h"

struct report_port {
    struct security_report *report;
    struct report_port *next;
    pthread_mutex_t mutex; /* guards what follows */
    struct report_counters counters;
    struct report_peer evicted; /* the last gateway with plaintext whose number was reused */
    uint32_t used;              /* records from this number on have never been written */
    struct report_peer peers[];
};

struct security_report {
    pthread_mutex_t mutex; /* taken before a port's */
    struct report_port *ports;
    struct report_http_client http[REPORT_HTTP_CLIENTS_MAX];
};

struct security_report *security_report_create(void) {
    struct security_report *report = calloc(1, sizeof *report);
    if (report != NULL)
        pthread_mutex_init(&report->mutex, NULL);
    return report;
}

void security_report_destroy(struct security_report *report) {
    if (report != NULL)
        pthread_mutex_destroy(&report->mutex);
    free(report);
}

/* ---- ports ---- */

struct report_port *report_port_open(struct security_report *report, uint32_t peer_max) {
    struct report_port *port = calloc(1, sizeof *port + peer_max * sizeof port->peers[0]);
    if (port == NULL)
        return NULL;
    port->report = report;
    pthread_mutex_init(&port->mutex, NULL);
    pthread_mutex_lock(&report->mutex);
    port->next = report->ports;
    report->ports = port;
    pthread_mutex_unlock(&report->mutex);
    return port;
}

void report_port_close(struct report_port *port) {
    if (port == NULL)
        return;
    pthread_mutex_lock(&port->report->mutex);
    struct report_port **link = &port->report->ports;
    while (*link != port)
        link = &(*link)->next;
    *link = port->next;
    pthread_mutex_unlock(&port->report->mutex);
    pthread_mutex_destroy(&port->mutex);
    free(port);
}

bool report_port_try_lock(struct report_port *port) {
    return pthread_mutex_trylock(&port->mutex) == 0;
}

void report_port_unlock(struct report_port *port) {
    pthread_mutex_unlock(&port->mutex);
}

void report_port_set_peer(struct report_port *port, uint32_t number,
                          const struct report_peer *peer) {
    if (peer == NULL && number >= port->used)
        return;
    struct report_peer *record = &port->peers[number];
    if (record->role == WIRE_ROLE_GATEWAY && record->plaintext_us > port->evicted.plaintext_us &&
        (peer == NULL || peer->process_token != record->process_token)) {
        port->evicted = *record;
        port->evicted.connected = false;
    }
    if (peer == NULL) {
        record->role = 0;
        return;
    }
    *record = *peer;
    if (number >= port->used)
        port->used = number + 1;
}

void report_port_set_counters(struct report_port *port, const struct report_counters *counters) {
    port->counters = *counters;
}

/* ---- the admin port ---- */

static void copy_printable(char *to, size_t size_bytes, const char *from) {
    size_t length = strnlen(from, size_bytes - 1);
    memcpy(to, from, length);
    to[length] = '\0';
    for (size_t i = 0; i < length; i++)
        if ((uint8_t)to[i] < ' ' || (uint8_t)to[i] > '~')
            to[i] = '?';
}

void security_report_plain_http(struct security_report *report, const char *address,
                                const char *path) {
    if (report == NULL)
        return;
    struct report_http_client client = {.requests = 1, .last_us = clock_read_us(CLOCK_MONOTONIC)};
    copy_printable(client.address, sizeof client.address, address);
    copy_printable(client.path, sizeof client.path, path);
    pthread_mutex_lock(&report->mutex);
    struct report_http_client *slot = &report->http[0];
    for (size_t i = 0; i < REPORT_HTTP_CLIENTS_MAX; i++) {
        if (strcmp(report->http[i].address, client.address) == 0) {
            slot = &report->http[i];
            client.requests += slot->requests;
            break;
        }
        if (report->http[i].last_us < slot->last_us)
            slot = &report->http[i];
    }
    *slot = client;
    pthread_mutex_unlock(&report->mutex);
}

/* ---- readers ---- */

static int compare(uint64_t a, uint64_t b) {
    return (a > b) - (a < b);
}

static uint64_t address_of(const struct report_peer *peer) {
    return (uint64_t)peer->ipv4 << 16 | peer->port;
}

/* Nodes first; the records of one gateway process are adjacent, the most recently heard first. */
static int by_process(const void *left, const void *right) {
    const struct report_peer *a = left, *b = right;
    int order = compare(a->role != WIRE_ROLE_NODE, b->role != WIRE_ROLE_NODE);
    order = order ? order : compare(a->process_token, b->process_token);
    return order ? order : compare(b->heard_us, a->heard_us);
}

/* The order of a snapshot. Of the gateways at one address, the most recently heard is first. */
static int by_address(const void *left, const void *right) {
    const struct report_peer *a = left, *b = right;
    int order = compare(a->role != WIRE_ROLE_NODE, b->role != WIRE_ROLE_NODE);
    order = order ? order : compare(a->index, b->index);
    order = order ? order : compare(a->stage, b->stage);
    order = order ? order : compare(address_of(a), address_of(b));
    return order ? order : compare(b->heard_us, a->heard_us);
}

static bool same_process(const struct report_peer *newer, const struct report_peer *older) {
    return newer->process_token == older->process_token;
}

static bool same_address(const struct report_peer *newer, const struct report_peer *older) {
    return address_of(newer) == address_of(older);
}

/* Sorts the peers, and removes each gateway whose predecessor is the `same`. */
static void merge_gateways(struct report_snapshot *snapshot,
                           int (*order)(const void *, const void *),
                           bool (*same)(const struct report_peer *, const struct report_peer *)) {
    struct report_peer *peers = snapshot->peers;
    size_t kept = 1;
    if (snapshot->peer_count == 0)
        return;
    qsort(peers, snapshot->peer_count, sizeof *peers, order);
    for (size_t i = 1; i < snapshot->peer_count; i++)
        if (peers[kept - 1].role != WIRE_ROLE_GATEWAY || !same(&peers[kept - 1], &peers[i]))
            peers[kept++] = peers[i];
    snapshot->peer_count = kept;
}

static void remove_departed(struct report_snapshot *snapshot) {
    size_t kept = 0;
    for (size_t i = 0; i < snapshot->peer_count; i++) {
        const struct report_peer *peer = &snapshot->peers[i];
        if (peer->role == WIRE_ROLE_NODE || peer->connected || peer->plaintext_us != 0)
            snapshot->peers[kept++] = *peer;
    }
    snapshot->peer_count = kept;
}

/* With the port's lock. */
static int copy_port(const struct report_port *port, struct report_snapshot *snapshot) {
    struct report_peer *peers =
        reallocarray(snapshot->peers, snapshot->peer_count + port->used + 1, sizeof *peers);
    if (peers == NULL)
        return MRN_ERR_NO_MEMORY;
    snapshot->peers = peers;
    for (uint32_t i = 0; i < port->used; i++)
        if (port->peers[i].role != 0)
            peers[snapshot->peer_count++] = port->peers[i];
    if (port->evicted.role != 0)
        peers[snapshot->peer_count++] = port->evicted;
    struct report_counters *sum = &snapshot->counters;
    sum->handshakes += port->counters.handshakes;
    sum->handshakes_failed += port->counters.handshakes_failed;
    sum->channels += port->counters.channels;
    sum->pending += port->counters.pending;
    if (port == port->report->ports || port->counters.published_us < sum->published_us)
        sum->published_us = port->counters.published_us;
    return 0;
}

int security_report_read(struct security_report *report, struct report_snapshot *ret_snapshot) {
    *ret_snapshot = (struct report_snapshot){0};
    if (report == NULL)
        return 0;
    int error = 0;
    pthread_mutex_lock(&report->mutex);
    for (struct report_port *port = report->ports; port != NULL && error == 0; port = port->next) {
        pthread_mutex_lock(&port->mutex);
        error = copy_port(port, ret_snapshot);
        pthread_mutex_unlock(&port->mutex);
    }
    for (size_t i = 0; i < REPORT_HTTP_CLIENTS_MAX; i++)
        if (report->http[i].requests != 0)
            ret_snapshot->http[ret_snapshot->http_count++] = report->http[i];
    pthread_mutex_unlock(&report->mutex);
    if (error != 0) {
        report_snapshot_free(ret_snapshot);
        return error;
    }
    merge_gateways(ret_snapshot, by_process, same_process);
    merge_gateways(ret_snapshot, by_address, same_address);
    remove_departed(ret_snapshot);
    return 0;
}

void report_snapshot_free(struct report_snapshot *snapshot) {
    free(snapshot->peers);
    *snapshot = (struct report_snapshot){0};
}

bool security_report_name_in_use(struct security_report *report, const char *name,
                                 struct report_peer *ret_peer) {
    if (report == NULL)
        return false;
    bool found = false;
    pthread_mutex_lock(&report->mutex);
    for (struct report_port *port = report->ports; port != NULL && !found; port = port->next) {
        pthread_mutex_lock(&port->mutex);
        for (uint32_t i = 0; i < port->used && !found; i++) {
            const struct report_peer *peer = &port->peers[i];
            found = (peer->role == WIRE_ROLE_NODE || (peer->role != 0 && peer->connected)) &&
                    peer->encrypted && strcmp(peer->identity.name, name) == 0;
            if (found)
                *ret_peer = *peer;
        }
        pthread_mutex_unlock(&port->mutex);
    }
    pthread_mutex_unlock(&report->mutex);
    return found;
}

const char *report_peer_address(const struct report_peer *peer,
                                char ret_text[REPORT_ADDRESS_BYTES]) {
    snprintf(ret_text, REPORT_ADDRESS_BYTES, "%u.%u.%u.%u:%u", peer->ipv4 >> 24,
             peer->ipv4 >> 16 & 255, peer->ipv4 >> 8 & 255, peer->ipv4 & 255, peer->port);
    return ret_text;
}
