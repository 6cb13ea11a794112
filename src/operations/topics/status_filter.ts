/** Finds the filter for the status topics of all devices like one, such as `tele/+/LWT`. */
import type { ValueKey } from "../../config/ingest/single_values.ts";
import { matches } from "../../topics/filter.ts";
import { isStatusOfSeveral } from "./choice.ts";
import { formOf, type PayloadStart } from "./message_form.ts";
import { filterLevels } from "./siblings.ts";

/** These are recognised before a second device has published. */
const KNOWN = ["tele/+/LWT", "shellies/+/online", "zigbee2mqtt/+/availability", "homie/+/$state"];

/**
 * Returns true if `filter` could be the one of `topic`. A choice thus stays valid when a new device
 * widens the guess.
 */
export function isStatusFilterOf(topic: string, filter: string): boolean {
  const own = filterLevels(topic);
  return isStatusOfSeveral(filter) && matches(filter, topic) && own[0] !== "+" &&
    filter !== own.join("/") &&
    filter.split("/").every((level, i) => level === "+" || level === own[i]);
}

/** The guess puts a wildcard at each level in which status topics of the same form differ. */
export class StatusFilter {
  readonly #levels: readonly string[];
  /** For each way in which other status topics differ from this one, the differing levels. */
  readonly #differences = new Map<string, readonly number[]>();

  constructor(private readonly topic: string, private readonly key: ValueKey) {
    this.#levels = topic.split("/");
  }

  /** Returns true if `add` should get this topic. */
  mayTake(other: string): boolean {
    return other.endsWith(`/${this.#levels.at(-1)}`);
  }

  add(other: PayloadStart & { readonly topic: string }): void {
    const levels = other.topic.split("/");
    if (levels.length !== this.#levels.length) return;
    const differing = [...levels.keys()].filter((i) => levels[i] !== this.#levels[i]);
    // A wildcard in the first level matches no topic that begins with $.
    if (differing[0] === 0 && (other.topic[0] === "$" || this.topic[0] === "$")) return;
    if (this.#differences.has(`${differing}`)) return;
    if ((formOf(other.topic, [other]) ?? this.key) !== this.key) return;
    this.#differences.set(`${differing}`, differing);
  }

  /** Is undefined if no other device is known or expected. */
  get filter(): string | undefined {
    const filter = KNOWN.find((each) => matches(each, this.topic)) ?? this.#guess();
    return isStatusFilterOf(this.topic, filter) ? filter : undefined;
  }

  #guess(): string {
    const all = [...this.#differences.values()];
    const wild = new Set(all.filter(([first]) => first > 0).flat());
    // `+/tele/+/LWT` still means one kind of device, but `+/+/status` would join unrelated trees.
    const staysSpecific = wild.size === 0 || wild.size < this.#levels.length - 2;
    const isInOtherTrees = all.some(([first, ...rest]) =>
      first === 0 && rest.every((i) => wild.has(i))
    );
    if (staysSpecific && isInOtherTrees) wild.add(0);
    return filterLevels(this.topic).map((level, i) => wild.has(i) ? "+" : level).join("/");
  }
}
