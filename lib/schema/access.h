/* Access rules: the values of the method option (maroon.allow). proto/caller.h matches them against callers.
 *
 * Reading never fails on their content, because levels 5 to 7 accept whatever the option holds. A value that
 * contains a zero byte is read as "", which admits nobody.
 *
 * Threads: any.
 * Ownership: rules live in the chain of memory that they were read into (places.h). */
#ifndef MAROON_SCHEMA_ACCESS_H
#define MAROON_SCHEMA_ACCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SCHEMA_ACCESS_OPTION 50704
#define SCHEMA_ACCESS_RULES_MAX 32 /* of a method */
#define SCHEMA_ROLE_MAX_BYTES 63

#define SCHEMA_ALLOW_ANYONE "anyone"
#define SCHEMA_ALLOW_AUTHENTICATED "authenticated"
#define SCHEMA_ALLOW_WEBHOOK "webhook:" /* followed by a name */

/* A caller is admitted if any one rule matches. With a count of 0, the method has no rule. */
struct schema_access {
    const char *const *rules;
    uint32_t count;
};

/* `options` is a Schema__MethodOptions, or NULL. Returns false if there is no memory. */
bool schema_access_read(void **chain, const void *options, struct schema_access *ret_access);

bool schema_access_has(const struct schema_access *access, const char *rule);

/* Returns NAME for "webhook:NAME", and otherwise NULL. */
const char *schema_rule_webhook(const char *rule);

/* Whether the text has 1 to SCHEMA_ROLE_MAX_BYTES letters, digits and characters of "_-.:/", and is not one of
 * the other kinds of rule. */
bool schema_role_is_valid(const char *role);

/* Whether any method in a descriptor set has a rule. Returns false if the bytes are not a set. */
bool schema_set_has_rules(const void *set, size_t set_bytes);

#endif
