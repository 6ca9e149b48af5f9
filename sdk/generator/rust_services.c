/* Services: the trait that the application implements, the module through which methods and tests call a
 * service, and the module's entry point. */
#include <ctype.h>
#include <string.h>

#include "schema/external_routes.h"
#include "sdk/generator/rust.h"

/* A match becomes one nested WebAssembly block per arm, and nodes limit the nesting. */
#define ARMS_MAX 256

struct service {
    const struct schema_method *methods;
    uint32_t first, count; /* positions in schema.methods or schema.outside */
    bool external;
    const Schema__Service *declared; /* may be NULL */
};

static const Schema__Service *find_service(struct rust *rust, const char *full_name) {
    const Schema__FileSet *set = rust->schema->set;
    for (size_t f = 0; f < set->n_file; f++)
        for (size_t i = 0; i < set->file[f]->n_service; i++) {
            const char *package = set->file[f]->package;
            const char *name = set->file[f]->service[i]->name;
            if (strcmp(full_name, package ? rust_format(rust, "%s.%s", package, name) : name) == 0)
                return set->file[f]->service[i];
        }
    return NULL;
}

static void write_method_comment(struct rust *rust, const struct service *service,
                                 const struct schema_method *method) {
    for (size_t i = 0; service->declared != NULL && i < service->declared->n_method; i++)
        if (strcmp(service->declared->method[i]->name, method->name) == 0)
            rust_write_comment(rust, "    ", service->declared->method[i]);
}

/* A module must not hide one that the generated code uses. */
static const char *module_name(struct rust *rust, const char *name) {
    name = rust_snake(rust, name);
    bool is_used = strstr(" core flat internal maroon std ", rust_format(rust, " %s ", name));
    return is_used ? rust_format(rust, "%s_", name) : name;
}

static void write_trait(struct rust *rust, const struct service *service) {
    if (service->declared != NULL)
        rust_write_comment(rust, "", service->declared);
    rust_print(rust, "pub trait %s {\n", rust_type_name(rust, service->methods->service));
    for (uint32_t i = 0; i < service->count; i++) {
        const struct schema_method *method = &service->methods[i];
        write_method_comment(rust, service, method);
        rust_print(
            rust, "    fn %s(%srequest: %s) -> maroon::Result<%s>;\n",
            rust_snake(rust, method->name), method->durable ? "task: &mut maroon::Task, " : "",
            rust_message_type(rust, method->request), rust_message_type(rust, method->response));
    }
    rust_print(rust, "}\n\n");
}

/* ---- calling a method ---- */

static const char *constant_name(struct rust *rust, const struct schema_method *method) {
    char name[SCHEMA_NAME_BYTES];
    schema_snake(method->name, name);
    for (char *c = name; *c != '\0'; c++)
        *c = (char)toupper((unsigned char)*c);
    return rust_format(rust, "%s", name);
}

static void write_background_calls(struct rust *rust, const char *constant, const char *request,
                                   bool has_queue) {
    const char *type = has_queue ? "maroon::Result<u64>" : "u64";
    const char *function = has_queue ? "enqueue" : "begin";
    rust_print(
        rust,
        "\n        /// Starts an independent call when this transaction commits, and returns "
        "its id.%s\n"
        "        pub fn begin(request: &%s) -> %s {\n"
        "            internal::%s(%s, std::time::Duration::ZERO, request)\n        }\n\n"
        "        /// As `begin`, after a delay.\n"
        "        pub fn later(delay: std::time::Duration, request: &%s) -> %s {\n"
        "            internal::%s(%s, delay, request)\n        }\n",
        has_queue ? " Fails if the queue is full." : "", request, type, function, constant, request,
        type, function, constant);
}

static void write_checkpoints(struct rust *rust, bool continues, const char *constant,
                              const char *request, const char *response) {
    rust_print(
        rust,
        "\n        /// Returns the calls of this method that were open at the last checkpoint.\n"
        "        pub fn inherited(task: &mut maroon::Task) -> Vec<maroon::Pending<%s>> {\n"
        "            internal::inherited(task, %s)\n        }\n",
        response, constant);
    if (continues)
        rust_print(rust,
                   "\n        /// Commits the step, and continues the call with this method in the "
                   "active\n"
                   "        /// version. It does not return.\n"
                   "        pub fn continue_with(task: &mut maroon::Task, request: &%s) -> "
                   "maroon::Result<%s> {\n"
                   "            internal::continue_with(task, %s, request)\n        }\n",
                   request, response, constant);
}

static void write_on_failure_of(struct rust *rust, const char *request) {
    rust_print(rust,
               "\n        /// Like `on_failure`, but it runs only if `call`, which this step has "
               "started,\n"
               "        /// succeeds. The node copies `fields` from that call's response.\n"
               "        pub fn on_failure_of<R_: internal::NotFromDurableChild>(\n"
               "            task: &mut maroon::Task, call: &maroon::Pending<R_>, request: &%s,\n"
               "            fields: &[maroon::FieldCopy<%s, R_>],\n        ) {\n"
               "            on_failure(task, request);\n"
               "            internal::attach(call, fields);\n        }\n",
               request, request);
}

static void write_calls(struct rust *rust, const struct service *service, uint32_t position) {
    const struct schema_method *method = &service->methods[position];
    const char *name = module_name(rust, method->name), *constant = constant_name(rust, method);
    const char *request = rust_message_type(rust, method->request);
    const char *response = rust_message_type(rust, method->response);
    const bool is_get =
        service->external &&
        schema_external_route(rust->schema, service->first + position) == SCHEMA_ROUTE_GET;
    const bool is_read = method->reads || is_get;
    rust_print(rust,
               "\n    /// Names `%s` in tests.\n    pub const %s: maroon::Method<%s, %s> =\n"
               "        unsafe { maroon::Method::new(\"%s/%s\", %u, %s, %s) };\n\n",
               method->name, constant, request, response, method->service, method->name,
               service->first + position, service->external ? "true" : "false",
               is_read ? "false" : "true");
    write_method_comment(rust, service, method);
    rust_print(
        rust,
        "    /// Makes %s call, and waits for its outcome.\n"
        "    pub fn %s(task: &mut maroon::Task, request: &%s) -> maroon::Result<%s> {\n"
        "        internal::call(task, %s, request)\n    }\n\n"
        "    pub mod %s {\n        use super::*;\n\n"
        "        /// Starts the call without waiting for it.\n"
        "        pub fn ask(task: &mut maroon::Task, request: &%s) -> maroon::Pending<%s> {\n"
        "            internal::ask(task, %s, request)\n        }\n",
        service->external ? "an external" : "a child", name, request, response, constant, name,
        request, response, constant);
    write_checkpoints(rust, !service->external && method->durable, constant, request, response);
    if (!service->external && !method->reads)
        write_background_calls(rust, constant, request, method->queue != NULL);
    const bool compensates = service->external || (!method->durable && !method->reads);
    if (compensates) {
        rust_print(rust,
                   "\n        /// Registers a compensation, which runs if the durable call fails.\n"
                   "        pub fn on_failure(task: &mut maroon::Task, request: &%s) {\n"
                   "            internal::on_failure(task, %s, request);\n        }\n",
                   request, constant);
        write_on_failure_of(rust, request);
        rust_print(rust,
                   "\n        /// Like `on_failure`, but it also runs on success.\n"
                   "        pub fn on_end(task: &mut maroon::Task, request: &%s) {\n"
                   "            internal::on_end(task, %s, request);\n        }\n",
                   request, constant);
    }
    rust_print(rust, "    }\n");
}

static void write_client_method(struct rust *rust, const struct service *service,
                                const struct schema_method *method) {
    rust_print(rust, "\n");
    write_method_comment(rust, service, method);
    rust_write_client_method(rust, method, constant_name(rust, method));
}

static void write_module(struct rust *rust, const struct service *service,
                         struct rust_scope *modules) {
    const char *full_name = service->methods->service;
    const char *name = module_name(rust, plugin_last(full_name));
    struct rust_scope functions = {0};
    for (size_t i = 0; i < modules->count; i++)
        if (strcmp(modules->names[i].name, name) == 0) /* from another package */
            name = rust_snake(rust, full_name);
    rust_take(rust, modules, name, full_name);
    rust_print(rust, "/// Calls to `%s`.\npub mod %s {\n    use super::*;\n", full_name, name);
    for (uint32_t i = 0; i < service->count; i++) {
        rust_take(rust, &functions, module_name(rust, service->methods[i].name),
                  rust_format(rust, "%s.%s", full_name, service->methods[i].name));
        if (!rust->is_client)
            write_calls(rust, service, i);
        else if (!service->methods[i].internal)
            write_client_method(rust, service, &service->methods[i]);
    }
    rust_print(rust, "}\n\n");
    rust_scope_close(&functions);
}

/* ---- the entry point ---- */

/* Dispatches one group of methods, and passes later ones on. */
static void write_dispatch(struct rust *rust, uint32_t group) {
    static const char SIGNATURE[] = "(method: u32, request: *mut u8, response: *mut u8) -> u32";
    const struct schema *schema = rust->schema;
    uint32_t end = (group + 1) * ARMS_MAX;
    if (group == 0)
        rust_print(
            rust,
            "internal::for_linker! { _,\n#[no_mangle]\n"
            "unsafe extern \"C\" fn call_v2%s {\n    internal::enter(method, &METHOD_NAMES);\n",
            SIGNATURE);
    else
        rust_print(rust, "#[inline(never)]\nunsafe fn call_group_%u%s {\n", group, SIGNATURE);
    rust_print(rust, "    match method {\n");
    for (uint32_t i = group * ARMS_MAX; i < end && i < schema->method_count; i++) {
        const struct schema_method *method = &schema->methods[i];
        rust_print(rust,
                   "        %u => internal::serve%s(request, response, <maroon::App as %s>::%s),\n",
                   i, method->durable ? "_durable" : "", rust_type_name(rust, method->service),
                   rust_snake(rust, method->name));
    }
    if (end < schema->method_count)
        rust_print(rust, "        _ => call_group_%u(method, request, response),\n", group + 1);
    else
        rust_print(rust, "        _ => maroon::Code::Unimplemented as u32,\n");
    rust_print(rust, "    }\n}\n%s\n", group == 0 ? "}\n" : "");
}

static void write_list(struct rust *rust, const struct schema_method *methods, uint32_t count,
                       bool external, struct rust_scope *modules) {
    for (uint32_t first = 0, end = 0; first < count; first = end) {
        while (end < count && strcmp(methods[end].service, methods[first].service) == 0)
            end++;
        struct service service = {&methods[first], first, end - first, external,
                                  find_service(rust, methods[first].service)};
        if (!external && !rust->is_client)
            write_trait(rust, &service);
        write_module(rust, &service, modules);
    }
}

void rust_write_services(struct rust *rust) {
    const struct schema *schema = rust->schema;
    struct rust_scope modules = {0};
    write_list(rust, schema->methods, schema->method_count, false, &modules);
    if (!rust->is_client)
        write_list(rust, schema->outside, schema->outside_count, true, &modules);
    rust_scope_close(&modules);
}

void rust_write_entry_point(struct rust *rust) {
    const struct schema *schema = rust->schema;
    rust_print(rust, "static METHOD_NAMES: [&str; %u] = [\n", schema->method_count);
    for (uint32_t i = 0; i < schema->method_count; i++)
        rust_print(rust, "    \"%s/%s\",\n", schema->methods[i].service, schema->methods[i].name);
    rust_print(rust, "];\n\n");
    for (uint32_t group = 0; group == 0 || group * ARMS_MAX < schema->method_count; group++)
        write_dispatch(rust, group);
}
