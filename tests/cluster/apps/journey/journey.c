/* A method whose steps each version has in another order. VERSION and STEPS: tests/cluster/workflows/versions.py
 * puts them in front. */
#include "journey.h"

static void gate(struct mrn_task *task, uint64_t id) {
    struct journey_gate gate;
    (void)id;
    for (journey_gate_get(1, &gate); !gate.open;)
        journey_gate_wait(task, &gate, MRN_FOREVER);
}

static void rest(struct mrn_task *task, uint64_t id) {
    mrn_sleep(task, 1000 + id);
}

static void ask(struct mrn_task *task, uint64_t id) {
    struct journey_journey_key key = {id}, answer;
    if (station_ask(task, &key, &answer) != MRN_CODE_OK || answer.id != id + 1)
        mrn_stop(MRN_CODE_INTERNAL, "the station says something else");
}

static void note(uint64_t id, char step) {
    struct journey_journey journey;
    journey_journey_get(id, &journey);
    journey.steps[strlen(journey.steps)] = step;
    journey_journey_save(&journey);
}

enum mrn_code journeys_go(struct mrn_task *task, const struct journey_journey_key *request,
                          struct journey_journey *response) {
    static const struct {
        void (*take)(struct mrn_task *task, uint64_t id);
        char letter;
    } ORDER[] = {STEPS};
    struct journey_journey journey = {.id = request->id, .version = VERSION};
    journey_journey_insert(&journey);
    for (uint32_t i = 0; i < MRN_COUNT(ORDER); i++) {
        ORDER[i].take(task, request->id);
        note(request->id, ORDER[i].letter);
    }
    journey_journey_get(request->id, response);
    return MRN_CODE_OK;
}

enum mrn_code journeys_open(const struct journey_gate *request, struct journey_gate *response) {
    journey_gate_get(request->id, response);
    response->open = request->open;
    journey_gate_save(response);
    return MRN_CODE_OK;
}
