import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { BridgeLane } from "./lane.ts";
import type { LogSource } from "./log_source.ts";
import { OtherRecords } from "./other_records.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";

/** Supplies a bridge rule with the records of an `append` channel. */
export class ChannelSource implements BridgeSource {
  readonly lane: BridgeLane;
  readonly #others: OtherRecords | undefined;

  constructor(
    rule: OutboundRule,
    readonly channel: AppendChannel,
    readonly reader: LogSource,
    takesAll: boolean,
  ) {
    this.lane = reader.lane;
    this.#others = takesAll ? undefined : new OtherRecords(rule, channel, () => reader.unread);
    const unwatch = channel.watch([rule.filter], () => reader.fill());
    channel.bridgeReaders.set(rule.reader, reader);
    channel.otherReaders.add(reader);
    rule.streams.push(reader.stream);
    rule.closers.push(() => {
      unwatch();
      channel.bridgeReaders.delete(rule.reader);
      channel.otherReaders.delete(reader);
      reader.close();
    });
  }

  /** Leaves out the records that the rule does not forward. */
  get lag(): number {
    return this.reader.lag - (this.#others?.count ?? 0);
  }

  get bytes(): number {
    return this.reader.bytes;
  }

  get since(): Nanoseconds | undefined {
    return this.reader.since;
  }

  tick(): void {
    this.reader.tick();
    this.#others?.tick();
  }
}
