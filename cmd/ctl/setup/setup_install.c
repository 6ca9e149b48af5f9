/* maroonctl install: writes a bundle's files, and starts or restarts the services that use them. */
#include <errno.h>
#include <fnmatch.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/embedded.h"
#include "ctl/app/app_language.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define RECORD SETUP_ETC "/installed.json"
#define NODE_CONF SETUP_ETC "/node.conf"
#define DUMP_KEY SETUP_ETC "/dump-key"
#define WAIT_S 120
#define COUNT(array) (sizeof(array) / sizeof *(array))

extern const struct embedded_file setup_packaged[];

static json_t *bundle, *record;

static json_t *files(void) {
    return json_object_get(bundle, "files");
}

static bool has_file(const char *name) {
    return json_object_get(files(), setup_format(SETUP_ETC "/%s", name)) != NULL;
}

static const char *own_host(void) {
    return setup_item(json_object_get(bundle, "hosts"), ctl_number(bundle, "index"));
}

static bool matches(const char *pattern, const char *path) {
    return fnmatch(pattern, path, FNM_EXTMATCH | FNM_PATHNAME | FNM_PERIOD) == 0;
}

/* ---- checks, which change nothing ---- */

static bool load(const char *path) {
    json_error_t error;
    bundle =
        strcmp(path, "-") == 0 ? json_loadf(stdin, 0, &error) : json_load_file(path, 0, &error);
    if (!bundle)
        return ctl_fail("cannot read the bundle %s: %s", path, error.text);
    const uint64_t format = ctl_number(bundle, "format");
    if ((format != SETUP_BUNDLE_FORMAT && format != SETUP_BUNDLE_FORMAT_PORT) || !*own_host() ||
        !has_file("node.conf"))
        return ctl_fail("%s is not a bundle from this release of `maroonctl init`", path);

    const char *name;
    json_t *text;
    json_object_foreach(files(), name, text) {
        if (!json_is_string(text) || (!matches(SETUP_ETC "/*", name) &&
                                      !matches("/etc/systemd/system/*.d/maroon.conf", name)))
            return ctl_fail("a bundle cannot install %s", name);
    }
    record = setup_exists(RECORD) ? json_load_file(RECORD, 0, &error)
                                  : json_pack("{s{} s{}}", "written", "started");
    return record || ctl_fail("cannot read " RECORD ": %s", error.text);
}

static bool check_packages(void) {
    if (!getpwnam("maroon"))
        return ctl_fail("the user maroon does not exist; install the package maroon");
    return app_require("systemctl", "the host needs systemd") &&
           (!has_file("etcd.env") || app_require("etcd", "run `apt install etcd-server`")) &&
           (!has_file("Caddyfile") || app_require("caddy", "run `apt install caddy`"));
}

static bool check_host(void) {
    const char *host = ctl_said(record, "host");
    if (!setup_own_address(own_host()))
        return ctl_fail("this bundle is for %s, which is not an address of this host", own_host());
    if (!*host)
        return true;
    if (strcmp(ctl_said(record, "id"), ctl_said(bundle, "id")) != 0)
        return ctl_fail(
            "this host belongs to a cluster from another directory of `maroonctl "
            "init`; to discard that cluster's data, purge the package and delete " SETUP_ETC);
    if (ctl_number(record, "index") != ctl_number(bundle, "index") ||
        (strcmp(host, own_host()) != 0 && setup_exists(SETUP_ETC "/etcd.env")))
        return ctl_fail("this host was installed as %s, and cannot become %s; to rebuild it, "
                        "purge the package and delete " SETUP_ETC,
                        host, own_host());
    return true;
}

/* Debian resolves a machine's own name to 127.0.1.1, from which no node replies and which no other host
 * reaches. The node's URL then gets the address that leads to the others. */
static bool replace_own_name(void) {
    static const char *const PATHS[] = {NODE_CONF, SETUP_ETC "/gateway.conf"};
    const json_t *hosts = json_object_get(bundle, "hosts");
    const char *name = setup_format("/dns4/%s/", own_host()), *own = setup_own_address(own_host());
    if (!own || strncmp(own, "127.", 4) != 0)
        return true;

    const char *address = json_array_size(hosts) == 1 ? "127.0.0.1" : NULL;
    for (size_t i = 0; !address && i < json_array_size(hosts); i++)
        if (i != ctl_number(bundle, "index"))
            address = setup_address_toward(setup_item(hosts, i));
    if (!address)
        return ctl_fail("this host cannot resolve or reach the other hosts");
    for (size_t i = 0; i < COUNT(PATHS); i++) {
        const char *text = ctl_said(files(), PATHS[i]), *at = strstr(text, name);
        if (at)
            json_object_set_new(files(), PATHS[i],
                                json_string(setup_format("%.*s/ip4/%s/%s", (int)(at - text), text,
                                                         address, at + strlen(name))));
    }
    return true;
}

/* The package's own configuration counts as written by us. Any other file is somebody's work. */
static bool check_files(void) {
    json_t *written = json_object_get(record, "written"), *text;
    const char *path;
    json_object_foreach(files(), path, text) {
        if (!setup_exists(path))
            continue;
        const char *current = setup_read(path);
        if (!current)
            return false;
        if (strcmp(current, json_string_value(text)) == 0)
            continue;
        if (strcmp(path, DUMP_KEY) == 0)
            return ctl_fail("the bundle has another dump key than " DUMP_KEY
                            ", which the existing backups need");

        for (const struct embedded_file *file = setup_packaged; file->path; file++)
            if (strcmp(file->text, current) == 0)
                json_object_set_new(written, path, json_string(setup_sha256(current)));
        if (!json_object_get(written, path))
            return ctl_fail("%s exists, and is not from a bundle; move it aside", path);
    }
    return true;
}

/* An empty directory, such as a new mount point, is given to the nodes' user. */
static bool prepare_store(void) {
    const char *directory = ctl_said(bundle, "storeDirectory");
    struct stat status;
    if (!*directory)
        return true;
    if (stat(directory, &status) || !S_ISDIR(status.st_mode))
        return ctl_fail("the store %s is not a directory; create or mount it first", directory);
    if (status.st_uid == 0)
        (void)SETUP_RUN("find", directory, "-maxdepth", "0", "-empty", "-exec", "chown",
                        "maroon:", "{}", ";");
    return SETUP_RUN("setpriv", "--reuid=maroon", "--regid=maroon", "--init-groups", "test", "-w",
                     directory) ||
           ctl_fail("the user maroon cannot write to the store %s; on a shared file system, it "
                    "needs the same user ID on all hosts",
                    directory);
}

/* ---- files ---- */

/* Returns false if a group is missing. */
static bool access_of(const char *path, mode_t *ret_mode, gid_t *ret_group) {
    const bool is_public = !matches(SETUP_ETC "/!(*.crt|Caddyfile)", path);
    const char *name = is_public || matches(SETUP_ETC "/*.env", path) ? "root"
                       : matches(SETUP_ETC "/etcd.pem", path)         ? "etcd"
                                                                      : "maroon";
    const struct group *group = getgrnam(name);
    *ret_mode = is_public ? 0644 : 0640;
    *ret_group = group ? group->gr_gid : 0;
    return group || ctl_fail("the group %s does not exist; install Debian's package", name);
}

/* `texts` has the text of each file by its path. */
static bool write_files(json_t *texts) {
    const char *path;
    json_t *text;
    json_object_foreach(texts, path, text) {
        mode_t mode;
        gid_t group;
        if (!access_of(path, &mode, &group) ||
            !setup_update(json_object_get(record, "written"), path, json_string_value(text), mode,
                          group) ||
            !setup_write_json(RECORD, record))
            return false;
    }
    return true;
}

static bool check_configuration(void) {
    static const char *const PROGRAMS[] = {"node", "gateway", "reader"};
    for (size_t i = 0; i < COUNT(PROGRAMS); i++)
        if (!SETUP_RUN(
                "sh", "-c",
                "cd / && env -i PATH=\"$PATH\" maroon-$0 --check-config --config $1 >/dev/null",
                PROGRAMS[i], setup_format(SETUP_ETC "/%s.conf", PROGRAMS[i])))
            return ctl_fail("correct the %s's configuration, and install again", PROGRAMS[i]);
    return true;
}

/* A mistake must not stop a service, either now or at its next start, so it brings the old files back. */
static bool update_files(void) {
    json_t *earlier = ctl_must(json_object()), *text;
    const char *path;
    json_object_foreach(files(), path, text) {
        const char *current = setup_exists(path) ? setup_read(path) : NULL;
        if (current &&
            strcmp(setup_sha256(current), ctl_said(json_object_get(record, "written"), path)) == 0)
            json_object_set_new(earlier, path, json_string(current));
    }
    const bool updated = write_files(files()) && check_configuration();
    if (!updated && write_files(earlier))
        ctl_fail("the host keeps its previous configuration");
    json_decref(earlier);
    return updated;
}

/* A change that has not taken effect, such as a removed API key, must not look like a success. */
static bool check_leftovers(void) {
    bool is_merged = true;
    const char *path;
    json_t *hash;
    json_object_foreach(json_object_get(record, "written"), path, hash) {
        if (json_object_get(files(), path) && setup_exists(setup_format("%s.new", path)))
            is_merged =
                ctl_fail("%s lacks the bundle's changes until you merge %s.new", path, path);
        else if (!json_object_get(files(), path) && setup_exists(path))
            fprintf(stderr, "maroonctl: warning: %s is no longer in the bundle; delete it\n", path);
    }
    return is_merged;
}

/* ---- services ---- */

/* Each with the files that it reads only at its start. */
static const struct {
    const char *unit, *files;
    bool is_in_target;
} SERVICES[] = {
    {"maroon-gateway.service", "*/gateway.conf", true},
    {"maroon-reader.service", "*/reader.conf", true},
    {"maroon-node.service", "*/@(node.conf|maroon-node.service.d/*)", true},
    {"maroon-etcd.service", "*/@(etcd.env|etcd-ca.crt)", true},
    {"maroon-worker@*.service", "*/@(worker*.env|ca.crt)", false},
    {"caddy.service", "*/@(Caddyfile|caddy.service.d/*)", false},
};

/* Returns "" if the bundle has none of these files. */
static const char *hash_files(const char *pattern) {
    const char *path, *hash = "";
    json_t *text;
    json_object_foreach(files(), path, text) {
        const char *current = fnmatch(pattern, path, FNM_EXTMATCH) == 0 ? setup_read(path) : NULL;
        if (current)
            hash = setup_sha256(setup_format("%s%s", hash, current));
    }
    return hash;
}

static bool stop_changed_services(void) {
    json_t *started = json_object_get(record, "started");
    (void)mkdir("/var/lib/maroon-reader", 0700); /* so that the node leaves it half of the disk */
    if (!SETUP_RUN("systemctl", "daemon-reload"))
        return false;
    for (size_t i = 0; i < COUNT(SERVICES); i++) {
        const char *unit = SERVICES[i].unit, *hash = hash_files(SERVICES[i].files);
        if (strcmp(hash, ctl_said(started, unit)) == 0)
            continue;
        if (!(SERVICES[i].is_in_target
                  ? SETUP_RUN("systemctl", "stop", unit)
                  : SETUP_RUN("systemctl", "try-reload-or-restart", "--no-block", unit)))
            return false;
        json_object_set_new(started, unit, json_string(hash));
    }
    return true;
}

/* Starting does not block, because a node may have to wait for the other hosts. */
static bool start_services(void) {
    return SETUP_RUN("systemctl", "reset-failed", "maroon-*") &&
           SETUP_RUN("systemctl", "enable", "--quiet", "--now", "--no-block", "maroon.target") &&
           (!has_file("Caddyfile") ||
            SETUP_RUN("systemctl", "enable", "--quiet", "--now", "caddy")) &&
           setup_write_json(RECORD, record);
}

/* Whether enough of the hosts that create the cluster have been installed. */
static bool has_quorum(void) {
    const json_t *hosts = json_object_get(bundle, "hosts");
    size_t count = 1;
    for (size_t i = 0; i < json_array_size(hosts); i++)
        count += i != ctl_number(bundle, "index") &&
                 setup_accepts_connections(setup_item(hosts, i), SETUP_ETCD_PEER_PORT);
    return 2 * count > ctl_number(bundle, "founderCount");
}

static bool waits_for_restore(void) {
    const char *text;
    json_t *page = setup_request("http://127.0.0.1:9100/readyz", NULL, &text) == 503
                       ? json_loads(text, 0, NULL)
                       : NULL;
    const bool waits =
        strstr(ctl_said(page, "message"), "the object store holds backups, so") != NULL;
    if (waits)
        printf("%s is installed, and its node waits: %s\n", own_host(), ctl_said(page, "message"));
    json_decref(page);
    return waits;
}

static bool wait_until_ready(uint64_t wait_s) {
    const char *const checks[][2] = {{"node", "http://127.0.0.1:9100/readyz"},
                                     {"gateway", has_file("Caddyfile")
                                                     ? "http://127.0.0.1:5000/readyz"
                                                     : "https://127.0.0.1:5000/readyz"},
                                     {"reader", "http://127.0.0.1:5100/readyz"}};
    if (!has_quorum()) {
        printf("%s is installed, and waits for the other hosts on TCP port " SETUP_ETCD_PEER_PORT
               ".\n",
               own_host());
        return true;
    }

    const size_t index = ctl_number(bundle, "index");
    const bool is_added = index >= ctl_number(bundle, "founderCount");
    const char *joining =
        setup_format(". A new host needs `maroonctl member add %zu`, and then `member promote %zu`",
                     index, index);
    const char *routing =
        json_object_get(bundle, "port")
            ? ". It must reach the nodes' addresses through the kernel, so check `init --next-hop`"
            : "";
    const uint64_t start_ms = clock_now_ms();
    for (size_t i = 0; i < COUNT(checks); i++)
        while (!setup_responds(checks[i][1])) {
            if (i == 0 && waits_for_restore())
                return true;
            if ((clock_now_ms() - start_ms) / 1000 >= wait_s)
                return ctl_fail("%s is installed, but its %s is not ready yet; see `journalctl -u "
                                "maroon-%s%s`%s",
                                own_host(), checks[i][0], checks[i][0],
                                i == 0 && has_file("etcd.env") ? " -u maroon-etcd" : "",
                                i == 0 && is_added ? joining
                                : i == 1           ? routing
                                                   : "");
            usleep(200000);
        }
    printf("%s is ready. Its console is https://%s:5100/\n", own_host(), own_host());
    return true;
}

int ctl_install(const struct ctl_options *options) {
    if (geteuid() != 0)
        return !ctl_fail("install must run as root; use sudo");
    if (!load(options->words[1]) || !check_packages() || !check_host() || !replace_own_name() ||
        !setup_plan_port(bundle) || !check_files() || !prepare_store())
        return 1;

    if (options->rebuild_etcd && !has_file("etcd.env"))
        return !ctl_fail("--rebuild-etcd does not apply: a single server has no etcd");
    if (has_file("etcd.env"))
        setup_disable_debian_etcd();

    json_object_set(record, "id", json_object_get(bundle, "id"));
    json_object_set(record, "index", json_object_get(bundle, "index"));
    json_object_set_new(record, "host", json_string(own_host()));
    if (!update_files() ||
        (has_file("etcd.env") && !setup_join_etcd(bundle, options->rebuild_etcd)) ||
        !stop_changed_services())
        return 1;

    /* The other services, and above all etcd, must run even if the port does not work. */
    const bool port_works = setup_try_port(bundle);
    if (!start_services() || !port_works)
        return 1;
    const bool is_ready = options->rebuild_etcd || wait_until_ready(ctl_wait_s(options, WAIT_S));
    const bool is_consistent = !has_file("etcd.env") || setup_check_etcd(bundle);
    return !(check_leftovers() && is_ready && is_consistent);
}
