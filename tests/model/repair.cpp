// Exhaustive model of the recovery from damaged storage (protocol.md, section 16): bounds, torn
// logs, vouching, salvage and the published epoch. README.md states the properties and premises.
//
//   repair N=3 T=2 E=2 P=1 D=2 [SWITCH...]
//
// N nodes with the smallest majority, T terms (node 0 leads the first), E epochs in a log besides
// the first epochs of later terms, J records in a journal, P power losses, D damages, R rollbacks.
// The search is breadth-first, so a failure prints a shortest trace. Exit status: 0 PASS, 1 FAIL.
#include <algorithm>
#include <array>
#include <cctype>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace {

// clang-format off
#define SWITCHES(X) \
    /* Planted bugs */ \
    X(TORN_VOUCHES) X(BOUND_IGNORED) X(TOO_FEW_VOUCH) X(WAIVER_WITHOUT_ALL) \
    X(WAIVER_BEFORE_SALVAGE) X(NO_WAIVER) X(NO_SALVAGE) X(SALVAGE_IGNORES_ORDER) \
    X(SALVAGE_KEEPS_PROMISE) X(SALVAGE_COMMITS) X(END_DAMAGE_NOT_TORN) X(TORN_ENDS_IN_SAME_TERM) \
    X(BOUND_ENDS_BY_SEQ) X(BOUND_VOLATILE) X(TORN_VOLATILE) X(RECOVERED_STALE) \
    X(RECOVERED_OLDER_TERM) X(PUBLISHED_IGNORED) X(PUBLISHED_BY_SEQ) \
    /* Simpler rules that do not work */ \
    X(RECOVERED_SETS_BOUND) X(CHAIN_FROM_SOURCE_ALONE) \
    X(PROMISE_FROM_DISK_ALONE) X(SKIPPED_DELETED_WITH_REPAIR) \
    /* Premises, dropped to show that they are needed */ \
    X(LATE_COPIES_COUNT) X(ANY_BOUNDS) \
    /* Records note the commit_seq; otherwise no node ever learns of a commit */ \
    X(MARKS) \
    /* Accepts a cluster that is stuck */ \
    X(SAFETY_ONLY)
// clang-format on
#define DEFINE(name) bool name;
SWITCHES(DEFINE)

constexpr int NODES_MAX = 5, TERMS_MAX = 3, SEQ_MAX = 7, RECORDS_MAX = 12;
constexpr int SPARE_TERMS = 2; // for the check of liveness
int node_count = 3, quorum, term_count = 2, epoch_count = 2, record_count = 4;
int power_losses, damages, rollbacks;

// Logs

// An epoch is 8 x term + seq. It also names the log that it ends, so logs compare as numbers.
using Epoch = uint8_t;
using Epochs = uint64_t;  // a set of epochs
using Nodes = uint8_t;    // a set of nodes
constexpr Epoch ROOT = 8; // (1,0) is in every node's snapshot

int term_of(Epoch epoch) {
    return epoch / 8;
}
int seq_of(Epoch epoch) {
    return epoch % 8;
}
Epochs only(Epoch epoch) {
    return Epochs{1} << epoch;
}
Epoch greatest(Epochs epochs) {
    return 63 - __builtin_clzll(epochs | only(ROOT));
}
int count(Nodes nodes) {
    return __builtin_popcount(nodes);
}
Nodes all_nodes() {
    return (1 << node_count) - 1;
}

struct Record {
    Epoch epoch;
    uint8_t mark : 3;    // the commit_seq known when it was written
    uint8_t skipped : 1; // behind a hole: intact, but not replayed
    uint8_t late : 4;    // for the premise only: see is_surveyed()
};
struct Promise {
    Epoch log; // 0: none was given
    Epoch bound;
    bool torn, has_fragments, is_unsearched;
};
struct Node {
    // On disk
    uint8_t length;
    Record journal[RECORDS_MAX];
    uint8_t promised;
    Epoch bound;            // 0: none
    uint8_t torn;           // the promise at startup; 0: not torn
    bool bound_from_leader; // only with RECOVERED_SETS_BOUND
    // In memory
    bool leads;      // it won its promised term, and has not stepped down
    Epoch goal;      // the end of the leader's log, from RECOVERED
    Nodes fruitless; // sources from which a salvage made no progress
    // Sent, by term
    Promise promises[TERMS_MAX + 1];
    Epoch acks[TERMS_MAX + 1];
};
enum Phase : uint8_t { UNUSED, PREPARING, ADOPTING, LEADING, OVER };
struct Term {
    Phase phase;
    Epoch adopted, end, committed;
    Epoch published; // by this term's leader
    Epoch too_late;  // the first epoch that it proposed after a later term had published one
};
struct State {
    uint8_t newest_term, power_losses, damages, rollbacks;
    Term terms[TERMS_MAX + SPARE_TERMS + 1];
    Node nodes[NODES_MAX];
};

Epoch parent(const State &s, Epoch epoch) {
    Epoch adopted = s.terms[term_of(epoch)].adopted;
    return seq_of(epoch) - 1 > seq_of(adopted) ? epoch - 1 : adopted;
}
Epoch prefix(const State &s, Epoch log, int seq) {
    while (seq_of(log) > seq)
        log = parent(s, log);
    return log;
}
bool contains(const State &s, Epoch log, Epoch epoch) {
    return prefix(s, log, seq_of(epoch)) == epoch;
}
// The epochs of a log above the given seq.
Epochs chain(const State &s, Epoch log, int seq = 0) {
    Epochs epochs = 0;
    for (; seq_of(log) > seq; log = parent(s, log))
        epochs |= only(log);
    return epochs;
}
// The greatest log that continues `start` with the available epochs.
Epoch greatest_chain(const State &s, Epoch start, Epochs available) {
    for (Epochs ends = available; ends != 0; ends &= ~only(greatest(ends))) {
        Epoch end = greatest(ends);
        if (contains(s, end, start) && (chain(s, end, seq_of(start)) & ~available) == 0)
            return end;
    }
    return start;
}

// Journals

Epoch log_of(const Node &node) {
    for (int r = node.length; r-- > 0;)
        if (!node.journal[r].skipped)
            return node.journal[r].epoch;
    return ROOT;
}
int commit_seq(const Node &node) {
    int seq = 0;
    for (int r = 0; r < node.length; r++)
        if (!node.journal[r].skipped)
            seq = std::max<int>(seq, node.journal[r].mark);
    return seq;
}
Epochs intact(const Node &node, bool with_late = true) {
    Epochs epochs = 0;
    for (int r = 0; r < node.length; r++)
        if (with_late || !node.journal[r].late)
            epochs |= only(node.journal[r].epoch);
    return epochs;
}
Epochs intact_anywhere(const State &s, bool with_late = true) {
    Epochs epochs = 0;
    for (int i = 0; i < node_count; i++)
        epochs |= intact(s.nodes[i], with_late);
    return epochs;
}
bool has_skipped(const Node &node) {
    return std::any_of(node.journal, node.journal + node.length,
                       [](Record record) { return record.skipped; });
}
void erase(Node &node, int r) {
    std::copy(node.journal + r + 1, node.journal + node.length, node.journal + r);
    node.journal[--node.length] = {};
}
bool under_repair(const Node &node) {
    return node.bound != 0 || node.torn != 0;
}

// Ends the bound and the torn log when their conditions hold.
void review(const State &s, Node &node) {
    Epoch log = log_of(node);
    if (node.goal != 0 && log >= node.goal)
        node.bound = node.torn = 0;
    if (BOUND_ENDS_BY_SEQ ? seq_of(log) >= seq_of(node.bound) : log >= node.bound)
        node.bound = 0, node.bound_from_leader = false;
    if (term_of(log) > node.torn)
        node.torn = 0;
    if (under_repair(node))
        return;
    node.goal = node.fruitless = 0;
    // A log that is greater than the bound need not contain the skipped epochs.
    for (int r = node.length; r-- > 0;) {
        Epoch epoch = node.journal[r].epoch;
        bool is_spare = contains(s, log, epoch) || seq_of(epoch) <= commit_seq(node);
        if (node.journal[r].skipped && (is_spare || SKIPPED_DELETED_WITH_REPAIR))
            erase(node, r);
    }
}
// True if a pending promise or a fruitless salvage has reported what node i holds. A copy that the
// node writes afterwards is late: an election may not see it.
bool is_surveyed(const State &s, int i) {
    bool surveyed = false;
    for (const Promise &promise : s.nodes[i].promises)
        surveyed |= promise.log != 0;
    for (int j = 0; j < node_count; j++)
        surveyed |= (s.nodes[j].fruitless >> i & 1) != 0;
    return surveyed;
}
// Writes the first epoch of `log` that node i lacks, which replaces any later ones.
void write_next(State &s, int i, Epoch log, int known_commit_seq = 0) {
    Node &node = s.nodes[i];
    Epoch epoch = log;
    while (!contains(s, log_of(node), parent(s, epoch)))
        epoch = parent(s, epoch);
    if (node.length == RECORDS_MAX) {
        puts("CAPPED: a journal is full");
        exit(2);
    }
    int mark = std::max(commit_seq(node), std::min(known_commit_seq, seq_of(epoch)));
    node.fruitless = 0;
    node.journal[node.length++] = {epoch, uint8_t(MARKS ? mark : 0), 0, is_surveyed(s, i)};
    review(s, node);
    if (TORN_ENDS_IN_SAME_TERM && term_of(epoch) == node.torn)
        node.torn = 0;
}

// The protocol

void forget_messages(State &s, int term) {
    for (int i = 0; i < node_count && term <= TERMS_MAX; i++) {
        s.nodes[i].promises[term] = {};
        s.nodes[i].acks[term] = 0;
    }
}
void step_down(State &s, int i) {
    Node &node = s.nodes[i];
    if (!node.leads)
        return;
    node.leads = false;
    s.terms[node.promised].phase = OVER;
    forget_messages(s, node.promised);
}
void raise_promise(State &s, int i, int term) {
    if (term <= s.nodes[i].promised)
        return;
    step_down(s, i);
    s.nodes[i].promised = term;
}
int win(State &s, int i) {
    int term = ++s.newest_term;
    raise_promise(s, i, term);
    s.nodes[i].leads = true;
    s.terms[term].phase = PREPARING;
    return term;
}
Promise promise_of(const Node &node) {
    return {log_of(node), node.bound, node.torn != 0,
            under_repair(node) && has_skipped(node) && !WAIVER_BEFORE_SALVAGE,
            under_repair(node) && node.fruitless != all_nodes()};
}
// Only the holder of the key publishes, so this is what the winner of `term` reads from etcd.
Epoch published_before(const State &s, int term) {
    Epoch published = ROOT;
    for (int t = 1; t < term; t++)
        published = std::max(published, s.terms[t].published);
    return published;
}
Epoch newest_published(const State &s) {
    return published_before(s, s.newest_term + 1);
}
// The greatest term that a starting node finds in etcd, in the leader key or the published epoch.
int term_in_etcd(const State &s) {
    return s.terms[s.newest_term].phase != OVER ? s.newest_term : term_of(newest_published(s));
}

using Promises = std::array<Promise, NODES_MAX>;

// Returns the log that the winner adopts, given the promises that arrived, or 0 if it must wait.
Epoch elect(const State &s, int term, const Promises &promises) {
    Epoch best = 0;
    int given = 0, vouching = 0;
    bool has_fragments = false, is_unsearched = false;
    for (const Promise &promise : promises) {
        given += promise.log != 0;
        best = std::max(best, promise.log);
        has_fragments |= promise.has_fragments;
        is_unsearched |= promise.is_unsearched;
    }
    bool waiver = !NO_WAIVER && (given == node_count || WAIVER_WITHOUT_ALL) &&
                  !(has_fragments && is_unsearched);
    for (const Promise &promise : promises) // the best log may now reach its fragments
        waiver &= !promise.has_fragments || promise.log == best;
    for (const Promise &promise : promises)
        vouching += promise.log != 0 && (promise.bound <= best || BOUND_IGNORED) &&
                    (!promise.torn || waiver || TORN_VOUCHES);
    if (given < quorum || vouching < node_count - quorum + (TOO_FEW_VOUCH ? 0 : 1))
        return 0;
    Epoch published = published_before(s, term);
    bool has_published =
        PUBLISHED_BY_SEQ ? seq_of(best) >= seq_of(published) : contains(s, best, published);
    return has_published || PUBLISHED_IGNORED ? best : 0;
}
// The leader sends an epoch before its own write is stable; that write is a step of try_following().
void propose(State &s, int term) {
    Term &t = s.terms[term];
    t.phase = LEADING;
    t.end = 8 * term + seq_of(std::max(t.end, t.adopted)) + 1;
    if (t.too_late == 0 && term_of(newest_published(s)) > term)
        t.too_late = t.end;
}
// An epoch counts as committed as soon as k nodes have acknowledged it.
void acknowledge(State &s, int i, int term, Epoch epoch) {
    Term &t = s.terms[term];
    if (t.phase != LEADING || term_of(epoch) != term || epoch <= t.committed)
        return;
    s.nodes[i].acks[term] = std::max(s.nodes[i].acks[term], epoch);
    int acks = 0;
    for (int j = 0; j < node_count; j++)
        acks += s.nodes[j].acks[term] >= epoch;
    if (acks < quorum)
        return;
    t.committed = epoch;
    for (int j = 0; j < node_count; j++)
        if (s.nodes[j].acks[term] <= epoch)
            s.nodes[j].acks[term] = 0;
}
// Node i writes at most `limit` epochs of the source's chain. Returns how many it wrote.
int salvage(State &s, int i, int source, int limit) {
    Node &node = s.nodes[i];
    const Node &from = s.nodes[source];
    // With the node's own epochs among them, the greatest chain never ends below its log.
    Epochs available = intact(from);
    if (!CHAIN_FROM_SOURCE_ALONE && !SALVAGE_IGNORES_ORDER)
        available |= intact(node);
    Epoch end = greatest_chain(s, prefix(s, log_of(node), commit_seq(node)), available);
    int marked = SALVAGE_COMMITS ? seq_of(end) : 0;
    for (int r = 0; r < from.length; r++)
        if (contains(s, end, from.journal[r].epoch))
            marked = std::max<int>(marked, from.journal[r].mark);
    if (end <= log_of(node) && !SALVAGE_IGNORES_ORDER)
        end = prefix(s, end, marked);
    int written = 0;
    for (; written < limit && !contains(s, log_of(node), end); written++) {
        write_next(s, i, end, marked);
        if (!SALVAGE_KEEPS_PROMISE)
            raise_promise(s, i, term_of(log_of(node)));
    }
    // A source that may still acknowledge the lost epochs may also still receive them.
    int lost_term = std::max<int>(node.torn, term_of(node.bound));
    if (written == 0 && under_repair(node) && from.promised > lost_term)
        node.fruitless |= 1 << source;
    return written;
}
bool may_salvage(const Node &node) {
    return under_repair(node) && !node.leads && !NO_SALVAGE;
}

// Restarts node i, whose journal shows the given bound and torn log.
void restart(State &s, int i, Epoch bound, bool torn) {
    step_down(s, i);
    Node &node = s.nodes[i];
    node.goal = node.fruitless = 0;
    node.bound = BOUND_VOLATILE ? bound : std::max(node.bound, bound);
    if (torn || TORN_VOLATILE)
        node.torn = torn ? node.promised : 0;
    review(s, node);
}

// Properties

// The end of what a term has made permanent. A rollback may lose anything that is not published.
Epoch permanent(const Term &term) {
    return std::max(ROOT, rollbacks > 0 ? term.published : term.committed);
}
Epochs permanent_epochs(const State &s) {
    Epochs epochs = 0;
    for (int t = 1; t <= s.newest_term; t++)
        epochs |= chain(s, permanent(s.terms[t]));
    return epochs;
}
const char *safety_violation(const State &s) {
    Epoch newest = ROOT;
    for (int t = 1; t <= s.newest_term; t++) {
        if (s.terms[t].adopted != 0 && !contains(s, s.terms[t].adopted, newest))
            return "a winner adopts a log that lacks a committed epoch";
        if (s.terms[t].too_late != 0 && s.terms[t].committed >= s.terms[t].too_late)
            return "a deposed leader commits a new epoch after its successor has published one";
        newest = std::max(newest, permanent(s.terms[t]));
    }
    for (int i = 0; i < node_count; i++) {
        const Node &node = s.nodes[i];
        Epoch log = log_of(node);
        if (node.promised < term_of(log))
            return "a promise is below the term of the log";
        if (rollbacks == 0 && (seq_of(log) < commit_seq(node) ||
                               !contains(s, newest, prefix(s, log, commit_seq(node)))))
            return "a node commits an epoch that the cluster has not committed";
    }
    if ((permanent_epochs(s) & ~intact_anywhere(s)) != 0)
        return "a committed epoch has no copy";
    return nullptr;
}

// The premise of liveness. A bound above every log that the intact epochs can form looks exactly
// like the loss of a committed epoch, so k such bounds must stop the cluster.
bool bounds_can_be_met(const State &s) {
    Epoch best = greatest_chain(s, ROOT, intact_anywhere(s));
    int unmet = 0;
    for (int i = 0; i < node_count; i++)
        unmet += s.nodes[i].bound > best && !s.nodes[i].bound_from_leader;
    return unmet < quorum || ANY_BOUNDS;
}
void salvage_everything(State &s) {
    for (bool progress = true; progress;) {
        progress = false;
        for (int i = 0; i < node_count; i++)
            for (int source = 0; source < node_count && may_salvage(s.nodes[i]); source++)
                progress |= salvage(s, i, source, SEQ_MAX) > 0 && !SALVAGE_IGNORES_ORDER;
    }
}
int prepare_everywhere(State &s) {
    int term = win(s, 0);
    for (int i = 0; i < node_count; i++)
        raise_promise(s, i, term);
    return term;
}
// Runs one schedule without faults, which must end every repair: a winner gives up, the nodes
// salvage, and the next winner replicates an epoch to all of them.
const char *recovery_violation(State s) {
    prepare_everywhere(s);
    step_down(s, 0);
    salvage_everything(s);
    int term = prepare_everywhere(s);
    Promises promises = {};
    for (int i = 0; i < node_count; i++)
        promises[i] = promise_of(s.nodes[i]);
    Term &t = s.terms[term];
    t.adopted = elect(s, term, promises);
    if (t.adopted == 0)
        return SAFETY_ONLY ? nullptr : "no leader can be elected";
    if (safety_violation(s) != nullptr)
        return "the next election loses or changes a committed epoch";
    propose(s, term);
    for (int i = 0; i < node_count; i++)
        while (log_of(s.nodes[i]) != t.end)
            write_next(s, i, t.end);
    if (!SAFETY_ONLY && std::any_of(s.nodes, s.nodes + node_count, under_repair))
        return "a repair never ends";
    return safety_violation(s);
}

// The search

uint64_t hash_bytes(const void *bytes, size_t size) {
    uint64_t hash = 0;
    for (size_t at = 0; at < size; at += 8) {
        uint64_t word = 0;
        memcpy(&word, static_cast<const char *>(bytes) + at, std::min<size_t>(8, size - at));
        hash = (hash ^ word) * 0x9e3779b97f4a7c15 + 1;
        hash = (hash ^ hash >> 32) * 0xd6e8feb86659fd93;
        hash ^= hash >> 29;
    }
    return hash;
}
// States that differ only in the numbering of the nodes mostly get the same hash.
uint64_t hash_state(const State &s) {
    std::array<std::pair<uint64_t, int>, NODES_MAX> order = {};
    for (int i = 0; i < node_count; i++) {
        Node node = s.nodes[i];
        node.fruitless = count(node.fruitless);
        order[i] = {hash_bytes(&node, sizeof node), i};
    }
    std::sort(order.begin(), order.end(), std::greater<>()); // unused slots come last
    uint64_t words[NODES_MAX + 1] = {hash_bytes(&s, offsetof(State, nodes))};
    for (int i = 0; i < node_count; i++) {
        words[i + 1] = order[i].first;
        for (int j = 0; j < node_count; j++)
            words[i + 1] ^= (s.nodes[order[i].second].fruitless >> order[j].second & 1) << j;
    }
    return hash_bytes(words, sizeof words) | 1;
}

class HashSet {
  public:
    // Returns true if the hash, which must not be 0, is new.
    bool insert(uint64_t hash) {
        if (2 * size >= slots.size())
            grow();
        size_t at = (hash >> 1) & (slots.size() - 1);
        for (; slots[at] != 0; at = (at + 1) & (slots.size() - 1))
            if (slots[at] == hash)
                return false;
        slots[at] = hash;
        size++;
        return true;
    }
    size_t size = 0;

  private:
    void grow() {
        std::vector<uint64_t> old(std::max<size_t>(1024, 4 * slots.size()));
        old.swap(slots);
        size = 0;
        for (uint64_t hash : old)
            if (hash != 0)
                insert(hash);
    }
    std::vector<uint64_t> slots;
};

struct Step {
    const char *format; // of the argument
    uint32_t previous;
    uint8_t node, argument;
    Epoch log, bound; // of the node, after the step
    bool torn;
};
constexpr size_t STATES_MAX = 30000000;
std::deque<Step> steps; // by state
std::deque<State> queue;
uint32_t current;
HashSet seen, seen_at_rest;

void print_trace(uint32_t index) {
    if (index == 0)
        return;
    const Step &step = steps[index];
    print_trace(step.previous);
    char text[80];
    snprintf(text, sizeof text, step.format, step.argument);
    printf("  node %d %-50s log (%d,%d)", step.node, text, term_of(step.log), seq_of(step.log));
    if (step.bound != 0)
        printf(", bound (%d,%d)", term_of(step.bound), seq_of(step.bound));
    puts(step.torn ? ", torn" : "");
}
void fail(const char *reason) {
    print_trace(steps.size() - 1);
    printf("FAIL: %s (%zu states)\n", reason, seen.size);
    exit(1);
}
void check_liveness(State s) {
    for (int i = 0; i < node_count; i++)
        step_down(s, i);
    if (!seen_at_rest.insert(hash_state(s)) || !bounds_can_be_met(s))
        return;
    if (const char *violation = recovery_violation(s))
        fail(violation);
}
// Records the state that node i reached by the described step.
void visit(State &s, int i, const char *format, int argument = 0) {
    if (s.nodes[i].length > record_count)
        return;
    for (int j = 0; j < node_count; j++)
        if (LATE_COPIES_COUNT || !is_surveyed(s, j))
            for (int r = 0; r < s.nodes[j].length; r++)
                s.nodes[j].journal[r].late = 0;
    if (!seen.insert(hash_state(s)))
        return;
    const Node &node = s.nodes[i];
    steps.push_back(
        {format, current, uint8_t(i), uint8_t(argument), log_of(node), node.bound, node.torn != 0});
    if (const char *violation = safety_violation(s))
        fail(violation);
    check_liveness(s);
    queue.push_back(s);
}

// The steps of node i

void try_election(const State &s, int i) {
    int term = s.nodes[i].promised;
    for (Nodes arrived = 0; arrived <= all_nodes(); arrived++) {
        if ((arrived >> i & 1) == 0)
            continue;
        Promises promises = {};
        for (int j = 0; j < node_count; j++)
            if (arrived >> j & 1)
                promises[j] = j == i ? promise_of(s.nodes[i]) : s.nodes[j].promises[term];
        Epoch best = elect(s, term, promises);
        if (best == 0)
            continue;
        State next = s;
        next.terms[term].adopted = best;
        next.terms[term].phase = ADOPTING;
        forget_messages(next, term);
        if (best == log_of(s.nodes[i]))
            propose(next, term);
        visit(next, i, "is elected by the promises of the set %#x", arrived);
    }
}
void try_leading(const State &s, int i) {
    int term = s.nodes[i].promised;
    const Term &t = s.terms[term];
    if (t.phase == PREPARING)
        try_election(s, i);
    if (t.phase == ADOPTING && (chain(s, t.adopted) & ~intact_anywhere(s)) == 0) {
        State next = s;
        write_next(next, i, t.adopted);
        if (log_of(next.nodes[i]) == t.adopted)
            propose(next, term);
        visit(next, i, "adopts an epoch");
    }
    if (t.phase == LEADING && seq_of(t.end) < epoch_count && (term == 1 || t.committed != 0)) {
        State next = s;
        propose(next, term);
        visit(next, i, "proposes seq %d", seq_of(t.end) + 1);
    }
    if (rollbacks > 0 && term == s.newest_term && t.committed > t.published &&
        (chain(s, t.committed) & ~intact_anywhere(s)) == 0) {
        State next = s;
        next.terms[term].published = t.committed;
        visit(next, i, "publishes seq %d", seq_of(t.committed));
    }
    if (under_repair(s.nodes[i])) {
        State next = s;
        step_down(next, i);
        visit(next, i, "releases the key");
    }
}
// PREPARE and PROPOSE stay in the network, so they may arrive at any later time.
void try_following(const State &s, int i, int term) {
    const Term &t = s.terms[term];
    Epoch log = log_of(s.nodes[i]);
    State promised = s;
    raise_promise(promised, i, term);
    if (!promised.nodes[i].leads) {
        State next = promised;
        if (t.phase == PREPARING)
            next.nodes[i].promises[term] = promise_of(s.nodes[i]);
        visit(next, i, "promises term %d", term);
    }
    if (t.end == 0)
        return;
    if (term_of(log) == term && log > t.committed) {
        State next = promised;
        acknowledge(next, i, term, log);
        visit(next, i, "acknowledges a duplicate in term %d", term);
    }
    if (contains(s, log, t.end))
        return;
    for (int knows_commit = 0; knows_commit <= MARKS; knows_commit++) {
        State next = promised;
        write_next(next, i, t.end, knows_commit * seq_of(t.committed));
        acknowledge(next, i, term, log_of(next.nodes[i]));
        visit(next, i, "writes and acknowledges an epoch in term %d", term);
    }
}
void try_recovered(const State &s, int i, int term) {
    const Term &t = s.terms[term];
    if (t.phase != LEADING || s.nodes[i].goal != 0)
        return;
    State next = s;
    Node &node = next.nodes[i];
    Epoch end = RECOVERED_STALE ? t.adopted : t.end;
    if (RECOVERED_SETS_BOUND)
        node.bound = end, node.torn = 0, node.bound_from_leader = true;
    else
        node.goal = end;
    review(s, node);
    visit(next, i, "receives RECOVERED from the leader of term %d", term);
}
void try_repair(const State &s, int i) {
    for (int term = RECOVERED_OLDER_TERM ? 1 : s.nodes[i].promised; term <= s.nodes[i].promised;
         term++)
        try_recovered(s, i, term);
    for (int source = 0; source < node_count && may_salvage(s.nodes[i]); source++)
        for (int limit = 1; limit <= SEQ_MAX; limit++) {
            State next = s; // a small limit stands for an interruption
            int written = salvage(next, i, source, limit);
            visit(next, i, written > 0 ? "salvages from node %d" : "salvages nothing from node %d",
                  source);
            if (written < limit)
                break;
        }
}

// Faults

// A torn write was never acknowledged, so the log is as it was before that write.
void try_power_loss(const State &s, int i) {
    for (bool torn : {false, true}) {
        State next = s;
        next.power_losses++;
        restart(next, i, 0, torn);
        visit(next, i, torn ? "loses power during a write" : "restarts");
    }
}
// The premise of safety: a fault leaves another copy of each committed epoch that it destroys, and
// that copy is not late.
void visit_fault(const State &s, State &next, int i, const char *format, int argument) {
    Epochs destroyed = intact(s.nodes[i]) & ~intact(next.nodes[i]);
    if ((destroyed & permanent_epochs(s) & ~intact_anywhere(next, false)) == 0)
        visit(next, i, format, argument);
}
void try_damage(const State &s, int i, int r) {
    State cut = s; // the records from r on are damaged
    cut.damages++;
    State holed = cut; // only record r is damaged
    while (cut.nodes[i].length > r)
        erase(cut.nodes[i], r);

    State next = cut;
    restart(next, i, 0, true);
    visit_fault(s, next, i, "loses records from %d on, which look torn", r);
    restart(cut, i, greatest(intact(cut.nodes[i])) + 1, !END_DAMAGE_NOT_TORN);
    visit_fault(s, cut, i, "loses records from %d on, known to be stable", r);

    Node &node = holed.nodes[i];
    if (r + 1 == node.length)
        return;
    erase(node, r);
    for (int later = r; later < node.length; later++)
        node.journal[later].skipped = 1;
    restart(holed, i, greatest(intact(node)), false);
    visit_fault(s, holed, i, "loses record %d and skips the rest", r);
}
// The volume returns to any shorter journal and any earlier promise, and shows no damage.
void try_rollback(const State &s, int i, int length) {
    State old = s;
    old.rollbacks++;
    step_down(old, i);
    Node &node = old.nodes[i];
    while (node.length > length)
        erase(node, length);
    node.bound = node.torn = 0;
    restart(old, i, has_skipped(node) ? greatest(intact(node)) : 0, false);
    for (; node.promised >= term_of(greatest(intact(node))); node.promised--) {
        State next = old;
        if (!PROMISE_FROM_DISK_ALONE)
            raise_promise(next, i, term_in_etcd(next));
        visit_fault(s, next, i, "is rolled back to the promise %d", node.promised);
    }
}

void explore(const State &s, int i) {
    const Node &node = s.nodes[i];
    if (node.leads)
        try_leading(s, i);
    for (int term = node.promised; term <= s.newest_term; term++)
        try_following(s, i, term);
    if (s.newest_term < term_count) {
        State next = s;
        int term = win(next, i);
        visit(next, i, "wins term %d", term);
    }
    if (under_repair(node))
        try_repair(s, i);
    if (s.power_losses < power_losses)
        try_power_loss(s, i);
    for (int r = 0; r < node.length && s.damages < damages; r++)
        try_damage(s, i, r);
    for (int length = 0; length <= node.length && s.rollbacks < rollbacks; length++)
        try_rollback(s, i, length);
}

bool parse(const std::string &argument) {
#define PARSE(name)        \
    if (argument == #name) \
        return (name) = true;
    SWITCHES(PARSE)
    const std::pair<const char *, int *> sizes[] = {
        {"N=", &node_count},   {"T=", &term_count}, {"E=", &epoch_count}, {"J=", &record_count},
        {"P=", &power_losses}, {"D=", &damages},    {"R=", &rollbacks}};
    for (auto [key, size] : sizes)
        if (argument.size() == 3 && argument.rfind(key, 0) == 0 && isdigit(argument[2])) {
            *size = argument[2] - '0';
            return true;
        }
    return false;
}

} // namespace

int main(int argc, char **argv) {
    for (int i = 1; i < argc; i++)
        if (!parse(argv[i])) {
            printf("unknown argument: %s\n", argv[i]);
            return 3;
        }
    if (node_count < 1 || node_count > NODES_MAX || term_count < 1 || term_count > TERMS_MAX ||
        epoch_count + term_count >= SEQ_MAX) {
        printf("the model needs 1 <= N <= %d, 1 <= T <= %d and E + T < %d\n", NODES_MAX, TERMS_MAX,
               SEQ_MAX);
        return 3;
    }
    quorum = node_count / 2 + 1;
    State first = {};
    first.newest_term = 1;
    first.terms[1] = {LEADING, ROOT, ROOT, 0, 0, 0};
    for (int i = 0; i < node_count; i++)
        first.nodes[i].promised = 1;
    first.nodes[0].leads = true;
    visit(first, 0, "leads term 1");
    for (; !queue.empty(); queue.pop_front(), current++) {
        if (seen.size > STATES_MAX) {
            printf("CAPPED: %zu states\n", seen.size);
            return 2;
        }
        for (int i = 0; i < node_count; i++)
            explore(queue.front(), i);
    }
    printf("PASS: %zu states\n", seen.size);
    return 0;
}
