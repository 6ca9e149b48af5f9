#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "hugepages/preflight/internal.h"

/* One after the other, and each for as long as DNS takes: nobody waits for us but who asked. */
void preflight_names(struct preflight *p) {
    const struct config *g = p->config;
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_DGRAM};
    uint32_t named = 0, missing = 0;
    for (uint32_t i = 0; i < g->node_count; i++) {
        struct addrinfo *found = NULL;
        if (g->node[i].ipv4 || !g->node[i].host[0])
            continue;
        named++;
        int error = getaddrinfo(g->node[i].host, NULL, &hints, &found);
        if (!error)
            freeaddrinfo(found);
        else
            preflight_say(p, PREFLIGHT_WARN, "names", "%s of node %u: %s; %s", g->node[i].host, i,
                          gai_strerror(error),
                          g->program == CONFIG_NODE && i == g->index && !g->address[0]
                              ? "this node waits until its own name is known: let DNS know it"
                              : "it is out of reach until DNS knows it");
        missing += error != 0;
    }
    if (named && !missing)
        preflight_say(p, PREFLIGHT_OK, "names", "DNS knows all %u", named);
}
