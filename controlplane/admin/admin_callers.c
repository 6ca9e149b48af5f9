#include "controlplane/admin/admin_callers.h"

#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/hangup.h"
#include "common/log.h"

#define SPARE 32 /* places kept free: more than are accepted in one go */
#define TOLD_EVERY_MS 60000
#define OPENING_MS 10000        /* for the TLS handshake and the first request */
#define OPENING_CROWDED_MS 1000 /* the same while others wait */

static _Atomic uint64_t closed;

struct admin_caller_entry {
    struct admin_caller_entry *before, *next;
    int fd;
    bool busy, closing, may_probe;
    void *request;           /* while it is suspended */
    uint64_t half_closed_ms; /* when its FIN was first seen; 0: none was */
    uint64_t opening_ms;     /* when a TLS connection started; 0 from its first request on */
    struct admin_connection connection;
};

static void append(struct admin_callers *callers, struct admin_caller_entry *entry) {
    entry->before = callers->last;
    entry->next = NULL;
    *(callers->last ? &callers->last->next : &callers->first) = entry;
    callers->last = entry;
    callers->count++;
}

static void take_out(struct admin_callers *callers, struct admin_caller_entry *entry) {
    *(entry->before ? &entry->before->next : &callers->first) = entry->next;
    *(entry->next ? &entry->next->before : &callers->last) = entry->before;
    callers->count--;
}

uint64_t admin_callers_closed(void) {
    return atomic_load(&closed);
}

static void tell(struct admin_callers *callers) {
    uint64_t now_ms = clock_now_ms(), count = admin_callers_closed();
    if (callers->told_ms && now_ms < callers->told_ms + TOLD_EVERY_MS)
        return;
    mrn_log_warning("admin_connections_full",
                    "most=%d closed=%" PRIu64
                    " do=\"find the client that leaves these admin connections idle\"",
                    ADMIN_CALLERS_MAX, count - callers->told_closed);
    callers->told_ms = now_ms;
    callers->told_closed = count;
}

/* The library then sees the end of it. */
static void make_room(struct admin_callers *callers) {
    struct admin_caller_entry *entry = callers->first;
    while (entry && (entry->busy || entry->closing))
        entry = entry->next;
    if (!entry)
        return;
    entry->closing = true;
    (void)shutdown(entry->fd, SHUT_RDWR);
    atomic_fetch_add(&closed, 1);
    tell(callers);
}

/* ---- TLS ---- */

/* libmicrohttpd then sees the end of the connection. What the kernel has not sent yet is discarded. */
static void cut_off(struct admin_caller_entry *entry) {
    entry->closing = true;
    (void)setsockopt(entry->fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0},
                     sizeof(struct linger));
    (void)shutdown(entry->fd, SHUT_RDWR);
}

static void name_client(struct admin_connection *ours, struct MHD_Connection *connection) {
    const struct sockaddr *address =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    bool ipv6 = address->sa_family == AF_INET6;
    char port[6] = "";
    (void)getnameinfo(address, ipv6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in),
                      ours->host, sizeof ours->host, port, sizeof port,
                      NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(ours->address, sizeof ours->address, ipv6 ? "[%s]:%s" : "%s:%s", ours->host, port);
}

static bool secure(struct admin_callers *callers, struct admin_caller_entry *entry,
                   struct MHD_Connection *connection) {
    name_client(&entry->connection, connection);
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    if (!info)
        return true;
    if (!admin_tls_attach(&entry->connection.tls, callers->security, info->tls_session)) {
        admin_tls_detach(&entry->connection.tls);
        return false;
    }
    entry->opening_ms = clock_now_ms();
    callers->opening++;
    return true;
}

static void forget_tls(struct admin_callers *callers, struct admin_caller_entry *entry) {
    if (entry->opening_ms) {
        char why[IDENTITY_ERROR_BYTES];
        callers->opening--;
        mrn_log_warning("admin_handshake_failed", "address=%s why=%s", entry->connection.address,
                        mrn_log_quote(entry->closing
                                          ? "the client sent no request in time"
                                          : admin_tls_failure(&entry->connection.tls, why)));
    }
    admin_tls_detach(&entry->connection.tls);
}

bool admin_callers_have_space(struct admin_callers *callers, bool tls) {
    if (!tls || callers->opening < ADMIN_CALLERS_OPENING_MAX)
        return callers->count < ADMIN_CALLERS_MAX;
    struct admin_caller_entry *oldest = callers->first;
    while (oldest && !oldest->opening_ms)
        oldest = oldest->next;
    if (oldest && clock_now_ms() - oldest->opening_ms >= OPENING_CROWDED_MS)
        cut_off(oldest);
    return false;
}

void admin_callers_check_tls(struct admin_callers *callers) {
    uint64_t now_ms = clock_now_ms();
    for (struct admin_caller_entry *entry = callers->first; entry; entry = entry->next) {
        struct admin_connection *connection = &entry->connection;
        if (entry->opening_ms && now_ms - entry->opening_ms >= OPENING_MS) {
            cut_off(entry);
        } else if (!connection->changing && admin_tls_lapsed(&connection->tls, callers->security)) {
            mrn_log_warning("admin_connection_closed", "address=%s reason=%s why=%s",
                            connection->address, identity_refusal_name(connection->tls.refusal),
                            mrn_log_quote(connection->tls.why));
            cut_off(entry);
        }
    }
}

static void probe(const struct admin_caller_entry *entry) {
    gnutls_session_t session = entry->connection.tls.session;
    const size_t length = sizeof HANGUP_INTERIM - 1;
    if (!session)
        hangup_probe(entry->fd);
    else if (gnutls_record_send(session, HANGUP_INTERIM, length) != (ssize_t)length)
        (void)shutdown(entry->fd, SHUT_RDWR); /* no response can follow a partial record */
}

/* ---- connections and requests ---- */

void admin_callers_notify(void *context, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode code) {
    struct admin_callers *callers = context;
    struct admin_caller_entry *entry = *socket_context;
    if (code == MHD_CONNECTION_NOTIFY_CLOSED) {
        if (entry) {
            take_out(callers, entry);
            forget_tls(callers, entry);
        }
        free(entry);
        *socket_context = NULL;
        return;
    }
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    const int fd = info ? info->connect_fd : -1; /* the next query overwrites *info */
    entry = fd >= 0 ? calloc(1, sizeof *entry) : NULL;
    if (entry && callers->security && !secure(callers, entry, connection)) {
        free(entry);
        entry = NULL;
    }
    *socket_context = entry;
    if (!entry && fd >= 0 && callers->security)
        (void)shutdown(fd, SHUT_RDWR);
    if (!entry)
        return; /* without security it is served; it cannot be chosen */
    entry->fd = fd;
    append(callers, entry);
    if (callers->count > ADMIN_CALLERS_MAX - SPARE)
        make_room(callers);
}

static struct admin_caller_entry *entry_of(struct MHD_Connection *connection) {
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info ? info->socket_context : NULL;
}

struct admin_connection *admin_callers_connection(struct MHD_Connection *connection) {
    struct admin_caller_entry *entry = entry_of(connection);
    return entry ? &entry->connection : NULL;
}

void admin_callers_begin(struct admin_callers *callers, struct MHD_Connection *connection) {
    struct admin_caller_entry *entry = entry_of(connection);
    if (!entry)
        return;
    callers->opening -= entry->opening_ms != 0;
    entry->opening_ms = 0;
    entry->connection.status = 0;
}

void admin_callers_busy(struct MHD_Connection *connection) {
    struct admin_caller_entry *entry = entry_of(connection);
    if (!entry)
        return;
    entry->busy = true;
    entry->request = NULL;
}

void admin_callers_idle(struct admin_callers *callers, struct MHD_Connection *connection) {
    struct admin_caller_entry *entry = entry_of(connection);
    if (!entry)
        return;
    entry->busy = entry->connection.changing = false;
    entry->request = NULL;
    take_out(callers, entry);
    append(callers, entry);
}

void admin_callers_suspend(struct MHD_Connection *connection, void *request, bool may_probe) {
    struct admin_caller_entry *entry = entry_of(connection);
    if (!entry)
        return;
    entry->request = request;
    entry->may_probe = may_probe;
}

void admin_callers_check_hangups(struct admin_callers *callers, void (*abandon)(void *request)) {
    uint64_t now_ms = clock_now_ms();
    bool scarce = callers->count > ADMIN_CALLERS_MAX - SPARE;
    for (struct admin_caller_entry *entry = callers->first; entry; entry = entry->next) {
        struct pollfd socket = {.fd = entry->fd, .events = POLLRDHUP};
        if (poll(&socket, 1, 0) <= 0)
            continue;
        entry->half_closed_ms = entry->half_closed_ms ? entry->half_closed_ms : now_ms;
        if (!entry->request) {
            /* libmicrohttpd misses a FIN that arrives together with the last bytes. */
            (void)shutdown(entry->fd, SHUT_RD);
        } else if (scarce || socket.revents & (POLLHUP | POLLERR)) {
            abandon(entry->request);
            entry->request = NULL;
        } else if (entry->may_probe && now_ms - entry->half_closed_ms >= HANGUP_PROBE_MS) {
            entry->may_probe = false;
            probe(entry);
        }
    }
}
