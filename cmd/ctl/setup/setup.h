/* setup: `maroonctl init`, which writes a bundle of files for each host, and `maroonctl install`.
 *
 * A bundle is a JSON object: `id` of its setup, the `index` of its host among `hosts`, `founderCount`, and the
 * text of the `files` by path.
 *
 * Threads: one.
 * Ownership: returned strings last until the process ends.
 * Errors: a function that returns false or NULL has reported why on stderr, unless it says otherwise. */
#ifndef MAROON_CTL_SETUP_H
#define MAROON_CTL_SETUP_H

#include <sys/types.h>

#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"

#define SETUP_BUNDLE_FORMAT 1
#define SETUP_ETC "/etc/maroon"
#define SETUP_ETCD_CLIENT_PORT "2479" /* as in deploy/bundle/etcd.env.in */
#define SETUP_ETCD_PEER_PORT "2480"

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

/* ---- setup_host.c ---- */

/* These three report nothing. The first returns the host's address if it is one of this machine's. The
 * second returns the address from which this machine would send to the host. */
const char *setup_own_address(const char *host);
const char *setup_address_toward(const char *host);
bool setup_accepts_connections(const char *host, const char *port);

/* Whether a GET of the URL succeeds. It trusts the cluster's CA, and reports nothing. */
bool setup_responds(const char *url);

/* If the host's etcd member has no data, adds it to the running members, or else lets it found the
 * cluster. It replaces an earlier member of this host's index. */
bool setup_join_etcd(const json_t *bundle);

#endif
