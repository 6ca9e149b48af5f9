/* setup: `maroonctl init`, which writes a bundle of files for each host, and `maroonctl install`.
 *
 * A bundle is a JSON object: `id` of its setup, the `index` of its host among `hosts`, `founderCount`, and the
 * text of the `files` by path. If the node has a port of its own, `fabric`, `port` and `cpus` describe it.
 *
 * Threads: one.
 * Ownership: returned strings last until the process ends.
 * Errors: a function that returns false or NULL has reported why on stderr, unless it says otherwise. */
#ifndef MAROON_CTL_SETUP_H
#define MAROON_CTL_SETUP_H

#include <sys/types.h>

#include "ctl/app/app_process.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"

#define SETUP_BUNDLE_FORMAT 1
#define SETUP_BUNDLE_FORMAT_PORT \
    2 /* earlier releases would install it without preparing the port */
#define SETUP_NODE_DROP_IN "/etc/systemd/system/maroon-node.service.d/maroon.conf"
#define SETUP_ETC "/etc/maroon"
#define SETUP_ETCD_DATA "/var/lib/maroon-etcd"
#define SETUP_ETCD_CLIENT_PORT "2479" /* as in deploy/bundle/etcd.env.in */
#define SETUP_ETCD_PEER_PORT "2480"

/* Runs a program with these arguments, and returns whether it succeeded. */
#define SETUP_RUN(...) app_run((char *const *)(uintptr_t)(const char *[]){__VA_ARGS__, NULL})

/* Commands; they return the exit status. */
int ctl_init(const struct ctl_options *options);
int ctl_install(const struct ctl_options *options);

/* ---- setup_files.c ---- */

const char *setup_format(const char *format, ...)
    __attribute__((format(printf, 1, 2), returns_nonnull));
/* Like ctl_said, for an element of an array. */
const char *setup_item(const json_t *array, size_t index);

bool setup_exists(const char *path);
/* Reads a file of UTF-8 text. */
const char *setup_read(const char *path);
/* Replaces the file atomically, and creates its directory. A `group` of -1 is the caller's. */
bool setup_write(const char *path, const char *text, mode_t mode, gid_t group);
bool setup_write_json(const char *path, const json_t *value);
const char *setup_sha256(const char *text);

/* Writes a generated file, unless somebody has edited it. Then it writes PATH.new if the generated
 * text has changed, and warns while that exists. `written` has the hash of the last generated text, by path. */
bool setup_update(json_t *written, const char *path, const char *text, mode_t mode, gid_t group);

/* ---- setup_bundle.c ---- */

/* What `init` keeps in DIR/setup.json, and DIR's absolute path. */
struct setup {
    json_t *settings;
    json_t *hosts; /* in `settings` */
    const char *directory;
};

/* Returns a file of deploy/bundle with each @NAME@ replaced, and without the lines whose value is missing. */
const char *setup_render(const char *name, const json_t *values);

/* Writes the operator's configuration and all bundles, from the files in DIR. */
bool setup_write_bundles(const struct setup *setup);

/* ---- setup_fabric.c: the settings of `init` for nodes with ports of their own ---- */

/* Adds the flags to the settings, and checks the result against the hosts. */
bool setup_read_fabric(json_t *settings, const struct ctl_options *options);

/* Returns the node's address on its port, without the prefix length, or else the host itself. */
const char *setup_node_host(const json_t *settings, size_t index);

/* Sets the values of the templates for one host, and the bundle's fields. */
void setup_describe_fabric(const json_t *settings, size_t index, json_t *values, json_t *bundle);

void setup_print_kernel_parameters(const char *cpus);

/* ---- setup_port.c: `install` on a host whose node has a port of its own. Otherwise these do nothing. ---- */

/* Refuses a port that cannot be taken, and adds what the port needs to the bundle's drop-in. Changes nothing
 * on the host. */
bool setup_plan_port(json_t *bundle);

/* Unless the node is running, runs its preflight with the unit's user, limits and sandbox. */
bool setup_try_port(const json_t *bundle);

/* ---- setup_host.c ---- */

/* These three report nothing. The first returns the host's address if it is one of this machine's. The
 * second returns the address from which this machine would send to the host. */
const char *setup_own_address(const char *host);
const char *setup_address_toward(const char *host);
bool setup_accepts_connections(const char *host, const char *port);

/* Whether a GET of the URL succeeds. It trusts the cluster's CA, and reports nothing. */
bool setup_responds(const char *url);

/* Sends a GET, or with a body a POST. Returns the status, or 0, and the response or the error. */
long setup_request(const char *url, const char *body, const char **ret_text);

/* ---- setup_etcd.c ---- */

/* If the host's etcd member has no data, or cannot rejoin the others, adds it to the running members, or else lets it
 * found the cluster. It removes the members that the bundle does not list, unless they are in use. With `rebuilds`, it
 * starts a new etcd alone. */
bool setup_join_etcd(const json_t *bundle, bool rebuilds);

/* Fails if the host's member holds other data than another member. Changes nothing. */
bool setup_check_etcd(const json_t *bundle);

/* The package etcd-server starts an etcd of its own. This disables it, unless it has been used. */
void setup_disable_debian_etcd(void);

/* ---- setup_etcd_keys.c ---- */

/* Whether two serving members of one etcd disagree about its keys or its revision. Reports nothing. */
bool setup_etcd_differs(const char *host, const char *other_host);

/* Makes `directory` the data directory of a new etcd, with this one member and the keys of the host's member. That
 * member must be stopped, and its data stays unchanged. The caller removes `directory`, also after a failure. */
bool setup_copy_etcd(const char *name, const char *peer_url, const char *directory);

#endif
