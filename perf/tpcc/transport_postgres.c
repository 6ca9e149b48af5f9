/* libpq, with one connection for each terminal. A transaction is one prepared call of a function in procedures.sql, and takes one round trip. */
#include <err.h>
#include <libpq-fe.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "perf/tpcc/transport.h"

enum { FORMAT_TEXT, FORMAT_BINARY };

static const char *const CALLS[TPCC_KINDS] = {
    [TPCC_NEW_ORDER] = "new_order($1, $2, $3, $4, $5, $6)",
    [TPCC_PAYMENT] = "payment($1, $2, $3, $4, $5, $6, $7)",
    [TPCC_ORDER_STATUS] = "order_status($1, $2, $3, $4)",
    [TPCC_DELIVERY] = "delivery($1, $2)",
    [TPCC_STOCK_LEVEL] = "stock_level($1, $2, $3)"};

static const struct tpcc_target *target;
static PGconn *connections[TPCC_TERMINALS_MAX];
static bool committed[TPCC_TERMINALS_MAX];
static struct pollfd sockets[TPCC_TERMINALS_MAX];

static void require(bool succeeded, const PGconn *connection) {
    if (!succeeded)
        errx(1, "PostgreSQL: %s", PQerrorMessage(connection));
}

static void postgres_open(const struct tpcc_target *wanted) {
    target = wanted;
    for (uint32_t i = 0; i < target->terminals; i++) {
        PGconn *connection = connections[i] = PQconnectdb(target->arguments[0]);
        require(PQstatus(connection) == CONNECTION_OK, connection);
        sockets[i] = (struct pollfd){.fd = PQsocket(connection), .events = POLLIN};
        for (uint32_t kind = 0; kind < TPCC_KINDS; kind++) {
            char query[128];
            snprintf(query, sizeof query,
                     target->print ? "SELECT to_json(r) FROM (SELECT * FROM %s) r" : "SELECT %s",
                     CALLS[kind]);
            PGresult *result = PQprepare(connection, TPCC_METHODS[kind], query, 0, NULL);
            require(PQresultStatus(result) == PGRES_COMMAND_OK, connection);
            PQclear(result);
        }
    }
}

/* The lines of an order become one array for each of their fields. */
static void postgres_send(uint32_t terminal, const struct tpcc_input *input) {
    const struct tpcc_record *request = &input->request;
    const char *values[TPCC_FIELDS_MAX + TPCC_LINE_FIELDS];
    char text[TPCC_ENCODED_MAX_BYTES], *at = text;
    int count = 0;
    for (uint32_t i = 0; i < request->field_count; i++) {
        const struct tpcc_field *field = &request->fields[i];
        values[count++] = at;
        at = field->text ? stpcpy(at, field->text) : tpcc_put_decimal(at, field->number);
        *at++ = '\0';
    }
    for (uint32_t k = 0; request->line_count && k < TPCC_LINE_FIELDS; k++) {
        values[count++] = at;
        for (uint32_t i = 0; i < request->line_count; i++)
            at = tpcc_put_decimal(stpcpy(at, i ? "," : "{"), request->lines[i][k]);
        at = stpcpy(at, "}") + 1;
    }
    int sent = PQsendQueryPrepared(connections[terminal], TPCC_METHODS[input->kind], count, values,
                                   NULL, NULL, target->print ? FORMAT_TEXT : FORMAT_BINARY);
    require(sent, connections[terminal]);
}

/* The transaction has ended only when libpq has no further result. */
static void read_results(uint32_t terminal) {
    PGconn *connection = connections[terminal];
    require(PQconsumeInput(connection), connection);
    while (!PQisBusy(connection)) {
        PGresult *result = PQgetResult(connection);
        if (!result) {
            target->done(terminal, committed[terminal]);
            return;
        }
        committed[terminal] = PQresultStatus(result) == PGRES_TUPLES_OK;
        require(committed[terminal] || strstr(PQresultErrorMessage(result), TPCC_ROLLBACK_MESSAGE),
                connection);
        if (committed[terminal] && target->print)
            puts(PQgetvalue(result, 0, 0));
        PQclear(result);
    }
}

static bool postgres_receive(void) {
    if (poll(sockets, target->terminals, TPCC_TIMEOUT_MS) <= 0)
        return false;
    for (uint32_t i = 0; i < target->terminals; i++)
        if (sockets[i].revents)
            read_results(i);
    return true;
}

static void postgres_close(void) {
    for (uint32_t i = 0; i < target->terminals; i++)
        PQfinish(connections[i]);
}

const struct tpcc_transport TPCC_POSTGRES = {postgres_open, postgres_send, postgres_receive,
                                             postgres_close};
