# Scenarios of python-qpid-proton against a cluster of three. See ../suite.ts.
import sys
import threading
import time

from proton import Delivery, Described, Message, int32, symbol, ulong
from proton.handlers import TransactionHandler
from proton.reactor import AtLeastOnce, AtMostOnce, Copy, Filter, Selector
from proton.utils import BlockingConnection, LinkDetached, SendException

PORTS = [int(port) for port in sys.argv[1].split(",")]
WAIT_S = 120
# Each sender has at least so many messages accepted: in all, and of those that it sent after the kill.
IN_ALL, AFTER_KILL = 300, 100


def connect(broker, **more):
    return BlockingConnection("amqp://127.0.0.1:%d" % PORTS[broker], timeout=WAIT_S, **more)


def expect(wanted, found):
    if wanted != found:
        raise AssertionError("expected %r, not %r" % (wanted, found))


def messages():
    """Bodies and properties of every type arrive as they were sent; large ones in many frames."""
    here, there = connect(0), connect(2)
    sender = here.create_sender("proton-types")
    receiver = there.create_receiver("proton-types", credit=5)
    bodies = ["text", b"bytes", {"map": ulong(7)}, [1, "two"], None, 3.5, b"x" * 3_000_000, "ä" * 200_000]
    for body in bodies:
        sender.send(Message(body=body, properties={"i": int32(4), "s": symbol("y")}, subject="about", durable=True))
    for body in bodies:
        message = receiver.receive()
        expect(body, message.body)
        expect(("about", 4, "int32"), (message.subject, message.properties["i"], type(message.properties["i"]).__name__))
        receiver.accept()
    here.close()
    there.close()


def settle_modes():
    connection = connect(0)
    sender = connection.create_sender("proton-settle", options=AtMostOnce())
    for number in range(20):
        sender.link.send(Message(body=number))
    receiver = connection.create_receiver("proton-settle", credit=5, options=AtMostOnce())
    expect(list(range(20)), [receiver.receive().body for _number in range(20)])
    receiver.close()
    counted = connection.create_sender("proton-settle", options=AtLeastOnce(), name="second")
    expect(Delivery.ACCEPTED, counted.send(Message(body="again")).remote_state)
    receiver = connection.create_receiver("proton-settle", credit=1, name="third")
    for has_failed, count in ((False, 0), (True, 1)):
        receiver.receive()
        receiver.fetcher.unsettled[0].local.failed = has_failed
        receiver.settle(Delivery.MODIFIED)
        message = receiver.receive()
        expect(count, message.delivery_count)
        receiver.settle(Delivery.RELEASED)
    receiver.receive()
    receiver.reject()
    # Others have dead letters, too.
    dead = connection.create_receiver("DLQ", credit=1)
    while dead.receive().body != "again":
        dead.accept()
    dead.accept()
    connection.close()


def filters():
    connection = connect(1)
    sender = connection.create_sender("proton-filters")
    for number in range(6):
        sender.send(Message(body=number, properties={"number": number}))
    browser = connection.create_receiver("proton-filters", credit=10, options=Copy())
    expect(list(range(6)), [browser.receive().body for _number in range(6)])
    chosen = connection.create_receiver("proton-filters", credit=10, options=Selector("number > 3"), name="choosing")
    expect([4, 5], [chosen.receive().body for _number in range(2)])
    chosen.close()
    for number in range(4):
        sender.send(Message(body=number, subject="a_%d" % number, properties={"number": number, "odd": number % 2 == 1}))
    ending = Filter({symbol("f"): Described(symbol("amqp:properties-filter"), {symbol("subject"): "&s:_2"})})
    odd = Filter({symbol("f"): Described(symbol("amqp:application-properties-filter"), {"odd": True})})
    sql = Filter({symbol("f"): Described(symbol("amqp:sql-filter"), "properties.subject = 'a_0'")})
    for name, wanted, options in (("ending", [2], ending), ("odd", [1, 3], odd), ("sql", [0], sql)):
        receiver = connection.create_receiver("proton-filters", credit=10, options=options, name=name)
        expect(wanted, [receiver.receive().body for _number in wanted])
        receiver.close()
    unknown = Filter({symbol("f"): Described(symbol("amqp:sql-filter"), "= = 1")})
    receiver = connection.create_receiver("proton-filters", credit=0, options=unknown, name="unknown")
    held = receiver.link.remote_source.filter
    held.rewind()
    expect(False, bool(held.next()))
    connection.close()


def nodes():
    connection = connect(0)
    receiver = connection.create_receiver(None, credit=1, dynamic=True)
    address = receiver.link.remote_source.address
    other = connect(1)
    other.create_sender(address).send(Message(body="to a dynamic node"))
    expect("to a dynamic node", receiver.receive().body)
    anonymous = other.create_sender(None)
    anonymous.send(Message(body="by its address", address=address))
    expect("by its address", receiver.receive().body)
    try:
        anonymous.send(Message(body="lost", address="/queues/proton-none"))
        raise AssertionError("a message went nowhere")
    except SendException as refused:
        expect(Delivery.RELEASED, refused.state)
    try:
        connection.create_receiver("/queues/proton-none")
        raise AssertionError("there is no such queue")
    except LinkDetached as refused:
        expect("amqp:not-found", refused.condition)
    bound = other.create_receiver("/exchanges/amq.topic/proton.*", credit=1)
    connection.create_sender("/exchanges/amq.topic/proton.a").send(Message(body="by an exchange"))
    expect("by an exchange", bound.receive().body)
    connection.close()
    other.close()


class Outcomes(TransactionHandler):
    last = None

    def on_transaction_declared(self, event):
        self.last = "declared"

    def on_transaction_aborted(self, event):
        self.last = "aborted"

    def on_transaction_committed(self, event):
        self.last = "committed"


def transactions():
    """A message is taken and passed on to two queues: first in vain, then for good."""
    connection = connect(0)
    source = connection.create_sender("proton-tx")
    source.send(Message(body="first", durable=True))
    receiver = connection.create_receiver("proton-tx", credit=1)
    senders = [connection.create_sender("proton-tx-%d" % at) for at in range(2)]
    for count, wanted in enumerate(["aborted", "committed"]):
        outcomes = Outcomes()
        transaction = connection.container.declare_transaction(connection.conn, handler=outcomes)
        connection.wait(lambda: outcomes.last == "declared")
        message = receiver.receive()
        expect(("first", count), (message.body, message.delivery_count))
        transaction.accept(receiver.fetcher.unsettled.popleft())
        for sender in senders:
            transaction.send(sender.link, Message(body=wanted, durable=True))
        transaction.discharge(wanted == "aborted")
        connection.wait(lambda: outcomes.last == wanted)
    connection.close()
    other = connect(2)
    other.create_sender("proton-tx").send(Message(body="second", durable=True))
    queues = ["proton-tx", "proton-tx-0", "proton-tx-1"]
    expect(["second", "committed", "committed"], [other.create_receiver(queue).receive().body for queue in queues])
    other.close()


def broker_killed():
    """Accepted messages arrive though a broker dies, with senders and receivers at every broker."""
    connect(0).create_sender("proton-killed").close()
    accepted, seen, done = [set() for _port in PORTS], set(), threading.Event()
    after_kill, killed = [0 for _port in PORTS], threading.Event()

    def again(index, use):
        at = index
        while not done.is_set():
            try:
                use(connect(at % len(PORTS)))
                return
            except Exception:  # pylint: disable=broad-except
                at += 1
                time.sleep(0.2)

    def send(index):
        def run(connection):
            sender = connection.create_sender("proton-killed")
            while len(accepted[index]) < IN_ALL or after_kill[index] < AFTER_KILL:
                is_after_kill = killed.is_set()
                number = len(accepted[index]) * len(PORTS) + index
                sender.send(Message(body=number, durable=True))
                accepted[index].add(number)
                if is_after_kill:
                    after_kill[index] += 1
                # The kill may be minutes away, and other programs need the processors until then.
                time.sleep(0.01 if len(accepted[index]) < IN_ALL or killed.is_set() else 0.1)

        again(index, run)

    def receive(index):
        def run(connection):
            receiver = connection.create_receiver("proton-killed", credit=20)
            # A receiver that gave up after a time would keep its credit, and the messages that come for it.
            while not done.is_set():
                seen.add(receiver.receive(timeout=None).body)
                receiver.accept()

        again(index, run)

    threads = [threading.Thread(target=send, args=(index,), daemon=True) for index in range(len(PORTS))]
    takers = [threading.Thread(target=receive, args=(index,), daemon=True) for index in range(len(PORTS))]
    for thread in threads + takers:
        thread.start()
    while min(len(one) for one in accepted) < 50:
        time.sleep(0.05)
    print("await-kill", flush=True)
    sys.stdin.readline()
    killed.set()
    for thread in threads:
        thread.join(WAIT_S)
    # Messages that are accepted later than this are not waited for, so they must not count.
    counts = [(min(len(one), IN_ALL), min(after, AFTER_KILL)) for one, after in zip(accepted, after_kill)]
    sent = set().union(*accepted)
    end = time.monotonic() + WAIT_S
    while not sent <= seen and time.monotonic() < end:
        time.sleep(0.1)
    done.set()
    expect([(IN_ALL, AFTER_KILL)] * len(PORTS), counts)
    expect([], sorted(sent - seen)[:10])


SCENARIOS = {
    "messages": messages,
    "settle modes": settle_modes,
    "filters": filters,
    "nodes": nodes,
    "transactions": transactions,
    "broker killed": broker_killed,
}

# The others want every broker.
for name in sorted(sys.argv[2:], key=lambda name: name == "broker killed"):
    try:
        SCENARIOS[name]()
        print("ok %s" % name, flush=True)
    except Exception as error:  # pylint: disable=broad-except
        print("not ok %s: %s %s" % (name, type(error).__name__, str(error).replace("\n", " ")), flush=True)
