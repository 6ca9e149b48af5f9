/* cert init, cert issue and cert rotate: manage a directory with a CA and the identities it issued. */
#include "ctl/ctl_cert.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <maroon/error.h>

#include "common/text.h"
#include "ctl/ctl_commands.h"
#include "security/issuer.h"

#define CA_KEY "ca.key"
#define CA_CERTIFICATES "ca.crt"
#define SUFFIX ".pem"
#define DAYS_MAX 36500
#define DAY_S 86400
#define COUNT(array) (sizeof(array) / sizeof *(array))

struct directory {
    const char *name;
    int lock_fd;
    struct issuer *issuer;
    char path[PATH_MAX]; /* the latest result of path_of */
    char error[IDENTITY_ERROR_BYTES];
};

static const char *path_of(struct directory *directory, const char *name, const char *suffix) {
    size_t length = strlen(directory->name);
    snprintf(directory->path, sizeof directory->path, "%s%s%s%s", directory->name,
             length && directory->name[length - 1] == '/' ? "" : "/", name, suffix);
    return directory->path;
}

static bool exists(const char *path) {
    struct stat status;
    return lstat(path, &status) == 0;
}

static int report(const struct directory *directory) {
    fprintf(stderr, "maroonctl: %s\n", directory->error);
    return 1;
}

/* Runs `command` while other `cert` commands wait for the directory. */
static int with_directory(const struct ctl_options *options,
                          int (*command)(struct directory *, const struct ctl_options *)) {
    struct directory directory = {.name = options->words[2]};
    errno = ENAMETOOLONG;
    directory.lock_fd = strlen(directory.name) < PATH_MAX - 2 * NAME_MAX
                            ? open(directory.name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                            : -1;
    if (directory.lock_fd < 0) {
        fprintf(stderr, "maroonctl: cannot open the certificate directory %s: %s\n", directory.name,
                strerror(errno));
        return 1;
    }
    (void)flock(directory.lock_fd, LOCK_EX); /* some network file systems cannot lock a directory */
    int status = command(&directory, options);
    issuer_destroy(directory.issuer);
    close(directory.lock_fd);
    return status;
}

static bool load_issuer(struct directory *directory) {
    const char *path = path_of(directory, CA_KEY, "");
    if (!exists(path) && errno == ENOENT)
        fprintf(stderr,
                "maroonctl: %s does not exist; name the directory that `maroonctl cert init` "
                "created\n",
                path);
    else if (issuer_load(path, &directory->issuer, directory->error) != 0)
        (void)report(directory);
    return directory->issuer != NULL;
}

static bool save_issuer(struct directory *directory) {
    return !issuer_save(directory->issuer, path_of(directory, CA_KEY, ""), directory->error);
}

static bool save_cas(struct directory *directory) {
    return !issuer_save_cas(directory->issuer, path_of(directory, CA_CERTIFICATES, ""),
                            directory->error);
}

static void append_path(json_t *array, const char *path) {
    char *text = text_clean_string(ctl_must(strdup(path)));
    json_array_append_new(array, json_string(text));
    free(text);
}

/* ---- init ---- */

static const struct {
    const char *name, *suffix;
    uint32_t role; /* 0: not an identity */
    const char *purpose;
} FIRST_FILES[] = {
    {CA_KEY, "", 0, "issues certificates; back it up, and keep it off the servers"},
    {CA_CERTIFICATES, "", 0, "the CA's public certificate, for clients that have no identity"},
    {"node", SUFFIX, IDENTITY_ROLE_NODE, "for every node"},
    {"gateway", SUFFIX, IDENTITY_ROLE_GATEWAY, "for every gateway"},
    {"admin", SUFFIX, IDENTITY_ROLE_ADMIN, "for maroonctl; it may do everything"},
};

static const char *first_path(struct directory *directory, size_t index) {
    return path_of(directory, FIRST_FILES[index].name, FIRST_FILES[index].suffix);
}

static bool write_first_files(struct directory *directory, const char *cluster) {
    bool written = !issuer_create(cluster, &directory->issuer, directory->error) &&
                   save_issuer(directory) && save_cas(directory);
    for (size_t i = 0; written && i < COUNT(FIRST_FILES); i++) {
        struct issuer_request request = {.name = FIRST_FILES[i].name, .roles = FIRST_FILES[i].role};
        written = !request.roles || !issuer_issue(directory->issuer, &request,
                                                  first_path(directory, i), directory->error);
    }
    for (size_t i = 0; !written && i < COUNT(FIRST_FILES); i++)
        (void)unlink(first_path(directory, i));
    return written;
}

static int init(struct directory *directory, const struct ctl_options *options) {
    const char *cluster = options->config->cluster;
    for (size_t i = 0; i < COUNT(FIRST_FILES); i++)
        if (exists(first_path(directory, i))) {
            fprintf(stderr,
                    "maroonctl: %s already exists; use another directory, add a certificate with "
                    "`maroonctl cert issue`, or replace the CA with `maroonctl cert rotate`\n",
                    directory->path);
            return 1;
        }
    if (!write_first_files(directory, cluster))
        return report(directory);
    if (options->json) {
        json_t *files = ctl_must(json_array());
        for (size_t i = 0; i < COUNT(FIRST_FILES); i++)
            append_path(files, first_path(directory, i));
        ctl_cert_print_json(json_pack("{ss so}", "cluster", cluster, "files", files));
        return 0;
    }
    printf("Created a CA and three identities for the cluster \"%s\":\n\n", cluster);
    int width = (int)strlen(path_of(directory, "gateway", SUFFIX));
    for (size_t i = 0; i < COUNT(FIRST_FILES); i++)
        printf("  %-*s  %s\n", width, first_path(directory, i), FIRST_FILES[i].purpose);
    printf(
        "\nNext, copy node.pem to the nodes and gateway.pem to the gateways, make the service's "
        "user\ntheir owner, and set `identity-file` to the copy. If the cluster is running, also "
        "set\n`security = permissive` until every process has restarted. Then check it:\n\n"
        "  maroonctl security --identity-file %s\n",
        path_of(directory, "admin", SUFFIX));
    return 0;
}

/* Creates the directory for its owner only, and any missing parents as `mkdir -p` does. */
int ctl_cert_init(const struct ctl_options *options) {
    char *path = ctl_must(strdup(options->words[2]));
    for (char *slash = path; *slash && (slash = strchr(slash + 1, '/'));) {
        if (slash[strspn(slash, "/")] == '\0')
            break;
        *slash = '\0';
        (void)mkdir(path, 0777);
        *slash = '/';
    }
    free(path);
    if (mkdir(options->words[2], 0700) != 0 && errno != EEXIST) {
        fprintf(stderr, "maroonctl: cannot create %s: %s\n", options->words[2], strerror(errno));
        return 1;
    }
    return with_directory(options, init);
}

/* ---- issue ---- */

static void print_issued(const struct directory *directory, const json_t *description,
                         uint32_t roles) {
    const char *expires = json_string_value(json_object_get(description, "expires"));
    char text[IDENTITY_ROLES_TEXT_BYTES];
    identity_roles_format(roles, text);
    printf("Created %s for the cluster \"%s\", with the role %s. It %s%s.\n", directory->path,
           issuer_cluster(directory->issuer), text, expires ? "expires at " : "never expires",
           expires ? expires : "");
    if (issuer_stage(directory->issuer) != ISSUER_STABLE)
        printf("A CA rotation is in progress, and its remaining steps will rewrite this file.\n");
    printf("Next, copy the file to its holder, who %s.\nKeep the original here, so that "
           "`maroonctl cert rotate` renews it.\n",
           roles & (IDENTITY_ROLE_NODE | IDENTITY_ROLE_GATEWAY)
               ? "sets `identity-file` to it"
               : "passes it to maroonctl as --identity-file,\nor to curl as --cert and --cacert");
}

/* Completes the request with the hosts and the lifetime of the certificate that --replace overwrites. */
static bool inherit(struct directory *directory, const char *path, struct issuer_request *request,
                    char hosts[IDENTITY_HOSTS_BYTES]) {
    struct identity *old;
    if (identity_load(path, &old, directory->error) != 0) {
        if (request->lifetime_s == 0)
            fprintf(
                stderr,
                "maroonctl: cannot read the lifetime of the old certificate; add --days, or delete "
                "the file: %s\n",
                directory->error);
        return request->lifetime_s != 0;
    }
    if (!*request->hosts)
        request->hosts = memcpy(hosts, identity_facts(old)->hosts, IDENTITY_HOSTS_BYTES);
    if (request->lifetime_s == 0)
        request->lifetime_s = issuer_lifetime_s(old);
    bool known =
        request->lifetime_s != 0 || identity_facts(old)->own.expires_s == IDENTITY_NEVER_EXPIRES;
    identity_release(old);
    if (!known)
        fprintf(
            stderr,
            "maroonctl: %s expires, but does not record its lifetime; add --days, or delete the "
            "file for a certificate that never expires\n",
            path);
    return known;
}

static int issue(struct directory *directory, const struct ctl_options *options) {
    struct issuer_request request = {.name = options->words[3],
                                     .roles = identity_roles_parse(options->roles),
                                     .hosts = options->hosts,
                                     .lifetime_s = (int64_t)options->days * DAY_S};
    if (!load_issuer(directory))
        return 1;
    const char *path = path_of(directory, request.name, SUFFIX);
    if (!options->replace && identity_name_is_valid(request.name) && exists(path)) {
        fprintf(stderr,
                "maroonctl: %s already exists; choose another name, or add --replace. Copies of a "
                "replaced certificate stay valid\n",
                path);
        return 1;
    }
    char old_hosts[IDENTITY_HOSTS_BYTES];
    if (identity_name_is_valid(request.name) && exists(path) &&
        !inherit(directory, path, &request, old_hosts))
        return 1;
    request.expires_s = request.lifetime_s ? time(NULL) + request.lifetime_s : 0;
    int error = issuer_issue(directory->issuer, &request, path, directory->error);
    if (error)
        return error == MRN_ERR_INVALID ? ctl_command_misused(options->command, directory->error)
                                        : report(directory);
    json_t *description = ctl_cert_describe(path);
    if (!description)
        return 1;
    if (options->json)
        ctl_cert_print_json(json_incref(description));
    else
        print_issued(directory, description, request.roles);
    json_decref(description);
    return 0;
}

int ctl_cert_issue(const struct ctl_options *options) {
    char problem[256];
    if (!identity_roles_parse(options->roles)) {
        snprintf(
            problem, sizeof problem,
            "--role %.80s%s; the roles are read, data, operate, deploy, admin, node and gateway",
            options->roles, *options->roles ? " names an unknown role" : "is required");
        return ctl_command_misused(options->command, problem);
    }
    if (options->given[ctl_flag_index(ctl_flag_find("--days"))] &&
        (options->days == 0 || options->days > DAYS_MAX)) {
        snprintf(problem, sizeof problem,
                 "--days takes 1 to %d; without it, the certificate never expires", DAYS_MAX);
        return ctl_command_misused(options->command, problem);
    }
    return with_directory(options, issue);
}

/* ---- rotate ---- */

/* By the stage that each step leads to. */
static const struct {
    const char *name, *result;
} STEPS[] = {
    [ISSUER_TRUSTING] = {"trust", "The files now trust both the old and the new CA."},
    [ISSUER_SWITCHED] = {"switch",
                         "The files now have new keys, and certificates from the new CA."},
    [ISSUER_STABLE] = {"drop", "The files now trust only the new CA."},
};

static enum issuer_stage stage_after(enum issuer_stage stage) {
    return (enum issuer_stage)((stage + 1) % COUNT(STEPS));
}

struct holdings { /* the directory's *.pem files */
    struct dirent **entries;
    struct identity **identities; /* NULL where the issuer did not sign the file */
    int count;
    json_t *skipped;
};

static int is_pem(const struct dirent *entry) {
    size_t length = strlen(entry->d_name);
    return length > strlen(SUFFIX) && !strcmp(entry->d_name + length - strlen(SUFFIX), SUFFIX);
}

static struct identity *load_issued(struct directory *directory, const char *path) {
    struct identity *identity = NULL;
    struct stat status;
    if (lstat(path, &status) == 0 && !S_ISREG(status.st_mode))
        fprintf(stderr, "maroonctl: warning: skipping %s: not a regular file\n", path);
    else if (identity_load(path, &identity, directory->error) != 0)
        fprintf(stderr, "maroonctl: warning: skipping %s\n", directory->error);
    else if (issuer_has_signed(directory->issuer, identity))
        return identity;
    else
        fprintf(stderr, "maroonctl: warning: skipping %s: it is from another CA\n", path);
    identity_release(identity);
    return NULL;
}

static bool read_holdings(struct directory *directory, struct holdings *ret_holdings) {
    int count = scandir(directory->name, &ret_holdings->entries, is_pem, alphasort);
    if (count < 0) {
        fprintf(stderr, "maroonctl: cannot list %s: %s\n", directory->name, strerror(errno));
        return false;
    }
    ret_holdings->count = count;
    ret_holdings->identities = ctl_must(calloc((size_t)count + 1, sizeof(struct identity *)));
    ret_holdings->skipped = ctl_must(json_array());
    for (int i = 0; i < count; i++) {
        const char *path = path_of(directory, ret_holdings->entries[i]->d_name, "");
        if (!(ret_holdings->identities[i] = load_issued(directory, path)))
            append_path(ret_holdings->skipped, path);
    }
    return true;
}

static void free_holdings(struct holdings *holdings) {
    for (int i = 0; i < holdings->count; i++) {
        identity_release(holdings->identities[i]);
        free(holdings->entries[i]);
    }
    free(holdings->identities);
    free(holdings->entries);
    json_decref(holdings->skipped);
}

/* A step may follow the previous one once that has reached every file. */
static bool may_advance(struct directory *directory, const struct holdings *holdings,
                        enum issuer_stage goal) {
    enum issuer_stage stage = issuer_stage(directory->issuer);
    if (stage_after(stage) != goal) {
        fprintf(stderr, "maroonctl: --step %s is out of order: %s; the next step is `%s`\n",
                STEPS[goal].name,
                stage == ISSUER_STABLE ? "no rotation is in progress" : "a rotation is in progress",
                STEPS[stage_after(stage)].name);
        return false;
    }
    for (int i = 0; stage != ISSUER_STABLE && i < holdings->count; i++) {
        const struct identity *identity = holdings->identities[i];
        /* An interrupted `drop` leaves files that have only the new CA. */
        if (!identity || (goal == ISSUER_STABLE ? issuer_is_signer(directory->issuer, identity)
                                                : issuer_is_current(directory->issuer, identity)))
            continue;
        fprintf(stderr,
                "maroonctl: %s has missed the step `%s`; run that step again, and distribute the "
                "files\n",
                path_of(directory, holdings->entries[i]->d_name, ""), STEPS[stage].name);
        return false;
    }
    return true;
}

/* ca.key must know every CA that a file names, so `drop` writes it last and the other steps first. */
static bool write_step(struct directory *directory, const struct holdings *holdings,
                       json_t *files) {
    bool is_drop = issuer_stage(directory->issuer) == ISSUER_STABLE;
    if (!is_drop && !save_issuer(directory))
        return false;
    for (int i = 0; i < holdings->count; i++) {
        const struct identity *identity = holdings->identities[i];
        const char *path = path_of(directory, holdings->entries[i]->d_name, "");
        if (identity && !issuer_is_current(directory->issuer, identity) &&
            issuer_update(directory->issuer, identity, path, directory->error) != 0)
            return false;
        if (identity)
            append_path(files, path);
    }
    append_path(files, path_of(directory, CA_CERTIFICATES, ""));
    return save_cas(directory) && (!is_drop || save_issuer(directory));
}

static void print_step(const struct directory *directory, enum issuer_stage stage,
                       const json_t *files) {
    printf("%s\n\n", STEPS[stage].result);
    for (size_t i = 0; i < json_array_size(files); i++)
        printf("  %s\n", json_string_value(json_array_get(files, i)));
    printf("\nIf a file in this list has a revoked name, delete it instead of copying it.\n");
    printf(
        "\nNext, copy them to their holders; nodes and gateways need no restart. Wait until this "
        "succeeds:\n\n  maroonctl security --step %s\n\n",
        STEPS[stage].name);
    if (stage == ISSUER_STABLE)
        printf("Then the rotation is complete.\n");
    else
        printf("Then run:\n\n  maroonctl cert rotate %s --step %s\n", directory->name,
               STEPS[stage_after(stage)].name);
}

static int run_step(struct directory *directory, const struct holdings *holdings,
                    enum issuer_stage goal, bool as_json) {
    if (goal == ISSUER_STABLE || goal != issuer_stage(directory->issuer)) {
        if (!may_advance(directory, holdings, goal))
            return 1;
        if (issuer_advance(directory->issuer, directory->error) != 0)
            return report(directory);
    }
    json_t *files = ctl_must(json_array());
    bool written = write_step(directory, holdings, files);
    if (!written)
        fprintf(stderr, "maroonctl: %s; fix this, and run the step again\n", directory->error);
    else if (as_json)
        ctl_cert_print_json(
            json_pack("{ss sO sO ss?}", "step", STEPS[goal].name, "files", files, "skipped",
                      holdings->skipped, "next_step",
                      goal == ISSUER_STABLE ? NULL : STEPS[stage_after(goal)].name));
    else
        print_step(directory, goal, files);
    json_decref(files);
    return written ? 0 : 1;
}

static int rotate(struct directory *directory, const struct ctl_options *options) {
    size_t goal = 0;
    while (goal < COUNT(STEPS) && (!options->step || strcmp(options->step, STEPS[goal].name) != 0))
        goal++;
    if (goal == COUNT(STEPS))
        return ctl_command_misused(options->command, "--step must be trust, switch or drop");
    struct holdings holdings;
    if (!load_issuer(directory) || !read_holdings(directory, &holdings))
        return 1;
    int status = run_step(directory, &holdings, (enum issuer_stage)goal, options->json);
    free_holdings(&holdings);
    return status;
}

int ctl_cert_rotate(const struct ctl_options *options) {
    return with_directory(options, rotate);
}
