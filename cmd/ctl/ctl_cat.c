/* dump cat --epoch N [--from M]: epochs with their transactions and results, and the applications'
 * state after them, for audit: out of a store, without a cluster. */
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/text.h"
#include "controlplane/restore/restore_state.h"
#include "ctl/ctl.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_member_plan.h"
#include "ctl/ctl_rows.h"
#include "ctl/ctl_terminal.h"
#include "maroon/error.h"
#include "proto/caller.h"
#include "proto/reasons.h"
#include "proto/wire_orders.h"
#include "proto/wire_trace.h"
#include "runtime/names.h"
#include "transcode/json_read.h"
#include "transcode/transcode.h"

struct cat {
    struct dump_command *c;
    struct restore_state state;
    struct dump_show show;
    uint64_t from;
    bool json;
    json_t *epochs, *transactions; /* the list of the epoch at hand */
    const struct wire_record *record;
    const uint8_t *at; /* its next body */
    uint32_t left;
    bool no_memory;
};

static void set_number(json_t *object, const char *name, uint64_t value) {
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, value);
    (void)json_object_set_new(object, name, json_string(text));
}

static void set_hash(json_t *object, const char *name, const struct wire_hash *hash) {
    char text[65];
    dump_name_text(hash, text);
    (void)json_object_set_new(object, name, json_string(text));
}

static void time_text(uint64_t us, char ret_text[48]) {
    time_t s = (time_t)(us / 1000000);
    size_t length = strftime(ret_text, 32, "%FT%T", gmtime(&s));
    snprintf(ret_text + length, 48 - length, ".%06uZ", (unsigned)(us % 1000000));
}

/* ---- epochs ---- */

static const char *control_kind(uint8_t kind) {
    return kind == WIRE_CONTROL_OPEN      ? "open"
           : kind == WIRE_CONTROL_SEAL    ? "seal"
           : kind == WIRE_CONTROL_LEVEL   ? "level"
           : kind == WIRE_CONTROL_ORDER   ? "order"
           : kind == WIRE_CONTROL_MEMBERS ? "members"
                                          : "setting";
}

static const char *control_value(uint8_t kind) {
    return kind == WIRE_CONTROL_OPEN    ? "owner"
           : kind == WIRE_CONTROL_SEAL  ? "end"
           : kind == WIRE_CONTROL_LEVEL ? "level"
           : kind == WIRE_CONTROL_ORDER ? "bytes"
                                        : "value";
}

/* Of a control of the cluster; NULL: it is no setting. */
static const char *setting_name(const struct wire_control *control) {
    const struct wire_setting_spec *spec =
        control && control->kind == WIRE_CONTROL_SETTING
            ? wire_setting_of_number(wire_setting_number(control->value))
            : NULL;
    return spec ? spec->name : NULL;
}

static void print_members(const struct wire_members *record) {
    char members[CTL_NODES_TEXT_BYTES], voters[CTL_NODES_TEXT_BYTES];
    printf("  membership generation %" PRIu64 "; members: %s; voters: %s; quorum: %u",
           record->generation, ctl_nodes_text(record->members, members),
           ctl_nodes_text(record->voters, voters), record->quorum);
    if (wire_members_joint(record))
        printf("; next voters: %s; next quorum: %u", ctl_nodes_text(record->next_voters, voters),
               record->next_quorum);
    printf("\n");
}

static void set_members(json_t *control, const struct wire_members *record) {
    set_number(control, "generation", record->generation);
    (void)json_object_update_new(
        control,
        json_pack("{s:o, s:o, s:i, s:o, s:i}", "members", ctl_nodes_json(record->members), "voters",
                  ctl_nodes_json(record->voters), "quorum", record->quorum, "nextVoters",
                  ctl_nodes_json(record->next_voters), "nextQuorum", record->next_quorum));
}

static void on_epoch(void *context, const struct wire_record *record) {
    struct cat *cat = context;
    const struct wire_epoch_head *head = (const void *)record->epoch;
    const struct wire_control *controls = wire_epoch_controls(record->epoch);
    const char *setting = setting_name(wire_epoch_of_cluster(record->epoch));
    uint32_t order_bytes;
    const char *order = runtime_order_name(wire_epoch_order(record->epoch, &order_bytes));
    const struct wire_members *members = wire_epoch_members(record->epoch);
    char when[48], hash[65];
    cat->record = record->seq >= cat->from ? record : NULL;
    if (!cat->record)
        return;
    cat->at = record->bodies;
    cat->left = record->body_count;
    time_text(head->logical_time_us, when);
    dump_name_text(&record->hash, hash);
    if (!cat->json) {
        printf("epoch %" PRIu64 "  term %" PRIu64 "  %s  hash %s\n", record->seq, head->term, when,
               hash);
        if (wire_epoch_level(record->epoch))
            printf("  first epoch of level %" PRIu32 "\n", wire_epoch_level(record->epoch));
        if (setting)
            printf("  %s is %" PRIu64 " from here on\n", setting,
                   wire_setting_value(controls[0].value));
        if (members)
            print_members(members);
        if (order)
            printf("  admin command: %s, %" PRIu64 " bytes\n", order, controls[0].value);
        for (uint32_t i = 0; !wire_epoch_of_cluster(record->epoch) && i < head->control_count; i++)
            printf("  %s range %" PRIu64 " %s %" PRIu64 "\n", control_kind(controls[i].kind),
                   controls[i].range, control_value(controls[i].kind), controls[i].value);
        return;
    }
    json_t *epoch = json_object(), *list = json_array();
    set_number(epoch, "seq", record->seq);
    set_number(epoch, "term", head->term);
    set_number(epoch, "logicalTimeUs", head->logical_time_us);
    set_hash(epoch, "hash", &record->hash);
    for (uint32_t i = 0; i < head->control_count; i++) {
        json_t *control = json_object();
        (void)json_object_set_new(control, "kind", json_string(control_kind(controls[i].kind)));
        if (!wire_epoch_of_cluster(record->epoch))
            set_number(control, "range", controls[i].range);
        if (setting || order)
            (void)json_object_set_new(control, "name", json_string(setting ? setting : order));
        if (members)
            set_members(control, members);
        else
            set_number(control, control_value(controls[i].kind),
                       setting ? wire_setting_value(controls[i].value) : controls[i].value);
        (void)json_array_append_new(list, control);
    }
    (void)json_object_set_new(epoch, "controls", list);
    cat->transactions = json_array();
    (void)json_object_set_new(epoch, "transactions", cat->transactions);
    (void)json_array_append_new(cat->epochs, epoch);
}

struct call {
    struct wire_body_header header;
    struct wire_body_extension extension;
    char caller_id[MRN_CALLER_ID_MAX_BYTES + 1];
    struct dump_bytes payload;
    const struct mrn_service *service;
    const ProtobufCMethodDescriptor *method; /* NULL: this program has none such */
};

static void find_method(struct call *call) {
    uint32_t count;
    const struct mrn_application *const *applications = applications_list(&count);
    for (uint32_t a = 0; a < count; a++)
        for (uint32_t s = 0; s < applications[a]->service_count; s++) {
            const struct mrn_service *service = &applications[a]->services[s];
            const char *name = service->descriptor->name;
            if (wire_name_id(name, strlen(name)) != call->header.service)
                continue;
            call->service = service;
            for (unsigned m = 0; m < service->descriptor->n_methods; m++) {
                const ProtobufCMethodDescriptor *method = &service->descriptor->methods[m];
                if (wire_name_id(method->name, strlen(method->name)) == call->header.method)
                    call->method = method;
            }
        }
}

/* The parts of the transaction under `id`, which is at or behind the next body. */
static bool take_call(struct cat *cat, uint64_t id, struct call *call) {
    struct wire_record_body head = {0};
    const uint8_t *bytes = NULL;
    while (cat->left && head.id != id) {
        bytes = wire_record_body_next(&cat->at, &head);
        cat->left--;
    }
    if (head.id != id || head.length_bytes < sizeof call->header)
        return false;
    memcpy(&call->header, bytes, sizeof call->header);
    size_t skip = wire_body_caller_at(bytes, head.length_bytes, call->header.flags);
    if (skip > head.length_bytes)
        return false;
    if (call->header.flags & WIRE_BODY_EXTENDED)
        memcpy(&call->extension, bytes + sizeof call->header, sizeof call->extension);
    if (call->header.flags & WIRE_BODY_CALLER) {
        const char *caller = "";
        uint32_t caller_bytes;
        skip += caller_read_prefix(bytes + skip, head.length_bytes - skip, &caller, &caller_bytes);
        snprintf(call->caller_id, sizeof call->caller_id, "%s", caller);
    }
    cat->no_memory |= !dump_bytes_add(&call->payload, bytes + skip, head.length_bytes - skip);
    for (uint32_t part = 0; part < call->header.parts_following && cat->left; part++) {
        bytes = wire_record_body_next(&cat->at, &head);
        cat->left--;
        cat->no_memory |= !dump_bytes_add(&call->payload, bytes + sizeof call->header,
                                          head.length_bytes - sizeof call->header);
    }
    find_method(call);
    return true;
}

/* JSON text; what cannot be read as a message is hex. malloc'ed. */
static char *message_text(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t count) {
    char *text = NULL;
    if (type && gateway_transcode_out(type, bytes, count, &text) == 0)
        return text;
    text = malloc(2 * count + 3);
    if (text) {
        text[0] = '"';
        sodium_bin2hex(text + 1, 2 * count + 1, bytes, count);
        memcpy(text + 1 + 2 * count, "\"", 2);
    }
    return text;
}

/* A method's error message may be any bytes. */
static json_t *message_json(const char *message) {
    char *clean = ctl_must(strdup(message));
    json_t *json = json_string(message);
    if (!json)
        json = json_string(text_clean_string(clean));
    free(clean);
    return json;
}

static void print_call(struct cat *cat, const struct call *call,
                       const struct runtime_result *result, const char *request,
                       const char *answer) {
    static const uint8_t none[16];
    char name[160], key[33] = "";
    if (call->method)
        snprintf(name, sizeof name, "%.100s/%.50s", call->service->descriptor->name,
                 call->method->name);
    else
        snprintf(name, sizeof name, "%08x/%08x", call->header.service, call->header.method);
    if (memcmp(call->extension.idempotency_key, none, sizeof none) != 0)
        sodium_bin2hex(key, sizeof key, call->extension.idempotency_key, 16);
    if (!cat->json) {
        printf("  tx %" PRIu64 "  %s %s%s%s%s", result->id, name, request, *key ? " key " : "", key,
               *call->caller_id ? " caller " : "");
        ctl_terminal_inline(call->caller_id);
        printf(" -> %s ", mrn_code_text(result->code));
        ctl_terminal_inline(answer);
        putchar('\n');
        return;
    }
    json_t *object = json_object();
    set_number(object, "id", result->id);
    (void)json_object_set_new(object, "method", json_string(name));
    (void)json_object_set_new(object, "request", json_read_plain(request));
    if (*key)
        (void)json_object_set_new(object, "idempotencyKey", json_string(key));
    if (*call->caller_id)
        (void)json_object_set_new(object, "caller", json_string(call->caller_id));
    (void)json_object_set_new(object, "code", json_string(mrn_code_text(result->code)));
    json_t *parsed = json_read_plain(answer);
    (void)json_object_set_new(object, result->code ? "message" : "response",
                              parsed ? parsed : message_json(answer));
    (void)json_array_append_new(cat->transactions, object);
}

static void on_result(void *context, const struct runtime_result *result) {
    struct cat *cat = context;
    struct call call = {0};
    if (!cat->record || runtime_result_is_filler(result) || !take_call(cat, result->id, &call))
        return;
    char *request =
        message_text(call.method ? call.method->input : NULL, call.payload.at, call.payload.count);
    struct reason_message reason;
    char *answer;
    if (result->code == MRN_CODE_OK)
        answer = message_text(call.method ? call.method->output : NULL, result->bytes,
                              result->length_bytes);
    else if (reason_format(result->code, result->bytes, result->length_bytes, &reason))
        answer = strdup(reason.text);
    else
        answer = strndup((const char *)result->bytes, result->length_bytes);
    if (request && answer)
        print_call(cat, &call, result, request, answer);
    else
        cat->no_memory = true;
    free(request);
    free(answer);
    dump_bytes_free(&call.payload);
}

/* ---- state ---- */

static void print_row(void *user, const struct ctl_row *row) {
    (void)user;
    if (row->starts_table)
        printf("%s/%s\n", row->table->application, row->table->name);
    printf("  ");
    ctl_terminal_inline(row->key);
    printf(" %s\n", row->value);
}

static void print_json_string(const char *text) {
    char *escaped = ctl_must(malloc(TEXT_ESCAPED_MAX(strlen(text))));
    text_escape(escaped, text, strlen(text));
    printf("\"%s\"", escaped);
    free(escaped);
}

/* A member of its table's object. `user` is a flag: such an object is open. */
static void print_json_row(void *user, const struct ctl_row *row) {
    bool *in_table = user;
    if (row->starts_table) {
        char name[2 * SCHEMA_NAME_BYTES];
        snprintf(name, sizeof name, "%s/%s", row->table->application, row->table->name);
        printf("%s\n   ", *in_table ? "\n   }," : "");
        print_json_string(name);
    }
    *in_table = true;
    printf("%s\n    ", row->starts_table ? ": {" : ",");
    print_json_string(row->key);
    printf(row->is_json ? ": %s" : ": \"%s\"", row->value);
}

/* Rows are printed as they are converted, because a state may have many millions. */
static void print_state(const struct cat *cat) {
    const struct restore_state *s = &cat->state;
    struct runtime_facts facts;
    char hash[65], result_hash[65];
    bool in_table = false;
    runtime_facts(s->runtime, &facts);
    dump_name_text(&s->state_hash, hash);
    if (!cat->json) {
        printf("state after epoch %" PRIu64 ": hash %s, %u active and %u retired ranges, %u "
               "idempotency keys\n",
               s->seq, hash, facts.ranges_active, facts.ranges_retired, facts.idempotency_keys);
        ctl_rows_visit(s->runtime, print_row, NULL);
        return;
    }
    dump_name_text(&facts.result_hash, result_hash);
    printf("{\n \"epochs\": ");
    (void)json_dumpf(cat->epochs, stdout, JSON_INDENT(1));
    printf(",\n \"state\": {\n  \"seq\": \"%" PRIu64 "\",\n  \"stateHash\": \"%s\",\n"
           "  \"resultHash\": \"%s\",\n  \"tables\": {",
           s->seq, hash, result_hash);
    ctl_rows_visit(s->runtime, print_json_row, &in_table);
    printf("%s\n  }\n }\n}\n", in_table ? "\n   }" : "");
}

/* ---- the command ---- */

static void tell(void *context, const struct dump_progress *done) {
    struct cat *cat = context;
    if (cat->show.terminal)
        ctl_tell(&cat->show, done);
}

/* The state before the first epoch that is asked for; if the store has none, whatever leads to the
 * last one: then only the epochs after that can be shown. */
static int open_state(struct cat *cat, uint64_t *ret_to) {
    struct dump_command *c = cat->c;
    uint64_t end, id = c->options->cluster_id == UINT64_MAX ? 0 : c->options->cluster_id;
    int error =
        restore_state_open(&cat->state, &c->store, &c->key, id, c->options->epoch, &end, c->text);
    if (error)
        return error;
    *ret_to = c->options->epoch == UINT64_MAX ? end : c->options->epoch;
    cat->from = c->options->from == UINT64_MAX ? *ret_to : c->options->from;
    if (cat->from < 1 || cat->from > *ret_to) {
        snprintf(c->text, sizeof c->text, "--from must be between 1 and --epoch");
        return MRN_ERR_INVALID;
    }
    if (!cat->state.base || cat->state.base->head.seq < cat->from) {
        if (end >= *ret_to)
            return 0;
        snprintf(c->text, sizeof c->text, "the store reaches only epoch %" PRIu64, end);
        return MRN_ERR_NOT_FOUND;
    }
    uint64_t base = cat->state.base->head.seq;
    restore_state_close(&cat->state);
    error = restore_state_open(&cat->state, &c->store, &c->key, id, cat->from - 1, &end, c->text);
    if (!error && end >= *ret_to)
        return 0;
    restore_state_close(&cat->state);
    fprintf(stderr,
            "maroonctl: the store cannot replay epoch %" PRIu64
            "; showing only what follows the dump of epoch %" PRIu64 "\n",
            cat->from, base);
    return restore_state_open(&cat->state, &c->store, &c->key, id, *ret_to, &end, c->text);
}

int ctl_cat(struct dump_command *c) {
    static struct cat cat;
    const struct restore_hooks hooks = {
        .progress = tell, .epoch = on_epoch, .result = on_result, .context = &cat};
    const char *folder = getenv("TMPDIR");
    char file[600];
    uint64_t to;
    cat.c = c;
    cat.json = c->options->config->json == CONFIG_ON;
    cat.epochs = json_array();
    cat.show = (struct dump_show){.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    snprintf(file, sizeof file, "%.500s/maroonctl-XXXXXX", folder && *folder ? folder : "/tmp");
    int fd = mkstemp(file);
    if (fd < 0) {
        snprintf(c->text, sizeof c->text, "cannot create %.250s: %s", file, strerror(errno));
        return ctl_dump_failed(c, "dump cat", MRN_ERR_IO);
    }
    close(fd);
    int error = open_state(&cat, &to);
    if (!error)
        error = restore_state_run(&cat.state, to, file, &hooks, c->text);
    if (!error)
        print_state(&cat);
    (void)unlink(file);
    json_decref(cat.epochs);
    restore_state_close(&cat.state);
    if (!error && cat.no_memory)
        error = MRN_ERR_NO_MEMORY;
    return error ? ctl_dump_failed(c, "dump cat", error) : 0;
}
