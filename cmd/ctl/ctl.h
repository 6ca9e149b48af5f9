/* ctl: what the commands of maroonctl share. One thread, blocking. */
#ifndef MAROON_CTL_H
#define MAROON_CTL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "config/config.h"

#define CTL_NODES_MAX 16
#define CTL_WORDS_MAX 64
#define CTL_LIST_BYTES 1024
#define CTL_FLAGS_MAX 128

/* The flags of `maroonctl import`. NULL: not given. */
struct ctl_import_flags {
    const char *gateway, *token_file, *ca_file;
    const char *encoding, *delimiter, *decimal, *date_order, *time_zone, *null, *quoted_empty;
    const char *header_line, *columns, *bytes, *enums, *query;
    char ignore[CTL_LIST_BYTES];
    bool exponents, verbatim, reset_missing;
};

/* The flags of `maroonctl bench`. Zero or NULL unless they are given. */
struct ctl_bench_flags {
    uint64_t rate, in_flight, duration_s, warm_up_s, seed;
    const char *caller, *plot;
    char claims[CTL_LIST_BYTES];
    bool ordered;
};

struct ctl_options {
    const struct config *config;
    const struct ctl_command *command; /* ctl_commands.h */
    bool given[CTL_FLAGS_MAX];         /* by ctl_flag_index; not for configuration keys */
    const char *words[CTL_WORDS_MAX];  /* the command, and what it is about */
    uint32_t word_count;
    const char *nodes[CTL_NODES_MAX]; /* admin addresses "host:port" */
    int node_count;
    bool json, handover, follow, raise, reconciled, dry_run, replace, all, check, wasm, native, yes,
        history, markdown;
    bool force, allow_stale, any_zone, reset, renew, rebuild_etcd;
    bool given_nodes;                 /* `nodes` is not the default */
    uint64_t to_node;                 /* a node index; UINT64_MAX: not given */
    const char *with, *since;         /* NULL: not given */
    const char *from_node, *from_dir; /* restore; NULL: not given */
    const char *to_time;              /* restore; NULL: not given */
    const char *continue_from;        /* accept-loss; NULL: not given */
    const char *partitions;           /* files (ctl_partitions.h); NULL: not given */
    const char *prefer_zone;          /* NULL: not given */
    uint64_t count;                   /* of lines or rounds; 0: the command's own */
    uint64_t epoch, to_epoch, from, keep, quorum, cluster_id; /* UINT64_MAX: not said */
    uint64_t grace_s, window_s, wait_s;
    uint32_t allow;                                    /* SCHEMA_NEEDS_ bits (changes/plan.h) */
    const char *key, *response, *refused;              /* task resolve; NULL: not given */
    const char *at, *request;                          /* task repair; NULL: not given */
    const char *reader;                                /* sql; NULL: not given */
    const char *lang;                                  /* app new, app example; NULL: not given */
    const char *out, *prefix;                          /* app client; NULL: not given */
    char import_paths[CTL_LIST_BYTES];                 /* app client */
    const char *step;                                  /* cert rotate; NULL: not given */
    uint64_t days;                                     /* cert issue; 0: not given */
    char roles[CTL_LIST_BYTES], hosts[CTL_LIST_BYTES]; /* cert issue, init */
    const char *domain;                                /* init; NULL: not given */
    struct {
        const char *name, *ports, *addresses, *next_hop, *vlan, *cpus;
    } fabric;                    /* init; NULL: not given */
    const char *replay;          /* app deploy; NULL: not given */
    char ignore[CTL_LIST_BYTES]; /* app replay, app deploy */
    struct ctl_import_flags import;
    struct ctl_bench_flags bench;
    const char *format;        /* NULL: not given */
    const char *stage, *older; /* NULL: not said */
};

/* Reads what config_load left: flags may stand anywhere. False with a sentence in ret_error.
 * *ret_options points into `config`, whose list of nodes is cut up. */
bool ctl_options_read(struct ctl_options *ret_options, struct config *config,
                      char ret_error[CONFIG_ERROR_BYTES]);

static inline uint64_t ctl_wait_s(const struct ctl_options *options, uint64_t default_s) {
    return options->wait_s == UINT64_MAX ? default_s : options->wait_s;
}

/* Calls from now on carry this token, unless they use TLS (ctl_tls.h); NULL: none. It stays the
 * caller's. */
void ctl_http_authorize(const char *token);

/* Whether a secured node has refused any request of this process. */
bool ctl_http_was_denied(void);

/* Closes the connections and forgets the identity. */
void ctl_http_close(void);

/* GET or POST http://address/path. Returns the HTTP status with *ret_body (caller frees), or 0 when
 * nobody answered; then *ret_body says why. NULL without memory. A server that is not a node counts
 * as no answer on the paths of the admin API, and is reported once on stderr. So are a failed
 * TLS handshake and a refused identity. */
long ctl_http(const char *address, const char *method, const char *path, char **ret_body);
/* Returns the body of a successful GET, which the caller frees, or NULL. */
json_t *ctl_http_json(const char *address, const char *path);

long ctl_http_wait(const char *address, const char *method, const char *path, uint32_t timeout_ms,
                   char **ret_body);

/* POST of these bytes, for up to a minute. */
long ctl_http_send(const char *address, const char *path, const void *bytes, size_t count,
                   char **ret_body);

/* GET into a file. The HTTP status; 0: no answer, or it cannot be written. */
long ctl_http_file(const char *address, const char *path, const char *file);

/* What a node said, without JSON around it, in one line. Static storage. */
const char *ctl_message(char *body);

/* /v1/status of every node, by its place in the options; NULL where there was no answer (said on
 * stderr). Returns how many answered. */
int ctl_statuses(const struct ctl_options *options, json_t *ret_statuses[CTL_NODES_MAX]);
void ctl_statuses_free(json_t *statuses[CTL_NODES_MAX]);

/* A member as text or number whatever its JSON type; "" or 0 when absent. Uses one of 16 buffers.
 */
const char *ctl_text(const json_t *object, const char *name);
uint64_t ctl_number(const json_t *object, const char *name);

/* The first line of what a node said, fit to be shown; "" for NULL. */
const char *ctl_line(char *text);

/* Returns `memory`; if it is NULL, reports that memory ran out and exits. */
void *ctl_must(void *memory) __attribute__((returns_nonnull));

/* Commands; return the exit status. */
int ctl_status(const struct ctl_options *options);
int ctl_leader(const struct ctl_options *options);
int ctl_epochs(const struct ctl_options *options);
int ctl_top(const struct ctl_options *options);
int ctl_term_base(const struct ctl_options *options);
int ctl_etcd_compact(const struct ctl_options *options);
int ctl_etcd_forget(const struct ctl_options *options);
int ctl_accept_loss(const struct ctl_options *options);
int ctl_upgrade(const struct ctl_options *options);
/* By whose rules the cluster works, and whether it could go on to later ones. */
void ctl_level_print(json_t *statuses[CTL_NODES_MAX]);
int ctl_settings(const struct ctl_options *options);
int ctl_set(const struct ctl_options *options);
/* The value of a cluster setting at the first node that has it, or 0. Prints nothing. */
uint64_t ctl_setting(const struct ctl_options *options, const char *name);
/* One line for the `usage` of /v1/status or /v1/settings, if `answer` has it. */
void ctl_usage_print(const json_t *answer);
/* A line for each alarm of a node; status may be NULL. */
void ctl_alarms_print(const json_t *status);
int ctl_key_new(const struct ctl_options *options);
int ctl_cert_revoke(const struct ctl_options *options);
int ctl_ranges(const struct ctl_options *options);
/* Reads the journal in a directory without changing it; says where it is damaged. */
int ctl_verify(const struct ctl_options *options);

/* A table whose columns are as wide as their widest cell. */
#define CTL_COLUMNS_MAX 12
struct ctl_table {
    int column_count, row_count, row_capacity;
    char **cells; /* row by row; the first row is the heading */
};
void ctl_table_row(struct ctl_table *table, int column_count, ...); /* const char * each */
void ctl_table_print(struct ctl_table *table, FILE *out);           /* and frees it */
void ctl_table_free(struct ctl_table *table);

#endif
