#include "dataplane/net/name_log.h"

#include "common/log.h"
#include "dataplane/net/address.h"

/* "10.0.0.1"; "none" for 0. */
static const char *host_format(uint32_t ipv4, char text[NET_ADDRESS_TEXT_BYTES]) {
    if (!ipv4)
        return "none";
    return net_ipv4_format(ipv4, text);
}

void name_log(void *context, const struct net_names_news *news) {
    char was[NET_ADDRESS_TEXT_BYTES], now[NET_ADDRESS_TEXT_BYTES];
    (void)context;
    if (news->why)
        mrn_log_warning(
            "name_unknown",
            "node=%u name=%s why=%s last_known=%s do=\"correct the name or its DNS record, unless "
            "that node is down; the lookup is retried every few seconds\"",
            news->number, mrn_log_quote(news->host), mrn_log_quote(news->why),
            host_format(news->was, was));
    else
        mrn_log_info(news->was && news->was != news->ipv4 ? "name_moved" : "name_found",
                     "node=%u name=%s address=%s before=%s", news->number,
                     mrn_log_quote(news->host), host_format(news->ipv4, now),
                     host_format(news->was, was));
}
