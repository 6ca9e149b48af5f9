/* protoc-gen-maroon: protoc's request on stdin, its answer on stdout. */
#include <stdlib.h>
#include <string.h>

#include "schema/build/build.h"
#include "sdk/generator/plugin.h"

#define READ_BYTES 65536
#define SCHEMA_MAX_BYTES 1048576 /* WASM_LARGE_SCHEMA_MAX_BYTES */
#define ABI_OPTION 50702         /* (maroon.abi) */
#define OPTIONAL_FIELDS 1        /* FEATURE_PROTO3_OPTIONAL */

static uint8_t *read_all(size_t *ret_bytes) {
    uint8_t *bytes = NULL;
    size_t count = 0, more;
    do {
        uint8_t *grown = realloc(bytes, count + READ_BYTES);
        if (grown == NULL)
            abort();
        bytes = grown;
        more = fread(bytes + count, 1, READ_BYTES, stdin);
        count += more;
    } while (more > 0);
    *ret_bytes = count;
    return bytes;
}

/* What only protoc and we need of options: not for the node. */
static bool is_ours(const char *file) {
    return strcmp(file, "google/protobuf/descriptor.proto") == 0 ||
           strcmp(file, "google/api/annotations.proto") == 0 ||
           strcmp(file, "google/api/http.proto") == 0 || strcmp(file, "maroon/options.proto") == 0;
}

/* The files as a descriptor set, without comments and source locations. The caller frees it. */
static uint8_t *pack_set(const struct plugin_report *report, uint32_t abi, size_t *ret_bytes) {
    Schema__FileSet set = SCHEMA__FILE_SET__INIT;
    set.file = report->files;
    set.n_file = report->file_count;
    Schema__SourceInfo **comments = plugin_must(calloc(set.n_file + 1, sizeof(void *)));
    for (size_t i = 0; i < set.n_file; i++) {
        comments[i] = set.file[i]->source_code_info;
        set.file[i]->source_code_info = NULL;
    }
    *ret_bytes = schema__file_set__get_packed_size(&set);
    uint8_t *bytes = plugin_must(malloc(*ret_bytes + sizeof SCHEMA_ABI_2_MARK));
    schema__file_set__pack(&set, bytes);
    memcpy(bytes + *ret_bytes, SCHEMA_ABI_2_MARK, sizeof SCHEMA_ABI_2_MARK);
    *ret_bytes += abi == 2 ? SCHEMA_ABI_2_MARK_BYTES : 0;
    for (size_t i = 0; i < set.n_file; i++)
        set.file[i]->source_code_info = comments[i];
    free(comments);
    return bytes;
}

/* ---- languages ---- */

static const struct language {
    const char *parameter; /* --maroon_opt= */
    uint32_t legacy_abi;   /* If not 0, it writes this ABI, with semantics 1 */
    bool is_client;        /* It writes a client, for an application in any language */
    void (*write)(struct plugin_output *output);
} LANGUAGES[] = {
    {"lang=c", .write = plugin_write_c},
    {"lang=c-client", .is_client = true, .write = plugin_write_c_client},
    {"lang=rust", .write = plugin_write_rust},
    {"lang=rust-client", .is_client = true, .write = plugin_write_rust_client},
    {"lang=ts", .write = plugin_write_typescript},
    /* Private: for the nodes' own application, whose layout is stored, and for tests of stored modules. */
    {"lang=c-legacy-1", .legacy_abi = 1, .write = plugin_write_c},
    {"lang=c-legacy-2", .legacy_abi = 2, .write = plugin_write_c},
};

/* Cuts ",prefix=NAME" off the parameter, and returns NAME or NULL. maroonctl has checked it. */
static const char *take_prefix(char *parameter) {
    static const char KEY[] = ",prefix=";
    char *key = parameter != NULL ? strstr(parameter, KEY) : NULL;
    if (key == NULL)
        return NULL;
    *key = '\0';
    return key + strlen(KEY);
}

static const struct language *find_language(const char *parameter) {
    if (parameter == NULL || strncmp(parameter, "lang=", 5) != 0)
        return &LANGUAGES[0];
    for (size_t i = 0; i < sizeof LANGUAGES / sizeof LANGUAGES[0]; i++)
        if (strcmp(parameter, LANGUAGES[i].parameter) == 0)
            return &LANGUAGES[i];
    return NULL;
}

void plugin_add_file(struct plugin_output *output, const char *name, char *content) {
    Schema__PluginAnswer *answer = output->answer;
    Schema__PluginFile *file = plugin_must(malloc(sizeof *file));
    schema__plugin_file__init(file);
    file->name = plugin_must(strdup(name));
    file->content = content;
    answer->file = plugin_must(realloc(answer->file, (answer->n_file + 1) * sizeof(void *)));
    answer->file[answer->n_file++] = file;
}

static void remove_files(Schema__PluginAnswer *answer) {
    for (size_t i = 0; i < answer->n_file; i++) {
        free(answer->file[i]->name);
        free(answer->file[i]->content);
        free(answer->file[i]);
    }
    free(answer->file);
    answer->file = NULL;
    answer->n_file = 0;
}

/* ---- the schema ---- */

/* Schemas for earlier releases may still set this option, which once selected between two behaviors. */
static void check_retired_option(struct plugin_report *report, uint32_t number, const char *name) {
    const Schema__FileOptions *options = report->files[report->file_count - 1]->options;
    const uint32_t value = build_option_number(options, number);
    if (build_option(options, number, PROTOBUF_C_WIRE_TYPE_VARINT) != NULL && value != 2)
        plugin_diagnose(report, PLUGIN_ERROR, "",
                        "(maroon.%s) = %u is not supported; remove the option, and read in "
                        "maroon's CHANGELOG.md what changes for the application",
                        name, value);
}

/* Adds (maroon.semantics) = 2, because nodes run a module without it by the rules of semantics 1. */
static void mark_semantics(Schema__File *file) {
    if (build_option(file->options, OPTION_SEMANTICS, PROTOBUF_C_WIRE_TYPE_VARINT) != NULL)
        return;
    if (file->options == NULL) {
        file->options = plugin_must(malloc(sizeof *file->options));
        schema__file_options__init(file->options);
    }
    ProtobufCMessage *options = &file->options->base;
    const size_t bytes = options->n_unknown_fields++ * sizeof *options->unknown_fields;
    ProtobufCMessageUnknownField *fields =
        plugin_must(realloc(options->unknown_fields, bytes + sizeof *fields));
    uint8_t *value = plugin_must(malloc(1));
    *value = 2;
    /* It comes first, where templates had it, so that removing it from a file keeps the module's id. */
    memmove(fields + 1, fields, bytes);
    *fields =
        (ProtobufCMessageUnknownField){OPTION_SEMANTICS, PROTOBUF_C_WIRE_TYPE_VARINT, 1, value};
    options->unknown_fields = fields;
}

/* Reports every error, and returns as much of the schema as there is, or NULL. */
static struct schema *check_schema(struct plugin_report *report, const uint8_t *set,
                                   size_t set_bytes) {
    return schema_check(set, set_bytes, &(struct schema_reporter){plugin_schema_error, report});
}

/* Returns the schema as nodes will see it; after errors, as much of it as there is, or NULL. The caller
 * frees the set. */
static struct schema *open_schema(struct plugin_report *report, uint32_t abi, uint8_t **ret_set,
                                  size_t *ret_set_bytes) {
    struct schema_error error;
    *ret_set = pack_set(report, abi, ret_set_bytes);
    struct schema *schema = schema_open(*ret_set, *ret_set_bytes, &error);
    if (schema != NULL && plugin_drop_unreadable(report)) {
        schema_close(schema);
        free(*ret_set);
        *ret_set = pack_set(report, abi, ret_set_bytes);
        schema = schema_open(*ret_set, *ret_set_bytes, &error);
    }
    if (schema != NULL) { /* schema_open skips the rules of route actions */
        schema_close(check_schema(report, *ret_set, *ret_set_bytes));
        return schema;
    }
    size_t reported = report->count;
    schema = check_schema(report, *ret_set, *ret_set_bytes);
    if (report->count == reported) /* such as an error in a table that one of Google's files has */
        plugin_schema_error(report, &error, NULL);
    return schema;
}

/* Nodes accept any value of these options, because older ones ignore them. */
static void check_option_ranges(struct plugin_report *report) {
    const Schema__File *file = report->files[report->file_count - 1];
    for (size_t s = 0; s < file->n_service; s++)
        for (size_t m = 0; m < file->service[s]->n_method; m++) {
            const Schema__Method *method = file->service[s]->method[m];
            if (build_option_number(method->options, OPTION_IDEMPOTENCY_SPAN) >
                SCHEMA_IDEMPOTENCY_SPAN_MAX_S)
                plugin_diagnose(report, PLUGIN_ERROR, "",
                                "%s.%s: (maroon.idempotency_span_s) must be at most %d",
                                file->service[s]->name, method->name,
                                SCHEMA_IDEMPOTENCY_SPAN_MAX_S);
            const uint32_t work = build_option_number(method->options, OPTION_WORK);
            if (work != 0 && work < SCHEMA_WORK_DEFAULT)
                plugin_diagnose(report, PLUGIN_ERROR, "",
                                "%s.%s: (maroon.work) is %u, but it must be at least the default "
                                "of %d",
                                file->service[s]->name, method->name, work, SCHEMA_WORK_DEFAULT);
        }
}

void plugin_suggest_strict(struct plugin_report *report, const char *subject, const char *risk) {
    const Schema__File *file = report->files[report->file_count - 1];
    if (build_semantics(file) >= 2 &&
        build_option(file->options, OPTION_STRICT, PROTOBUF_C_WIRE_TYPE_VARINT) == NULL)
        plugin_diagnose(report, PLUGIN_WARNING, subject,
                        "%s: %s; add `option (maroon.strict) = true;` to prevent that, or set it "
                        "to false",
                        subject, risk);
}

/* In C and Rust, a wait reads its row again. */
static void check_expiring_rows(struct plugin_report *report, const struct schema *schema) {
    for (uint32_t i = 0; plugin_waits(schema) && i < schema->table_count; i++)
        if (schema->tables[i].expires != NULL)
            plugin_suggest_strict(report, schema->tables[i].message->name,
                                  "a wait for a row that expires continues with an empty row");
}

static void check_size(struct plugin_report *report, size_t set_bytes) {
    if (set_bytes > SCHEMA_MAX_BYTES)
        plugin_diagnose(report, PLUGIN_ERROR, "",
                        "the schema takes %zu bytes with its imports, more than %d; import fewer "
                        "files, or split the application",
                        set_bytes, SCHEMA_MAX_BYTES);
}

static void generate(Schema__PluginAnswer *answer, const Schema__PluginRequest *request) {
    struct plugin_report report = {
        .files = plugin_must(calloc(request->n_proto_file + 1, sizeof(void *)))};
    for (size_t i = 0; i < request->n_proto_file; i++)
        if (!is_ours(request->proto_file[i]->name))
            report.files[report.file_count++] = request->proto_file[i];
    if (request->n_file_to_generate != 1 || report.file_count == 0) {
        answer->error = plugin_must(
            strdup("an application is one .proto file, with those that it imports: name one"));
        free(report.files);
        return;
    }
    const char *prefix = take_prefix(request->parameter);
    const struct language *language = find_language(request->parameter);
    if (language == NULL) {
        answer->error = plugin_must(strdup("unknown language: use lang=c, lang=rust or lang=ts"));
        free(report.files);
        return;
    }
    check_retired_option(&report, ABI_OPTION, "abi");
    check_retired_option(&report, OPTION_SEMANTICS, "semantics");
    if (language->legacy_abi == 0)
        mark_semantics(report.files[report.file_count - 1]);
    plugin_translate_schedules(&report, report.files[report.file_count - 1]);
    plugin_mark_actions(&report, language->is_client || language->write == plugin_write_typescript);
    size_t set_bytes;
    const uint32_t abi = language->legacy_abi != 0 ? language->legacy_abi : 2;
    plugin_expand_config(&report);
    plugin_expand_tables(&report);
    uint8_t *set;
    struct schema *schema = open_schema(&report, abi, &set, &set_bytes);
    check_size(&report, set_bytes);
    check_option_ranges(&report);
    plugin_check_routes(&report, set, set_bytes);
    if (schema != NULL) {
        plugin_check_proto2(&report, schema);
        plugin_check_access(&report, schema);
        plugin_check_queues(&report, schema);
        plugin_check_partitions(&report, schema);
        plugin_check_config(&report, schema);
        if (language->write != plugin_write_typescript)
            check_expiring_rows(&report, schema);
        /* The warnings so far are for the application's author. */
        if (language->is_client && !report.failed)
            free(plugin_report_finish(&report));
        char name[SCHEMA_NAME_BYTES];
        schema_snake(schema->name, name);
        language->write(&(struct plugin_output){schema, set, set_bytes, &report, answer,
                                                prefix != NULL ? prefix : name});
    }
    /* Each diagnostic starts a line: protoc prints a prefix first, and editors look for the location. */
    char *diagnostics = plugin_report_finish(&report);
    if (report.failed) {
        answer->error = diagnostics;
        remove_files(answer);
    } else {
        if (*diagnostics != '\0')
            fprintf(stderr, "%s\n", diagnostics + 1);
        free(diagnostics);
    }
    schema_close(schema);
    free(set);
    free(report.files);
}

static const char HELP[] =
    "protoc-gen-maroon: makes NAME.h and NAME_main.c of the .proto file of an application\n"
    "\n"
    "protoc runs it:  protoc --maroon_out=. NAME.proto\n"
    "\n"
    "`maroonctl app new` writes an application that uses it.\n";

int main(int argument_count, char **arguments) {
    size_t request_bytes;
    if (argument_count > 1) { /* protoc gives none */
        bool asked = strcmp(arguments[1], "--help") == 0;
        fputs(HELP, asked ? stdout : stderr);
        return asked ? 0 : 2;
    }
    uint8_t *bytes = read_all(&request_bytes);
    Schema__PluginRequest *request = schema__plugin_request__unpack(NULL, request_bytes, bytes);
    Schema__PluginAnswer answer = SCHEMA__PLUGIN_ANSWER__INIT;
    if (request != NULL)
        generate(&answer, request);
    else
        answer.error = plugin_explain_rejected(bytes, request_bytes);
    free(bytes);
    if (request == NULL && answer.error == NULL) {
        fputs(HELP, stderr);
        return 1;
    }
    schema__plugin_request__free_unpacked(request, NULL);
    answer.has_supported_features = true;
    answer.supported_features = OPTIONAL_FIELDS;
    size_t answer_bytes = schema__plugin_answer__get_packed_size(&answer);
    uint8_t *packed = malloc(answer_bytes + 1);
    if (packed == NULL)
        abort();
    schema__plugin_answer__pack(&answer, packed);
    bool written = fwrite(packed, 1, answer_bytes, stdout) == answer_bytes && fflush(stdout) == 0;
    free(packed);
    free(answer.error);
    remove_files(&answer);
    return written ? 0 : 1;
}
