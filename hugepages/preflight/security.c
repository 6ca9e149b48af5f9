/* What is still open to an attacker on the network or on this machine. */
#include "security/security.h"

#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "hugepages/preflight/internal.h"
#include "security/certificate.h"

static void check_mode(struct preflight *p) {
    const struct config *config = p->config;
    if (config->security == CONFIG_SECURITY_PERMISSIVE)
        preflight_say(p, PREFLIGHT_WARN, "udp", CONFIG_PERMISSIVE_WARNING);
    else if (config_udp_is_open(config))
        preflight_say(p, PREFLIGHT_WARN, "udp", "%s",
                      config->program == CONFIG_NODE
                          ? CONFIG_UDP_OPEN_WARNING
                          : "packets to and from the nodes can be read and forged: set "
                            "identity-file (see `maroonctl cert init`)");
    else
        preflight_say(p, PREFLIGHT_OK, "security", "%s",
                      config_is_secured(config) ? "required: peers need a certificate"
                      : config->loopback_ipv4   ? "off; packets stay on this machine"
                                                : "off, as configured");
}

static void check_certificate(struct preflight *p, const struct identity_facts *facts) {
    char text[IDENTITY_ERROR_BYTES];
    if (security_expiry_warning(facts, text))
        preflight_say(p, time(NULL) > facts->own.expires_s ? PREFLIGHT_FAIL : PREFLIGHT_WARN,
                      "identity", "%s", text);
    else if (facts->own.ca_id == 0)
        preflight_say(p, PREFLIGHT_WARN, "identity", SECURITY_UNTRUSTED_WARNING);
    else
        preflight_say(p, PREFLIGHT_OK, "identity", "\"%s\" of cluster %s; expires %s",
                      facts->own.name, facts->cluster,
                      certificate_format_time(facts->own.expires_s, text));
}

/* With the 8 digits that `maroonctl security` shows. */
static void report_cas(struct preflight *p, const struct identity_facts *facts) {
    for (unsigned i = 0; i < WIRE_TRUSTED_CAS_MAX && facts->ca_ids[i] != 0; i++)
        preflight_say(p, PREFLIGHT_OK, "trusted ca", "%08" PRIx64 "%s", facts->ca_ids[i] >> 32,
                      facts->ca_ids[i] == facts->own.ca_id ? ", which signed this certificate"
                                                           : "");
}

/* Looks for ca.key in the directory of `file`. */
static bool report_ca_key(struct preflight *p, const char *file) {
    char copy[PATH_MAX], path[PATH_MAX];
    struct stat status;
    snprintf(copy, sizeof copy, "%s", file);
    snprintf(path, sizeof path, "%s/ca.key", dirname(copy));
    if (stat(path, &status) != 0)
        return false;
    preflight_say(p, PREFLIGHT_WARN, "ca key",
                  "%s lets whoever breaks into this server issue any identity; move it to an "
                  "operator's machine",
                  path);
    return true;
}

/* Access for the group is not reported: that is how Kubernetes, and root, give a key to a service. */
static void check_files(struct preflight *p) {
    const struct config *config = p->config;
    char key[sizeof config->identity_file + sizeof "/tls.key"];
    struct stat status;
    bool is_directory = stat(config->identity_file, &status) == 0 && S_ISDIR(status.st_mode);
    snprintf(key, sizeof key, "%s%s", config->identity_file, is_directory ? "/tls.key" : "");
    if (stat(key, &status) == 0 && status.st_mode & (S_IROTH | S_IWOTH))
        preflight_say(p, PREFLIGHT_WARN, "key file",
                      "every user of this machine may %s the private key; run chmod o= %s",
                      status.st_mode & S_IROTH ? "read" : "replace", key);
    else
        preflight_say(p, PREFLIGHT_OK, "key file", "%s: closed to other users", key);
    if (!report_ca_key(p, key) && config->config_file[0])
        (void)report_ca_key(p, config->config_file);
}

static void check_identity(struct preflight *p) {
    char error[IDENTITY_ERROR_BYTES];
    struct identity *identity;
    if (security_check_config(p->config, &identity, error) != 0) {
        preflight_say(p, PREFLIGHT_FAIL, "identity", "%s", error);
    } else if (identity) {
        check_certificate(p, identity_facts(identity));
        report_cas(p, identity_facts(identity));
        check_files(p);
    }
    identity_release(identity);
}

static bool is_on_this_machine(const char *host) {
    size_t length = strcspn(host, ":/,");
    return (length == strlen("localhost") && !strncmp(host, "localhost", length)) ||
           !strncmp(host, "[::1]", strlen("[::1]")) ||
           (!strncmp(host, "127.", strlen("127.")) && strspn(host, "0123456789.") == length);
}

/* Whether a URL in the list has this scheme and leads to another machine. */
static bool has_remote(const char *urls, const char *scheme) {
    for (const char *at = urls; (at = strstr(at, scheme)); at++)
        if (!is_on_this_machine(at + strlen(scheme)))
            return true;
    return false;
}

static void check_etcd(struct preflight *p) {
    const struct config *config = p->config;
    if (has_remote(config->etcd_endpoints, "http://"))
        preflight_say(p, PREFLIGHT_WARN, "etcd",
                      "no TLS: whoever can write to etcd can stop the cluster or redirect a "
                      "restore; use https:// in etcd-endpoints");
    else if (!has_remote(config->etcd_endpoints, "https://"))
        preflight_say(p, PREFLIGHT_OK, "etcd", "on this machine");
    else if (!config->etcd_certificate_file[0] && !config->etcd_user[0])
        preflight_say(p, PREFLIGHT_WARN, "etcd",
                      "no credentials: whoever reaches etcd can stop the cluster; enable its "
                      "authentication, and set etcd-certificate-file or etcd-user");
    else
        preflight_say(p, PREFLIGHT_OK, "etcd", "TLS with credentials");
}

/* In the order in which the S3 client tries them. Empty means AWS, over TLS. */
static const char *store_endpoint(const struct config *config) {
    const char *choices[] = {config->store_endpoint, getenv("AWS_ENDPOINT_URL_S3"),
                             getenv("AWS_ENDPOINT_URL")};
    for (size_t i = 0; i < sizeof choices / sizeof *choices; i++)
        if (choices[i] && choices[i][0])
            return choices[i];
    return "";
}

static void check_store(struct preflight *p) {
    const struct config *config = p->config;
    if (!strncmp(config->store_url, "s3:", strlen("s3:"))) {
        if (has_remote(store_endpoint(config), "http://"))
            preflight_say(p, PREFLIGHT_WARN, "object store",
                          "no TLS: whoever can change its responses can feed an empty node; use "
                          "https:// in store-endpoint");
        else
            preflight_say(p, PREFLIGHT_OK, "object store", "TLS, or on this machine");
    }
    if (config->dump_key_file[0])
        preflight_say(p, PREFLIGHT_OK, "dumps", "encrypted");
    else
        preflight_say(p, PREFLIGHT_WARN, "dumps",
                      "not encrypted: whoever can read the object store can read all data; set "
                      "dump-key-file");
}

static void check_http(struct preflight *p) {
    const struct config *config = p->config;
    if (config->auth_file[0] && config->built_in_applications == CONFIG_ON)
        preflight_say(p, PREFLIGHT_WARN, "built-ins",
                      "every caller can fill the state through the demo bank; set "
                      "built-in-applications = off");
    if (config->http_is_loopback) {
        preflight_say(p, PREFLIGHT_OK, "http", "%s: this machine only", config->http_address);
        return;
    }
    if (config->http_certificate_file[0])
        preflight_say(p, PREFLIGHT_OK, "http", "%s: TLS", config->http_address);
    else
        preflight_say(p, PREFLIGHT_WARN, "http",
                      "%s: calls and their tokens can be read on the network; set "
                      "http-certificate-file",
                      config->http_address);
    if (config->auth_file[0])
        preflight_say(p, PREFLIGHT_OK, "callers", "authenticated by %s", config->auth_file);
    else
        preflight_say(p, PREFLIGHT_WARN, "callers",
                      "any host that reaches the HTTP port can call the methods that have no "
                      "access rule; set auth-file");
}

void preflight_security(struct preflight *p) {
    const struct config *config = p->config;
    check_mode(p);
    check_identity(p);
    if (config->program == CONFIG_GATEWAY)
        check_http(p);
    if (config->program == CONFIG_NODE && config->arbiter == CONFIG_ARBITER_ETCD)
        check_etcd(p);
    if (config->program == CONFIG_NODE && config->store_url[0])
        check_store(p);
}
