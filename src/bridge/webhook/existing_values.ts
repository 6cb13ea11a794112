import { leavesValue } from "../../broker/peers/values.ts";
import { BRIDGE_NOTES } from "../../storage/notes/rows.ts";
import { jsonIn } from "../../storage/notes/kind.ts";
import { type Message, ownedMessage, recordSize } from "../../storage/record.ts";
import { isAlert } from "../../topics/filter.ts";
import type { BridgeCore } from "../core.ts";
import type { Note } from "../notes.ts";
import type { BridgeLane } from "../outbound/lane.ts";
import { type BridgeSource, BYTES_IN_HAND, type OutboundRule } from "../outbound/rule.ts";
import { valueRemovalCheck } from "../outbound/removed_value.ts";

/**
 * Sends a rule's stored values, each in the lane of its topic so that no change overtakes it. The
 * note names the receiver once that has them all. Until then, each start begins again.
 */
export class ExistingValues implements BridgeSource {
  readonly since = undefined;
  bytes = 0;
  #inHand = 0;
  /** The topics whose value is still to be loaded, or undefined until they are listed. */
  #owed: Set<string> | undefined;
  readonly #changed = new Set<string>();
  #state: "idle" | "working" | "done" = "idle";

  constructor(
    private readonly rule: OutboundRule,
    private readonly broker: BridgeCore,
    private readonly note: Note<string>,
    private readonly receiver: string,
    readonly lane: BridgeLane,
  ) {
    rule.onTake = (topic) => this.#owed ? this.#owed.delete(topic) : this.#changed.add(topic);
  }

  get lag(): number {
    return this.#inHand + (this.#owed?.size ?? 0);
  }

  async tick(): Promise<void> {
    if (this.#state !== "idle") return;
    this.#state = "working";
    const { rule } = this;
    const isDone = await rule.guarded(rule.filter, () => this.#load()) && this.lag === 0 &&
      await rule.guarded(BRIDGE_NOTES, () => this.note.write(this.receiver));
    this.#state = isDone ? "done" : "idle";
  }

  async #load(): Promise<void> {
    const { rule, broker: { peers: { values } } } = this;
    if (this.#owed === undefined) {
      // This write commits behind the publishes that the rule came too late for.
      await rule.guarded(BRIDGE_NOTES, () => this.note.write(""));
      const topics = new Set<string>();
      for await (const { topic } of values.scan(rule.filter, false)) {
        if (rule.carries(topic)) topics.add(topic);
      }
      this.#owed = topics.difference(this.#changed);
      this.#changed.clear();
    }
    for (const topic of this.#owed) {
      if (rule.deps.stopped || this.bytes >= BYTES_IN_HAND) return;
      const value = await values.get(topic);
      const isUnchanged = this.#owed.delete(topic);
      if (isUnchanged && value?.payload.length && !isResolved(value)) this.#send(value);
    }
  }

  #send(value: Message): void {
    const { rule, broker: { routes, peers } } = this;
    const owned = ownedMessage(value);
    const message = rule.addressed(owned);
    if (message === undefined) return;
    this.#inHand++;
    this.bytes += recordSize(message);
    const done = () => {
      this.#inHand--;
      this.bytes -= recordSize(message);
      if (this.#inHand === 0) void this.tick();
    };
    const replacedBy = (later: Message) => leavesValue(peers.values.kindOf(value.topic), later);
    const { lane } = rule.valueSource(routes.holder(value.topic)) ?? this;
    const dropIfRemoved = valueRemovalCheck(this.broker, rule.deps, owned);
    lane.add({ message, perishable: true, done, dropIfRemoved, replacedBy });
  }
}

function isResolved(value: Message): boolean {
  return isAlert(value.topic) && Object(jsonIn(value.payload)).state === "resolved";
}
