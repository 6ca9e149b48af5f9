/* Typed calls: encodes a generated client's structs with the nodes' own codec, and decodes responses. */
#include <maroon/stub.h>

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/client_closure.h"
#include "gateway/stack_mark.h"
#include "gateway/stub/scratch.h"

#define FIRST_REQUEST_BYTES 4096
#define REQUEST_MAX_BYTES (UINT32_C(8) << 20) /* more than any cluster accepts */
#define MESSAGE_BYTES (SCHEMA_ERROR_BYTES + 64)

struct request_buffer {
    uint8_t *bytes;
    size_t size_bytes;
};

/* Callbacks run, and may submit, while a blocking call waits. A request may also point into the last
 * response. Each of these uses therefore has its own memory. */
struct workspace {
    struct request_buffer call_request, submit_request;
    struct scratch map_order, call_response, callback_response;
    bool is_registered; /* for freeing at the thread's end */
    struct stack_mark blocking_call, outermost_callback;
    char refusal[SCHEMA_ERROR_BYTES], call_message[MESSAGE_BYTES];
};

static _Thread_local struct workspace thread_workspace;
static pthread_key_t workspace_key;
static bool has_workspace_key;

static void close_workspace(void *value) {
    struct workspace *workspace = value;
    free(workspace->call_request.bytes);
    free(workspace->submit_request.bytes);
    scratch_close(&workspace->map_order);
    scratch_close(&workspace->call_response);
    scratch_close(&workspace->callback_response);
    *workspace = (struct workspace){0};
}

static void create_workspace_key(void) {
    has_workspace_key = pthread_key_create(&workspace_key, close_workspace) == 0;
}

static struct workspace *own_workspace(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct workspace *workspace = &thread_workspace;
    if (!workspace->is_registered) {
        (void)pthread_once(&once, create_workspace_key);
        workspace->is_registered =
            has_workspace_key && pthread_setspecific(workspace_key, workspace) == 0;
    }
    return workspace;
}

const char *mrn_client_stub_error(void) {
    return thread_workspace.refusal;
}

static int refuse(struct workspace *workspace, int error, const char *cause) {
    snprintf(workspace->refusal, sizeof workspace->refusal, "%s", cause);
    return error;
}

/* ---- The schema ---- */

/* Threads that race each compile the schema, and all use the first one that is published. */
static int compile_schema(struct workspace *workspace, struct mrn_client_schema *schema) {
    if (__atomic_load_n(&schema->compiled, __ATOMIC_ACQUIRE) != NULL)
        return 0;
    struct schema_error error;
    struct schema *compiled = schema_open(schema->set, schema->set_bytes, &error);
    if (compiled == NULL)
        return refuse(workspace, error.no_memory ? MRN_ERR_NO_MEMORY : MRN_ERR_INVALID, error.text);
    void *none = NULL;
    if (!__atomic_compare_exchange_n(&schema->compiled, &none, compiled, false, __ATOMIC_ACQ_REL,
                                     __ATOMIC_ACQUIRE))
        schema_close(compiled);
    return 0;
}

static const struct schema_method *method_of(const struct mrn_client_stub *stub) {
    const struct schema *schema = __atomic_load_n(&stub->schema->compiled, __ATOMIC_ACQUIRE);
    assert(stub->index < schema->method_count);
    assert(schema->methods[stub->index].response->bytes == stub->response_bytes);
    return &schema->methods[stub->index];
}

/* ---- Requests ---- */

static int grow(struct workspace *workspace, struct request_buffer *buffer) {
    if (buffer->size_bytes >= REQUEST_MAX_BYTES)
        return refuse(workspace, MRN_ERR_TOO_LARGE,
                      "the request is larger than max-transaction-bytes; send smaller batches");
    const size_t size_bytes = buffer->size_bytes > 0 ? 2 * buffer->size_bytes : FIRST_REQUEST_BYTES;
    uint8_t *bytes = malloc(size_bytes);
    if (bytes == NULL)
        return refuse(workspace, MRN_ERR_NO_MEMORY, "there is no memory to encode the request");
    free(buffer->bytes);
    *buffer = (struct request_buffer){bytes, size_bytes};
    return 0;
}

/* Returns false if the buffer is too small, or with a refusal if a value is invalid. */
static bool try_encode(struct workspace *workspace, const struct request_buffer *buffer,
                       const struct schema_message *message, const void *from,
                       struct mrn_client_request *request) {
    if (buffer->bytes == NULL)
        return false;
    if (!message->spans) {
        request->bytes = buffer->bytes;
        request->length_bytes = schema_encode_front(message, from, buffer->bytes,
                                                    buffer->size_bytes, workspace->refusal);
        return request->length_bytes != SIZE_MAX;
    }
    scratch_reset(&workspace->map_order);
    const struct schema_memory memory = scratch_memory(&workspace->map_order);
    request->length_bytes = schema_encode_spans(message, from, &memory, buffer->bytes,
                                                buffer->size_bytes, workspace->refusal);
    if (request->length_bytes == SIZE_MAX)
        return false;
    request->bytes = buffer->bytes + buffer->size_bytes - request->length_bytes;
    return true;
}

static int prepare(struct workspace *workspace, struct request_buffer *buffer,
                   const struct mrn_client_stub *stub, enum mrn_client_kind kind, const void *from,
                   const struct mrn_client_options *options,
                   struct mrn_client_request *ret_request) {
    *workspace->refusal = '\0';
    *ret_request = (struct mrn_client_request){.method = *stub->method};
    if (options != NULL)
        ret_request->options = *options;
    if (ret_request->options.kind != MRN_CLIENT_CALL && ret_request->options.kind != kind)
        return refuse(workspace, MRN_ERR_INVALID,
                      "a generated function sets the kind of its call; leave options.kind zero");
    ret_request->options.kind = kind;
    if (from == NULL)
        return refuse(workspace, MRN_ERR_INVALID, "the request is NULL");
    int error = compile_schema(workspace, stub->schema);
    if (error != 0)
        return error;
    if (kind == MRN_CLIENT_AWAIT) {
        ret_request->options.id = *(const struct mrn_client_id *)from;
        return 0;
    }

    const struct schema_message *message = method_of(stub)->request;
    while (error == 0 && !try_encode(workspace, buffer, message, from, ret_request))
        error = *workspace->refusal != '\0' ? MRN_ERR_INVALID : grow(workspace, buffer);
    return error;
}

/* ---- Responses ---- */

/* The call has had its effect all the same, and a retry would not help. */
static void fail_decoding(struct mrn_client_result *result, const char *cause,
                          char ret_message[MESSAGE_BYTES]) {
    /* Nodes use the codec for requests, and its texts are frozen. */
    static const char MALFORMED[] = "the request is no ";
    if (strncmp(cause, MALFORMED, strlen(MALFORMED)) == 0)
        snprintf(ret_message, MESSAGE_BYTES, "cannot decode the response: malformed %s",
                 cause + strlen(MALFORMED));
    else
        snprintf(ret_message, MESSAGE_BYTES, "cannot decode the response: %s", cause);
    result->code = MRN_CODE_INTERNAL;
    result->is_retryable = false;
    result->message = ret_message;
}

/* `response` is all zeros, and stays so on failure. The result may then point to `ret_message`. */
static void decode(const struct mrn_client_stub *stub, struct scratch *scratch,
                   struct mrn_client_result *result, void *response,
                   char ret_message[MESSAGE_BYTES]) {
    if (result->code != MRN_CODE_OK || result->length_bytes == 0)
        return;
    char cause[SCHEMA_ERROR_BYTES];
    const struct schema_memory memory = scratch_memory(scratch);
    if (schema_decode_spans(method_of(stub)->response, result->bytes, result->length_bytes,
                            response, &memory, cause))
        return;
    memset(response, 0, stub->response_bytes);
    fail_decoding(result, cause, ret_message);
}

[[gnu::noinline]] static void invoke(struct stack_mark *mark, const struct client_closure *closure,
                                     const struct mrn_client_result *result, const void *response) {
    const struct mrn_client_stub *stub = closure->context;
    *mark = STACK_MARK_HERE;
    stub->invoke(closure->callback, closure->user, result, response);
    stack_mark_clear(mark);
}

static void deliver(const struct client_closure *closure,
                    const struct mrn_client_result *received) {
    static _Alignas(8) uint8_t no_response[SCHEMA_MESSAGE_MAX_BYTES]; /* never written */
    const struct mrn_client_stub *stub = closure->context;
    struct workspace *workspace = own_workspace();
    struct mrn_client_result result = *received;
    char message[MESSAGE_BYTES];

    /* A callback that drives another connection must keep its own response. */
    const bool is_nested = stack_mark_is_running(&workspace->outermost_callback);
    if (!is_nested)
        scratch_reset(&workspace->callback_response);
    void *response = scratch_alloc(&workspace->callback_response, stub->response_bytes);
    if (response != NULL)
        decode(stub, &workspace->callback_response, &result, response, message);
    else if (result.code == MRN_CODE_OK)
        fail_decoding(&result, "out of memory", message);

    struct stack_mark nested;
    invoke(is_nested ? &nested : &workspace->outermost_callback, closure, &result,
           response != NULL ? response : no_response);
}

/* ---- Calls ---- */

static struct mrn_client_result refused_call(const struct mrn_client *client,
                                             enum mrn_client_kind kind, const void *request,
                                             int error) {
    struct mrn_client_options options = {.kind = kind};
    if (kind == MRN_CLIENT_AWAIT && request != NULL)
        options.id = *(const struct mrn_client_id *)request;
    struct mrn_client_result result = mrn_client_refusal(client, &options, error);
    result.message = mrn_client_stub_error();
    return result;
}

[[gnu::noinline]] static struct mrn_client_result
call_marked(struct stack_mark *mark, struct mrn_client *client,
            const struct mrn_client_request *request) {
    *mark = STACK_MARK_HERE;
    const struct mrn_client_result result = mrn_client_call(client, request);
    stack_mark_clear(mark);
    return result;
}

struct mrn_client_result mrn_client_stub_call(struct mrn_client *client,
                                              const struct mrn_client_stub *stub,
                                              enum mrn_client_kind kind, const void *request,
                                              const struct mrn_client_options *options,
                                              void *ret_response) {
    struct workspace *workspace = own_workspace();
    struct mrn_client_request encoded;
    const int error =
        stack_mark_is_running(&workspace->blocking_call)
            ? refuse(workspace, MRN_ERR_DENIED, "a callback must not make a blocking call")
            : prepare(workspace, &workspace->call_request, stub, kind, request, options, &encoded);
    if (error != 0) {
        if (ret_response != NULL)
            memset(ret_response, 0, stub->response_bytes);
        return refused_call(client, kind, request, error);
    }

    struct mrn_client_result result = call_marked(&workspace->blocking_call, client, &encoded);
    if (ret_response != NULL) {
        memset(ret_response, 0, stub->response_bytes);
        scratch_reset(&workspace->call_response);
        decode(stub, &workspace->call_response, &result, ret_response, workspace->call_message);
    }
    return result;
}

/* Submits a call, or starts a watch if there is a `ret_watch`. */
static int start(struct mrn_client *client, const struct mrn_client_stub *stub,
                 enum mrn_client_kind kind, const void *request,
                 const struct mrn_client_options *options, mrn_client_stub_callback callback,
                 void *user, struct mrn_client_watch **ret_watch) {
    struct workspace *workspace = own_workspace();
    if (callback == NULL)
        return refuse(workspace, MRN_ERR_INVALID, "the callback is NULL");
    struct mrn_client_request encoded;
    const int error =
        prepare(workspace, &workspace->submit_request, stub, kind, request, options, &encoded);
    if (error != 0)
        return error;
    const struct client_closure closure = {
        .deliver = deliver, .callback = callback, .user = user, .context = stub};
    return ret_watch != NULL ? client_watch_closure(client, &encoded, &closure, ret_watch)
                             : client_submit_closure(client, &encoded, &closure);
}

int mrn_client_stub_submit(struct mrn_client *client, const struct mrn_client_stub *stub,
                           enum mrn_client_kind kind, const void *request,
                           const struct mrn_client_options *options,
                           mrn_client_stub_callback callback, void *user) {
    return start(client, stub, kind, request, options, callback, user, NULL);
}

int mrn_client_stub_watch(struct mrn_client *client, const struct mrn_client_stub *stub,
                          const void *request, const struct mrn_client_options *options,
                          mrn_client_stub_callback callback, void *user,
                          struct mrn_client_watch **ret_watch) {
    if (ret_watch == NULL)
        return refuse(own_workspace(), MRN_ERR_INVALID, "ret_watch is NULL");
    return start(client, stub, MRN_CLIENT_READ, request, options, callback, user, ret_watch);
}
