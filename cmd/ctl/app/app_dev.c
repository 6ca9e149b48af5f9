/* app dev: builds the application, starts a node, a gateway and a reader of its own, and deploys to them, also
 * after each change: so rows stay. What is no WebAssembly file is served by a new node each time.
 * The data is deleted at the end, unless the project has the directory APP_DEV_DATA. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/files.h"
#include "ctl/app/app_cache.h"
#include "ctl/app/app_language.h"
#include "ctl/app/app_process.h"
#include "ctl/app/app_watch.h"
#include "ctl/app/app_worker.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_clock.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_tls.h"
#include "gateway/ini/ini.h"
#include "schema/schema.h"

#define READY_MS 30000
#define WAIT_US 5000
#define CLOCK_POLL_MS 2000
#define READER_PORT 5100
#define OUTSIDE_FILE "outside.conf" /* in the application's directory: where services outside are */
#define AUTH_FILE "auth.conf"
#define OUTSIDE_BYTES (APP_PATH_BYTES + 16)
#define INACTIVE_MAX_BYTES (UINT64_C(8) << 20) /* about ten versions in TypeScript */

struct linked_file {
    const char *name; /* in the project */
    char *target;     /* of the gateway's link; NULL: the project has no such file */
};

struct dev {
    const char *directory;
    const struct app_language *language;
    char store[APP_PATH_BYTES]; /* for the files of this run */
    char kept[APP_PATH_BYTES];  /* for data that outlasts it; "": the project keeps none */
    char node_port[8], http_port[8], admin[32];
    pid_t node, gateway, reader, logs;
    int signals;
    uint64_t clock_polled_ms;
    struct app_watch *sources;
    struct app_worker worker;
    struct linked_file outside, auth;
    struct schema *schema; /* of what is served */
    bool served;           /* once: what does not start then is the application's fault */
    bool compiles;         /* to WebAssembly */
    bool deploys;          /* to the node that runs: it was started without the application */
    bool active;           /* it has a version */
};

static bool ends(const char *name, const char *end) {
    size_t length = strlen(name), wanted = strlen(end);
    return length >= wanted && strcmp(name + length - wanted, end) == 0;
}

/* ---- the two programs ---- */

/* An operator's variables name a cluster and a store that live: they are not for this node. */
static void forget_cluster(void) {
    static const char *const names[] = {
        "MAROON_CONFIG",        "MAROON_NODES",           "MAROON_INDEX",
        "MAROON_CLUSTER",       "MAROON_CONSENSUS_NODES", "CONSENSUS_NODES",
        "MAROON_ARBITER",       "MAROON_ETCD_ENDPOINTS",  "MAROON_STORE_URL",
        "MAROON_IDENTITY_FILE", "MAROON_SECURITY",        "MAROON_ADMIN_PLAIN"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)unsetenv(names[i]);
}

static pid_t start(char *const arguments[]) {
    pid_t pid = app_fork();
    if (pid)
        return pid;
    forget_cluster();
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    app_exec(arguments);
}

/* By itself; it is waited for by end(). */
static bool ended(pid_t pid) {
    siginfo_t info = {0};
    return pid > 0 && !waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) && info.si_pid;
}

static void end(pid_t *pid) {
    if (*pid > 0) {
        kill(*pid, SIGTERM);
        (void)app_wait(*pid);
    }
    *pid = 0;
}

/* And what the node wrote: the next one may have other tables. */
static void stop(struct dev *dev) {
    end(&dev->reader);
    end(&dev->gateway);
    end(&dev->logs);
    end(&dev->node);
    app_worker_stop(&dev->worker);
    dev->active = false;
    files_remove_tree(dev->store);
}

/* Who answers there already would be taken for ours, and be given the application. */
static bool is_free(const char *address) {
    char *body = NULL;
    long status = ctl_http(address, "GET", "/healthz", &body);
    free(body);
    if (status)
        fprintf(stderr, "maroonctl: another program is listening at %s\n", address);
    return !status;
}

static bool can_bind(int type, unsigned long port) {
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                        .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0), reuse = type == SOCK_STREAM;
    if (fd < 0)
        return true;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse);
    bool bound = port <= UINT16_MAX && !bind(fd, (const struct sockaddr *)&address, sizeof address);
    close(fd);
    return bound;
}

/* Meaningful only while the node and the gateway are stopped. */
static bool ports_are_available(const struct dev *dev) {
    unsigned long port = strtoul(dev->node_port, NULL, 10);
    return can_bind(SOCK_DGRAM, port) && can_bind(SOCK_DGRAM, port + 10000) &&
           can_bind(SOCK_DGRAM, port + 20000) && can_bind(SOCK_STREAM, port + 1) &&
           can_bind(SOCK_STREAM, strtoul(dev->http_port, NULL, 10));
}

static struct ctl_options options_of(const struct dev *dev) {
    return (struct ctl_options){
        .nodes = {dev->admin}, .node_count = 1, .quorum = UINT64_MAX, .yes = true};
}

/* A laptop may sleep for weeks. */
static void follow_clock(struct dev *dev) {
    if (dev->node <= 0 || clock_now_ms() - dev->clock_polled_ms < CLOCK_POLL_MS)
        return;
    struct ctl_options options = options_of(dev);
    ctl_clock_confirm_waiting(&options);
    dev->clock_polled_ms = clock_now_ms();
}

static long status_of(const char *address, const char *method, const char *path) {
    char *body = NULL;
    const long status = ctl_http(address, method, path, &body);
    free(body);
    return status;
}

/* Waits until http://address/readyz says yes, and upgrades the node's data step by step. */
static bool ready(struct dev *dev, const char *address, pid_t pid) {
    for (uint64_t until = clock_now_ms() + READY_MS; clock_now_ms() < until; usleep(20000)) {
        const bool is_ready = status_of(address, "GET", "/readyz") == 200;
        const bool steps = pid == dev->node && status_of(address, "POST", "/v1/upgrade") == 202;
        if (is_ready && !steps)
            return true;
        if (ended(pid))
            return false;
        follow_clock(dev);
    }
    return false;
}

/* The gateway gets a link to the project's file, or to /dev/null while there is none. It reads the file again when it
 * changes, and names the link's target in errors. */
static void link_file(const struct dev *dev, struct linked_file *file,
                      char ret_link[OUTSIDE_BYTES]) {
    char own[OUTSIDE_BYTES], fresh[OUTSIDE_BYTES + 4];
    snprintf(own, sizeof own, "%s/%.12s", dev->directory, file->name);
    snprintf(ret_link, OUTSIDE_BYTES, "%s/%.12s", dev->store, file->name);
    snprintf(fresh, sizeof fresh, "%s.new", ret_link);
    char *whole = realpath(own, NULL);
    (void)unlink(fresh);
    if (symlink(whole ? whole : "/dev/null", fresh) || rename(fresh, ret_link))
        fprintf(stderr, "maroonctl: %s: %s\n", ret_link, strerror(errno));
    free(file->target);
    file->target = whole;
}

/* In a process of its own, so that lines also appear during a build. */
static void follow_logs(struct dev *dev) {
    char self[APP_PATH_BYTES];
    app_program("maroonctl", self);
    dev->logs = start((char *[]){self, "--admin", dev->admin, "app", "logs", "--follow", NULL});
}

/* Machine code is kept in the user's cache, so that the next run and the tests find it. */
static void share_code_cache(const char *data_dir) {
    char cache[APP_PATH_BYTES], link[APP_PATH_BYTES + 16];
    snprintf(link, sizeof link, "%s/code", data_dir);
    (void)mkdir(data_dir, 0700);
    if (app_cache_directory(cache))
        (void)!symlink(cache, link);
}

/* The wanted port, or else one that the kernel picks. 0: there is none. */
static unsigned long reader_port(void) {
    const char *said = getenv("READER_PORT");
    unsigned long wanted = said && *said ? strtoul(said, NULL, 10) : READER_PORT;
    if (wanted && can_bind(SOCK_STREAM, wanted))
        return wanted;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t address_bytes = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return 0;
    if (!bind(fd, (struct sockaddr *)&address, sizeof address))
        (void)getsockname(fd, (struct sockaddr *)&address, &address_bytes);
    close(fd);
    return ntohs(address.sin_port);
}

/* The application is served without a reader too, so a failure is only reported. */
static void start_reader(struct dev *dev, char *applications, const char *data, char *gateway) {
    char program[APP_PATH_BYTES], data_dir[APP_PATH_BYTES + 8], address[32];
    app_program("maroon-reader", program);
    snprintf(data_dir, sizeof data_dir, "%s/reader", data);
    snprintf(address, sizeof address, "127.0.0.1:%lu", reader_port());
    share_code_cache(data_dir);
    dev->reader = start((char *[]){program, "--applications", applications, "--admin", dev->admin,
                                   "--gateway", gateway, "--listen", address, "--data-dir",
                                   data_dir, "--changes-bytes=256M", "--log-level=error", NULL});
    if (dev->reader > 0 && ready(dev, address, dev->reader)) {
        printf("console: http://%s/\n", address);
        return;
    }
    end(&dev->reader);
    fputs("maroonctl: the reader did not start, so there is no console\n", stderr);
}

/* With these for the key `applications` of each. `data` is the node's directory. */
static bool serve(struct dev *dev, char *of_node, char *of_gateway, char *data) {
    char node[APP_PATH_BYTES], gateway[APP_PATH_BYTES], outside[OUTSIDE_BYTES], url[64], http[32];
    app_program("maroon-node", node);
    app_program("maroon-gateway", gateway);
    snprintf(url, sizeof url, "/ip4/127.0.0.1/udp/%s", dev->node_port);
    snprintf(http, sizeof http, "127.0.0.1:%s", dev->http_port);
    if (!is_free(dev->admin) || !is_free(http))
        return false;
    (void)mkdir(dev->store, 0700);
    share_code_cache(data);
    /* `maroonctl replay` needs a journal. */
    dev->node =
        start((char *[]){node, "--applications", of_node, "--port", dev->node_port, "--admin",
                         dev->admin, "--data-dir", data, "--log-level", "error", "--address",
                         "127.0.0.1", "--durability=disk", "--segment-bytes=4M", NULL});
    if (dev->node < 0 || !ready(dev, dev->admin, dev->node))
        return false;
    follow_logs(dev);
    char auth[OUTSIDE_BYTES];
    link_file(dev, &dev->outside, outside);
    link_file(dev, &dev->auth, auth);
    const char *address = getenv("MAROON_HTTP_ADDRESS");
    bool exposed = address && *address && strncmp(address, "127.", 4) != 0;
    if (exposed)
        fprintf(stderr, "maroonctl: the gateway listens on %s, so it accepts no dev: tokens\n",
                address);
    if (exposed && !dev->auth.target)
        *auth = '\0';
    char tokens[24], import[24];
    snprintf(import, sizeof import, "--http-import=%s", exposed && !*auth ? "off" : "on");
    snprintf(tokens, sizeof tokens, "--auth-dev-tokens=%s", exposed ? "off" : "on");
    dev->gateway = start((char *[]){
        gateway, "--applications", of_gateway, "--node-urls", url, "--key-range=1", "--http-port",
        dev->http_port, "--log-level=warn", "--outside-file", outside, "--auth-file", auth, tokens,
        import, "--address=127.0.0.1", "--drain-s=0", NULL});
    if (dev->gateway < 0 || !ready(dev, http, dev->gateway))
        return false;
    start_reader(dev, of_node, data, http);
    return true;
}

/* ---- what is served ---- */

/* What the gateway has of the code with this hash; "": of any. The caller frees. */
static json_t *services(const struct dev *dev, const char *code) {
    char address[32];
    snprintf(address, sizeof address, "127.0.0.1:%s", dev->http_port);
    json_t *answer = ctl_http_json(address, "/v1/services");
    size_t i;
    json_t *service, *found = json_array();
    json_array_foreach(json_object_get(answer, "services"), i, service) {
        if (!*code || !strcmp(ctl_said(service, "code"), code))
            (void)json_array_append(found, service);
    }
    json_decref(answer);
    return found;
}

/* Whether the author's file says where it is. */
static bool is_listed(const struct dev *dev, const char *service) {
    char path[OUTSIDE_BYTES], section[300], line[4096];
    snprintf(path, sizeof path, "%s/" OUTSIDE_FILE, dev->directory);
    snprintf(section, sizeof section, "[%.290s]", service);
    FILE *file = fopen(path, "re");
    bool found = false;
    while (file && !found && fgets(line, sizeof line, file)) {
        char *to = line; /* the gateway ignores blanks, no-break spaces and byte order marks here */
        for (const char *from = line; *from; from++)
            if ((unsigned char)*from > ' ' && (unsigned char)*from < 0x80)
                *to++ = *from;
        *to = '\0';
        found = !strncmp(line, section, strlen(section));
    }
    if (file)
        (void)fclose(file);
    return found;
}

/* What durable methods need besides the calls' addresses. */
static void tell_durable(const struct dev *dev, const struct schema *schema) {
    bool durable = false;
    for (uint32_t i = 0; i < schema->method_count; i++)
        durable |= schema->methods[i].durable;
    if (durable)
        printf("calls that wait: maroonctl --admin %s task list\n", dev->admin);
    for (uint32_t i = 0; i < schema->outside_count; i++) {
        const char *service = schema->outside[i].service;
        if ((i == 0 || strcmp(service, schema->outside[i - 1].service) != 0) &&
            !schema->outside[i].action && !is_listed(dev, service))
            printf("%s/" OUTSIDE_FILE " has no entry for %s: add [%s] and its url\n",
                   dev->directory, service, service);
    }
}

static void print_urls(const struct dev *dev, const json_t *method) {
    const char *path = json_string_value(json_object_get(method, "path"));
    size_t i;
    json_t *route;
    if (path) /* a webhook has only its route */
        printf("  http://localhost:%s%s\n", dev->http_port, path);
    json_array_foreach(json_object_get(method, "routes"), i, route)
        printf("  %s%s http://localhost:%s%s\n", path ? "  or " : "", ctl_text(route, "verb"),
               dev->http_port, ctl_text(route, "path"));
}

static void tell(const struct dev *dev, const char *object, const struct schema *schema,
                 uint64_t begin_ms, const char *code) {
    json_t *served = services(dev, code), *service, *method;
    size_t i, j;
    printf("%s is served after %.1f s\n", object, (double)(clock_now_ms() - begin_ms) / 1000);
    json_array_foreach(served, i, service)
        json_array_foreach(json_object_get(service, "methods"), j, method) print_urls(dev, method);
    json_decref(served);
    if (schema && schema->has_rules)
        printf("to call as ann with the role staff: -H 'Authorization: Bearer dev:ann:staff'\n");
    if (schema)
        tell_durable(dev, schema);
}

/* ---- by deployment ---- */

/* This program is to end, or cannot go on. */
static bool is_over(const struct dev *dev) {
    sigset_t pending;
    sigpending(&pending);
    return sigismember(&pending, SIGINT) || sigismember(&pending, SIGTERM) || ended(dev->node) ||
           ended(dev->gateway);
}

static bool prune_old_versions(const struct ctl_options *options, const char *name) {
    return ctl_prune_above(options, name, INACTIVE_MAX_BYTES);
}

/* Runs an admin command in a process of its own, which a signal ends at any time. */
static bool administer(const struct dev *dev,
                       bool (*command)(const struct ctl_options *, const char *),
                       const char *argument) {
    pid_t pid = app_fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        struct ctl_options options = options_of(dev);
        _exit(!command(&options, argument));
    }
    while (pid > 0 && !ended(pid) && !is_over(dev))
        usleep(WAIT_US);
    if (pid > 0)
        kill(pid, SIGTERM);
    return app_wait(pid) == 0;
}

/* Waits until the gateway has what is active on the node; ret_code: its hash. */
static void wait_learned(const struct dev *dev, const char *name, char ret_code[65]) {
    struct ctl_options options = options_of(dev);
    struct ctl_listed listed;
    ctl_list(&options, &listed);
    snprintf(ret_code, 65, "%s", ctl_said(ctl_list_active(listed.nodes[0], name), "code"));
    ctl_list_free(&listed);
    bool learned = false;
    for (uint64_t until = clock_now_ms() + READY_MS;
         !learned && clock_now_ms() < until && !is_over(dev); usleep(WAIT_US)) {
        json_t *found = services(dev, ret_code);
        learned = json_array_size(found) > 0;
        json_decref(found);
    }
}

/* False: the node or the gateway does not start. */
static bool change(struct dev *dev, const char *object, const struct schema *schema,
                   uint64_t begin_ms) {
    const char *name = schema->name;
    char code[65];
    dev->active |= *dev->kept && access(dev->kept, F_OK) == 0;
    /* Nodes serve at least one application from the start: one that is not in the way. */
    if (!dev->node && !serve(dev, strcmp(name, "echo") ? "echo" : "bank", "",
                             *dev->kept ? dev->kept : dev->store))
        return false;
    dev->deploys = true;
    if (administer(dev, ctl_deploy_file, object)) {
        dev->served = dev->active = true;
        wait_learned(dev, name, code);
        tell(dev, object, schema, begin_ms, code);
        if (administer(dev, prune_old_versions, name))
            printf("pruned the old versions of %s, and the fields that only they had\n", name);
    } else if (!is_over(dev)) {
        fprintf(stderr, "%s\n",
                dev->active ? "the previous version keeps running. To start with empty tables, "
                              "press Ctrl-C and run `maroonctl app dev --reset`"
                            : "waiting for a change");
    }
    return true;
}

/* ---- by a new node ---- */

static bool replace(struct dev *dev, char *object, const struct schema *schema, uint64_t begin_ms) {
    stop(dev);
    dev->deploys = false;
    char room[APP_PATH_BYTES];
    char *entry = (char *)(uintptr_t)app_listable(dev->directory, object, room);
    if (!serve(dev, entry, entry, dev->store))
        return false;
    dev->served = true;
    app_plan_print(dev->schema, schema);
    tell(dev, object, schema, begin_ms, "");
    return true;
}

/* ---- either ---- */

/* ret_object: NAME.wasm if there can be one, which takes a rule in the Makefile. */
static bool build(const struct dev *dev, char ret_object[APP_PATH_BYTES],
                  struct schema **ret_schema) {
    const struct app_language *language = dev->language;
    if (language != &app_language_c)
        return (language->build_quickly ? language->build_quickly : language->build)(dev->directory,
                                                                                     ret_object) &&
               (*ret_schema = app_module_schema(ret_object)) != NULL;
    if (!app_build(dev->directory, ".so", ret_object))
        return false;
    *ret_schema = app_schema(ret_object);
    if (!*ret_schema || !dev->compiles || app_build(dev->directory, ".wasm", ret_object))
        return true;
    schema_close(*ret_schema);
    return false;
}

/* Builds, and serves the result. What was served before goes on when it does not build. */
static bool renew(struct dev *dev) {
    char object[APP_PATH_BYTES];
    struct schema *schema = NULL;
    uint64_t begin_ms = clock_now_ms();
    app_watch_before_build(dev->sources);
    bool built = build(dev, object, &schema);
    app_watch_after_build(dev->sources);
    if (!built) {
        fprintf(stderr, "the build failed%s\n",
                dev->node ? ": the previous version keeps running" : ": waiting for a change");
        return true;
    }
    bool deploys = schema && ends(object, ".wasm");
    if (deploys != dev->deploys)
        stop(dev);
    if (dev->language == &app_language_typescript)
        app_worker_restart(&dev->worker, dev->directory, dev->store, schema);
    bool well =
        deploys ? change(dev, object, schema, begin_ms) : replace(dev, object, schema, begin_ms);
    schema_close(dev->schema);
    dev->schema = schema;
    if (well && dev->language->check_in_background)
        dev->language->check_in_background(dev->directory);
    if (well)
        return true;
    stop(dev);
    fprintf(stderr, "the node or the gateway failed to start%s\n",
            dev->served ? ": waiting for a change"
            : ports_are_available(dev)
                ? ""
                : " (to use other ports: PORT=4000 GATEWAY_PORT=6000 maroonctl app dev)");
    return dev->served;
}

/* ---- changes ---- */

/* The gateway notices changes to the file itself, but its link must follow when the file appears,
 * disappears or becomes a link to another file. */
static void follow_file(const struct dev *dev, struct linked_file *file) {
    char path[OUTSIDE_BYTES];
    snprintf(path, sizeof path, "%s/%.12s", dev->directory, file->name);
    char *target = realpath(path, NULL);
    if (dev->gateway && strcmp(target ? target : "", file->target ? file->target : "") != 0)
        link_file(dev, file, path);
    free(target);
}

/* Until a signal, or until the first version does not start: then false. */
static bool watch(struct dev *dev) {
    struct pollfd signals = {.fd = dev->signals, .events = POLLIN};
    for (;;) {
        struct signalfd_siginfo signal;
        if (poll(&signals, 1, APP_WATCH_POLL_MS) > 0 &&
            read(dev->signals, &signal, sizeof signal) > 0) {
            if (signal.ssi_signo != SIGCHLD)
                return true;
            app_worker_reap(&dev->worker, dev->directory);
            if (ended(dev->node) || ended(dev->gateway)) {
                fprintf(stderr, "%s exited: waiting for a change\n",
                        ended(dev->node) ? "the node" : "the gateway");
                stop(dev);
            } else if (ended(dev->reader)) {
                fputs("the reader exited, so there is no console\n", stderr);
                end(&dev->reader);
            }
        }
        follow_file(dev, &dev->outside);
        follow_file(dev, &dev->auth);
        follow_clock(dev);
        if (app_watch_changed(dev->sources) && !renew(dev))
            return false;
    }
}

static void port_from(const char *name, const char *usual, char ret_port[8]) {
    const char *said = getenv(name);
    snprintf(ret_port, 8, "%s", said && *said ? said : usual);
}

/* The lock lasts until the process ends. Returns false if another `app dev` has it. */
static bool find_kept_data(struct dev *dev, bool reset) {
    char path[APP_PATH_BYTES];
    snprintf(path, sizeof path, "%.900s/" APP_DEV_DATA, dev->directory);
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return true;
    if (flock(fd, LOCK_EX | LOCK_NB) && errno == EWOULDBLOCK) {
        fprintf(stderr, "maroonctl: another `maroonctl app dev` is using %s\n", path);
        close(fd);
        return false;
    }

    snprintf(dev->kept, sizeof dev->kept, "%.950s/node", path);
    if (reset)
        files_remove_tree(dev->kept);
    else if (access(dev->kept, F_OK) == 0)
        printf("continuing with the data in %s; --reset deletes it\n", path);
    return true;
}

int app_dev(const char *directory, bool reset) {
    const char *room = getenv("TMPDIR");
    struct dev dev = {.directory = directory,
                      .language = app_language_of(directory),
                      .outside.name = OUTSIDE_FILE,
                      .auth.name = AUTH_FILE};
    if (!dev.language)
        return 1;
    ctl_tls_use(NULL);          /* the operator's identity is not for this node */
    ctl_progress_enable(false); /* other processes write to the terminal too */
    snprintf(dev.store, sizeof dev.store, "%s/maroon-dev.XXXXXX", room && *room ? room : "/tmp");
    port_from("PORT", "3000", dev.node_port);
    port_from("GATEWAY_PORT", "5000", dev.http_port);
    dev.worker.gateway_port = dev.http_port;
    snprintf(dev.admin, sizeof dev.admin, "127.0.0.1:%lu", strtoul(dev.node_port, NULL, 10) + 1);
    (void)setvbuf(stdout, NULL, _IOLBF, BUFSIZ); /* in order with what is an error */
    if (!find_kept_data(&dev, reset))
        return 1;
    sigset_t taken;
    sigemptyset(&taken);
    sigaddset(&taken, SIGINT);
    sigaddset(&taken, SIGTERM);
    sigaddset(&taken, SIGCHLD);
    sigprocmask(SIG_BLOCK, &taken, NULL);
    dev.signals = signalfd(-1, &taken, SFD_CLOEXEC);
    if (dev.signals < 0 || access(directory, R_OK) || !mkdtemp(dev.store)) {
        fprintf(stderr, "maroonctl: %s: %s\n", directory, strerror(errno));
        return 1;
    }
    (void)setenv(INI_PROJECT_VARIABLE, directory, 1);
    dev.compiles = dev.language != &app_language_c || app_wasm_compiles();
    if (!dev.compiles)
        fputs("maroonctl: without a module, the tables are emptied after each change\n", stderr);
    dev.sources = app_watch_open(directory, dev.language);
    bool well = renew(&dev) && watch(&dev);
    stop(&dev);
    app_watch_close(dev.sources);
    free(dev.outside.target);
    free(dev.auth.target);
    schema_close(dev.schema);
    return well ? 0 : 1;
}
