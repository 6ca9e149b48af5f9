/* Corrects what DPDK's drivers do around a burst, by redirecting their calls of the C library. The rest of
 * the process is not affected.
 *
 * memif copies packets from and to memory that it unmaps on a thread of its own as soon as the other side
 * ends (DPDK 22.11), which crashes a burst in progress. It first marks the port as not connected, so it is
 * enough that unmapping waits for the bursts.
 *
 * af_xdp wakes the kernel's receive path with a poll() that sleeps for up to a second. af_packet sleeps in
 * poll() while its transmit ring is full. Both also work if that call returns at once. */
#include <link.h>
#include <poll.h>
#include <sched.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "dataplane/net/internal.h"

static _Atomic uint32_t under_way;

void net_burst_begin(const struct net *net) {
    if (net->config.fabric == NET_FABRIC_MEMIF)
        atomic_fetch_add(&under_way, 1); /* before the driver looks whether the port is connected */
}

void net_burst_end(const struct net *net) {
    if (net->config.fabric == NET_FABRIC_MEMIF)
        atomic_fetch_sub(&under_way, 1);
}

static int unmap_between_bursts(void *address, size_t length_bytes) {
    atomic_thread_fence(memory_order_seq_cst);
    while (atomic_load(&under_way))
        sched_yield();
    return (int)syscall(SYS_munmap, address, length_bytes);
}

static int poll_without_sleeping(struct pollfd *fds, nfds_t count, int timeout_ms) {
    (void)timeout_ms;
    return poll(fds, count, 0);
}

/* ---- redirecting the driver's calls ---- */

struct redirection {
    enum net_fabric fabric;
    const char *library, *function;
    void (*replacement)(void);
};

static const struct redirection REDIRECTIONS[] = {
    {NET_FABRIC_MEMIF, "librte_net_memif.so", "munmap", (void (*)(void))unmap_between_bursts},
    {NET_FABRIC_AF_XDP, "librte_net_af_xdp.so", "poll", (void (*)(void))poll_without_sleeping},
    {NET_FABRIC_AF_PACKET, "librte_net_af_packet.so", "poll",
     (void (*)(void))poll_without_sleeping},
};

/* NOLINTBEGIN(performance-no-int-to-ptr): the loader describes objects by numeric addresses */

static const Elf64_Phdr *segment_of(const struct dl_phdr_info *object, uint32_t type) {
    for (uint32_t i = 0; i < object->dlpi_phnum; i++)
        if (object->dlpi_phdr[i].p_type == type)
            return &object->dlpi_phdr[i];
    return NULL;
}

/* glibc has relocated the addresses among these values. Returns 0 if there is no such entry. */
static uintptr_t dynamic_value(const struct dl_phdr_info *object, int64_t tag) {
    const Elf64_Dyn *entry = (void *)(object->dlpi_addr + segment_of(object, PT_DYNAMIC)->p_vaddr);
    while (entry->d_tag != DT_NULL && entry->d_tag != tag)
        entry++;
    return entry->d_tag == tag ? entry->d_un.d_val : 0;
}

static void redirect_slot(const struct dl_phdr_info *object, uintptr_t slot, uintptr_t target) {
    const uintptr_t page_bytes = (uintptr_t)sysconf(_SC_PAGESIZE), page = slot & -page_bytes;
    const Elf64_Phdr *relro = segment_of(object, PT_GNU_RELRO);
    const bool was_read_only =
        relro && page + page_bytes <= object->dlpi_addr + relro->p_vaddr + relro->p_memsz;
    if (mprotect((void *)page, page_bytes, PROT_READ | PROT_WRITE) != 0)
        return;
    atomic_store((_Atomic uintptr_t *)slot, target);
    if (was_read_only)
        (void)mprotect((void *)page, page_bytes, PROT_READ);
}

static int redirect_driver(struct dl_phdr_info *object, size_t object_bytes, void *context) {
    const struct redirection *redirection = context;
    (void)object_bytes;
    if (!strstr(object->dlpi_name, redirection->library))
        return 0;
    const Elf64_Rela *calls = (void *)dynamic_value(object, DT_JMPREL);
    const Elf64_Sym *symbols = (void *)dynamic_value(object, DT_SYMTAB);
    const char *names = (void *)dynamic_value(object, DT_STRTAB);
    const size_t count = dynamic_value(object, DT_PLTRELSZ) / sizeof *calls;
    if (!calls || !symbols || !names)
        return 1;
    for (size_t i = 0; i < count; i++)
        if (strcmp(names + symbols[ELF64_R_SYM(calls[i].r_info)].st_name, redirection->function) ==
            0)
            redirect_slot(object, object->dlpi_addr + calls[i].r_offset,
                          (uintptr_t)redirection->replacement);
    return 1;
}

/* NOLINTEND(performance-no-int-to-ptr) */

void net_bursts_guard_driver(const struct net *net) {
    for (size_t i = 0; i < RTE_DIM(REDIRECTIONS); i++)
        if (REDIRECTIONS[i].fabric == net->config.fabric)
            (void)dl_iterate_phdr(redirect_driver, (void *)&REDIRECTIONS[i]);
}
