/**
 * Recognises the connection of a device that is back under another client id. The broker may notice
 * the end of that connection much later, and its Will then says nothing of the device.
 *
 * A connection is replaced once a newer one of the same user, with a Will on the same topic, publishes
 * there under a new client id. Devices may share a user and a topic, so a connection that is known to
 * have a sibling is never replaced.
 */
import type { StoredWill } from "../../storage/contract.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import { placeOf } from "./cut_wills.ts";

/** More connections with one user and one Will topic are taken to be siblings. It bounds the work. */
const MOST_COMPARED = 32;

/** A connection whose Will is neither published nor discarded. */
interface Connection {
  readonly clientId: string;
  /** Names those that it is compared with. */
  readonly key: string;
  /** Undefined once the connection has ended. */
  link: ClientLink | undefined;
  /** What it had sent at the last comparison. */
  bytesReceived: number;
  /** False if its client id had a session, so that it is no device under a new id. */
  readonly hasNewId: boolean;
  /** The client id of the last newer connection that has published on the Will's topic. */
  follower: string | undefined;
  /** True from that publish until the follower's own Will is due. */
  isFollowed: boolean;
  hasSibling: boolean;
}

export class ReplacedConnections {
  readonly #byWill = new Map<StoredWill, Connection>();
  /** The connections that may be those of one device, oldest first. */
  readonly #alike = new Map<string, Connection[]>();

  /** Returns the client id of the connection that has replaced this Will's, if one has. */
  by(will: StoredWill): string | undefined {
    const connection = this.#byWill.get(will);
    return connection && isReplaced(connection) ? connection.follower : undefined;
  }

  /** Takes a session that has just connected, or one that a start has restored. */
  add({ clientId, link, lifetime, will: { armed: will } }: Session, hasNewId = false): void {
    if (will === undefined) return;
    // A device runs the same program each time, so its Wills have the same flags.
    const key = `${will.qos}${Number(will.retain)}${placeOf(will, lifetime.login)}`;
    const older = this.#alike.get(key) ?? [];
    findSiblings(older);
    const isCrowded = older.length >= MOST_COMPARED;
    // Nothing is known of the order in which the connections of an earlier run were heard.
    const areSiblings = isCrowded || link === undefined && older.length > 0;
    if (areSiblings) older.forEach((each) => each.hasSibling = true);
    if (isCrowded) return;
    const connection = {
      clientId,
      key,
      link,
      bytesReceived: 0,
      hasNewId,
      follower: undefined,
      isFollowed: false,
      hasSibling: areSiblings ||
        older.some((each) => each.clientId === clientId && each.hasSibling),
    };
    this.#alike.set(key, older.concat(connection));
    this.#byWill.set(will, connection);
  }

  /** Notes a publish of a Will's connection on its topic. Returns the client ids that it replaces. */
  published(will: StoredWill): readonly string[] {
    const connection = this.#byWill.get(will);
    if (connection === undefined) return [];
    const { clientId, hasNewId, key } = connection;
    const older = this.#olderThan(connection)
      .filter(({ follower }) => hasNewId || follower === clientId);
    const followed = older.filter(({ isFollowed }) => !isFollowed);
    if (followed.length > 0) findSiblings(this.#alike.get(key)!);
    for (const each of older) Object.assign(each, { follower: clientId, isFollowed: true });
    return followed.filter(isReplaced).map((each) => each.clientId);
  }

  /**
   * Call it when a Will is due. If its device is dead, the Wills of its earlier connections count again.
   * As ordinary messages they would be signs of life, and take this Will's place in a `latest` channel.
   */
  due(will: StoredWill): void {
    const connection = this.#byWill.get(will);
    if (connection === undefined || isReplaced(connection)) return;
    for (const each of this.#olderThan(connection)) each.isFollowed = false;
  }

  #olderThan(connection: Connection): readonly Connection[] {
    const alike = this.#alike.get(connection.key)!;
    return alike.slice(0, alike.indexOf(connection));
  }

  /** Call it when the Will's connection ends. */
  ended(will: StoredWill): void {
    const connection = this.#byWill.get(will);
    if (connection === undefined) return;
    findSiblings(this.#alike.get(connection.key)!);
    connection.link = undefined;
  }

  delete(will: StoredWill): void {
    const connection = this.#byWill.get(will);
    if (connection === undefined) return;
    this.ended(will);
    // A node that has left without an NDEATH has only those of its earlier connections.
    if (will.topic.includes("/NDEATH/") && !isReplaced(connection)) {
      for (const each of this.#olderThan(connection)) {
        if (each.follower === connection.clientId) each.isFollowed = false;
      }
    }
    this.#byWill.delete(will);
    const others = this.#alike.get(connection.key)!.filter((each) => each !== connection);
    if (others.length === 0) this.#alike.delete(connection.key);
    else this.#alike.set(connection.key, others);
  }
}

/** A Sparkplug node never publishes on the topic of its Will, so its NBIRTH counts instead. */
export function isBirthFor(willTopic: string, topic: string): boolean {
  return topic.length === willTopic.length && topic !== willTopic &&
    topic === willTopic.replace("/NDEATH/", "/NBIRTH/");
}

function isReplaced({ isFollowed, hasSibling }: Connection): boolean {
  return isFollowed && !hasSibling;
}

/**
 * A connection that is heard from after a later CONNECT is another device than the later one. Call
 * this before each change of the list, so that what it finds was heard after every CONNECT in it.
 */
function findSiblings(alike: readonly Connection[]): void {
  let isAnOlderOneHeard = false;
  for (const connection of alike) {
    const bytes = connection.link?.traffic?.().bytesReceived ?? connection.bytesReceived;
    const isHeard = bytes > connection.bytesReceived;
    const hasNewer = connection.follower !== undefined || connection !== alike.at(-1);
    connection.bytesReceived = bytes;
    connection.hasSibling ||= isAnOlderOneHeard || isHeard && hasNewer;
    isAnOlderOneHeard ||= isHeard;
  }
}
