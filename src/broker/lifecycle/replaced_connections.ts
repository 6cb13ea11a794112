/**
 * Recognises the connection of a device that is back under another client id. The broker may notice
 * the end of that connection much later, and its Will then says nothing of the device.
 *
 * A connection is replaced once a newer one of the same user, with a Will on the same topic, publishes
 * there. Devices may share both, so a connection that is known to have a sibling is never replaced.
 */
import type { Login, StoredWill } from "../../storage/contract.ts";
import type { ClientLink } from "../session/link.ts";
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
  /** True once a newer connection has published on the Will's topic. */
  isFollowed: boolean;
  hasSibling: boolean;
}

export class ReplacedConnections {
  readonly #byWill = new Map<StoredWill, Connection>();
  /** The connections that may be those of one device, oldest first. */
  readonly #alike = new Map<string, Connection[]>();

  has(will: StoredWill): boolean {
    const connection = this.#byWill.get(will);
    return connection !== undefined && isReplaced(connection);
  }

  /** @param link undefined for a connection of an earlier run */
  add(clientId: string, will: StoredWill, login: Login | undefined, link?: ClientLink): void {
    // A device runs the same program each time, so its Wills have the same flags.
    const key = `${will.qos}${Number(will.retain)}${placeOf(will, login)}`;
    const older = this.#alike.get(key) ?? [];
    findSiblings(older);
    const isCrowded = older.length >= MOST_COMPARED;
    // Nothing is known of the order in which the connections of an earlier run were heard.
    const hasSibling = isCrowded || link === undefined && older.length > 0;
    if (hasSibling) older.forEach((each) => each.hasSibling = true);
    if (isCrowded) return;
    const connection = { clientId, key, link, bytesReceived: 0, isFollowed: false, hasSibling };
    this.#alike.set(key, older.concat(connection));
    this.#byWill.set(will, connection);
  }

  /** Notes a publish of a Will's connection on its topic. Returns the client ids that it replaces. */
  published(will: StoredWill): readonly string[] {
    const connection = this.#byWill.get(will);
    const alike = connection && this.#alike.get(connection.key)!;
    if (alike === undefined || alike[0] === connection) return [];
    const followed = alike.slice(0, alike.indexOf(connection!)).filter((each) => !each.isFollowed);
    if (followed.length === 0) return [];
    findSiblings(alike);
    for (const each of followed) each.isFollowed = true;
    return followed.filter(isReplaced).map(({ clientId }) => clientId);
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
    const hasNewer = connection.isFollowed || connection !== alike.at(-1);
    connection.bytesReceived = bytes;
    connection.hasSibling ||= isAnOlderOneHeard || isHeard && hasNewer;
    isAnOlderOneHeard ||= isHeard;
  }
}
