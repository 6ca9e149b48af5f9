// Exhaustive model of membership changes: joint consensus on top of terms from an arbiter,
// promises with adoption, recovery after amnesia, and TELL.
//
//   members N=4 T=2 E=4 C=1 from=0 to=012 [to=...] [BUG]
//
// N nodes, T terms (node 0 leads the first), at most E epochs in a log, C memory losses (one per
// node). `from` is the first voter set; a leader may change to any `to`, X times in a log.
// `crasher=`, `taker2=` and `taker3=` limit who loses its memory and who wins those terms.
// `bits=` sizes the table of states. BUG plants one of BUGS below.
// Any node may win a term, voter or not. Messages may be delayed or lost. Bodies are not modelled.
// Checked: a leader's log holds everything that an earlier term committed, now or later.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>
typedef uint8_t u8;
enum { NODES = 5, TERMS = 3, EPOCHS = 6 };
static int N = 4, T = 2, E = 4, C = 0, X = 1, bits = 25;
static u8 first_voters, crashers = 255, takers[TERMS + 1] = {255, 255, 255, 255};
static std::vector<u8> targets;

#define BUGS(B) \
    B(NO_JOINT) B(LEAVE_EARLY) B(PROMISES_BY_OWN_LOG) B(PROMISES_OLD_ONLY) B(PROMISES_NEW_ONLY) \
    B(ACKS_OLD_ONLY) B(ACKS_NEW_ONLY) B(NONVOTER_COUNTED) B(LEADER_COUNTS_ITSELF) \
    B(RECOVERY_OLD_ONLY) B(RECOVERY_NEW_ONLY) B(RECOVERY_NONVOTER) B(RECORD_WITHOUT_INCARNATIONS) \
    B(WINNER_FORGETS_INCARNATIONS) B(TELL_NONVOTER) B(TELL_WHILE_JOINT)
#define B(name) static bool name;
BUGS(B)
#undef B

struct Config { u8 voters, next; };                 // next != 0: joint
struct Epoch { u8 term, voters, next, restarted; }; // voters != 0: a MEMBERS record
struct Log { u8 term, length; };                    // a prefix of that term's log
struct Promise { u8 given, is_new, restarted; Log log; };
enum { UNUSED, PREPARING, LEADING, OVER };
struct Term {
    u8 phase, winner, length, adopted, commit, told;
    Epoch epochs[EPOCHS];
    Promise promises[NODES];
    u8 acks[NODES];
};
struct Answer { u8 promised, leads_length; }; // promised 0: none; leads_length 0: does not lead
struct Node { u8 amnesiac, promised, restarted; Log log; Answer answers[NODES]; };
struct State { u8 restarted; Node nodes[NODES]; Term terms[TERMS + 1]; }; // restarted: a node mask

static int count(u8 set) { return __builtin_popcount(set); }
static int majority(u8 set) { return count(set) / 2 + 1; }
static bool quorum(Config c, u8 who, bool old_only, bool new_only) {
    if (NONVOTER_COUNTED && !c.next)
        return count(who) >= majority(c.voters);
    bool in_old = count(who & c.voters) >= majority(c.voters);
    bool in_new = count(who & c.next) >= majority(c.next);
    return !c.next ? in_old : (in_old || new_only) && (in_new || old_only);
}
static bool meets_every_quorum(u8 voters, u8 who) {
    return count(RECOVERY_NONVOTER ? who : who & voters) >= count(voters) - majority(voters) + 1;
}
static Config config_of(const State &s, Log log) {
    for (int i = log.length; i-- > 0;)
        if (Epoch e = s.terms[log.term].epochs[i]; e.voters)
            return {e.voters, e.next};
    return {first_voters, 0};
}
static Log prefix(const State &s, int term, int length) {
    return {length ? s.terms[term].epochs[length - 1].term : (u8)0, (u8)length};
}
static bool has_prefix(const State &s, Log log, Log part) {
    return part.length <= log.length && prefix(s, log.term, part.length).term == part.term;
}
static bool later(Log a, Log b) { return a.term != b.term ? a.term > b.term : a.length > b.length; }

static void learn_restarts(State &s, int i, u8 restarted) {
    u8 news = restarted & ~s.nodes[i].restarted;
    s.nodes[i].restarted |= restarted;
    for (Term &t : s.terms)
        for (int j = 0; j < N; j++)
            if (t.phase == LEADING && t.winner == i && news >> j & 1)
                t.acks[j] = 0;
}
static void take_log(State &s, int i, Log log) {
    s.nodes[i].log = log;
    for (int e = 0; e < log.length; e++)
        learn_restarts(s, i, s.terms[log.term].epochs[e].restarted);
}
static void step_down(State &s, int i) {
    for (Term &t : s.terms)
        if ((t.phase == PREPARING || t.phase == LEADING) && t.winner == i) {
            t.phase = OVER;
            t.winner = 0;
            memset(t.promises, 0, sizeof t.promises);
            memset(t.acks, 0, sizeof t.acks);
        }
}
static void raise(State &s, int i, int term) {
    if (term > s.nodes[i].promised)
        step_down(s, i);
    s.nodes[i].promised = term;
}
static void promise(State &s, int i, int term) {
    raise(s, i, term);
    s.terms[term].promises[i] = {1, u8(s.restarted >> i & 1), s.nodes[i].restarted, s.nodes[i].log};
}
static void append(State &s, int term, u8 voters, u8 next) {
    Term &t = s.terms[term];
    u8 restarted = voters && !RECORD_WITHOUT_INCARNATIONS ? s.nodes[t.winner].restarted : 0;
    t.epochs[t.length++] = {(u8)term, voters, next, restarted};
    s.nodes[t.winner].log = {(u8)term, t.length};
}

struct Step { const char *what; int a, b, c; };
static std::vector<Step> trace;
static uint64_t *seen, states, changes_done;
static void explore(const State &s);
static void go(const State &s, const char *what, int a = 0, int b = 0, int c = 0) {
    uint64_t words[(sizeof s + 7) / 8] = {}, h = 0;
    memcpy(words, &s, sizeof s);
    for (uint64_t w : words) {
        h = (h ^ w) * 0x9e3779b97f4a7c15;
        h = (h ^ h >> 32) * 0xd6e8feb86659fd93;
        h ^= h >> 29;
    }
    uint64_t at = h >> (64 - bits), mask = (1ull << bits) - 1;
    for (h |= 1; seen[at]; at = (at + 1) & mask)
        if (seen[at] == h)
            return;
    seen[at] = h;
    if (++states > mask / 8 * 7) {
        printf("CAPPED at %lu states\n", states);
        exit(2);
    }
    trace.push_back({what, a, b, c});
    explore(s);
    trace.pop_back();
}
static void check(const State &s) {
    for (int t = 1; t <= T; t++)
        for (int u = t + 1; u <= T; u++) {
            int commit = std::max(s.terms[t].commit, s.terms[t].told);
            if (!s.terms[u].length || has_prefix(s, prefix(s, u, s.terms[u].length), prefix(s, t, commit)))
                continue;
            for (Step p : trace)
                printf("  "), printf(p.what, p.a, p.b, p.c), puts("");
            printf("FAIL: term %d lacks what term %d committed (%lu states)\n", u, t, states);
            exit(1);
        }
}

static void prepare(const State &s, int term) {
    const Term &t = s.terms[term];
    u8 given = 0;
    for (int i = 0; i < N; i++) {
        given |= t.promises[i].given << i;
        if (!s.nodes[i].amnesiac && s.nodes[i].promised < term) {
            State n = s;
            promise(n, i, term);
            go(n, "node %d promises term %d", i, term);
        }
    }
    for (u8 arrived = given; arrived; arrived = (arrived - 1) & given) {
        if (!(arrived >> t.winner & 1))
            continue;
        u8 restarted = s.nodes[t.winner].restarted, valid = 0;
        Log best = {0, 0};
        for (int i = 0; i < N; i++)
            if (arrived >> i & 1)
                restarted |= t.promises[i].restarted;
        for (int i = 0; i < N; i++)
            if (arrived >> i & 1 && (t.promises[i].is_new || !(restarted >> i & 1))) {
                valid |= 1 << i;
                if (later(t.promises[i].log, best))
                    best = t.promises[i].log;
            }
        Config c = config_of(s, PROMISES_BY_OWN_LOG ? s.nodes[t.winner].log : best);
        if (!quorum(c, valid, PROMISES_OLD_ONLY, PROMISES_NEW_ONLY))
            continue;
        State n = s;
        Term &u = n.terms[term];
        memcpy(u.epochs, s.terms[best.term].epochs, best.length * sizeof(Epoch));
        memset(u.promises, 0, sizeof u.promises);
        u.phase = LEADING;
        u.length = u.adopted = best.length;
        if (!WINNER_FORGETS_INCARNATIONS)
            learn_restarts(n, t.winner, restarted);
        take_log(n, t.winner, best);
        append(n, term, 0, 0); // the first epoch of the term; EPOCHS has room for it
        go(n, "term %d begins with the promises %#x and %d adopted epochs", term, valid, best.length);
    }
}
static void lead(const State &s, int term) {
    const Term &t = s.terms[term];
    Config c = config_of(s, prefix(s, term, t.length));
    for (int seq = std::max(t.commit, t.adopted) + 1; seq <= t.length; seq++) {
        u8 who = 1 << t.winner;
        for (int i = 0; i < N; i++)
            who |= (t.acks[i] >= seq) << i;
        bool extra = LEADER_COUNTS_ITSELF && !c.next && count(who & (c.voters | 1 << t.winner)) >= majority(c.voters);
        if (!quorum(c, who, ACKS_OLD_ONLY, ACKS_NEW_ONLY) && !extra)
            continue;
        State n = s;
        n.terms[term].commit = seq;
        n.terms[term].told = t.told > seq ? t.told : 0;
        for (u8 &ack : n.terms[term].acks)
            ack = ack <= seq ? 0 : ack;
        changes_done += !c.next && c.voters != first_voters && seq == t.length;
        go(n, "term %d commits epoch %d by %#x", term, seq, who);
    }
    int record = 0, changes = 0;
    for (int i = 0; i < t.length; i++)
        if (t.epochs[i].voters)
            record = i + 1, changes += !t.epochs[i].next;
    if (t.length >= E || (term > 1 && t.commit <= t.adopted) || (t.commit < record && !LEAVE_EARLY))
        return;
    auto propose = [&](u8 voters, u8 next) {
        State n = s;
        append(n, term, voters, next);
        go(n, "term %d proposes voters=%#x next=%#x", term, voters, next);
    };
    if (c.next)
        return propose(c.next, 0);
    propose(0, 0);
    for (u8 to : targets)
        if (to != c.voters && changes < X)
            NO_JOINT ? propose(to, 0) : propose(c.voters, to);
}
// Proposals stay in the network for ever. A lost ACK is one that the leader never counts.
static void follow(const State &s, int i, int term) {
    const Term &t = s.terms[term];
    if (s.nodes[i].amnesiac || s.nodes[i].promised > term || (t.phase == LEADING && t.winner == i))
        return;
    for (int seq = 1; seq <= t.length; seq++) {
        State n = s;
        raise(n, i, term);
        if (Log part = prefix(s, term, seq); !has_prefix(s, s.nodes[i].log, part))
            take_log(n, i, part);
        if (t.phase != LEADING || seq <= std::max(t.commit, t.adopted)) {
            go(n, "node %d takes epoch %d of term %d", i, seq, term);
            continue;
        }
        n.terms[term].acks[i] = std::max<u8>(n.terms[term].acks[i], seq);
        Config c = config_of(s, prefix(s, term, seq));
        if (!t.epochs[seq - 1].voters && (!c.next || TELL_WHILE_JOINT) && majority(c.voters) == 2 &&
            c.voters >> t.winner & 1 && (c.voters >> i & 1 || TELL_NONVOTER))
            n.terms[term].told = std::max<u8>(t.told, seq);
        go(n, "node %d acknowledges epoch %d in term %d", i, seq, term);
    }
}
static void recover(const State &s, int i) {
    u8 who = 0, highest = 0;
    for (int j = 0; j < N; j++) {
        Answer a = s.nodes[i].answers[j];
        who |= (a.promised != 0) << j;
        highest = std::max(highest, a.promised);
        if (s.nodes[j].amnesiac || a.promised)
            continue;
        State n = s;
        const Term &t = s.terms[s.nodes[j].promised];
        learn_restarts(n, j, 1 << i);
        bool leads = t.phase == LEADING && t.winner == j;
        n.nodes[i].answers[j] = {s.nodes[j].promised, u8(leads ? t.length + 1 : 0)};
        go(n, "node %d answers the RECOVER of node %d", j, i);
    }
    State again = s;
    memset(again.nodes[i].answers, 0, sizeof again.nodes[i].answers);
    for (Answer a : s.nodes[i].answers) {
        if (!a.leads_length || a.promised != highest)
            continue;
        Log log = prefix(s, highest, a.leads_length - 1);
        Config c = config_of(s, log);
        if (!(meets_every_quorum(c.voters, who) || (c.next && RECOVERY_NEW_ONLY)) ||
            (c.next && !RECOVERY_OLD_ONLY && !meets_every_quorum(c.next, who)))
            continue;
        State n = again;
        n.nodes[i].amnesiac = 0;
        n.nodes[i].promised = highest;
        take_log(n, i, log);
        go(n, "node %d recovers in term %d by the answers %#x", i, highest, who);
    }
    go(again, "node %d asks again", i);
}
static void explore(const State &s) {
    check(s);
    for (int term = 1; term <= T; term++) {
        const Term &t = s.terms[term];
        if (t.phase == PREPARING)
            prepare(s, term);
        if (t.phase == LEADING)
            lead(s, term);
        for (int i = 0; i < N; i++) {
            follow(s, i, term);
            if (t.phase != UNUSED || s.terms[term - 1].phase == UNUSED || s.nodes[i].amnesiac ||
                !(takers[term] >> i & 1))
                continue;
            State n = s;
            promise(n, i, term);
            n.terms[term].phase = PREPARING;
            n.terms[term].winner = i;
            go(n, "node %d wins term %d", i, term);
        }
    }
    for (int i = 0; i < N; i++) {
        if (s.nodes[i].amnesiac)
            recover(s, i);
        if (count(s.restarted) == C || (s.restarted | ~crashers) >> i & 1)
            continue;
        State n = s;
        step_down(n, i);
        n.restarted |= 1 << i;
        n.nodes[i] = {1, 0, n.restarted, {0, 0}, {}}; // it reads all registrations at its start
        go(n, "node %d loses its memory", i);
    }
}

static u8 set_of(const char *digits) {
    u8 set = 0;
    for (; *digits; digits++)
        set |= 1 << (*digits - '0');
    return set;
}
int main(int argc, char **argv) {
    for (int i = 1; i < argc; i++) {
        const char *a = argv[i];
        if (sscanf(a, "N=%d", &N) || sscanf(a, "T=%d", &T) || sscanf(a, "E=%d", &E) ||
            sscanf(a, "C=%d", &C) || sscanf(a, "X=%d", &X) || sscanf(a, "bits=%d", &bits))
            continue;
        else if (!strncmp(a, "from=", 5))
            first_voters = set_of(a + 5);
        else if (!strncmp(a, "crasher=", 8))
            crashers = set_of(a + 8);
        else if (!strncmp(a, "taker2=", 7) || !strncmp(a, "taker3=", 7))
            takers[a[5] - '0'] = set_of(a + 7);
        else if (!strncmp(a, "to=", 3))
            targets.push_back(set_of(a + 3));
#define B(name) else if (!strcmp(a, #name)) name = true;
        BUGS(B)
        else
            return printf("unknown: %s\n", a), 3;
    }
    if (N > NODES || T > TERMS || E + T - 1 > EPOCHS || !first_voters)
        return puts("out of bounds"), 3;
    seen = (uint64_t *)calloc(1ull << bits, 8);
    State s = {};
    for (int i = 0; i < N; i++)
        s.nodes[i].promised = 1;
    s.terms[1].phase = LEADING; // its first epoch is committed everywhere, and left out
    go(s, "node 0 leads term 1");
    printf("PASS: %lu states; a change was completed %lu times\n", states, changes_done);
}
