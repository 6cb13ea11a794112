import { setsValue } from "../../broker/destination.ts";
import { copyIdOf, copyLabel } from "../../broker/peers/copy_label.ts";
import { isSaguin } from "../../broker/peers/features.ts";
import { HEALTH_TOPIC } from "../../broker/peers/gateways/health_format.ts";
import { clockGreeting, LinkClock } from "../../broker/peers/link_clock.ts";
import { forAnotherBroker, shiftOf } from "../../broker/peers/origin_times.ts";
import type { Peers } from "../../broker/peers/peers.ts";
import { placeLabel, REPLACED_LABEL } from "../../broker/peers/places.ts";
import { labelled } from "../../broker/peers/relays.ts";
import { isExpired, isOnlyForNow } from "../../broker/session/delivery.ts";
import type { BorrowedDelivery, ClientLink } from "../../broker/session/link.ts";
import type { Session } from "../../broker/session/session.ts";
import { withWillFlag } from "../../broker/will_flag.ts";
import { type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import type { Headers } from "../../storage/record.ts";
import { type Dialect, type DialectOf, PLAIN_MQTT, type Wire } from "../dialect.ts";
import type { OutputQueue } from "../output_queue.ts";
import type { PublishPacket } from "../packet.ts";
import { BatchReader } from "./batch_reader.ts";
import { BatchWriter } from "./batch_writer.ts";
import { storageLabel } from "./storage_label.ts";

/** Gives the bridge of another saguin its dialect, and every other client plain MQTT. */
export function dialectsOf(peers: Peers): DialectOf {
  return ({ userProperties }, clientId, output) =>
    isSaguin(userProperties)
      ? new PeerDialect(peers, clientId, output, copyIdOf(userProperties))
      : PLAIN_MQTT;
}

/** The connection of another saguin's bridge: it gets labelled messages, and uses batches. */
class PeerDialect implements Dialect {
  readonly greeting: Headers;
  readonly nested: BatchReader;
  readonly explain = storageLabel;
  readonly #batch: BatchWriter;
  readonly #since: Nanoseconds;
  readonly #clock: LinkClock;

  constructor(
    private readonly peers: Peers,
    private readonly clientId: string,
    output: OutputQueue,
    copyId: string | undefined,
  ) {
    const { relays, context: { clock, limits } } = peers;
    this.#since = clock.wall();
    this.#clock = new LinkClock();
    this.greeting = [
      ...relays.greeting,
      clockGreeting(toMilliseconds(this.#since)),
      ...copyId === undefined ? [] : [copyLabel(copyId)],
    ];
    this.nested = new BatchReader(false, limits.maxMessageSize);
    this.#batch = new BatchWriter(output.packets, () => output.schedule());
  }

  deliver(wire: Wire, delivery: BorrowedDelivery, packetId: number, dup: boolean): boolean {
    const { message } = delivery;
    const labels = this.peers.relays.labels(message, true);
    labels.shiftMs = shiftOf(message, this.peers.clockRuns, this.#clock);
    const place = this.#placeLabel(delivery, packetId);
    delivery = this.#forPeer(delivery, place);
    if (this.#batch.add(delivery, labels, packetId, dup)) return true;
    if (wire.writePublish(labelled(delivery, labels), packetId, dup)) return true;
    // A message that just fits the bridge's limit matters more than its time, or the label of a Will.
    const send = (will: boolean) =>
      wire.writePublish(labelled(delivery, { ...labels, shiftMs: undefined, will }), packetId, dup);
    return send(labels.will) || labels.will && send(false);
  }

  asSent(delivery: BorrowedDelivery): BorrowedDelivery {
    const labels = this.peers.relays.labels(delivery.message, true);
    const place = placeLabel(this.peers.routes, delivery);
    return labelled(this.#forPeer(delivery, place), { ...labels, will: false });
  }

  connected(session: Session, link: ClientLink): void {
    this.peers.gateways.connected(session, link);
    this.peers.resends.connected(session, link);
  }

  /** A report needs no permission, because it changes only its sender's row in the list of gateways. */
  consumes({ topic, qos, payload }: PublishPacket): boolean {
    if (qos !== 0 || topic !== HEALTH_TOPIC) return false;
    this.peers.gateways.reported(this.clientId, payload);
    return true;
  }

  received(packet: PublishPacket): PublishPacket {
    return withWillFlag(this.#clock.received(packet));
  }

  #forPeer(
    delivery: BorrowedDelivery,
    place: Headers[number] | undefined,
  ): BorrowedDelivery {
    const { message } = delivery;
    if (isOnlyForNow(message)) {
      const now = this.peers.context.clock.wall();
      const expired = isExpired(message, now, message.timestamp >= this.#since);
      delivery = { ...delivery, expiry: expired ? undefined : 0 };
    }
    delivery = forAnotherBroker(delivery, true);
    return place ? { ...delivery, labels: [...delivery.labels, place] } : delivery;
  }

  acknowledged(packetId: number): void {
    this.peers.twoWay.of(this.clientId)?.acknowledged(packetId);
  }

  /**
   * Returns the User Property `saguin-place` for a message that is sent to a remote bridge.
   * Normally the property says where this broker stores the message.
   *
   * But the bridge may have published a newer value on the same topic in the meantime. In that case
   * the property says "replaced", so that the bridge drops the outdated message.
   */
  #placeLabel(delivery: BorrowedDelivery, packetId: number) {
    const { routes } = this.peers;
    const { message } = delivery;
    const twoWay = this.peers.twoWay.of(this.clientId);
    const replaced = twoWay !== undefined &&
      setsValue(routes.holder(message.topic), message.retain) && twoWay.sending(message, packetId);
    return replaced ? REPLACED_LABEL : placeLabel(routes, delivery);
  }
}
