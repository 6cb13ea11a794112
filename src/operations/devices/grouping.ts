/**
 * Guesses which topics are one device. A topic belongs to the deepest level above it that has a status
 * topic or looks like a serial number, unless it is one of many alike below that level. Otherwise a
 * JSON topic is a device, and single values join by their first level.
 */
import type { Steps } from "../../platform/async/steps.ts";
import { soundsLikePresence } from "../topics/measurements.ts";
import { isChannel, isGeneric, isSerial, levelsOf, namingDepth } from "./levels.ts";
import { isStatus, type MessageTraits } from "./message.ts";

/** So many topics of one kind are devices of their own. */
const FEWEST_ALIKE = 3;

/** One device has no more relays, strings or numbered probes. */
const MOST_CHANNELS = 8;

/** Deeper levels are not compared, so that a long topic costs no more than its length. */
const DEEPEST = 16;

/** Matches the level below which the manual's bridges have their `status_topic`. */
const SITES = /^(sites?|gateways?)$/i;

/** What a topic may have in common with others, and its device's depth if `fewest` devices have that. */
type TopicKind = readonly [kind: string, depth: number, fewest: number];

class TopicPath {
  readonly levels: readonly string[];
  /** The topic up to each depth, beginning with the empty one. */
  readonly prefixes: string[] = [""];
  readonly isStatus: boolean;
  /** The depth of what the message is about, if nothing above it claims it. */
  readonly own: number;
  /** The depth of the deepest level that claims it, or 0. */
  owner = 0;
  /** True if it is its owner's, whatever other topics there are. */
  isPart = false;
  kinds: readonly TopicKind[] = [];

  constructor(readonly topic: string, readonly traits: MessageTraits) {
    const all = levelsOf(topic);
    const levels = this.levels = all.length > DEEPEST
      ? [...all.slice(0, DEEPEST - 1), all.slice(DEEPEST - 1).join("/")]
      : all;
    levels.forEach((level, i) => this.prefixes.push(i ? `${this.prefixes[i]}/${level}` : level));
    this.isStatus = isStatus(traits);
    // In `status/pump`, the last level is the device.
    const isNamed = soundsLikePresence(levels.at(-2) ?? "") && !isGeneric(levels.at(-1)!);
    const below = isNamed ? 0 : topic.endsWith("/state/conn") ? 2 : 1;
    this.own = this.isStatus ? Math.max(1, levels.length - below) : namingDepth(levels);
  }

  /** Returns true if the level at this depth names a device, whatever else there is. */
  isNamedAt(depth: number): boolean {
    const { levels } = this;
    const isTasmota = levels[depth - 2] === "tele" && depth === levels.length - 1;
    const isRadio = levels[0] === "rtl_433" && levels[2] === "devices" &&
      depth === levels.length - 1;
    return isTasmota || isRadio || isSerial(levels[depth - 1]);
  }

  /** Returns true for a light of an ESPHome node, however many that has. */
  get isComponent(): boolean {
    const { levels, owner } = this;
    return owner > 0 && levels.length === owner + 3 && levels.at(-1) === "state" &&
      /^(light|fan)$/.test(levels[owner]);
  }
}

/** Counts the different members of many sets. */
class Sets {
  readonly #sets = new Map<string, Set<string>>();

  add(key: string, member: string): void {
    this.#sets.getOrInsertComputed(key, () => new Set()).add(member);
  }

  size(key: string): number {
    return this.#sets.get(key)?.size ?? 0;
  }
}

class Grouping {
  /** The levels that have a status topic. */
  readonly #withStatus = new Set<string>();
  /** Homie says what a device is. */
  readonly #ofHomie = new Set<string>();
  /** The devices that are known below each level. */
  readonly #below = new Sets();
  /** The JSON topics below each level that only it claims. */
  readonly #unclaimed = new Sets();
  readonly #alike = new Sets();
  /** The levels whose children are devices, because they have the same single values. */
  readonly #fleets = new Set<string>();
  readonly #gateways = new Set<string>();

  constructor(private readonly ofBridges: ReadonlySet<string>) {}

  noteStatus({ topic, isStatus, prefixes, levels, own }: TopicPath): void {
    if (!isStatus) return;
    this.#withStatus.add(prefixes[own]);
    if (levels.at(-1) === "$state") this.#ofHomie.add(prefixes[own]);
    if (this.ofBridges.has(topic) || SITES.test(levels[own - 2] ?? "")) {
      this.#gateways.add(prefixes[own]);
    }
  }

  findOwner(path: TopicPath): void {
    const { prefixes, levels } = path;
    const claims = (depth: number) =>
      this.#withStatus.has(prefixes[depth]) || path.isNamedAt(depth);
    path.owner = path.isStatus ? path.own : levels.length;
    while (path.owner > 0 && !claims(path.owner)) path.owner--;
    path.isPart = path.own <= path.owner || path.isComponent ||
      this.#ofHomie.has(prefixes[path.owner]);
    if (!path.isPart) path.kinds = [...this.#kindsOf(path)];
    for (const [kind, depth] of path.kinds) this.#alike.add(kind, prefixes[depth]);
  }

  *#kindsOf(path: TopicPath): Iterable<TopicKind> {
    const { prefixes, levels, traits, owner, own } = path;
    const fewestAt = (depth: number) =>
      owner > 0 && isChannel(levels[depth - 1]) ? MOST_CHANNELS + 1 : FEWEST_ALIKE;
    if (traits.form === "keys") {
      if (traits.keys) yield [`${prefixes[owner]}#${traits.keys}`, own, fewestAt(own)];
      return;
    }
    // What has a serial number is one device, however alike its parts are.
    const hasStatus = this.#withStatus.has(prefixes[owner]);
    if (owner > 0 && isSerial(levels[owner - 1]) && !hasStatus) return;
    for (let depth = owner + 1; depth < own; depth++) {
      const rest = levels.slice(depth).join("/");
      yield [`${prefixes[depth - 1]}/+/${rest}`, depth, fewestAt(depth)];
    }
    const many = MOST_CHANNELS + 1;
    if (own - 1 > owner) yield [`${prefixes[owner]}/#/${levels[own - 1]}`, own - 1, many];
    // Numbered topics right below a machine's own status are its tags.
    const last = hasStatus && owner > 1 && own === owner + 1 ? owner : own;
    for (let depth = owner + 1; depth <= last; depth++) {
      const stem = /^(.*?)\d+$/.exec(levels[depth - 1].slice(-32))?.[1];
      if (stem !== undefined) yield [`${prefixes[depth - 1]}/${stem}+`, depth, many];
    }
  }

  /** Returns the depth of the topic's device if it is one of many alike, and else 0. */
  #depthAmongAlike(path: TopicPath): number {
    const shared = path.kinds.filter(([kind, , fewest]) => this.#alike.size(kind) >= fewest);
    // Numbered topics are the values of a device if that is one of many itself.
    const above = shared.filter(([, depth]) => depth < path.own);
    return Math.max(0, ...(above.length > 0 ? above : shared).map(([, depth]) => depth));
  }

  noteDevice(path: TopicPath): void {
    const { prefixes, owner, own, traits } = path;
    const alike = this.#depthAmongAlike(path);
    if (alike > 0 && alike < own) this.#fleets.add(prefixes[alike - 1]);
    if (alike === 0 && traits.form === "keys" && !path.isPart) {
      this.#unclaimed.add(prefixes[owner], prefixes[own]);
    }
    const device = alike || owner;
    for (let depth = 1; depth < device; depth++) this.#below.add(prefixes[depth], prefixes[device]);
  }

  /** A gateway's status joins nothing. */
  #isGateway(path: TopicPath): boolean {
    const { owner, levels, traits } = path;
    const level = path.prefixes[owner];
    if (this.#gateways.has(level) || this.#below.size(level) >= FEWEST_ALIKE) return true;
    // Beside `plant/status` there are machines, but a Shelly has its `events` and `status` there.
    return owner === 1 && traits.form === "keys" && !isSerial(levels[0]) &&
      this.#unclaimed.size(level) > 1 && !/^(events|status)$/.test(levels[1]);
  }

  idOf(path: TopicPath): string {
    const { prefixes, owner, own, traits, levels } = path;
    if (path.isPart) return prefixes[owner];
    const alike = this.#depthAmongAlike(path);
    const isOwned = owner > 0 && !this.#isGateway(path);
    if (traits.form === "keys") return prefixes[isOwned && alike === 0 ? owner : own];
    let depth = own - 1;
    while (depth > owner && !this.#fleets.has(prefixes[depth - 1])) depth--;
    if (alike > 0 || depth > owner) return prefixes[Math.max(alike, depth)];
    if (isOwned) return prefixes[owner];
    // The first level that names something. A gateway's own values stand right below it.
    const first = levels.findIndex((level, i) =>
      i >= owner && i < own - 1 && level !== "" && (i === 0 || !isGeneric(level))
    );
    return prefixes[first >= 0 ? first + 1 : owner > 0 && own === owner + 1 ? owner : own];
  }
}

/**
 * Returns the id of each topic's device.
 * @param ofBridges the topics that are known to be the `status_topic` of a bridge
 */
export function* groupTopics(
  topics: Iterable<readonly [topic: string, traits: MessageTraits]>,
  ofBridges: ReadonlySet<string> = new Set(),
): Steps<Map<string, string>> {
  const grouping = new Grouping(ofBridges);
  const paths: TopicPath[] = [];
  for (const [topic, traits] of topics) {
    paths.push(new TopicPath(topic, traits));
    yield grouping.noteStatus(paths.at(-1)!);
  }
  for (const path of paths) yield grouping.findOwner(path);
  for (const path of paths) yield grouping.noteDevice(path);
  const ids = new Map<string, string>();
  for (const path of paths) yield void ids.set(path.topic, grouping.idOf(path));
  return ids;
}
