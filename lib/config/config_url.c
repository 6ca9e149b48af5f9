#include "config/config_internal.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

int config_number_parse(const char *text, uint64_t *ret_number) {
    uint64_t number = 0;
    if (*text == '\0')
        return MRN_ERR_INVALID;
    for (const char *c = text; *c != '\0'; c++) {
        if (!isdigit((unsigned char)*c))
            return MRN_ERR_INVALID;
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, (uint64_t)(*c - '0'), &number))
            return MRN_ERR_INVALID;
    }
    *ret_number = number;
    return 0;
}

int config_list_next(const char **cursor, char *entry, size_t room) {
    const char *at = *cursor;
    if (*at == '\0')
        return 0;
    size_t length = strcspn(at, ",");
    if (length == 0 || length >= room)
        return MRN_ERR_INVALID;
    memcpy(entry, at, length);
    entry[length] = '\0';
    at += length;
    if (*at == ',' && *++at == '\0')
        return MRN_ERR_INVALID; /* a comma at the end */
    *cursor = at;
    return 1;
}

int config_ipv4_parse(const char *text, uint32_t *ret_ipv4, uint32_t *ret_prefix_bits) {
    char host[32];
    uint64_t bits = 24;
    size_t length = strcspn(text, "/");
    if (length >= sizeof host)
        return MRN_ERR_INVALID;
    memcpy(host, text, length);
    host[length] = '\0';
    if (text[length] == '/' &&
        (ret_prefix_bits == NULL || config_number_parse(text + length + 1, &bits) != 0 ||
         bits < 1 || bits > 32))
        return MRN_ERR_INVALID;
    struct in_addr address;
    if (inet_pton(AF_INET, host, &address) != 1)
        return MRN_ERR_INVALID;
    *ret_ipv4 = ntohl(address.s_addr);
    if (ret_prefix_bits != NULL)
        *ret_prefix_bits = (uint32_t)bits;
    return 0;
}

static bool host_name_valid(const char *name) {
    if (*name == '\0' || *name == '-' || *name == '.')
        return false;
    for (; *name != '\0'; name++)
        if (!isalnum((unsigned char)*name) && *name != '-' && *name != '.' && *name != '_')
            return false;
    return true;
}

int config_url_parse(const char *text, struct config_url *ret_url) {
    struct config_url url = {0};
    bool is_name = strncmp(text, "/dns4/", 6) == 0;
    if (!is_name && strncmp(text, "/ip4/", 5) != 0)
        return MRN_ERR_INVALID;
    const char *host = text + (is_name ? 6 : 5);
    size_t length = strcspn(host, "/");
    if (length == 0 || length >= sizeof url.host)
        return MRN_ERR_INVALID;
    memcpy(url.host, host, length);
    const char *rest = host + length;
    if (strncmp(rest, "/udp/", 5) != 0 && strncmp(rest, "/tcp/", 5) != 0)
        return MRN_ERR_INVALID;
    uint64_t port;
    if (config_number_parse(rest + 5, &port) != 0 || port < 1 || port > 65535)
        return MRN_ERR_INVALID;
    url.port = (uint16_t)port;
    if (is_name ? !host_name_valid(url.host)
                : (config_ipv4_parse(url.host, &url.ipv4, NULL) != 0 || url.ipv4 == 0))
        return MRN_ERR_INVALID;
    *ret_url = url;
    return 0;
}

int config_urls_parse(const char *text, struct config_url *ret_urls, uint32_t max) {
    char entry[128];
    uint32_t count = 0;
    int more;
    while ((more = config_list_next(&text, entry, sizeof entry)) == 1) {
        if (count == max || config_url_parse(entry, &ret_urls[count]) != 0)
            return MRN_ERR_INVALID;
        count++;
    }
    return more < 0 ? more : (int)count;
}

static bool urls_equal(const struct config_url *a, const struct config_url *b) {
    return a->port == b->port && a->ipv4 == b->ipv4 &&
           (a->ipv4 || strcasecmp(a->host, b->host) == 0);
}

/* Whether a URL stands in the list, but elsewhere. */
static bool stands_elsewhere(const struct config_url *url, const struct config_url list[],
                             uint32_t count, uint32_t entry) {
    for (uint32_t i = 0; i < count; i++)
        if (i != entry && urls_equal(url, &list[i]))
            return true;
    return false;
}

void config_list_entry(const char *list, uint32_t entry, char text[CONFIG_ENTRY_BYTES]) {
    int more = 1;
    for (uint32_t i = 0; i <= entry && more == 1; i++)
        more = config_list_next(&list, text, CONFIG_ENTRY_BYTES);
    if (more != 1)
        strcpy(text, "none");
}

bool config_nodes_differ(const char *ours, const char *theirs,
                         struct config_difference *ret_difference) {
    struct config_url a[CONFIG_NODES_MAX], b[CONFIG_NODES_MAX];
    int a_count = config_urls_parse(ours, a, CONFIG_NODES_MAX);
    int b_count = config_urls_parse(theirs, b, CONFIG_NODES_MAX);
    if (a_count < 0 || b_count < 0)
        return false; /* of a later version, perhaps: nothing is known */
    uint32_t ours_count = (uint32_t)a_count, theirs_count = (uint32_t)b_count, i = 0;
    for (; i < ours_count && i < theirs_count; i++)
        if (a[i].port != b[i].port || (a[i].ipv4 && b[i].ipv4 && a[i].ipv4 != b[i].ipv4) ||
            (!urls_equal(&a[i], &b[i]) && (stands_elsewhere(&a[i], b, theirs_count, i) ||
                                           stands_elsewhere(&b[i], a, ours_count, i))))
            break;
    if (i == ours_count && i == theirs_count)
        return false;
    ret_difference->entry = i;
    config_list_entry(ours, i, ret_difference->ours);
    config_list_entry(theirs, i, ret_difference->theirs);
    return true;
}

int config_links_parse(const char *text, struct config_link *ret_links, uint32_t max) {
    char entry[192];
    uint32_t count = 0;
    int more;
    while ((more = config_list_next(&text, entry, sizeof entry)) == 1) {
        struct config_link link = {0};
        char *device = strchr(entry, '=');
        if (count == max || device == NULL)
            return MRN_ERR_INVALID;
        *device++ = '\0';
        size_t length = strlen(device);
        if (length > 7 && strcmp(device + length - 7, ":server") == 0) {
            link.server = true;
            length -= 7;
        }
        if (length == 0 || length >= sizeof link.device ||
            config_ipv4_parse(entry, &link.peer_ipv4, NULL) != 0)
            return MRN_ERR_INVALID;
        memcpy(link.device, device, length);
        ret_links[count++] = link;
    }
    return more < 0 ? more : (int)count;
}

int config_cpus_parse(const char *text, uint32_t *ret_cpus, uint32_t max) {
    char entry[16];
    uint32_t count = 0;
    int more;
    while ((more = config_list_next(&text, entry, sizeof entry)) == 1) {
        uint64_t cpu;
        if (count == max || config_number_parse(entry, &cpu) != 0 || cpu > 1023)
            return MRN_ERR_INVALID;
        ret_cpus[count++] = (uint32_t)cpu;
    }
    return more < 0 ? more : (int)count;
}
