/* Deploys and runs vault.proto as native code, and builds the bodies that call it. One thread. */
#ifndef MAROON_TESTS_RUNTIME_VAULT_MACHINE_H
#define MAROON_TESTS_RUNTIME_VAULT_MACHINE_H

#include "proto/caller.h"
#include "runtime/runtime.h"
#include "tests/unit/runtime/vault_methods.h"

#define VAULT_SERVICE "vault.v1.Vault"
#define VAULT_REQUEST_MAX_BYTES 32

/* Steps of methods so far, and those among them that saw the wrong caller. */
extern uint64_t vault_steps, vault_wrong_callers;

/* Runs this application's methods, and passes all others to `others`. */
struct runtime_machine vault_machine(struct runtime_machine others);

/* `run` executes an epoch with one admin command. */
void vault_deploy(void (*run)(void *user, const void *order, uint32_t order_bytes), void *user);

/* Writes a Request that expects this caller, and returns its length. `sleep_us` must not be 0. */
size_t vault_request(const struct mrn_gateway_caller *caller, enum vault_plan plan,
                     uint64_t sleep_us, uint8_t ret_bytes[VAULT_REQUEST_MAX_BYTES]);

/* Fills in the header, and writes the extension and the caller, which follow it. Returns their length.
 * `key` 0: none. The request's hash stands for the method alone. */
size_t vault_body_start(const struct mrn_gateway_caller *caller, const char *method, uint32_t key,
                        struct wire_body_header *header, uint8_t *ret_bytes);

/* Whether a Response names this caller id. */
bool vault_response_is_for(const uint8_t *bytes, size_t length_bytes, const char *id);

#endif
