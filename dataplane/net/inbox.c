#include "dataplane/net/inbox.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "dataplane/net/net.h"

/* More than any datagram. The excess keeps the starts of the buffers in different cache sets. */
#define BUFFER_BYTES (65536 + 128)
#define CONTROL_BYTES (CMSG_SPACE(sizeof(int)) + CMSG_SPACE(sizeof(struct in_pktinfo)))

struct net_inbox {
    uint32_t count;         /* of buffers that the last read has filled */
    uint32_t next;          /* the buffer that has the oldest packet */
    uint32_t offset_bytes;  /* of that packet in it */
    uint32_t segment_bytes; /* of each packet in it, except that the last one may be shorter */
    uint32_t own_ipv4;      /* at which it has arrived */
    struct mmsghdr messages[NET_BURST_COUNT];
    struct iovec vectors[NET_BURST_COUNT];
    struct sockaddr_in sources[NET_BURST_COUNT];
    _Alignas(struct cmsghdr) char controls[NET_BURST_COUNT][CONTROL_BYTES];
    _Alignas(64) uint8_t buffers[NET_BURST_COUNT][BUFFER_BYTES];
};

/* The kernel overwrites the lengths in each message that it fills. */
static void reset_message(struct net_inbox *inbox, uint32_t index) {
    inbox->messages[index].msg_hdr = (struct msghdr){.msg_name = &inbox->sources[index],
                                                     .msg_namelen = sizeof inbox->sources[index],
                                                     .msg_iov = &inbox->vectors[index],
                                                     .msg_iovlen = 1,
                                                     .msg_control = inbox->controls[index],
                                                     .msg_controllen = CONTROL_BYTES};
}

struct net_inbox *net_inbox_open(void) {
    struct net_inbox *inbox =
        mmap(NULL, sizeof *inbox, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (inbox == MAP_FAILED)
        return NULL;
    /* A transparent hugepage would make all buffers resident. */
    (void)madvise(inbox, sizeof *inbox, MADV_NOHUGEPAGE);
    for (uint32_t i = 0; i < NET_BURST_COUNT; i++) {
        inbox->vectors[i] = (struct iovec){inbox->buffers[i], BUFFER_BYTES};
        reset_message(inbox, i);
    }
    return inbox;
}

void net_inbox_close(struct net_inbox *inbox) {
    if (inbox)
        munmap(inbox, sizeof *inbox);
}

bool net_inbox_is_empty(const struct net_inbox *inbox) {
    return inbox->next == inbox->count;
}

void net_inbox_read(struct net_inbox *inbox, int fd, uint32_t max_count) {
    assert(net_inbox_is_empty(inbox));
    const uint32_t wanted = max_count < NET_BURST_COUNT ? max_count : NET_BURST_COUNT;
    const int count = recvmmsg(fd, inbox->messages, wanted, MSG_DONTWAIT, NULL);
    inbox->count = count > 0 ? (uint32_t)count : 0; /* an error reports an earlier send */
    inbox->next = 0;
}

static void read_controls(struct net_inbox *inbox, struct mmsghdr *message) {
    int segment_bytes = 0;
    struct in_pktinfo info = {0};
    for (struct cmsghdr *control = CMSG_FIRSTHDR(&message->msg_hdr); control;
         control = CMSG_NXTHDR(&message->msg_hdr, control)) {
        if (control->cmsg_level == SOL_UDP && control->cmsg_type == UDP_GRO)
            memcpy(&segment_bytes, CMSG_DATA(control), sizeof segment_bytes);
        else if (control->cmsg_level == IPPROTO_IP && control->cmsg_type == IP_PKTINFO)
            memcpy(&info, CMSG_DATA(control), sizeof info);
    }
    inbox->segment_bytes = segment_bytes > 0 ? (uint32_t)segment_bytes : message->msg_len;
    inbox->own_ipv4 = ntohl(info.ipi_spec_dst.s_addr);
}

struct net_inbox_packet net_inbox_take(struct net_inbox *inbox) {
    assert(!net_inbox_is_empty(inbox));
    struct mmsghdr *message = &inbox->messages[inbox->next];
    if (inbox->offset_bytes == 0)
        read_controls(inbox, message);
    const struct sockaddr_in *source = &inbox->sources[inbox->next];
    const uint32_t left_bytes = message->msg_len - inbox->offset_bytes;
    const uint32_t most_bytes = inbox->segment_bytes;
    const struct net_inbox_packet packet = {
        .bytes = inbox->buffers[inbox->next] + inbox->offset_bytes,
        .length_bytes = left_bytes < most_bytes ? left_bytes : most_bytes,
        .source = {.ipv4 = ntohl(source->sin_addr.s_addr), .port = ntohs(source->sin_port)},
        .own_ipv4 = inbox->own_ipv4};

    inbox->offset_bytes += packet.length_bytes;
    if (inbox->offset_bytes == message->msg_len) {
        reset_message(inbox, inbox->next++);
        inbox->offset_bytes = 0;
    }
    return packet;
}
