#include "dataplane/stages/served.h"

#include <stdio.h>
#include <string.h>

void served_open(struct served *served, const struct runtime *runtime,
                 const struct mrn_application *const *applications, uint32_t application_count,
                 const void *(*schema_of)(const struct mrn_application *application,
                                          size_t *ret_bytes)) {
    *served = (struct served){.runtime = runtime, .applications = applications};
    for (uint32_t i = 0; schema_of && i < application_count && i < WIRE_SERVED_MAX; i++) {
        struct served_schema *schema = &served->schemas[i];
        schema->bytes = schema_of(applications[i], &schema->length_bytes);
        schema->hash = wire_hash_blake2b(schema->bytes, schema->length_bytes);
        served->application_count++;
    }
}

static bool method_is(uint32_t method, const char *name) {
    return method == wire_name_id(name, strlen(name));
}

bool served_is(uint32_t service) {
    return service == wire_name_id(WIRE_SERVED_SERVICE, strlen(WIRE_SERVED_SERVICE));
}

static void name_services(const struct mrn_application *application, struct wire_served *entry) {
    uint32_t count = application->service_count;
    for (uint32_t i = 0; i < count && count <= WIRE_SERVED_SERVICES_MAX; i++) {
        const char *name = application->services[i].descriptor->name;
        entry->services[i] = wire_name_id(name, strlen(name));
    }
}

/* Deployed versions are listed in passes over their slots: the active ones, then older ones with
 * durable calls. In a list that is cut, those that ran recently come first. A whole list ignores
 * that, so that it does not change whenever a version is loaded. */
enum { PASS_ACTIVE, PASS_LOADED, PASS_OTHERS, PASSES };

/* Its code names its descriptor set. */
static bool deployed_at(const struct served *served, bool is_cut, uint32_t place,
                        struct wire_served *ret_entry, const void **ret_schema) {
    struct runtime_version code;
    const uint32_t slots = runtime_version_slots(served->runtime);
    if (!runtime_version_at(served->runtime, place % slots, &code))
        return false;
    const bool older = code.status != RUNTIME_VERSION_ACTIVE;
    const uint32_t pass = !older ? PASS_ACTIVE : is_cut && code.loaded ? PASS_LOADED : PASS_OTHERS;
    if (pass != place / slots || (older && !code.calls))
        return false;
    *ret_entry = (struct wire_served){.schema = code.hash,
                                      .code = code.hash,
                                      .schema_bytes = code.abi_3 ? 0 : code.schema_bytes,
                                      .abi_3_schema_bytes = code.abi_3 ? code.schema_bytes : 0,
                                      .version = code.version,
                                      .services = {older ? WIRE_SERVED_NONE : 0}};
    snprintf(ret_entry->name, sizeof ret_entry->name, "%s", code.application);
    *ret_schema = code.schema;
    return true;
}

/* The next application: its entry and where its descriptor set is. Begins with *place 0. False: there
 * are no more. */
static bool served_next(const struct served *served, bool is_cut, uint32_t *place,
                        struct wire_served *ret_entry, const void **ret_schema) {
    for (; *place >= served->application_count; ++*place) {
        if (*place - served->application_count >= PASSES * runtime_version_slots(served->runtime))
            return false;
        if (deployed_at(served, is_cut, *place - served->application_count, ret_entry,
                        ret_schema)) {
            ++*place;
            return true;
        }
    }
    const struct served_schema *schema = &served->schemas[*place];
    *ret_entry = (struct wire_served){.schema = schema->hash,
                                      .schema_bytes = schema->length_bytes,
                                      .version = served->applications[*place]->version};
    snprintf(ret_entry->name, sizeof ret_entry->name, "%s", served->applications[*place]->name);
    name_services(served->applications[*place], ret_entry);
    ++*place;
    *ret_schema = schema->bytes;
    return true;
}

static enum mrn_code refuse(enum mrn_code code, const char *text, uint8_t *buffer,
                            uint32_t *ret_bytes) {
    *ret_bytes = (uint32_t)strlen(text);
    memcpy(buffer, text, *ret_bytes);
    return code;
}

static struct wire_hash chain(const struct wire_hash *before, const struct wire_served *entry) {
    uint8_t bytes[sizeof *before + sizeof *entry];
    memcpy(bytes, before, sizeof *before);
    memcpy(bytes + sizeof *before, entry, sizeof *entry);
    return wire_hash_blake2b(bytes, sizeof bytes);
}

static void list(const struct served *served, const struct wire_served_request *request,
                 bool is_cut, uint8_t *buffer, uint32_t *ret_bytes) {
    struct wire_served_head head = {.entry_bytes = sizeof(struct wire_served)};
    struct wire_served entry;
    const void *schema;
    uint32_t place = 0;
    struct wire_setting_fact partition, partitions;
    runtime_setting_fact(served->runtime, WIRE_SETTING_PARTITION, &partition);
    runtime_setting_fact(served->runtime, WIRE_SETTING_PARTITIONS, &partitions);
    const uint32_t count_max = is_cut ? WIRE_SERVED_MAX : UINT32_MAX;
    for (uint32_t i = 0; i < count_max && served_next(served, is_cut, &place, &entry, &schema);
         i++) {
        entry.partition = (uint8_t)partition.value;
        entry.partitions = (uint8_t)partitions.value;
        head.hash = chain(&head.hash, &entry);
        if (i >= request->from_index && head.count < WIRE_SERVED_MAX)
            memcpy(buffer + sizeof head + head.count++ * sizeof entry, &entry, sizeof entry);
    }
    if (!memcmp(&request->known, &head.hash, sizeof head.hash))
        head.count = 0;
    memcpy(buffer, &head, sizeof head);
    *ret_bytes = (uint32_t)(sizeof head + head.count * sizeof entry);
}

static enum mrn_code give_schema(const struct served *served,
                                 const struct wire_schema_request *request, uint8_t *buffer,
                                 uint32_t *ret_bytes) {
    struct wire_served entry;
    const void *schema;
    uint32_t place = 0;
    while (served_next(served, false, &place, &entry, &schema)) {
        const uint64_t schema_bytes = entry.schema_bytes + entry.abi_3_schema_bytes;
        if (memcmp(&entry.schema, &request->schema, sizeof entry.schema) != 0 ||
            request->from_bytes > schema_bytes)
            continue;
        uint64_t left = schema_bytes - request->from_bytes;
        *ret_bytes = (uint32_t)(left < WIRE_SCHEMA_PIECE_BYTES ? left : WIRE_SCHEMA_PIECE_BYTES);
        memcpy(buffer, (const uint8_t *)schema + request->from_bytes, *ret_bytes);
        return MRN_CODE_OK;
    }
    return refuse(MRN_CODE_NOT_FOUND, "no application here has this descriptor set", buffer,
                  ret_bytes);
}

enum mrn_code served_answer(const struct served *served, uint32_t method, const void *request,
                            size_t request_bytes, uint8_t *buffer, uint32_t *ret_bytes) {
    struct wire_schema_request schema;
    struct wire_served_request page = {0};
    if (method_is(method, WIRE_SERVED_SCHEMA) && request_bytes == sizeof schema) {
        memcpy(&schema, request, sizeof schema);
        return give_schema(served, &schema, buffer, ret_bytes);
    }
    const bool is_cut = request_bytes == 0 || request_bytes == sizeof page.known;
    if (method_is(method, WIRE_SERVED_APPLICATIONS) && (is_cut || request_bytes == sizeof page)) {
        if (request_bytes > 0)
            memcpy(&page, request, request_bytes);
        list(served, &page, is_cut, buffer, ret_bytes);
        return MRN_CODE_OK;
    }
    return refuse(MRN_CODE_INVALID_ARGUMENT, "no such question, or not of its length", buffer,
                  ret_bytes);
}
