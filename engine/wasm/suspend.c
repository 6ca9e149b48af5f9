/* Functions from which mrn_task_wait can be reached. When a call waits, each of them returns behind
 * the call that it is in, and keeps its variables, its values in work, and the number of that call
 * among all calls of its body. Later each begins by taking them in the opposite order and makes the
 * same call again, down to the import, which then returns.
 *
 * What is kept, and its order, is defined on the file: a compiler has no part in it. It is stored for
 * as long as a call waits, so it stays as it is. */
#include <assert.h>

#include "wasm/body.h"

/* "B5: " in front of the call, which is made again; its arguments are then zeros, and not looked at. */
void suspend_before_call(struct body *body, uint32_t pointer) {
    if (pointer != NOWHERE)
        body_say(body, "pointer = i%u;\n", pointer);
    body_say(body, "B%u:;\n", body->calls);
}

void suspend_behind_call(struct body *body, uint32_t pointer) {
    body_say(body, "if (rarely(m->move)) { ");
    if (pointer != NOWHERE)
        body_say(body, "*--m->kept = pointer; ");
    for (uint32_t i = body->height; i > 0; i--)
        body_say(body, "*--m->kept = %c%u; ", body_letter(body->stack[i - 1]), i - 1);
    body_say(body, "place = %u; goto leave; }\n", body->calls);
    if (body->coming == NULL)
        return;
    uint32_t count = body->height + (pointer != NOWHERE);
    fprintf(body->coming, "case %u: ", body->calls);
    if (count > 0)
        fprintf(body->coming, "into_machine(kept = m->take(m, %u)); ", count);
    for (uint32_t i = 0; i < body->height; i++)
        fprintf(body->coming, "%c%u = kept[%u]; ", body_letter(body->stack[i]), i, i);
    if (pointer != NOWHERE)
        fprintf(body->coming, "pointer = kept[%u]; ", body->height);
    fprintf(body->coming, "goto B%u;\n", body->calls);
}

void suspend_begin(FILE *out) {
    fputs("u32 place, pointer;\nconst u64 *kept;\nif (rarely(m->move)) goto come;\n", out);
}

void suspend_end(const struct body *body, uint32_t room, const char *coming, FILE *out) {
    const char *nothing = body->type->result != MODULE_NOTHING ? "return 0;\n" : "return;\n";
    assert(2 + body->variable_count <= room); /* saved.c sizes its buffer by the room */
    fprintf(out, "%sleave:\n", nothing);
    for (uint32_t i = body->variable_count; i > 0; i--)
        fprintf(out, "*--m->kept = v%u;\n", i - 1);
    fprintf(out, "*--m->kept = place;\n*--m->kept = %u;\n%s", body->place, nothing);
    fprintf(out, "come:\nenter(%u);\nlocate();\ninto_machine(kept = m->take(m, %u));\n", room,
            2 + body->variable_count);
    fprintf(out, "if (kept[0] != %u) stop_saved(m);\nplace = kept[1];\n", body->place);
    for (uint32_t i = 0; i < body->variable_count; i++)
        fprintf(out, "v%u = kept[%u];\n", i, 2 + i);
    fprintf(out, "switch (place) {\n%s}\nstop_saved(m);\n%s", coming, nothing);
}
