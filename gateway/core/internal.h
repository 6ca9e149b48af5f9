/* gateway_core, inside: the state that its files share (see gateway_core.h for what it does).
 *
 * Numbers order everything: answered below `low`, sent below `sent`, with an id below `placed`,
 * taken below `end`. A segment says which numbers have ids in which range; what lies from `placed`
 * on waits for a range with room. Threads, ownership, errors: as gateway_core.h says. */
#ifndef MAROON_GATEWAY_CORE_INTERNAL_H
#define MAROON_GATEWAY_CORE_INTERNAL_H

#include "common/mutant.h"
#include "common/poison.h"
#include "gateway/core/gateway_core.h"
#include "proto/retired.h"
#include "proto/wire_members.h"

#define RESEND_MIN_US 3000
#define RESEND_FIRST_MAX_US 200000
#define RESEND_MAX_US 500000
#define HEAD_TRIES_MAX 4     /* 3, 6, 12, 24 ms; then as any other */
#define RESENDS_MAX 64       /* at once */
#define RESEND_LOOK_US 500   /* between two looks through all parts */
#define RESEND_PAUSE_US 1000 /* after so many: nodes that are late are not helped by more */
#define ALONE_PARTS_MAX 4    /* under way: more fill packets of their own to every node */
/* Longer bodies do not fit into one packet with the proposal that names them. */
#define ALONE_BYTES_MAX                                                \
    (WIRE_PACKET_SENT_BYTES - sizeof(struct wire_packet_header) -      \
     2 * sizeof(struct wire_frame_header) - sizeof(struct wire_body) - \
     sizeof(struct wire_propose) - sizeof(struct wire_epoch_head) - sizeof(struct wire_interval))
#define ALONE_PAUSE_US 50000  /* after a resend */
#define FOLDED_FROM_BYTES 192 /* shorter bodies are hashed faster as they are */
#define WARM_PARTS_MAX 512
#define RANGE_ASK_FIRST_US 1000 /* the first request is lost while the session is being set up */
#define RANGE_ASK_NEXT_NODE_US 16000 /* unless its session has just begun */
#define RANGE_ASK_US 200000
#define RENEW_FIRST_US 8000 /* the leader opens a range only when it has heard a renewal */
#define RENEW_US 1000000
#define CLOSE_AGAIN_US 20000
#define PIECES_DOUBLINGS 6       /* of the wait between queries that bring no new piece */
#define PIECES_AHEAD_BYTES 65536 /* of a long result asked for at once */
#define LONG_RESULT_BYTES 8192
#define LONG_RESULT_US 1000000 /* after a piece of a long result, queries need credit for so long */
#define QUERY_CREDIT 3         /* so many times PIECES_AHEAD_BYTES fit into a socket */
#define QUERY_QUIET_US 20000   /* without a query or such a piece: the answers were lost */
#define QUERY_REFILL_US 200000 /* without a query: they were lost, although pieces arrive */
#define SEGMENTS_MAX 4
#define ENDED_MAX 8
#define QUERY_KEEP_US 2000000
#define QUERY_WAIT_US 50000   /* for a better answer, once one is there */
#define QUERY_DOUBT_US 300000 /* for others to know an id that most do not */
#define NO_ID UINT64_MAX      /* 0 is the first id of range 0 */

struct part {
    uint64_t id;
    uint64_t at_us;             /* next resend; first send while try_count is 0 */
    uint64_t since_us, sent_us; /* submitted; last sent */
    uint16_t length_bytes, parts_following;
    uint8_t try_count;
    bool first, answered, committed; /* committed: an event said so */
    bool kept;                       /* its id is: gateway_core_keep_id */
    bool stuck;                      /* it reaches nobody */
    bool was_skipped;                /* a piece of its result arrived, and could not be taken */
    uint32_t kept_bytes;             /* what the nodes keep for its result, once it is answered */
    void *user;
    /* WIRE_BODY_SENT_BYTES, elsewhere: who looks through all parts reads a line each */
    uint8_t *bytes;
};

struct denial {        /* NOT_OWNER of a range that is held here */
    uint64_t since_us; /* the leader or most nodes say so; 0: they do not */
    uint32_t nodes;    /* whose last word it is, a bit each */
};

struct segment { /* numbers first_number .. of one range */
    uint64_t range, first_number;
    uint32_t first_offset, next_offset;
    uint32_t end_offset; /* no id from here on is used */
    uint32_t committed, limit;
    uint64_t limit_commit_seq;
    uint32_t received[WIRE_NODES_MAX];
    uint32_t head; /* position that some node has reached: the next body is what all wait for */
    uint32_t head_tries;
    uint64_t head_at_us;   /* when it goes again */
    uint64_t overtaken_us; /* since when a node holds what was sent after `head`, and nobody that */
    struct denial denial;
    uint32_t deferred_from; /* the lowest offset that is known to be deferred; UINT32_MAX: none */
    bool folds;             /* a node has said that long bodies may be WIRE_BODY_FOLDED */
    bool reserved;          /* by an import: used only until the next range is granted */
    bool given_up;          /* nothing is sent of it any more: it ends, and what waits moves on */
    bool live;              /* held: renewed; false once it is sealed */
};

struct ended { /* a holding that is over: the ids [from, to) were given to transactions here */
    uint64_t range;
    uint32_t from, to;
    uint32_t end; /* those below were ordered in it; 0: not known, the range was lost */
};

struct assembly { /* one result that is longer than a packet */
    uint64_t id;  /* NO_ID: none */
    uint32_t owner_mark;
    uint32_t have, total, turn;
    uint64_t at_us; /* when to ask again */
    uint8_t *bytes;
};

enum release_phase {
    RELEASE_NONE = 0,
    RELEASE_DRAINING, /* waits for results, as usual */
    RELEASE_SEALING,  /* sends no bodies, and waits for the seals */
    RELEASE_DONE
};

struct gateway_core {
    struct gateway_core_config config;
    struct gateway_core_shell shell;
    struct part *parts;
    uint32_t outstanding_max;   /* of parts; more of one transaction, when it is alone */
    struct assembly own, asked; /* of a transaction outstanding; of gateway_core_query */
    uint64_t low, sent, placed, end;
    uint64_t warm; /* the parts from `end` up to here have room for bytes that was used of late */
    struct segment segments[SEGMENTS_MAX];
    uint32_t segment_first, segment_count; /* the last one is handed out from */
    struct ended ended[ENDED_MAX]; /* the last ones, newest at (ended_count - 1) % ENDED_MAX */
    uint64_t ended_count;
    uint64_t next_range;
    uint32_t next_start;
    struct denial next_denial;
    bool left;      /* gateway_core_leave */
    bool had_range; /* a grant or EXHAUSTED came: the pinned range is never asked for again */
    bool is_asking; /* a request for a range is unanswered */
    bool is_moving; /* parts are leaving a range, and a submission would overtake them */
    bool defers;    /* a node has said that bodies may be WIRE_BODY_DEFERRABLE */
    uint64_t unreported_bytes;             /* kept_bytes below `low`, since a mark was last sent */
    uint64_t answered_us;                  /* of the last result */
    uint64_t resume_at_us, resume_wait_us; /* deferred parts wait until then; the next pause */
    enum release_phase release;
    uint64_t release_at_us; /* when that phase ends at the latest */
    uint64_t kept_until;    /* while `low` is below this, nodes have the result of a kept id */
    uint64_t called_us;     /* of the last frame or tick */
    uint64_t ask_wait_us, renew_wait_us;                        /* the next pauses */
    uint64_t range_nonce, ask_at_us, renew_at_us, resend_at_us; /* of any part, at the earliest */
    uint64_t close_at_us,
        close_wait_us;       /* what is given up: when it is said again; the next pause */
    uint8_t members, voters; /* a bit each */
    uint8_t began;           /* a bit for each node of gateway_core_node_began */
    bool ask_node_began;     /* since it was chosen, so it is slow rather than away */
    uint8_t first_member, next_member[WIRE_NODES_MAX]; /* the members as a ring */
    uint8_t ask_node, leader;                          /* leader: a member, or 255 */
    uint8_t passer; /* the node that leads and passes bodies on, as it said last; 255: none */
    uint64_t alone_from_us; /* before, all bodies go to every node */
    uint64_t heard_us[WIRE_NODES_MAX], latency_us;
    uint64_t quickest_us; /* of all answers */
    struct {              /* gateway_core_query; id NO_ID: none */
        uint64_t id, since_us, until_us;
        uint32_t owner_mark;
        uint32_t answered, outcome; /* nodes, a bit each; the best they said */
        bool sealed;                /* said one of them, of whoever's */
        uint32_t nonce;             /* 0: it is anonymous */
        bool is_operator;
        uint8_t caller_digest[CALLER_DIGEST_BYTES];
    } query;
    bool has_skipped; /* some part may have was_skipped set */
    uint32_t last_nonce;
    uint32_t query_credit; /* see gateway_results_take_credit */
    uint64_t long_piece_us, credit_taken_us;
    uint64_t submitted, answered, resent, resubmitted, window_full, sealed, queries, range_held_by;
    uint64_t lost, doubt, undelivered;
    uint32_t range_outcome, undelivered_bytes;
    uint32_t lost_bytes;    /* bodies from this length on reach no node; UINT32_MAX: all do */
    uint32_t certain_bytes; /* bodies up to this length pass; UINT32_MAX: all do */
};

static inline struct part *part_at(const struct gateway_core *c, uint64_t number) {
    return &c->parts[number & (c->config.parts_max - 1)];
}

/* Leaves behind what is answered. Its room for bytes goes to the parts that are filled next: it is still in
 * the cache, and that of all parts would not fit there. */
static inline void parts_retire(struct gateway_core *c) {
    for (; c->low < c->sent && part_at(c, c->low)->answered; c->low++) {
        c->unreported_bytes += part_at(c, c->low)->kept_bytes;
        poison(part_at(c, c->low)->bytes, WIRE_BODY_SENT_BYTES);
        c->warm = c->warm > c->end ? c->warm : c->end;
        if (c->warm - c->end >= WARM_PARTS_MAX)
            continue;
        struct part *used = part_at(c, c->low), *next = part_at(c, c->warm++);
        uint8_t *bytes = used->bytes;
        used->bytes = next->bytes;
        next->bytes = bytes;
    }
}

static inline struct segment *segment_at(const struct gateway_core *c, uint32_t i) {
    return (struct segment *)&c->segments[(c->segment_first + i) % SEGMENTS_MAX];
}

static inline struct segment *segment_now(const struct gateway_core *c) {
    return c->segment_count ? segment_at(c, c->segment_count - 1) : NULL;
}

/* Accepts NULL. */
static inline bool segment_is_usable(const struct segment *s) {
    return s && s->live;
}

static inline bool segment_is_deferring(const struct segment *s) {
    return s->deferred_from != UINT32_MAX;
}

static inline struct segment *segment_of(const struct gateway_core *c, uint64_t range) {
    for (uint32_t i = 0; i < c->segment_count; i++)
        if (segment_at(c, i)->range == range)
            return segment_at(c, i);
    return NULL;
}

static inline uint32_t own_mark(const struct gateway_core *c) {
    return retired_mark(c->config.owner);
}

/* The `user` of the core's own transactions. The shell is not told of them, and the counters of calls omit them. */
extern const char gateway_ranges_filler;

static inline void report_done(struct gateway_core *c, const struct gateway_core_done *done) {
    if (done->user == &gateway_ranges_filler)
        return;
    c->answered++;
    /* A method can return the same code, but then the result has an epoch. */
    c->doubt += done->code == GATEWAY_CORE_DOUBT && done->epoch_seq == 0;
    c->shell.done(c->shell.context, done);
}

static inline void event_tell(const struct gateway_core *c, enum gateway_core_event_kind kind,
                              const struct part *p) {
    struct gateway_core_event event = {kind, p->id, p->user};
    if (c->shell.event && p->user != &gateway_ranges_filler)
        c->shell.event(c->shell.context, &event);
}

/* The nodes whose responses matter. A leader may have been promoted or demoted a moment ago. */
static inline uint8_t voters_and_leader(const struct gateway_core *c) {
    return c->leader == 255 ? c->voters : c->voters | wire_node_bit(c->leader);
}

static inline bool most_voters(const struct gateway_core *c, uint32_t nodes) {
    return wire_nodes_count((uint8_t)nodes & c->voters) >= wire_nodes_majority(c->voters);
}

/* ---- core_deferral.c ---- */

/* A node has deferred the transaction that begins with `p`, which is of a range that is held. */
void gateway_deferral_note(struct gateway_core *c, uint64_t now_us, struct segment *s,
                           const struct part *p);

/* Gives deferred transactions new ids, and reports the mark of an idle range. */
void gateway_deferral_tick(struct gateway_core *c, uint64_t now_us);
uint64_t gateway_deferral_deadline_us(const struct gateway_core *c);

/* ---- core_members.c ---- */

/* The next of `nodes`, which is not empty, in cyclic order. */
uint8_t gateway_members_after(uint8_t nodes, uint8_t node);

/* ---- core_ranges.c ---- */

/* Is there room for so many parts in a range that is held? May move to the next one. */
bool gateway_ranges_room(struct gateway_core *c, uint32_t parts);

/* Gives ids to what waits for them, in order, as far as ranges have room. */
void gateway_ranges_place(struct gateway_core *c);

/* Submits a transaction without a method, of which the shell hears nothing. Returns as gateway_core_submit. */
int gateway_ranges_fill(struct gateway_core *c, uint64_t now_us, uint64_t *ret_id);

/* Drops the segments in which everything is answered, and gives their ranges back. */
void gateway_ranges_trim(struct gateway_core *c);

/* Was the id given to a transaction of this gateway? Then it is asked for with *ret_mark, so that
 * the answer is about that one; 0: any answer is, the id is nobody else's. Of holdings longer ago
 * than ENDED_MAX that is not known. */
bool gateway_ranges_gave(const struct gateway_core *c, uint64_t id, uint32_t *ret_mark);

/* The body at the head of the segment reaches no node, whatever the reason, and all behind it would
 * wait for ever: its transaction ends, and the range with it. */
void gateway_ranges_give_up(struct gateway_core *c, struct segment *s);

/* Asks for a range when one is needed, renews those held. */
void gateway_ranges_tick(struct gateway_core *c, uint64_t now_us);
uint64_t gateway_ranges_deadline_us(const struct gateway_core *c);

/* Sends RANGE_CLOSE for the ranges that are given up, at once and then with backoff. */
void gateway_ranges_close(struct gateway_core *c, uint64_t first_wait_us);

enum wire_drop gateway_ranges_granted(struct gateway_core *c, uint64_t now_us,
                                      const struct wire_range_grant *grant);
enum wire_drop gateway_ranges_sealed(struct gateway_core *c, const struct wire_sealed *seal);
enum wire_drop gateway_ranges_denied(struct gateway_core *c, uint64_t now_us, uint8_t node,
                                     const struct wire_not_owner *answer);
/* A node speaks of the range as of ours. */
void gateway_ranges_affirmed(struct gateway_core *c, uint8_t node, uint64_t range);

/* ---- core_release.c ---- */

void gateway_release_tick(struct gateway_core *c, uint64_t now_us);
uint64_t gateway_release_deadline_us(const struct gateway_core *c);

/* ---- core_results.c ---- */

/* The part that begins the transaction of this id, sent and not answered; or NULL. */
struct part *gateway_results_part(const struct gateway_core *c, uint64_t id);
/* For the result of a transaction of this gateway: of the leader, or of every node; that which has
 * it answers. */
void gateway_results_ask_leader(struct gateway_core *c, uint64_t id);
void gateway_results_ask_all(struct gateway_core *c, uint64_t id);
/* A query for an executed transaction makes a node send its result, up to PIECES_AHEAD_BYTES. While long
 * results arrive, each query needs a credit, which a completed result returns. Returns false if
 * the query must wait. */
bool gateway_results_take_credit(struct gateway_core *c, uint64_t now_us);
void gateway_results_tick(struct gateway_core *c, uint64_t now_us);
uint64_t gateway_results_deadline_us(const struct gateway_core *c);
enum wire_drop gateway_results_frame(struct gateway_core *c, uint64_t now_us,
                                     const struct wire_frame *frame);
enum wire_drop gateway_results_state(struct gateway_core *c, uint64_t now_us, uint8_t node,
                                     const struct wire_frame *frame);

#endif
