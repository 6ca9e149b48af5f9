/* maroon-gateway: the HTTP server in front of the gateway library.
 *
 * Threads
 *   the library's    runs the protocol, and between its passes the transports; its callback stores an
 *                    answer and resumes the request, which is held or suspended while it is in flight
 *   learn's          asks which services there are
 *   outside's        calls services of others (gateway/outside/outside.h)
 *   auth's           reloads the auth-file, and fetches the issuers' keys (gateway/auth/refresh.h)
 *   the monitor's    serves the watchers of /v1/monitor
 * Ownership: a request belongs to its transport (transport.h).
 * Errors: answered in Connect's form, with its codes. */
#ifndef MAROON_GATEWAY_SERVER_H
#define MAROON_GATEWAY_SERVER_H

#include <stdatomic.h>

#include "config/config.h"
#include "gateway/auth/auth.h"
#include "gateway/gateway.h"
#include "gateway/grpc/details.h"
#include "gateway/server/buffers.h"
#include "gateway/server/catalog.h"
#include "gateway/server/head.h"
#include "gateway/server/limits.h"
#include "gateway/server/monitor.h"
#include "gateway/server/origins.h"
#include "gateway/server/response.h"
#include "gateway/server/transport.h"
#include <maroon/application.h>
#include <maroon/caller.h>
#include <maroon/code.h>
#include <protobuf-c/protobuf-c.h>

struct server {
    struct config config;
    struct mrn_gateway *gateway;
    const struct net *net;
    struct monitor *monitor;
    struct call_stats *calls; /* the loop's thread writes it; durations are in nanoseconds */
    _Atomic bool stopping;    /* each answer ends its connection */
    _Atomic uint64_t requests, errors;
};

struct target { /* what a path names */
    const char *service;
    const ProtobufCMethodDescriptor *method;
    bool reads; /* it changes nothing */
    const ProtobufCMethodDescriptor
        *stream; /* the declared stream that watches `method`, or NULL */
};

enum request_wait {
    REQUEST_GOES_ON = 0, /* it waits for nothing, or has what it waited for */
    REQUEST_HELD,        /* the loop's thread will resume it */
    REQUEST_SUSPENDED    /* any thread may resume it */
};

enum request_protocol { PROTOCOL_CONNECT = 0, PROTOCOL_GRPC, PROTOCOL_GRPC_WEB };

struct rest_request {               /* gateway/rest/rest.h */
    const struct rest_route *route; /* NULL: the path is not a REST route */
    struct catalog *catalog;        /* owns `route` */
    char *error_body;               /* a failure's own, or NULL */
    unsigned error_status;          /* likewise, or 0 */
    uint32_t derived_bytes;         /* at the end of the request: gateway/rest/patch.h */
};

struct request {
    struct server *server;
    const struct transport *transport;
    void *connection; /* the transport's */
    const char *method, *url;
    struct argument *arguments; /* see server_arguments */
    struct head head;
    const struct mrn_gateway_caller *caller; /* NULL: anonymous; see gateway/auth/auth.h */
    struct auth_request auth;
    char *body;
    size_t body_bytes, body_room, body_max, discarded_bytes;
    struct charge body_charge, response_charge;
    bool http_2, tls, no_memory;
    bool over_share; /* with no_memory: only the client's share of http-buffer-bytes is used up */
    bool body_ended; /* for a response's stream: the client has sent everything */
    bool too_large, json, submitted, query, respond_async;
    bool retries_bugs; /* Prefer: retry-bugs */
    uint64_t asked_id; /* of a query */
    uint32_t asked_mark;
    _Atomic uint64_t wait_until_ms; /* 0: it does not wait */
    uint64_t ask_ms;                /* waits.c, as next_waiting */
    struct request *next_waiting;
    enum request_protocol protocol;
    bool decoded,
        framed;         /* the request's body is a bare message; the response's has gRPC's frames */
    bool enveloped;     /* it is a Connect stream, whose messages and errors travel in frames */
    const char *reason; /* ErrorInfo.reason of the gateway's error; NULL for a method's */
    const char *service;     /* of the call, in `catalog` */
    bool connect;            /* asked by a client of Connect or gRPC */
    bool crowded;            /* http-connections-max others are served */
    struct connection *slot; /* what counts against that limit; valid within server_advance */
    enum origins_page page;
    struct catalog *catalog; /* where `output` is */
    const ProtobufCMessageDescriptor *output;
    const struct rest_match
        *route; /* NULL unless it came by a REST route; see gateway/rest/rest.h */
    struct rest_request rest;
    uint32_t response_field; /* of that route: the number of its response_body, or 0 */
    bool get, reads;         /* asked by GET or HEAD; of a node, without the order */
    char *tag;               /* ETag of the answer of a GET */
    uint32_t method_key;     /* of `output` */
    char *malformed; /* why the body does not fit `catalog`, while a newer one is looked for */
    bool looked, routes_again; /* the services were looked at for it; when it is resumed */
    bool unseen;               /* no node could be asked for them */
    enum request_wait wait;    /* until the loop has seen that it was resumed */
    struct request *next_resumed;
    struct mrn_gateway_answer answer; /* bytes: malloc'ed copy */
    struct buffer cookies;            /* fields that were withheld from `answer`; see cookies.h */
    char *waits_for;                  /* of a durable call; malloc'ed */
    uint64_t changed_us;              /* of one: its last step; 0: as `answer` has it */
    struct watch *watch;              /* NULL unless it is one; see gateway/watch/watch.h */
    struct route_call *route_call;    /* NULL unless a worker serves it */
    struct method_stats *stats;       /* in server->calls, until the request is counted there */
    uint64_t started_ns;
    struct otlp_span *span; /* NULL unless it is traced; see tracing.h */
    bool sampled;           /* that has been decided */
    struct response response;
};

/* ---- requests.c ---- */

/* The request waits for server_resume: for a moment, if all goes well; for any time. */
static inline void server_hold(struct request *r) {
    r->wait = REQUEST_HELD;
}
static inline void server_suspend(struct request *r) {
    r->wait = REQUEST_SUSPENDED;
}
/* r->answer is there. Of a held one: on the loop's thread. The request may end at any time after. */
void server_resume(struct request *r);
/* On the loop's thread: whether any request has been resumed; and giving those back to their transports, oldest first. */
bool server_has_resumed(void);
void server_run_resumed(void);

static inline bool server_has_response(const struct request *r) {
    return r->response.status != 0;
}

/* Returns the first header of this name, or NULL. It searches all headers; r->head has the common ones. */
const char *server_find_header(const struct request *r, const char *name);
/* Returns the query's arguments, followed by one whose name is NULL. Without memory, it responds and returns none. */
const struct argument *server_arguments(struct request *r);
/* Return the first argument of this name, or its value; NULL if there is none. */
const struct argument *server_find_argument(struct request *r, const char *name);
const char *server_argument(struct request *r, const char *name);

/* What the cluster takes from this gateway now. */
struct mrn_gateway_limits server_limits(const struct server *server);

/* ---- body.c: on the loop's thread ---- */

/* The longest JSON text that is accepted for a request of at most `transaction_bytes`. */
size_t server_json_max_bytes(uint32_t transaction_bytes);
/* Sets r->body_max to the limit of a protobuf body. */
void server_body_start(struct request *r);
/* Whether a body of this length is accepted. Raises r->body_max if it is JSON. */
bool server_body_fits(struct request *r, uint64_t length_bytes);
/* Checks the length that a request declares. Returns false, and sets r->too_large, if the request is to be refused at once:
 * its body is too large, and either the client waits for 100 Continue or we would not read all of it anyway. */
bool server_body_declare(struct request *r, uint64_t length_bytes, bool client_waits);
/* Appends to r->body. If the bytes don't fit, sets r->too_large or r->no_memory and discards them. */
void server_body_add(struct request *r, const char *bytes, size_t length);
/* Removes the first bytes of r->body. */
void server_body_consume(struct request *r, size_t length_bytes);
/* Responds with an error and returns true if the body was discarded or cannot fit a transaction. */
bool server_refuse_body(struct request *r);
/* Responds that the request exceeds max-transaction-bytes. */
void server_refuse_too_large(struct request *r);
void server_body_free(struct request *r);
/* Frees r->body, and counts the library's copy of the request in its place until server_answer. Returns false after it has made
 * an error response. */
bool server_body_pin(struct request *r, size_t length_bytes);
/* Replaces r->response.body with the next piece of its stream. Returns false if that is the last. */
bool server_next_piece(struct request *r);
/* Counts r->response.body against http-buffer-bytes, until the next call or the end of the request. */
void server_charge_response(struct request *r);

#define SERVER_KEY_MAX_BYTES 255 /* of Idempotency-Key */

/* ---- routes.c ---- */

/* Answers a request whose body is there; true: later, it waits. */
bool server_route(struct request *r);
/* What was asked for, or came, may be of a version that this gateway does not know yet. True: it looks, once, and the
 * request is suspended meanwhile. Then it goes the same way again: from its route on, if routes_again is set. */
bool server_look(struct request *r);
/* Responds with 503 and returns true if the gateway cannot know which services exist. */
bool server_refuse_unlearned(struct request *r);
/* Whether a browser says that the request comes from the gateway's own origin, or from one that is listed by name. */
bool server_page_is_trusted(const struct request *r);
/* Whether a browser will show the response as a page, outside any frame. */
bool server_is_navigation(const struct request *r);
/* Answers 403 when a page of another origin, not allowed, asks for what has an effect. */
bool server_refuse_foreign(struct request *r);
/* Answers 503 when too many others are served, and 429 when too many of those belong to this client. */
bool server_refuse_crowded(struct request *r);
/* What a page of another origin needs to read the answer. */
void server_add_origin(struct request *r);

/* ---- calls.c: true when the request waits, false when the answer is made ---- */

/* "/package.Service/Method"; false: no such call, *ret_why says what there is not. What it finds is
 * r->catalog's. */
bool server_target_find(struct request *r, const char *path, struct target *ret_target,
                        const char **ret_why);
bool server_start_call(struct request *r, const struct target *target);
bool server_start_query(struct request *r, const char *id);

/* Asks the nodes what became of asked_id; its answer ends the request, or lets it wait on. */
void server_ask(struct request *r);
/* Keeps a copy in r->answer. */
void server_take_answer(struct request *r, const struct mrn_gateway_answer *answer);
/* mrn_gateway_on_late_as. */
void server_on_late(void *user, const struct mrn_gateway_answer *answer, const char *caller_id);

/* ---- route_actions.c ---- */

struct schema_message;

/* Checks max_bytes and max_count, as nodes do for a method. `ret_error` has SCHEMA_ERROR_BYTES. */
bool server_message_fits(const struct schema_message *type, const void *bytes, size_t length_bytes,
                         char *ret_error);
/* Returns the service in r->catalog if the target is a route action, and otherwise NULL. */
const struct catalog_service *server_route_action(const struct request *r,
                                                  const struct target *target);
/* Sends the request to a worker, and frees `bytes`. Returns true if the request waits. */
bool server_start_action(struct request *r, const struct target *target, uint8_t *bytes,
                         size_t length_bytes);
/* Makes the worker's result r->answer. Returns false after it has made an error response instead. */
bool server_take_action_result(struct request *r);
void server_free_action(struct request *r);

/* ---- reads.c ---- */

/* Answers 403 to a GET that a web page could have sent by DNS rebinding. */
bool server_refuse_rebinding(struct request *r);
/* Takes the request out of the query of a GET. false: the answer is made. */
bool server_take_query(struct request *r);
/* Is the call answered by a node, without a place in the order? Then *ret_epoch is one that the answer
 * must have seen, or 0. A header that cannot be makes the answer. */
bool server_is_read(struct request *r, const struct target *target, uint64_t *ret_epoch);
/* Adds the caching headers of a GET's response. */
void server_add_tag(struct request *r, bool compressed);
/* The answer of a GET can be kept, and asked for again if it has changed. true: it has not, the answer
 * is made. */
bool server_is_unchanged(struct request *r);

/* ---- protocols.c ---- */

/* The first step of a request: sets r->protocol. */
void server_choose_protocol(struct request *r);

/* These three return false after they have made an error response. */
/* Checks the content type, the encoding and the timeout of a call, and sets r->json. The timeout is 0 if there is none. */
bool server_check_protocol(struct request *r, uint64_t *ret_timeout_us);
/* Applies the size limits to r->body, and removes its Content-Encoding and gRPC frame. It may be called again. */
bool server_decode_body(struct request *r);
/* Replaces r->body with what it inflates to, within the size limits. */
bool server_inflate_body(struct request *r);

/* Compresses the response's body if it is long and the client accepts gzip. Returns whether it did. */
bool server_compress_body(struct request *r);
/* Write a Connect error, and the frame that ends a Connect stream with that error. */
void server_write_error(struct buffer *out, uint32_t code, struct bytes message,
                        const struct details *details);
void server_write_end_of_stream(struct buffer *out, uint32_t code, struct bytes message,
                                const struct details *details);
/* The content type of a Connect stream. */
const char *server_envelope_type(const struct request *r);
/* The last step before a response is sent. */
void server_encode_response(struct request *r);

/* ---- answers.c: each makes r->response, or none when there is no memory ---- */

/* `bytes` is malloc'ed and given away. */
void server_respond(struct request *r, unsigned status, const char *type, void *bytes,
                    size_t length);
void server_respond_text(struct request *r, unsigned status, const char *type, const char *text);
/* Connect's error object. status 0: the code's own. One that no code has (405, 415) goes with `unknown`,
 * which is what Connect's clients make of it. The status selects r->reason; set a more specific one afterwards. */
void server_refuse(struct request *r, enum mrn_code code, unsigned status, const char *message);
/* The same, and it may be sent again. */
void server_refuse_for_now(struct request *r, enum mrn_code code, const char *message);
void server_header(struct request *r, const char *name, const char *value);
/* Of what r->answer says. true: later, its connection is suspended. */
bool server_answer(struct request *r);
/* Whether the request's transaction may have had an effect, so that a retry could execute the call twice. */
bool server_may_have_sent(const struct request *r);
/* Headers that name the transaction, the epoch and its cluster. */
void server_add_id(struct request *r);

/* ---- tasks.c ---- */

/* r->answer says where a durable call stands that has not ended. The request is resumed at its end, or
 * when it does not wait any longer, and then it is known on what the call waits. */
void server_await_task(struct request *r);
/* Answers where a durable call stands that has not ended. */
void server_answer_task(struct request *r);

/* ---- facts.c ---- */

/* Starts to time a call of this method, and sets r->method_key. */
void server_call_started(struct request *r, const char *service, const char *method);
/* Counts that call with its latency, once, and sets the code of its span. Without a response, it counts as canceled. */
void server_call_ended(struct request *r);

void server_status(struct request *r);
void server_metrics(struct request *r);
void server_ready(struct request *r);

/* ---- services.c ---- */

void server_services(struct request *r);
void server_openapi(struct request *r);

/* ---- listen.c ---- */

/* A socket that listens where the config says, nobody else does so; *ret_port: the port it got. -1:
 * it cannot be had, and the log says why. */
int server_listen(const struct config *config, unsigned *ret_port);
/* The same for http-socket. */
int server_listen_local(const struct config *config);
/* Nobody comes in by it any more, and its file is gone. */
void server_close_local(const struct config *config, int listener);

/* ---- telemetry.c: once per process; main's thread ---- */

/* Shows this server until net_telemetry_stop, which comes before the gateway is closed. Errors of
 * net_telemetry_start. */
int server_telemetry_start(const struct server *server);

#endif
