/* A client of the ledger. It transfers one unit at a time from account 1 to account 2. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "ledger_client.h"

enum { BATCH_SIZE = 8189, WINDOW = 256, MAX_ATTEMPTS = 5 };

static const char USAGE[] = "usage: ledger-client COMMAND NUMBER [SETTING=VALUE...]\n"
                            "  open N        opens the accounts 1 to N\n"
                            "  post N        posts N transfers, one after the other\n"
                            "  batch N       posts N transfers, in batches of 8,189\n"
                            "  pipeline N    posts N transfers, with 256 in flight\n"
                            "  statement N   prints the statement of account N\n"
                            "The default setting is node-urls=/ip4/127.0.0.1/udp/3000, where "
                            "`maroonctl app dev` listens.\n";

static struct mrn_client *client;
static struct {
    uint64_t posted, refused, unknown;
} totals;

/* A real program stores a transfer with its id before it sends it, to retry it after a crash. */
static struct ledger_transfer new_transfer(void) {
    static uint64_t next_id;
    if (next_id == 0)
        arc4random_buf(&next_id, sizeof next_id);
    return (struct ledger_transfer){.id_high = (uint64_t)time(NULL) * 1000000,
                                    .id_low = next_id++,
                                    .debit_account = 1,
                                    .credit_account = 2,
                                    .amount = 1,
                                    .ledger = 1,
                                    .code = 1};
}

/* ---- Outcomes ---- */

/* The attempts to send one request. The ledger posts an id only once, so a retry is always safe. */
struct attempts {
    uint32_t count;
    bool may_have_executed; /* one of them, without a response */
};

static bool should_retry(struct attempts *attempts, const struct mrn_client_result *result) {
    if (result->code == MRN_CODE_OK)
        return false;
    fprintf(stderr, "%s: %s\n", mrn_code_text(result->code), result->message);
    attempts->count++;
    if (result->effect != MRN_EFFECT_NONE)
        attempts->may_have_executed = true;
    const bool could_help = result->is_retryable || result->effect == MRN_EFFECT_UNKNOWN;
    return could_help && attempts->count < MAX_ATTEMPTS;
}

/* A refusal is not final while an earlier attempt is unaccounted for: that one may still execute,
 * for example after the account has received money. */
static void record(const struct attempts *attempts, enum ledger_verdict verdict) {
    if (verdict == LEDGER_VERDICT_CREATED || verdict == LEDGER_VERDICT_EXISTS)
        totals.posted++;
    else if (attempts->may_have_executed)
        totals.unknown++;
    else
        totals.refused++;
}

static bool print_totals(void) {
    printf("%" PRIu64 " posted, %" PRIu64 " refused, %" PRIu64 " unknown\n", totals.posted,
           totals.refused, totals.unknown);
    return totals.refused == 0 && totals.unknown == 0;
}

static bool has_succeeded(struct mrn_client_result result) {
    if (result.code != MRN_CODE_OK)
        fprintf(stderr, "%s: %s\n", mrn_code_text(result.code), result.message);
    return result.code == MRN_CODE_OK;
}

/* ---- Blocking calls ---- */

static bool open_accounts(uint64_t count) {
    const struct ledger_range range = {.first = 1, .count = count};
    struct mrn_client_result result = ledger_open(client, &range, NULL, NULL);
    /* A second Open would fail if the first one executed, so wait for the first. */
    while (result.effect == MRN_EFFECT_UNKNOWN && result.is_retryable)
        result = ledger_open_await(client, result.id, NULL, NULL);
    return has_succeeded(result) && printf("%" PRIu64 " accounts opened\n", count) > 0;
}

static bool post(uint64_t count) {
    for (uint64_t i = 0; i < count; i++) {
        const struct ledger_transfer transfer = new_transfer();
        struct attempts attempts = {0};
        struct ledger_outcome outcome;
        struct mrn_client_result result;
        do
            result = ledger_post(client, &transfer, NULL, &outcome);
        while (should_retry(&attempts, &result));
        record(&attempts, outcome.verdict);
    }
    return print_totals();
}

static bool post_batches(uint64_t count) {
    static struct ledger_transfer transfers[BATCH_SIZE];
    while (count > 0) {
        const uint32_t size = count < BATCH_SIZE ? (uint32_t)count : BATCH_SIZE;
        for (uint32_t i = 0; i < size; i++)
            transfers[i] = new_transfer();
        count -= size;

        const struct ledger_transfers batch = {.transfers = {transfers, size}};
        struct attempts attempts = {0};
        struct ledger_outcomes outcomes;
        struct mrn_client_result result;
        do
            result = ledger_post_many(client, &batch, NULL, &outcomes);
        while (should_retry(&attempts, &result));

        for (uint32_t i = 0; i < size; i++) /* a call that failed has no verdicts */
            record(&attempts, i < outcomes.verdicts.count ? outcomes.verdicts.items[i]
                                                          : LEDGER_VERDICT_UNSPECIFIED);
    }
    return print_totals();
}

static bool print_statement(uint64_t account) {
    struct ledger_statement_request request = {.account = account, .page_size = 1000};
    struct ledger_statement page;
    do {
        if (!has_succeeded(ledger_get_statement(client, &request, NULL, &page)))
            return false;
        for (uint32_t i = 0; i < page.transfers.count; i++) {
            const struct ledger_transfer *transfer = &page.transfers.items[i];
            const bool is_debit = transfer->debit_account == account;
            printf("%s %" PRIu64 " %s account %" PRIu64 "\n", is_debit ? "debit" : "credit",
                   transfer->amount, is_debit ? "to" : "from",
                   is_debit ? transfer->credit_account : transfer->debit_account);
        }
        request.from_timestamp = page.next_timestamp;
    } while (request.from_timestamp != 0);
    printf("account %" PRIu64 ": debits %" PRIu64 ", credits %" PRIu64 "\n", account,
           page.account.debits_posted, page.account.credits_posted);
    return true;
}

/* ---- Pipelined calls ---- */

struct slot {
    struct ledger_transfer transfer;
    struct attempts attempts;
    enum { SLOT_FREE, SLOT_READY, SLOT_IN_FLIGHT } state;
};

static void on_posted(void *user, const struct mrn_client_result *result,
                      const struct ledger_outcome *outcome) {
    struct slot *slot = user;
    slot->state = should_retry(&slot->attempts, result) ? SLOT_READY : SLOT_FREE;
    if (slot->state == SLOT_FREE)
        record(&slot->attempts, outcome->verdict);
}

static int submit(struct slot *slot) {
    const int error = ledger_post_submit(client, &slot->transfer, NULL, on_posted, slot);
    if (error == 0)
        slot->state = SLOT_IN_FLIGHT;
    return error == MRN_ERR_FULL ? 0 : error; /* it stays ready until after the next poll */
}

/* A retry executes after the transfers that were submitted meanwhile. These don't depend on order. */
static bool pipeline(uint64_t count) {
    static struct slot slots[WINDOW];
    uint64_t started = 0;
    int status = 0;
    while (status >= 0 && totals.posted + totals.refused + totals.unknown < count) {
        for (struct slot *slot = slots; slot < slots + WINDOW && status >= 0; slot++) {
            if (slot->state == SLOT_FREE && started < count) {
                *slot = (struct slot){.transfer = new_transfer(), .state = SLOT_READY};
                started++;
            }
            if (slot->state == SLOT_READY)
                status = submit(slot);
        }
        if (status >= 0)
            status = mrn_client_poll(client, 100000);
    }
    if (status < 0) {
        fprintf(stderr, "%s\n", mrn_error_text(status));
        totals.unknown = started - totals.posted - totals.refused;
    }
    return print_totals() && status >= 0;
}

static const struct command {
    const char *name;
    bool (*run)(uint64_t number);
} COMMANDS[] = {{"open", open_accounts},
                {"post", post},
                {"batch", post_batches},
                {"pipeline", pipeline},
                {"statement", print_statement}};

static const struct command *find_command(const char *name) {
    for (size_t i = 0; i < sizeof COMMANDS / sizeof COMMANDS[0]; i++)
        if (strcmp(name, COMMANDS[i].name) == 0)
            return &COMMANDS[i];
    return NULL;
}

int main(int count, char **arguments) {
    const struct command *command = count >= 3 ? find_command(arguments[1]) : NULL;
    if (command == NULL || arguments[2][strspn(arguments[2], "0123456789")] != '\0') {
        fputs(USAGE, stderr);
        return 2;
    }

    const char *const local[] = {"node-urls=/ip4/127.0.0.1/udp/3000", NULL};
    const char *const *settings = count > 3 ? (const char *const *)arguments + 3 : local;
    char error[MRN_CLIENT_ERROR_BYTES];
    if (mrn_client_open(settings, &client, error) != 0) {
        fprintf(stderr, "%s\n", error);
        return 1;
    }
    const bool succeeded = command->run(strtoull(arguments[2], NULL, 10));
    mrn_client_close(client);
    return succeeded ? 0 : 1;
}
