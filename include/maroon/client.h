/* The low-latency client. A connection talks to the nodes directly, without a gateway, and is as
 * trusted as a gateway. `maroonctl app client` generates typed functions on top of this header.
 *
 * Order: the transactions of one connection that execute do so in the order of submission, also
 * across a failover. A call that is refused or aborted leaves a gap. Reads, the later steps of
 * durable calls, calls that wait in a method's queue, and calls whose effect is unknown are unordered.
 *
 * Threads: connections are independent. One thread at a time uses a connection, and drives it with
 * mrn_client_poll or mrn_client_call. After mrn_client_start_thread, any thread may use it.
 * Processes: in a child of fork, an inherited connection counts as closed.
 * Signals: no function is async-signal-safe, and a handler must not jump out of one.
 * Ownership: requests are copied. A result's bytes and message are valid until its callback returns.
 * Errors: functions that return int return 0 or a negative enum mrn_error. */
#ifndef MAROON_CLIENT_H
#define MAROON_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/caller.h>
#include <maroon/code.h>
#include <maroon/error.h>

#ifdef __cplusplus
extern "C" {
#endif

#define MRN_CLIENT_ERROR_BYTES 512
#define MRN_CLIENT_KEY_MAX_BYTES 255 /* a key of more than 64 must not end with a zero byte */

struct mrn_client;
struct mrn_client_watch;

/* ---- Connections ---- */

/* `settings` is a NULL-terminated list of "key=value", such as "node-urls=/ip4/10.0.0.1/udp/3000".
 * It does not wait for the nodes; calls do. On failure, `ret_error` has the cause. */
int mrn_client_open(const char *const settings[], struct mrn_client **ret_client,
                    char ret_error[MRN_CLIENT_ERROR_BYTES]);

/* Completes every open call, ends every watch, and releases the connection's key range. No other
 * thread may be using the connection. In a callback, it returns at once, and the connection closes
 * when that callback has returned. Accepts NULL. */
void mrn_client_close(struct mrn_client *client);

/* Whether this process is a child of the one that opened the connection, and so cannot use it. */
bool mrn_client_is_inherited(const struct mrn_client *client);

/* ---- Requests ---- */

/* Each is the 32-bit FNV-1a hash of a name, so generated code has them as constants. */
struct mrn_client_method {
    uint32_t service, name;
};

/* For example, mrn_client_method_of("ledger.v1.Ledger", "Post"). */
struct mrn_client_method mrn_client_method_of(const char *service, const char *name);

/* Identifies a call, also for other connections. All zeros: the call has no id. */
struct mrn_client_id {
    uint64_t number;
    uint32_t owner;
    uint32_t cluster; /* Other clusters use the same numbers. In an AWAIT, 0 matches any cluster */
};

enum mrn_client_kind {
    MRN_CLIENT_CALL,  /* A transaction or a durable call. Its result comes when it has ended */
    MRN_CLIENT_READ,  /* One node answers, from a state that includes this connection's results */
    MRN_CLIENT_START, /* Like CALL, but a durable call's result comes once it has been accepted */
    MRN_CLIENT_AWAIT  /* Sends no request, and gets the result of the earlier call `id` */
};

/* Zero is the default of each field. */
struct mrn_client_options {
    enum mrn_client_kind kind;
    uint64_t timeout_us; /* 0: the setting request-timeout-ms */
    const void *key;     /* An idempotency key: a retry with the same key gets the first result */
    size_t key_bytes;
    const struct mrn_gateway_caller *caller; /* on whose behalf; NULL: anonymous */
    uint64_t after_epoch;                    /* READ: also see this epoch of another connection */
    struct mrn_client_id id;                 /* AWAIT */
};

struct mrn_client_request {
    struct mrn_client_method method;
    const void *bytes; /* the request message, in protobuf */
    size_t length_bytes;
    struct mrn_client_options options;
};

/* ---- Results ---- */

/* Of one submission: NONE for a retry does not rule out that an earlier attempt took effect. */
enum mrn_client_effect {
    MRN_EFFECT_UNKNOWN, /* It may have taken effect, or may still. Await its id, or retry with its key */
    MRN_EFFECT_NONE,   /* It changed nothing, and never will */
    MRN_EFFECT_APPLIED /* It took effect. A durable call that fails has committed its earlier steps */
};

struct mrn_client_result {
    enum mrn_code code; /* MRN_CODE_OK if the call succeeded */
    enum mrn_client_effect effect;
    bool is_retryable;    /* The failure is temporary, and not the method's own answer */
    bool is_running;      /* More is to come: a durable call or a watch has not ended */
    const char *message;  /* why the call failed, or "" */
    const uint8_t *bytes; /* the response message, in protobuf */
    size_t length_bytes;
    struct mrn_client_id id;
    uint64_t epoch; /* in which the call executed, or which the read saw; 0: not known */
};

/* A callback may submit calls, start and end watches, close the connection, and exit. It must not
 * poll or block. Except on a library thread, it may also leave by an exception or a longjmp; the next
 * poll then delivers the remaining results. */
typedef void (*mrn_client_callback)(void *user, const struct mrn_client_result *result);

/* ---- Calls ---- */

/* Queues a call, which the next poll sends. After 0, `callback` gets exactly one result. After an
 * error the call has no effect: MRN_ERR_FULL (poll, and try again), MRN_ERR_TOO_LARGE,
 * MRN_ERR_INVALID, MRN_ERR_NO_MEMORY, MRN_ERR_CLOSED, or MRN_ERR_UNAVAILABLE (the connection's network
 * card is dead, and the library has not been able to reset it). */
int mrn_client_submit(struct mrn_client *client, const struct mrn_client_request *request,
                      mrn_client_callback callback, void *user);

/* The result that mrn_client_call gives to a request which mrn_client_submit refuses with `error`.
 * `options` are the request's, or NULL. The message is static. */
struct mrn_client_result mrn_client_refusal(const struct mrn_client *client,
                                            const struct mrn_client_options *options, int error);

/* Submits a call and waits for its result, whatever signals arrive. Callbacks of other calls may run
 * meanwhile. The bytes and the message are valid until this thread's next mrn_client_call, or its end. */
struct mrn_client_result mrn_client_call(struct mrn_client *client,
                                         const struct mrn_client_request *request);

/* Repeats a read whenever its response changes, and gives `callback` each new result. Intermediate
 * states may be skipped. A result without `is_running` is the last one. mrn_client_unwatch or
 * closing the connection frees the watch. */
int mrn_client_watch(struct mrn_client *client, const struct mrn_client_request *request,
                     mrn_client_callback callback, void *user, struct mrn_client_watch **ret_watch);

/* The callback is not called after this returns. */
void mrn_client_unwatch(struct mrn_client *client, struct mrn_client_watch *watch);

/* ---- Driving a connection ---- */

/* Sends queued calls, receives results and runs their callbacks. Waits up to `timeout_us` for the
 * first result, or until a signal handler has run; 0 never blocks. Returns the number of callbacks that
 * ran, MRN_ERR_INVALID in a callback or with a library thread, or MRN_ERR_CLOSED if a callback has
 * closed the connection, which is then freed. A connection recovers from any pause in polling. */
int mrn_client_poll(struct mrn_client *client, uint64_t timeout_us);

/* For an event loop: poll when this descriptor is readable, or when the deadline has come. It is -1
 * for fabrics that have no descriptor, and the deadline then asks for frequent polls. */
int mrn_client_fd(const struct mrn_client *client);

/* The time until the next poll is due. It is 0 after a submission. */
uint64_t mrn_client_deadline_us(struct mrn_client *client);

/* Lets a library thread drive the connection and run its callbacks. The setting `cpus` pins that
 * thread. Call this before other threads use the connection, and don't poll afterwards. It returns
 * MRN_ERR_INVALID in a callback, and while results wait behind a callback that has not returned. */
int mrn_client_start_thread(struct mrn_client *client);

#ifdef __cplusplus
}
#endif

#endif
