#include "applications/applications.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#include "common/text.h"

extern const unsigned char applications_set[]; /* of those built in */
extern const size_t applications_set_bytes;

static const struct mrn_application *chosen[APPLICATIONS_MAX];
static struct {
    const void *bytes;
    size_t length_bytes;
    const struct mrn_application *application;
} schemas[APPLICATIONS_MAX]; /* of those of shared objects */
static uint32_t chosen_count, schema_count;

const struct mrn_application *const *applications_list(uint32_t *ret_count) {
    *ret_count = chosen_count;
    return chosen_count ? chosen : applications_built_in(ret_count);
}

const void *applications_schema(uint32_t place, size_t *ret_bytes) {
    *ret_bytes = applications_set_bytes;
    if (place == 0)
        return applications_set;
    if (place > schema_count)
        return NULL;
    *ret_bytes = schemas[place - 1].length_bytes;
    return schemas[place - 1].bytes;
}

const void *applications_schema_of(const struct mrn_application *application, size_t *ret_bytes) {
    uint32_t i = 0;
    while (i < schema_count && schemas[i].application != application)
        i++;
    return applications_schema(i < schema_count ? i + 1 : 0, ret_bytes);
}

static void keep_schema(const struct mrn_application *application, const void *bytes,
                        size_t length_bytes) {
    schemas[schema_count].application = application;
    schemas[schema_count].bytes = bytes;
    schemas[schema_count++].length_bytes = length_bytes;
}

static const struct mrn_application *find_built_in(const char *name) {
    uint32_t count;
    const struct mrn_application *const *list = applications_built_in(&count);
    for (uint32_t i = 0; i < count; i++)
        if (!strcmp(list[i]->name, name))
            return list[i];
    return NULL;
}

/* An application without a schema. Its struct may be of a time when there were fewer fields. */
static const char *take_export(const struct mrn_export *found,
                               const struct mrn_application **ret_application) {
    if (found->version != MRN_EXPORT_VERSION)
        return "it was compiled with a maroon/application.h of another version: compile it anew";
    static struct mrn_application copies[APPLICATIONS_MAX];
    struct mrn_application *copy = &copies[schema_count];
    if (found->application)
        memcpy(copy, found->application, offsetof(struct mrn_application, schema));
    keep_schema(copy, found->schema, (size_t)(found->schema_end - found->schema));
    *ret_application = copy;
    return applications_check(copy);
}

static const char *take_module(const struct mrn_module *found,
                               const struct mrn_application **ret_application) {
    static char error[SCHEMA_ERROR_BYTES];
    if (found->version != MRN_MODULE_VERSION && found->version != MRN_MODULE_VERSION_WITH_RULES)
        return "it was made by a protoc-gen-maroon of another version: make it anew";
    *ret_application = applications_of_module(found, error);
    if (!*ret_application)
        return error;
    keep_schema(*ret_application, found->schema, found->schema_bytes);
    return NULL;
}

static const char *take_wasm(const char *path, const struct mrn_application **ret_application) {
    static char error[SCHEMA_ERROR_BYTES];
    const void *schema;
    size_t schema_bytes;
    *ret_application = applications_of_wasm(path, &schema, &schema_bytes, error);
    if (!*ret_application)
        return error;
    keep_schema(*ret_application, schema, schema_bytes);
    return NULL;
}

/* Stays loaded for the life of the process. Returns why not, or NULL. */
static const char *load(const char *path, const struct mrn_application **ret_application) {
    size_t length = strlen(path);
    if (length > 5 && !strcmp(path + length - 5, ".wasm"))
        return take_wasm(path, ret_application);
    char local[1024]; /* without a slash dlopen would look among the system's libraries */
    snprintf(local, sizeof local, "%s%s", strchr(path, '/') ? "" : "./", path);
    void *object = dlopen(local, RTLD_NOW | RTLD_LOCAL);
    if (!object)
        return dlerror();
    const struct mrn_module *module = dlsym(object, "mrn_module");
    if (module)
        return take_module(module, ret_application);
    const struct mrn_export *found = dlsym(object, "mrn_export");
    return found ? take_export(found, ret_application)
                 : "it has neither a schema (protoc-gen-maroon) nor MRN_EXPORT_APPLICATION";
}

/* A service is found by its name, so two of one name can't be. */
static const char *find_twice(const struct mrn_application *application) {
    for (uint32_t i = 0; i < chosen_count; i++)
        if (!strcmp(chosen[i]->name, application->name))
            return "there is one of this name before it";
    for (uint32_t i = 0; i < application->service_count; i++)
        if (chosen_count &&
            mrn_service_find(chosen, chosen_count, application->services[i].descriptor->name))
            return "an application before it has the same service";
    return NULL;
}

static const char *add(const char *word) {
    const struct mrn_application *application = find_built_in(word);
    if (chosen_count == APPLICATIONS_MAX)
        return "there are more than 64";
    const char *why = NULL;
    if (!application)
        why = strchr(word, '/') || strstr(word, ".so") || strstr(word, ".wasm")
                  ? load(word, &application)
                  : "no built-in application, and no path of a file (NAME.wasm, NAME.so)";
    if (!why)
        why = find_twice(application);
    if (!why)
        chosen[chosen_count++] = application;
    return why;
}

bool applications_choose(const char *words, char ret_error[APPLICATIONS_ERROR_BYTES]) {
    char list[2048];
    if (strlen(words) >= sizeof list) {
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "applications: more than 2,047 characters");
        return false;
    }
    strcpy(list, words);
    for (char *next = list, *word; (word = strsep(&next, ","));) {
        word += strspn(word, " \t");
        for (char *end = word + strlen(word); end > word && strchr(" \t", end[-1]);)
            *--end = '\0';
        const char *why = *word ? add(word) : NULL;
        if (why) {
            snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "applications: %.200s: %.250s", word,
                     why);
            text_clean_string(ret_error);
            return false;
        }
    }
    return true;
}

bool applications_choose_served(const char *words, char ret_error[APPLICATIONS_ERROR_BYTES]) {
    if (!applications_choose(words, ret_error))
        return false;
    for (uint32_t i = 0; i < schema_count; i++) {
        const struct mrn_application *application = schemas[i].application;
        if (application->schema ? application->schema->has_rules
                                : schema_set_has_rules(schemas[i].bytes, schemas[i].length_bytes)) {
            snprintf(
                ret_error, APPLICATIONS_ERROR_BYTES,
                "applications: %.64s has access rules, which this key does not support; remove "
                "it from the key and deploy it as a module with `maroonctl app deploy`",
                application->name);
            return false;
        }
    }
    for (uint32_t i = 0; i < chosen_count; i++)
        if (chosen[i]->schema && chosen[i]->schema->abi > 1) {
            snprintf(ret_error, APPLICATIONS_ERROR_BYTES,
                     "applications: %.64s was built for deployment, and this key loads only legacy "
                     "builds; if the cluster was created with it, put the earlier file back or "
                     "build it with release 0.5.0, and otherwise remove it from the key and run "
                     "`maroonctl app deploy`",
                     chosen[i]->name);
            return false;
        }
    return true;
}

const struct mrn_application *applications_choose_module(const char *path,
                                                         char ret_error[APPLICATIONS_ERROR_BYTES]) {
    chosen_count = schema_count = 0;
    const char *why = take_wasm(path, &chosen[0]);
    if (why) {
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "%.200s: %.300s", path, why);
        text_clean_string(ret_error);
        return NULL;
    }
    chosen_count = 1;
    return chosen[0];
}
