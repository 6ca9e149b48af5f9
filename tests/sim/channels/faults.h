/* The random faults of the channel simulator. Each seed enables its own subset of them. */
#ifndef MAROON_SIM_CHANNELS_FAULTS_H
#define MAROON_SIM_CHANNELS_FAULTS_H

#include "tests/sim/channels/world.h"

/* ---- faults.c: the network, the TLS engine and processes ---- */

void faults_open(uint64_t seed);
void faults_transmit(const struct packet *packet); /* for world_config */
uint64_t faults_engine_delay(void);                /* for world_config */
void faults_step(void);

/* Makes the network reliable, starts stopped processes, and replaces unusable certificates. */
void faults_stop(void);

/* ---- attacker.c: sees every packet, and sends from any address ---- */

enum attacker_power {
    ATTACKER_ABSENT,
    ATTACKER_OUTSIDER, /* has no key */
    ATTACKER_INSIDER /* also has the keys of the gateways, and forges plaintext HELLOs in any mode */
};

void attacker_open(uint64_t seed);
void attacker_set(enum attacker_power power);
void attacker_observe(const struct packet *packet);
void attacker_step(void);

#endif
