/* What the methods of vault.proto share with the code that runs them. The methods have a file of their
 * own, because maroon/app.h conflicts with the node's headers. One thread. */
#ifndef MAROON_TESTS_RUNTIME_VAULT_METHODS_H
#define MAROON_TESTS_RUNTIME_VAULT_METHODS_H

#include <stdint.h>

#include <maroon/module.h>

/* What Keep does before it sleeps, and how it ends. */
enum vault_plan {
    VAULT_SLEEP,
    VAULT_BEGIN, /* begins Follow with a delay */
    VAULT_CHILD, /* calls Follow as a child, and waits for it instead of sleeping */
    VAULT_FAIL,  /* registers Undo, and fails after its sleep */
    VAULT_PLANS
};

extern const struct mrn_module vault_module;

/* The state of a waiting call. */
struct vault_wait {
    uint64_t caller, plan;
};
extern struct vault_wait vault_wait;
uint32_t vault_resume(void *response);

/* Counts a method's step, and notes if its caller does not have this fingerprint. Returns the
 * caller's id. */
const char *vault_check_caller(uint64_t fingerprint);

#endif
