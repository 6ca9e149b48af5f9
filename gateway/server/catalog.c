#include "gateway/server/catalog.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "gateway/rest/table.h"
#include "proto/wire.h"
#include "schema/descriptors.h"
#include "schema/schema.h"
#include "transcode/plan.h"

#define RETIRED_MAX 8

struct part { /* of one application */
    struct plan_owner plans;
    struct descriptors *descriptors;
    struct schema *schema; /* NULL if the application is built in */
    void *set;             /* a copy of the descriptor set, for reflection */
    char name[64];
    uint64_t version;
    uint32_t source; /* its position in the list that the catalog was made from */
};

struct whole {
    struct catalog catalog; /* the first member */
    _Atomic uint32_t holders;
    struct catalog_service *services, *outside;
    uint32_t part_count;
    struct part parts[];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* of `current` and `retired` */
static struct catalog *current;
/* Earlier catalogs, newest first, with methods that are no longer served: results outlive versions. */
static struct whole *retired[RETIRED_MAX];

/* ---- making one ---- */

static bool serves(const struct catalog_application *application,
                   const struct descriptors_service *service) {
    const char *name = service->descriptor->name;
    uint32_t id = wire_name_id(name, strlen(name));
    for (uint32_t i = 0; i < application->service_count; i++)
        if (application->services[i] == id)
            return true;
    return !application->service_count && service->last;
}

static void add_services(struct whole *w, struct part *part,
                         const struct catalog_application *application) {
    for (uint32_t i = 0; i < part->descriptors->service_count; i++) {
        const struct descriptors_service *service = &part->descriptors->services[i];
        if (!service->external && !serves(application, service))
            continue;
        struct schema_error error;
        if ((service->external || application->code) && !part->schema)
            part->schema = schema_open(application->schema, application->schema_bytes, &error);
        struct catalog_service *to = service->external ? &w->outside[w->catalog.outside_count++]
                                                       : &w->services[w->catalog.service_count++];
        *to = (struct catalog_service){.descriptor = service->descriptor,
                                       .reads = service->reads,
                                       .internal = service->internal,
                                       .durable = service->durable,
                                       .routes = service->routes,
                                       .allow = service->allow,
                                       .watches = service->watches,
                                       .schema = part->schema,
                                       .set = part->set,
                                       .set_bytes = application->schema_bytes,
                                       .application = part->name,
                                       .version = application->version,
                                       .semantics = part->descriptors->semantics};
        to->route_actions = service->route_actions;
        to->style = to->semantics >= 2 ? &part->descriptors->style : NULL;
        for (uint32_t b = 0; application->code && b < 32; b++)
            snprintf(to->code + 2 * b, 3, "%02x", application->code[b]);
    }
}

static bool fill(struct whole *w, const struct catalog_application *applications, uint32_t count,
                 char *ret_text) {
    uint32_t services = 0;
    snprintf(ret_text, CATALOG_TEXT_BYTES, "no memory");
    for (const struct catalog_application *from = applications; from < applications + count;
         from++) {
        struct part *part = &w->parts[w->part_count];
        snprintf(part->name, sizeof part->name, "%s", from->name);
        part->version = from->version;
        part->source = (uint32_t)(from - applications);
        part->descriptors = descriptors_open(from->schema, from->schema_bytes, &part->plans);
        if (!part->descriptors && from->code) { /* one deployment must not hide the others */
            mrn_log_warning("schema_unreadable",
                            "application=%s version=%" PRIu64
                            " do=\"build it again with this release, or upgrade the gateway\"",
                            mrn_log_quote(from->name), part->version);
            continue;
        }
        if (!part->descriptors) {
            snprintf(ret_text, CATALOG_TEXT_BYTES, "%.64s: its descriptor set cannot be read",
                     from->name);
            return false;
        }
        part->plans.declared = part->descriptors;
        services += part->descriptors->service_count;
        w->part_count++;
        part->set = malloc(from->schema_bytes + 1);
        if (!part->set)
            return false;
        memcpy(part->set, from->schema, from->schema_bytes);
    }
    w->services = calloc(services + 1, sizeof w->services[0]);
    w->outside = calloc(services + 1, sizeof w->outside[0]);
    w->catalog.services = w->services;
    w->catalog.outside = w->outside;
    bool whole = w->services && w->outside;
    for (uint32_t i = 0; i < w->part_count && whole; i++)
        add_services(w, &w->parts[i], &applications[w->parts[i].source]);
    w->catalog.routes = whole ? rest_table_make(w->services, w->catalog.service_count) : NULL;
    return w->catalog.routes != NULL;
}

static void end(struct whole *w) {
    for (uint32_t i = 0; i < w->part_count; i++) {
        plan_owner_end(&w->parts[i].plans);
        descriptors_close(w->parts[i].descriptors);
        free(w->parts[i].set);
        if (w->parts[i].schema)
            schema_close(w->parts[i].schema);
    }
    free(w->catalog.routes);
    free(w->services);
    free(w->outside);
    free(w);
}

struct catalog *catalog_make(const struct catalog_application *applications, uint32_t count,
                             char ret_text[CATALOG_TEXT_BYTES]) {
    struct whole *w = calloc(1, sizeof *w + count * sizeof w->parts[0]);
    if (!w) {
        snprintf(ret_text, CATALOG_TEXT_BYTES, "no memory");
        return NULL;
    }
    atomic_init(&w->holders, 1);
    if (fill(w, applications, count, ret_text))
        return &w->catalog;
    end(w);
    return NULL;
}

/* ---- response types ---- */

static uint32_t key_of(const ProtobufCServiceDescriptor *service, uint32_t method) {
    const char *name = service->methods[method].name;
    return wire_method_key(wire_name_id(service->name, strlen(service->name)),
                           wire_name_id(name, strlen(name)));
}

static const ProtobufCMessageDescriptor *output_of(const ProtobufCServiceDescriptor *service,
                                                   uint32_t method_key) {
    for (uint32_t m = 0; m < service->n_methods; m++)
        if (key_of(service, m) == method_key)
            return service->methods[m].output;
    return NULL;
}

static const ProtobufCMessageDescriptor *served_output(const struct catalog *catalog,
                                                       uint32_t method_key) {
    const ProtobufCMessageDescriptor *output = NULL;
    for (uint32_t i = 0; catalog && i < catalog->service_count && !output; i++)
        output = output_of(catalog->services[i].descriptor, method_key);
    return output;
}

struct found {
    struct whole *whole;
    const ProtobufCMessageDescriptor *output;
    uint64_t version;
};

/* Searches all versions in `w`, including inactive ones that have waiting calls. `w` may be NULL. */
static void find_newer(struct whole *w, uint32_t method_key, struct found *found) {
    for (uint32_t p = 0; w && p < w->part_count; p++) {
        const struct part *part = &w->parts[p];
        for (uint32_t i = 0; i < part->descriptors->service_count; i++) {
            const struct descriptors_service *service = &part->descriptors->services[i];
            const ProtobufCMessageDescriptor *output =
                service->external ? NULL : output_of(service->descriptor, method_key);
            if (output && (!found->output || part->version > found->version))
                *found = (struct found){w, output, part->version};
        }
    }
}

static bool serves_all(const struct catalog *catalog, const ProtobufCServiceDescriptor *service) {
    const struct catalog_service *served = catalog_find(catalog, service->name);
    for (uint32_t m = 0; m < service->n_methods; m++)
        if (!served || !output_of(served->descriptor, key_of(service, m)))
            return false;
    return true;
}

static bool loses_methods(const struct whole *before, const struct catalog *next) {
    for (uint32_t p = 0; p < before->part_count; p++) {
        const struct descriptors *all = before->parts[p].descriptors;
        for (uint32_t i = 0; i < all->service_count; i++)
            if (all->services[i].last && !all->services[i].external &&
                !serves_all(next, all->services[i].descriptor))
                return true;
    }
    return false;
}

/* ---- the one in use ---- */

void catalog_use(struct catalog *catalog) {
    pthread_mutex_lock(&mutex);
    struct catalog *before = current;
    current = catalog;
    if (before && catalog && loses_methods((struct whole *)before, catalog)) {
        struct whole *oldest = retired[RETIRED_MAX - 1];
        for (uint32_t i = RETIRED_MAX - 1; i > 0; i--)
            retired[i] = retired[i - 1];
        retired[0] = (struct whole *)before;
        before = (struct catalog *)oldest;
    }
    pthread_mutex_unlock(&mutex);
    if (before)
        catalog_give(before);
}

struct catalog *catalog_take(void) {
    pthread_mutex_lock(&mutex);
    struct catalog *catalog = current;
    if (catalog)
        atomic_fetch_add(&((struct whole *)catalog)->holders, 1);
    pthread_mutex_unlock(&mutex);
    return catalog;
}

struct catalog *catalog_share(struct catalog *catalog) {
    atomic_fetch_add(&((struct whole *)catalog)->holders, 1);
    return catalog;
}

void catalog_give(struct catalog *catalog) {
    struct whole *w = (struct whole *)catalog;
    if (w && atomic_fetch_sub(&w->holders, 1) == 1)
        end(w);
}

/* ---- looking ---- */

const struct catalog_service *catalog_find(const struct catalog *catalog, const char *service) {
    for (uint32_t i = 0; i < catalog->service_count; i++)
        if (!strcmp(catalog->services[i].descriptor->name, service))
            return &catalog->services[i];
    return NULL;
}

struct catalog *catalog_take_output(uint32_t method_key,
                                    const ProtobufCMessageDescriptor **ret_output) {
    pthread_mutex_lock(&mutex);
    struct found found = {(struct whole *)current, served_output(current, method_key), 0};
    if (!found.output) {
        find_newer((struct whole *)current, method_key, &found);
        for (uint32_t i = 0; i < RETIRED_MAX; i++)
            find_newer(retired[i], method_key, &found);
    }
    if (found.output)
        atomic_fetch_add(&found.whole->holders, 1);
    pthread_mutex_unlock(&mutex);
    *ret_output = found.output;
    return found.output ? &found.whole->catalog : NULL;
}
