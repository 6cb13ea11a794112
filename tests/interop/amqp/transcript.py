"""transcript.py PORT: plays every scene against a broker and prints what it saw, a line each.

The scenes know nothing of the broker. They wait for conditions, so that a slow machine sees the same.
"""
import datetime
import json
import re
import sys
import time

import pika
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker, NackError, UnroutableError

SCENES = []
REPLY_TO = "amq.rabbitmq.reply-to"


def scene(play):
    SCENES.append(play)


def connect():
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1]), heartbeat=0))


def plain(value):
    return "a time" if isinstance(value, datetime.datetime) else value.decode()


def x(**arguments):
    return {"x-" + name.replace("_", "-"): value for name, value in arguments.items()}


class Stage:
    """A connection with a confirming channel `k`."""

    def __init__(self, name):
        self.name, self.connection = name, connect()
        self.k = self.channel()

    def channel(self):
        channel = self.connection.channel()
        channel.confirm_delivery()
        return channel

    def say(self, label, seen):
        print(f"{self.name}, {label} => {json.dumps(seen, default=plain, sort_keys=True)}", flush=True)

    def attempt(self, label, act):
        """Says how `act` ends on a channel of its own: the code, and how the text begins."""
        channel = self.connection.channel()
        try:
            act(channel)
            channel.basic_qos()
            self.say(label, "ok")
            channel.close()
        except (ChannelClosedByBroker, ConnectionClosedByBroker) as error:
            self.say(label, [error.reply_code, *re.findall(r"[\w'-]+", error.reply_text)[2:4]])
            if isinstance(error, ConnectionClosedByBroker):
                self.__init__(self.name)

    def queue(self, name, **arguments):
        self.k.queue_declare(name, durable=True, arguments=x(**arguments))

    def with_dead(self, name, **arguments):
        self.queue(name + ".dead")
        self.queue(name, dead_letter_exchange="", dead_letter_routing_key=name + ".dead", **arguments)

    def put(self, key, body="m", exchange="", **properties):
        try:
            self.k.basic_publish(exchange, key, body, pika.BasicProperties(delivery_mode=2, **properties), True)
            return "ack"
        except NackError:
            return "nack"
        except UnroutableError:
            return "returned"

    def until(self, look):
        deadline = time.monotonic() + 30
        while not (found := look()):
            assert time.monotonic() < deadline, f"{self.name} waited in vain"
            self.connection.sleep(0.01)
        return found

    def get(self, queue):
        """Waits for a message, and leaves its delivery tag in `tag`."""
        method, properties, body = self.until(lambda: (got := self.k.basic_get(queue))[0] and got)
        self.tag = method.delivery_tag
        given = {name: value for name, value in vars(properties).items() if value is not None}
        return dict(given, body=body, to=[method.exchange, method.routing_key], again=method.redelivered)

    def drain(self, queue, at_least=0):
        bodies = [self.get(queue)["body"] for _ in range(at_least)]
        return bodies + list(iter(lambda: self.k.basic_get(queue, auto_ack=True)[2], None))

    def consume(self, queue, prefetch=0, **options):
        channel, got = self.connection.channel(), []
        channel.basic_qos(prefetch_count=prefetch)
        channel.basic_consume(queue, lambda _, method, __, body: got.append([body, method.redelivered]), **options)
        return channel, got


@scene
def arguments(s):
    classic = dict(
        message_ttl=[0, -1, 315360000000, 315360000001, "5", True, None], expires=[60000, 0],
        max_length=[0, 2**40, -1, "1"], max_length_bytes=[1, -1], overflow=["reject-publish", "no", 1],
        max_priority=[0, 256, -1, "1"], dead_letter_exchange=["", "none", 1], dead_letter_routing_key=["k"],
        queue_type=["classic", "no", "stream"], queue_mode=["lazy", "no"], queue_version=[2, 3],
        single_active_consumer=[True, "true", 1], made_up=[1], queue_master_locator=["random"],
        delivery_limit=[1], dead_letter_strategy=["at-least-once"], quorum_initial_group_size=[1],
    )
    quorum = dict(max_priority=[1], queue_mode=["lazy"], dead_letter_strategy=["no"], max_in_memory_length=[0])
    for kind, tried in [({}, classic), (x(queue_type="quorum"), quorum)]:
        for name, values in tried.items():
            for value in values:
                label = " ".join([*kind.values(), name, repr(value)])
                s.attempt(label, lambda k: k.queue_declare(label, durable=True, arguments=kind | x(**{name: value})))
    for flags in [{}, dict(durable=True, exclusive=True), dict(durable=True, auto_delete=True)]:
        s.attempt(f"quorum {flags}", lambda k: k.queue_declare("a", arguments=x(queue_type="quorum"), **flags))
    s.queue("again", message_ttl=1000, made_up=1)
    for more in [{}, x(message_ttl=2000), x(queue_type="classic"), x(overflow="drop-head"), x(queue_mode="lazy")]:
        s.attempt(f"again {more}", lambda k: k.queue_declare("again", durable=True, arguments=x(message_ttl=1000) | more))
    s.attempt("again without", lambda k: k.queue_declare("again", durable=True))
    for given in [x(priority=-1), x(priority="1"), x(cancel_on_ha_failover=True)]:
        s.attempt(f"consume {given}", lambda k: k.basic_consume("again", print, arguments=given))


@scene
def properties(s):
    tried = [dict(expiration=text) for text in ["0", "", "abc", " 5", "1.5", "-1", "315360000001"]]
    tried += [dict(user_id="guest"), dict(user_id="other"), dict(headers={"CC": "q"}), dict(reply_to=REPLY_TO)]
    for given in tried:
        s.attempt(given, lambda k: k.basic_publish("", "nowhere", "", pika.BasicProperties(**given)))
    for name in "to", "cc", "bcc":
        s.queue(name)
    s.put("to", priority=7, headers={"CC": ["cc", "to"], "BCC": ["bcc"], "n": 1})
    s.say("CC and BCC", [[s.get(name), s.drain(name)] for name in ("to", "cc", "bcc")])
    s.say("16 MiB", [s.put("to", b"x" * 2**24), len(s.get("to")["body"])])
    s.attempt("unbind no queue", lambda k: k.queue_unbind("gone", "amq.direct", "k"))
    s.attempt("unbind no exchange", lambda k: k.queue_unbind("to", "gone", "k"))


@scene
def expires(s):
    s.with_dead("unused", expires=200)
    s.until(lambda: s.put("unused") == "returned")
    s.attempt("publishing is no use", lambda k: k.queue_declare("unused", passive=True))
    s.say("dead letters", s.drain("unused.dead"))


@scene
def direct_reply(s):
    s.attempt("with ack", lambda k: k.basic_consume(REPLY_TO, print))
    s.attempt("twice", lambda k: [k.basic_consume(REPLY_TO, print, auto_ack=True) for _ in range(2)])
    s.attempt("get", lambda k: k.basic_get(REPLY_TO))
    s.attempt("declare", lambda k: k.queue_declare(REPLY_TO))
    s.queue("rpc")
    asking, answers = s.consume(REPLY_TO, auto_ack=True)
    asking.basic_publish("", "rpc", "?", pika.BasicProperties(reply_to=REPLY_TO))
    address = s.get("rpc")["reply_to"]
    s.say("address", address[:len(REPLY_TO) + 1])
    s.say("mandatory", s.put(address, "!"))
    s.say("answer", s.until(lambda: answers))
    s.attempt("there", lambda k: k.queue_declare(address, passive=True))
    asking.close()
    s.attempt("gone", lambda k: k.queue_declare(address, passive=True))


@scene
def ttl(s):
    s.with_dead("short", message_ttl=20)
    s.put("short", expiration="600000", message_id="id", priority=3, headers={"CC": ["other"]})
    dead = s.get("short.dead")
    s.say("CC with a dead-letter routing key", dead["headers"].pop("CC", None))
    s.say("of the queue", dead)
    s.with_dead("long", message_ttl=600000)
    s.put("long", expiration="20")
    s.say("of the message", s.get("long.dead"))
    s.put("long", "slow", expiration="500000")
    s.put("long", "quick", expiration="1")
    s.connection.sleep(0.05)
    s.say("delivered", [s.get("long"), s.drain("long"), s.drain("long.dead", 1)])
    s.with_dead("zero", message_ttl=0)
    s.put("zero", "nobody waits")
    s.say("zero", s.drain("zero.dead", 1))
    channel, got = s.consume("zero")
    s.put("zero", "somebody waits")
    s.say("zero with a consumer", s.until(lambda: got))
    s.connection.sleep(0.05)
    channel.close()
    s.say("requeued late", s.drain("zero.dead", 1))
    s.with_dead("mixed")
    both = s.connection.channel()
    both.tx_select()
    for body, expiration in ("slow", "1500"), ("quick", "1"):
        both.basic_publish("", "mixed", body, pika.BasicProperties(expiration=expiration))
    both.tx_commit()
    s.say("behind a longer one", s.drain("mixed.dead", 2))


@scene
def dead_letters(s):
    s.queue("work", dead_letter_exchange="", dead_letter_routing_key="wait")
    s.queue("wait", dead_letter_exchange="", dead_letter_routing_key="work", message_ttl=10)
    s.put("work", headers={"mine": [1, {"a": None}]})
    for round in range(3):
        s.say(f"round {round}", s.get("work"))
        s.k.basic_reject(s.tag, requeue=False)
    kept = s.get("work")["headers"]
    s.k.basic_ack(s.tag)
    s.k.exchange_declare("dlx", "direct")
    s.queue("keys", dead_letter_exchange="dlx")
    for key in "keys", "copy", "blind":
        s.queue("dead." + key)
        s.k.queue_bind("dead." + key, "dlx", key)
    for body in "abc":
        s.put("keys", body, headers={"CC": ["copy"], "BCC": ["blind"]})
        s.get("keys")
    s.k.basic_nack(s.tag, multiple=True, requeue=False)
    s.say("own keys", [s.get("dead.keys"), s.drain("dead.copy", 3)])
    s.say("BCC", bool(s.drain("dead.blind")))
    s.put("wait", headers=kept)
    again = s.get("work")
    deaths = [[death["queue"], death["count"]] for death in again["headers"].pop("x-death")]
    first = [again["headers"].pop("x-first-death-" + part) for part in ("queue", "reason")]
    s.say("published again", again)
    s.say("history when published again", [deaths, first])
    s.with_dead("purged")
    for end in s.k.queue_purge, s.k.queue_delete:
        s.put("purged")
        end("purged")
    s.say("purge and delete", s.drain("purged.dead"))
    s.k.exchange_declare("round", "fanout")
    s.queue("circle", dead_letter_exchange="round", message_ttl=1)
    s.queue("witness")
    for name in "circle", "witness":
        s.k.queue_bind(name, "round")
    s.put("circle")
    s.connection.sleep(0.1)
    s.say("circle", [s.drain("witness", 1), s.drain("circle")])


@scene
def quorum(s):
    s.with_dead("poison", queue_type="quorum", delivery_limit=2)
    s.put("poison")
    for round in range(3):
        got = s.get("poison")
        s.say(f"headers {round}", got.pop("headers", None))
        s.say(f"delivery {round}", got)
        s.k.basic_nack(s.tag)
    s.say("limit", s.get("poison.dead"))
    s.attempt("global prefetch", lambda k: [k.basic_qos(0, 1, True), k.basic_consume("poison", print)])


@scene
def exchanges(s):
    s.k.exchange_declare("first", "topic")
    s.k.exchange_declare("second", "topic", internal=True)
    s.k.exchange_declare("passing", "fanout", auto_delete=True)
    for binding in ("second", "first", "a.*"), ("first", "second", "#"), ("first", "passing", ""):
        s.k.exchange_bind(*binding)
    s.queue("end")
    s.k.queue_bind("end", "second", "*.b")
    s.attempt("in use", lambda k: k.exchange_delete("first", if_unused=True))
    s.say("hops", [s.put(key, key, "passing") for key in ("a.b", "a.c", "c.b")] + [s.get("end")])
    s.k.queue_bind("end", "first", "#")
    s.say("two paths", [s.put("a.b", "once", "first"), s.drain("end")])
    s.attempt("internal", lambda k: k.basic_publish("second", "a.b", ""))
    s.attempt("no source", lambda k: k.exchange_bind("first", "none"))
    s.attempt("no destination", lambda k: k.exchange_bind("none", "first"))
    s.attempt("not bound", lambda k: k.exchange_unbind("second", "first", "other"))
    s.k.exchange_unbind("second", "first", "a.*")
    s.k.exchange_delete("first")
    s.attempt("auto-delete", lambda k: k.exchange_declare("passing", passive=True))
    s.k.exchange_declare("main", "direct", arguments={"alternate-exchange": "rest"})
    s.say("no alternate yet", s.put("k", exchange="main"))
    s.k.exchange_declare("rest", "fanout", arguments={"alternate-exchange": "main"})
    s.say("alternates in a circle", s.put("k", exchange="main"))
    s.queue("rest")
    s.k.queue_bind("rest", "rest")
    s.k.queue_bind("end", "main", "known")
    s.say("alternate", [s.put("known", exchange="main"), s.put("k", exchange="main"), s.get("rest"), s.drain("rest")])
    s.attempt("other alternate", lambda k: k.exchange_declare("main", "direct"))


@scene
def headers(s):
    bindings = [x(match=mode) | {"a": 1, "b": "t", "x-c": True} for mode in ("all", "any", "all-with-x", "any-with-x")]
    bindings += [{}, x(match="any"), {"a": None}]
    for binding in bindings:
        s.queue(str(binding))
        s.k.queue_bind(str(binding), "amq.headers", "ignored", binding)
    both = {"a": 1, "b": "t"}
    for i, given in enumerate([None, {"a": 1}, {"a": "1"}, {"a": True}, both, {"x-c": True}, both | {"x-c": True}]):
        s.put("", str(i), "amq.headers", headers=given)
    for binding in bindings:
        s.say(binding, s.drain(str(binding)))
    s.attempt("x-match", lambda k: k.queue_bind("{}", "amq.match", "", x(match="some")))


@scene
def length(s):
    for overflow, dead in ("drop-head", 2), ("reject-publish", 0), ("reject-publish-dlx", 2):
        for limit in dict(max_length=2), dict(max_length_bytes=5):
            name = f"{overflow} {limit}"
            s.with_dead(name, overflow=overflow, **limit)
            answers = [s.put(name, body) for body in ("aa", "bb", "cc", "dd")]
            s.say(name, [answers, s.drain(name), [s.get(name + ".dead") for _ in range(dead)], s.drain(name + ".dead")])
    s.queue("tiny", max_length_bytes=3)
    s.say("one too large", [s.put("tiny", "a"), s.put("tiny", "large"), s.drain("tiny")])
    s.with_dead("one", max_length=1)
    s.put("one", "out")
    s.get("one")
    s.put("one", "ready")
    s.k.basic_nack(s.tag)
    s.say("requeue", [s.drain("one.dead", 1), s.drain("one")])
    s.queue("shut", max_length=0, overflow="reject-publish")
    s.say("one full of two", [s.put("shut", headers={"CC": ["one"]}), s.drain("one", 1)])
    s.queue("none", max_length=0)
    s.put("none", "nobody waits")
    _, got = s.consume("none")
    s.put("none", "somebody waits")
    s.say("zero", s.until(lambda: got))


@scene
def priority(s):
    s.queue("ranked", max_priority=5)
    for i, rank in enumerate([1, None, 5, 3, 200, 0, 3]):
        s.put("ranked", f"{rank} #{i}", priority=rank)
    s.say("first", [s.get("ranked") for _ in range(3)])
    s.k.basic_nack(s.tag, multiple=True)
    s.say("requeued", s.drain("ranked"))
    s.queue("ranked two", max_priority=5, max_length=2)
    for rank in 5, 1, 3:
        s.put("ranked two", str(rank), priority=rank)
    s.say("with a length", s.drain("ranked two"))


@scene
def consumers(s):
    s.queue("served")
    (_, low), (_, high) = [s.consume("served", 3, arguments=x(priority=rank)) for rank in (-1, 5)]
    for body in "abcd":
        s.put("served", body)
    s.until(lambda: len(low + high) == 4)
    s.say("priority", [high, low])
    s.queue("single", single_active_consumer=True)
    s.attempt("exclusive", lambda k: k.basic_consume("single", print, exclusive=True))
    (channel, first), (_, second) = [s.consume("single", consumer_tag="c") for _ in range(2)]
    for body in "ab":
        s.put("single", body)
    s.until(lambda: len(first + second) == 2)
    channel.basic_cancel("c")
    s.put("single", "c")
    channel.close()
    s.until(lambda: len(first + second) == 5)
    s.say("single active", [first, second])


@scene
def quorum_priority(s):
    s.queue("urgent first", queue_type="quorum")
    for i, rank in enumerate([0, None, 4, 5, 9, 200, 5, 5, 1, 7, 7]):
        s.put("urgent first", f"{rank} #{i}", priority=rank)
    s.say("order", s.drain("urgent first", 11))
    for kind in "quorum", "classic":
        name = "preferred " + kind
        s.queue(name, queue_type=kind, single_active_consumer=True)
        channel, low = s.consume(name)
        s.put(name, "a")
        s.until(lambda: low)
        _, high = s.consume(name, arguments=x(priority=10))
        s.put(name, "b")
        s.connection.sleep(0.1)
        s.say(f"{kind} before the ack", high)
        channel.basic_ack(1)
        s.until(lambda: len(low + high) == 2)
        s.say(f"{kind} after the ack", [low, high])


@scene
def turns(s):
    channel, got = s.connection.channel(), []
    channel.basic_qos(prefetch_count=1, global_qos=True)
    for name in "bulk", "mail":
        s.queue(name)
        for _ in range(40):
            s.put(name, name)
    for name in "bulk", "mail":
        channel.basic_consume(name, lambda k, method, _, body: [got.append(body), k.basic_ack(method.delivery_tag)])
    s.until(lambda: len(got) == 80)
    s.say("both in the first half", sorted(set(got[:40])))


@scene
def own_deaths(s):
    s.queue("task")
    s.queue("delay 1", message_ttl=1, dead_letter_exchange="", dead_letter_routing_key="task")
    s.queue("delay 2", message_ttl=1, dead_letter_exchange="", dead_letter_routing_key="delay 1")
    headers = None
    for round in range(2):
        s.put("delay 2", headers=headers)
        headers = s.get("task")["headers"]
        s.say(f"round {round}", headers["x-last-death-queue"])
    for value in 60000, 0, "1":
        s.attempt(f"timeout {value!r}", lambda k: k.queue_declare("timed", durable=True, arguments=x(consumer_timeout=value)))


@scene
def transactions(s):
    s.attempt("commit alone", lambda k: k.tx_commit())
    s.attempt("rollback alone", lambda k: k.tx_rollback())
    s.attempt("after confirms", lambda k: [k.confirm_delivery(), k.tx_select()])
    s.attempt("before confirms", lambda k: [k.tx_select(), k.tx_select(), k.confirm_delivery()])
    s.with_dead("tx")
    s.attempt("an error inside", lambda k: [k.tx_select(), k.basic_publish("", "tx", "lost"), k.basic_ack(9)])
    k, returned = s.connection.channel(), []
    k.add_on_return_callback(lambda *given: returned.append(given[-1]))
    k.tx_select()
    k.basic_publish("", "tx", "forgotten")
    k.tx_rollback()
    for key, body in ("tx", "a"), ("tx", "b"), ("tx", "c"), ("nowhere", "d"):
        k.basic_publish("", key, body, pika.BasicProperties(delivery_mode=2), mandatory=True)
    s.say("before the commit", [k.basic_get("tx")[2], s.connection.sleep(0.01), returned])
    k.tx_commit()
    s.say("after it", [[k.basic_get("tx")[2] for _ in range(4)], s.until(lambda: returned)])
    k.basic_ack(3, multiple=True)
    k.tx_rollback()
    k.basic_ack(1)
    k.basic_reject(2, requeue=False)
    k.tx_commit()
    k.basic_ack(3)
    k.close()
    s.say("settled", [s.drain("tx", 1), s.drain("tx.dead", 1)])


@scene
def like_dramatiq(s):
    """The calls of dramatiq's RabbitmqBroker with its defaults, and with priorities. This is not dramatiq itself."""
    for work, more, priority in ("default", {}, None), ("urgent", dict(max_priority=10), 3):
        delayed, dead = work + ".DQ", work + ".XQ"
        to_dead = x(dead_letter_exchange="", dead_letter_routing_key=dead, **more)
        queues = {work: to_dead, delayed: to_dead, dead: x(message_ttl=7 * 86400000)}
        sender, properties = s.connection.channel(), pika.BasicProperties(delivery_mode=2, priority=priority)

        def counts():
            return [sender.queue_declare(name, durable=True, arguments=arguments).method.message_count
                    for name, arguments in queues.items()]

        def receive(name, prefetch):
            channel = connect().channel()
            channel.basic_qos(prefetch_count=prefetch)
            return channel, next(channel.consume(name, inactivity_timeout=30))[0]

        counts()
        sender.basic_publish("", delayed, "{}", properties)
        # A worker holds a delayed message unacknowledged, and one that stops just hangs up.
        receive(delayed, 8000)[0].connection.close()
        holder, held = receive(delayed, 8000)
        sender.basic_publish("", work, "{}", properties)
        holder.basic_ack(held.delivery_tag)
        worker, failing = receive(work, 16)
        worker.basic_nack(failing.delivery_tag, requeue=False)
        for channel in holder, worker:
            channel.connection.close()
        s.until(lambda: counts() == [0, 0, 1])
        s.say(work, [held.redelivered, s.get(dead), [sender.queue_purge(name).method.message_count for name in queues]])


for play in SCENES:
    stage = Stage(play.__name__)
    play(stage)
    stage.connection.close()
