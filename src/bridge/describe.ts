/** Explains, for the command line, which topics the bridge rules forward, and where to. */
import type { BridgeRule } from "../config/resolve/bridges.ts";
import type { ChannelConfiguration, Configuration } from "../config/configuration.ts";
import { visible } from "../platform/text/visible.ts";
import { covers, intersects } from "../topics/filter.ts";
import { holdersOf, type TopicHolders } from "../topics/holder.ts";
import { TopicMapping } from "../topics/template.ts";

type Way = "in" | "out";

export interface Crossing {
  readonly bridge: string;
  readonly direction: Way;
  readonly filter: string;
  /** The topic at the destination. Null if the rule makes no valid one, so the message is lost. */
  readonly topic: string | null;
}

export class BridgeRoutes {
  readonly #holders: TopicHolders<ChannelConfiguration>;

  constructor(private readonly configuration: Configuration) {
    this.#holders = holdersOf(configuration.channels);
  }

  /**
   * Returns the bridge rules that forward `subject`, which is a topic or a topic filter. For an
   * inbound rule, `subject` means a topic at the remote broker.
   */
  crossings(subject: string): Crossing[] {
    const isFilter = /[+#]/.test(subject);
    const ways: Way[] = this.#holders.inside(subject)?.value.type === "queue"
      ? ["in"]
      : ["out", "in"];
    return this.configuration.bridges.flatMap(({ name: bridge, rules, webhook }) =>
      ways.flatMap((direction) =>
        rules.filter((rule) => goes(rule, direction) && intersects(rule.filter, subject))
          .slice(0, isFilter ? undefined : 1)
          .map(({ filter, topic: template }) => {
            const mapping = new TopicMapping(filter, template);
            const mapped = webhook && template === undefined ? subject : mapping.map(subject);
            const topic = isFilter ? mapping.image : mapped ?? null;
            return { bridge, direction, filter, topic };
          })
      )
    );
  }

  /** Each rule has one line, followed by an example topic and any warnings. */
  summary(): string {
    const lines = this.configuration.bridges.flatMap(({ name, peers, rules, webhook }) =>
      rules.flatMap((rule, at) => {
        const mapping = new TopicMapping(rule.filter, rule.topic);
        const peer = peers.map(({ text }) => text).join(" or ");
        const says = [
          ...goes(rule, "in") ? [`lands in ${this.#places(mapping.image, "in", rule)}`] : [],
          ...goes(rule, "out")
            ? [`carries ${this.#carried(rule, peer, webhook !== undefined)}`]
            : [],
        ];
        return [
          `bridge "${name}", ${rule.direction} "${rule.filter}": ${says.join("; ")}`,
          `  for example, ${example(rule, mapping, webhook !== undefined)}`,
          ...this.#notes(rule, mapping, rules.slice(0, at)).map((note) => `  note: ${note}`),
        ];
      })
    );
    return lines.map((line) => `${visible(line)}\n`).join("");
  }

  #carried(rule: BridgeRule, peer: string, isWebhook: boolean): string {
    const queues = this.#holders.touched(rule.filter).filter(({ type }) => type === "queue");
    return `${this.#places(rule.filter, "out", rule, isWebhook)} to ${peer}` +
      queues.map(({ name }) => `; crosses ${name} (queue), never served`).join("");
  }

  #places(filter: string, way: Way, { keep, maxQos }: BridgeRule, isWebhook = false): string {
    const places = this.#holders.touched(filter)
      .filter((each) =>
        way === "out" ? each.type !== "queue" : each.type !== "append" || !each.deadLetterOf
      )
      .map(({ name, type }) => `${name} (${type})`).sort();
    if (this.#holders.inside(filter) === undefined) {
      const fate = keep === undefined
        ? "lost"
        : keep.written && maxQos === undefined || isWebhook
        ? "kept"
        : "QoS 1 and 2 kept";
      places.push(way === "in" ? "broadcast" : `broadcast (${fate} while the link is down)`);
    }
    return places.join(", ") || "nothing";
  }

  #notes(rule: BridgeRule, mapping: TopicMapping, earlier: readonly BridgeRule[]): string[] {
    const notes: string[] = [];
    if (mapping.unused.length > 0) {
      notes.push(`${mapping.unused.join(", ")} is not used, so several topics become one`);
      for (const { name, type } of goes(rule, "in") ? this.#holders.touched(mapping.image) : []) {
        if (type === "latest") notes.push(`in ${name} (latest) their values overwrite each other`);
      }
    }
    for (const way of ["in", "out"] as const) {
      const first = earlier.find((other) => goes(other, way) && covers(other.filter, rule.filter));
      if (first === undefined || !goes(rule, way)) continue;
      notes.push(`nothing goes ${way} by this rule: "${first.filter}" matches first`);
    }
    return notes;
  }
}

function goes({ direction }: BridgeRule, way: Way): boolean {
  return direction === way || direction === "both";
}

function example(
  { direction, filter }: BridgeRule,
  mapping: TopicMapping,
  isWebhook: boolean,
): string {
  let number = 0;
  const topic = filter.replaceAll("+", () => `x${++number}`).replace("#", "a/b");
  const [from, to] = direction === "in" ? ["there", "here"] : ["here", "there"];
  const mapped = isWebhook && mapping.template === undefined ? topic : mapping.map(topic);
  return `${topic} ${from} is ${mapped ?? "dropped"} ${to}`;
}
