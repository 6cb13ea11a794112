/** The promises of `store_after`, as checks on what clients and the disk have seen. */
import type { Connection } from "./connection.ts";
import { type Delivery, type Facts, mayHaveExpired, type Published } from "./facts.ts";

/** A PUBACK follows the write, or the acknowledgements of all durable sessions. */
export function checkAccepted(facts: Facts, message: Published): void {
  if (message.written) return;
  for (
    const { name, session } of facts.clients.filter((each) => !mayHaveExpired(each, facts.now()))
  ) {
    facts.check(
      session?.owed.get(message) !== "durably" || session.deliveries.get(message)?.acknowledged,
      `${message.mark} is answered, but neither written nor acknowledged by ${name}`,
    );
  }
}

export function checkDelivery(facts: Facts, delivery: Delivery, dup: boolean, retain: boolean) {
  const { message, on, packetId, qos } = delivery;
  const { name, role, deniedFrom = Infinity } = on.client;
  const session = on.session!;
  const check = (holds: unknown, fault: string) =>
    facts.check(holds, `${name} gets ${message.mark} ${fault}`);

  check(message.order < deniedFrom && on.order < deniedFrom, "without the right");
  if (qos > 0) {
    check(!on.inFlight.has(packetId), "with an identifier that is in flight");
    check(on.inFlight.size < role.receiveMaximum, "beyond its Receive Maximum");
  }
  if (retain) return;
  check(session.allowed.has(message), "although it was published before the subscription");

  const before = session.deliveries.get(message);
  const due = session.due;
  if (before === undefined) {
    const ageMs = facts.now() - (message.readBy ?? Infinity);
    check(dup || ageMs <= ((message.expiry ?? Infinity) + 1) * 1_000, "after its expiry");
    // A start may find a message for a session that could not be sure of it.
    if (session.owed.has(message) || !message.from.peer.closed) {
      const later = [...session.deliveries.values()].find((each) => mustPrecede(delivery, each));
      check(later === undefined, `after ${later?.message.mark}`);
    }
  } else {
    check(before.on !== on, "twice on one connection");
    check(before.heardAt === undefined || before.mayRepeat, "again after its acknowledgement");
    if (due.includes(before) && !before.mayChangeId) {
      check(packetId === before.packetId, `as ${packetId}, and had it as ${before.packetId}`);
      check(dup || before.mayLoseDup, "again without DUP");
    }
  }
  if (!message.written && session.durable && qos > 0 && before === undefined) {
    // A position says that all older messages were sent, whoever published them.
    const older = [...session.owed].find(([each, how]) =>
      how === "durably" && each.qos === 1 && each.written && !session.deliveries.has(each)
    );
    check(older === undefined, `unwritten, while ${older?.[0].mark} waits in the log`);
  }
  const skipped = due.find((each) => each.on !== on && qos > 0 && mustPrecede(each, delivery));
  check(skipped === undefined, `before ${skipped?.message.mark} is sent again`);
}

/** Only QoS 0 may overtake, unless it is retained. A QoS 2 publish takes its place at some time after its PUBREL. */
function mustPrecede({ message: first }: Delivery, { message, qos: laterQos }: Delivery) {
  return first.from === message.from && first.topic === message.topic &&
    first.order < message.order && (first.qos < 2 || message.qos === 2) &&
    (laterQos > 0 || first.qos === 0 || message.retain);
}

/** When the broker is at rest, a publish may only wait for a connected subscriber, and not for long. */
export function checkWaiting(facts: Facts, connection: Connection, keyMs: number | undefined) {
  for (const message of connection.unanswered.values()) message.readBy ??= facts.now();
  const [message] = connection.unanswered.values();
  if (message === undefined) return;
  const check = (holds: unknown, fault: string) =>
    facts.check(holds, `${message.mark} has no answer ${fault}`);
  check(facts.now() - message.readBy! < (keyMs ?? 0), "in time");
  check(!message.written, "although it is written");
  const open = facts.clients.flatMap(({ connection }) => {
    const delivery = connection?.session?.deliveries.get(message);
    return delivery?.acknowledged === false && connection!.session!.durable ? [delivery] : [];
  });
  check(open.length > 0, "although no durable session has to acknowledge it");
  check(
    open.every(({ on }) => on.peer.usable && on.order < message.sentOrder!),
    "after a disconnect",
  );
  check(connection.requests.size === 0 && !connection.peer.leaving, "while its connection waits");
  for (const other of facts.messages.values()) {
    const isLater = other.order > message.order &&
      (other.from === connection || other.sentOrder! > message.sentOrder!);
    check(!isLater || !other.written, `although ${other.mark} is written`);
  }
}

/** Notes what the end of the broker's life may lose. `failed` names the writes that failed in it. */
export function excuse(facts: Facts, crashed: boolean, failed: ReadonlySet<string>): void {
  for (const delivery of facts.sessions.flatMap(({ deliveries }) => [...deliveries.values()])) {
    const { message, heardAt = Infinity, qos } = delivery;
    const rowsLost = crashed && failed.has("rows");
    // On either way, only the first start after a crash knows that a delivery without a row may have gone.
    delivery.mayLoseDup = delivery.mayBeForgotten;
    if (crashed || !message.written && failed.has("records")) delivery.mayBeForgotten = true;
    if (rowsLost || crashed && message.sentUnwritten && !message.accepted) {
      delivery.mayChangeId = true;
    }
    if (rowsLost || crashed && heardAt > facts.acksStoredAt) delivery.mayRepeat = qos < 2;
  }
}

/** When all are connected and have acknowledged everything, nothing that was promised is missing. */
export function checkDelivered(facts: Facts): void {
  for (const { name, session } of facts.clients) {
    for (const message of session!.owed.keys()) {
      const isMissing = message.accepted && !session!.deliveries.has(message);
      facts.check(!isMissing, `${name} never gets ${message.mark}`);
    }
    for (const { message } of session!.due) {
      facts.check(false, `${name} does not get ${message.mark} again`);
    }
  }
}
