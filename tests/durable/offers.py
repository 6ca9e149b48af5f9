"""A gateway that makes offers (proto/tasks.proto), over a network that loses leases. It asserts the protocol's rules as it goes."""
import struct

from runtime import decode, fields, items

TASKS = "maroon.v1.Tasks"
PROVIDER_ID = 0x4fd150e2  # wire_name_id("plays.v1.Provider")
OFFER_US, LEASE_US = 100_000, 10_000_000
NUMBERS = 1 << 32  # of leases. Here they do not wrap around
RANGE_SHIFT = 30
OFFERS_MAX = 64
STAGE_PAUSED = 3
LEFT = 3  # of enum Outcome


def check_capacity(runtime):
    """A new offer takes the slot of another only once that cannot have a lease. Level 8 stores none."""
    def stored(time_us, gateways):
        for gateway in gateways:
            runtime.submit(TASKS, "Claim", {1: gateway, 2: 1, 4: [PROVIDER_ID], 6: 1})
        return [decode(data)[4] == OFFER_US for _, _, data in runtime.command("epoch", time_us)]

    def stored_from_another_range(time_us, gateway):
        runtime.command("open", gateway << RANGE_SHIFT, str(gateway))
        runtime.submit(TASKS, "Claim", {1: gateway, 2: 1, 4: [PROVIDER_ID], 6: 1}, gateway << RANGE_SHIFT)
        return stored(time_us, []) == [True]
    runtime.command("create", 8)
    assert stored(LEASE_US, [1]) == [False]
    runtime.command("create", 0)
    assert stored(LEASE_US, range(1, OFFERS_MAX + 2)) == [True] * OFFERS_MAX + [False]
    assert not stored_from_another_range(2 * LEASE_US - 1, 100)
    assert stored_from_another_range(2 * LEASE_US, 101)


def check_paused_epochs(runtime):
    """The order of the offers is part of the state, so it must not depend on where a node pauses an epoch."""
    def offers(pauses):
        runtime.command("create", 0)
        runtime.command("pauses", pauses)
        for service in (1, 2):
            runtime.submit(TASKS, "Claim", {1: 1, 2: 1, 4: [service], 6: 1})
        runtime.command("epoch", LEASE_US)
        for _ in range(2):
            runtime.submit(TASKS, "Claim", {1: 1})
        runtime.command("epoch", LEASE_US + 1)
        return runtime.read(TASKS, "Waiting", {1: [1, 2]})
    assert offers(0) == offers(1), "pauses within an epoch reorder the offers"


class Gateway:
    def __init__(self, world):
        self.world, self.number = world, next(world.serial)
        self.at_once, self.calls = world.random.randint(1, 4), set()
        self.alive, self.draining, self.claiming = True, False, False
        self.received = NUMBERS - world.random.randrange(1, 8)  # the number of the next lease
        self.join()

    def join(self):
        """Starts with a cluster that knows nothing of this gateway."""
        self.next_id = next(self.world.serial) << RANGE_SHIFT
        self.given, self.ends = self.received, {self.received}  # its offer, as the nodes may have it
        self.heard_us, self.lost = -LEASE_US, {}  # the external call of each lost lease, by number
        self.calls.clear()

    def submit(self, service, method, message, callback=None):
        if self.next_id % (1 << RANGE_SHIFT) == 0:
            self.world.runtime.command("open", self.next_id, str(self.number))
        self.world.senders.add(self)
        call, self.next_id = self.next_id, self.world.runtime.submit(service, method, message, self.next_id)
        self.world.callbacks[call] = callback
        return call

    def room(self):
        return 0 if self.draining else self.at_once - len(self.calls)

    def stands(self):
        return self.world.epoch_us - self.heard_us <= OFFER_US and self.given < min(self.ends)

    def accept(self, request):
        self.received += 1
        if request and request.ask not in self.calls:
            self.calls.add(request.ask)
            assert len(self.calls) <= self.at_once, "a gateway has more calls than its limit"
            self.world.attempt(request)

    def claim(self):
        first, room = self.received, self.room()

        def claimed(code, data):
            assert code == 0 and decode(data)[4] == OFFER_US, data
            self.world.claimed_us = self.world.epoch_us
            asks = [ask[1] for ask in items(data)]
            assert len(asks) >= self.given - first, "a Claim does not list all missed leases"
            self.claiming, self.given, self.ends = False, first + len(asks), {first + room}
            for number, ask in enumerate(asks, first):
                self.check_listed(ask, self.lost.pop(number, None))
                self.world.holders.update({ask: self.number} if ask else {})
                if number == self.received and self.alive:
                    self.accept(self.world.fetch(ask, self.number))
        self.claiming = True
        line = self.number % 3  # with 0, it is a gateway that knows no lines
        self.submit(TASKS, "Claim", {1: self.number, 2: room, 4: [PROVIDER_ID], 5: 1, 6: 1, 7: first % NUMBERS, 9: line}, claimed)

    def check_listed(self, ask, lost):
        found = decode(self.world.runtime.read(TASKS, "Asked", {1: ask or lost or 0}))
        if ask:
            assert lost in (None, ask), "a Claim lists another call than that of the lost lease"
            assert found[6] != self.number or found[7] == self.world.epoch_us + LEASE_US, "a Claim returns a lease that is not fresh"
        elif found[6] == self.number and found[7] > self.world.epoch_us and not self.world.changing:
            paused = self.world.all_paused or decode(self.world.runtime.read(TASKS, "Look", {1: found[2]}))[2] == STAGE_PAUSED
            assert paused or self.world.holders.get(lost) != self.number or lost in self.calls, "a lost lease is not recovered"

    def answer(self, message):
        self.calls.discard(message[1])
        end = self.received + self.room()

        def answered(code, data):
            assert code == 0, data
            self.world.release(message[1], self.number)
            if not decode(data)[1]:  # an Answer for a call that is over changes no offer, and LEFT does not report that
                self.ends = self.ends | {end} if message[3] == LEFT else {end}
        self.submit(TASKS, "Answer", {**message, 14: end % NUMBERS}, answered)

    def leased(self, data):
        ask, service, number = struct.unpack_from("<QII", data)
        assert (service, number) == (PROVIDER_ID, self.given % NUMBERS), "leases do not have consecutive numbers"
        assert self.world.epoch_us - self.heard_us <= OFFER_US, "a silent gateway gets a lease"
        assert self.given < max(self.ends), "a gateway gets more leases than it has offered to take"
        # A Claim ends the expired lease of a paused call, which may resume in the same epoch.
        is_reclaimed = self.world.claimed_us == self.world.epoch_us and decode(data[24:])[15]  # Ask.in_doubt
        assert ask not in self.world.holders or is_reclaimed, "an offer takes over another lease"
        assert data[24:] == self.world.runtime.read(TASKS, "Asked", {1: ask}) and decode(data[24:])[6] == self.number
        self.world.holders[ask] = self.number
        arrives = self.alive and self.given == self.received and self.world.random.random() < 0.8
        self.world.seen["pushed" if arrives else "lost"] += 1
        self.given += 1
        if arrives:
            self.accept(self.world.fetch(ask, self.number))
        else:
            self.lost[self.given - 1] = ask

    def has_missed(self, waiting):
        """`waiting` is the response of Waiting."""
        offers = [decode(value) for field, value in fields(waiting) if field == 4]
        return any(offer[1] == self.number and offer[3] != self.received % NUMBERS for offer in offers)
