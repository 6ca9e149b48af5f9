/* ctl_flags: the table of maroonctl's flags. The parser, the help and the completion scripts read it.
 *
 * Threads: any; the table is constant. */
#ifndef MAROON_CTL_FLAGS_H
#define MAROON_CTL_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum ctl_flag_kind {
    CTL_FLAG_SWITCH,  /* bool */
    CTL_FLAG_DECIMAL, /* uint64_t */
    CTL_FLAG_HEX,     /* uint64_t */
    CTL_FLAG_TEXT,    /* const char * */
    CTL_FLAG_LIST,    /* char[CTL_LIST_BYTES]; repeated values are joined with commas */
    CTL_FLAG_ALLOW,   /* SCHEMA_NEEDS_ bits; the flag may be repeated */
    CTL_FLAG_CONFIG   /* config_load reads it */
};

/* A command accepts all flags of a set, or none of them. */
enum ctl_flag_set {
    CTL_SET_NONE = 0, /* commands list the flag individually */
    CTL_SET_NODES = 1,
    CTL_SET_STORE = 2,
    CTL_SET_ETCD = 4,
    CTL_SET_GLOBAL = 8 /* applies to every command */
};

struct ctl_flag {
    const char *name; /* "--count" */
    const char
        *value; /* placeholder in the help, "FILE" and "DIR" complete to paths; NULL: a switch */
    const char *text;    /* NULL: each command describes the flag */
    const char *choices; /* values for completion, separated by spaces; may be NULL */
    size_t field;        /* offset in struct ctl_options */
    enum ctl_flag_kind kind;
    enum ctl_flag_set set;
};

/* Ends with an entry whose name is NULL. */
extern const struct ctl_flag ctl_flags[];

/* The flag that `word` names, as "--flag" or "--flag=VALUE"; NULL if there is none. */
const struct ctl_flag *ctl_flag_find(const char *word);

/* The flag's index in ctl_options.given. */
size_t ctl_flag_index(const struct ctl_flag *flag);

/* Writes configuration key number `index` as a flag, such as "--store-url". Returns false after the
 * last key. The keys of the other programs are included. */
#define CTL_FLAG_BYTES 64
bool ctl_flag_of_key(uint32_t index, char ret_flag[CTL_FLAG_BYTES]);

/* Whether the argument that follows `word` is its value. */
bool ctl_flag_takes_next(const char *word);

#endif
