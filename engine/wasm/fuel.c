/* Writes the code that charges fuel, by the rules in limits.h. Each charge is a constant cN, which
 * function.c declares once the whole body has been read.
 *
 * In ABI 2 a basic block starts at the function's entry, at a loop's head, after `if`, `else` and
 * `br_if`, and at the `end` of an `if` or of a block that a reachable branch leads to. Calls do not end
 * a basic block. Only entries and loop heads check the balance; other blocks just subtract. */
#include <stdlib.h>

#include "wasm/body.h"

enum { NOP = 1, BLOCK, LOOP, IF, END = 0x0b, BR_IF = 0x0d };

/* A longer function also checks the balance when it returns. Otherwise a deep recursion could run the
 * rest of every active function without any check. */
#define UNCHECKED_MAX_BYTES 1024

/* Returns the index of a new cost of 0. */
static uint32_t add_cost(struct body *body) {
    if (body->cost_count == body->cost_room) {
        uint32_t room = 2 * body->cost_room + 16;
        uint32_t *costs = realloc(body->costs, room * sizeof *costs);
        if (costs == NULL) {
            module_no_memory(body->module);
            reader_fail(&body->reader, "no memory");
            return 0;
        }
        body->costs = costs;
        body->cost_room = room;
    }
    body->costs[body->cost_count] = 0;
    return body->cost_count++;
}

void fuel_count(struct body *body) {
    uint32_t opcode = body->opcode;
    if (body->module->abi != 2) {
        body->costs[body_frame(body)->cost]++;
        return;
    }
    if (opcode == NOP || opcode == BLOCK || opcode == END || body_frame(body)->dead)
        return;
    if (opcode == LOOP) /* fuel_open counts it on each pass */
        return;
    if (!body->in_block)
        body_say(body, "spend(c%u);\n", add_cost(body));
    body->costs[body->cost_count - 1]++;
    body->in_block = opcode != IF && opcode != BR_IF;
}

void fuel_open(struct body *body) {
    struct frame *frame = body_frame(body);
    if (body->depth > 1 && frame->opcode != LOOP) {
        frame->cost = frame[-1].cost;
        return;
    }
    frame->cost = add_cost(body);
    body->in_block = true;
    if (frame->opcode != LOOP)
        return;
    if (body->module->abi == 2)
        body->costs[frame->cost]++;
    body_say(body, "pay(c%u);\n", frame->cost);
}

void fuel_label(struct body *body) {
    body->in_block = false;
}

void fuel_return(struct body *body) {
    const struct reader *code = &body->module->functions[body->place].body;
    if (body->module->abi == 2 && body->calls > 0 && code->end - code->at > UNCHECKED_MAX_BYTES)
        body_say(body, "pay(0);\n");
}
