/** The parts of which a line of the list is made. */
import type { Cell } from "../../storage/contract/ingest.ts";
import type { PayloadValue } from "../topics/values.ts";
import type { MessageTraits } from "./message.ts";

/** Where a value is saved. */
interface ValuePlace {
  readonly table: string;
  readonly column: string;
}

export interface LastValue {
  readonly field: string;
  /** It is raw, and null if a table found it invalid. */
  readonly value: PayloadValue | null;
  readonly atMs: number;
  readonly place?: ValuePlace;
}

/** What the last messages or rows of a topic say. A table's `by` can make several of one topic. */
export interface DeviceSource {
  readonly topic: string;
  /** The cells that tell it from the other devices of its topic. */
  readonly by?: Readonly<Record<string, Cell>>;
  /** Those cells, also while it is alone there. */
  readonly named?: Readonly<Record<string, Cell>>;
  /** When the broker received the last one. It is undefined for a device that only an alert names. */
  readonly atMs?: number;
  /** When the last row came, if it only repeated an old reading. */
  readonly repeatedMs?: number;
  readonly traits: MessageTraits;
  /** Those of its values that may be about its battery or a hazard. */
  readonly signs: readonly LastValue[];
  /** A longer pause is a silence. Only rows can show one. */
  readonly silentAfterMs?: number;
  /** For Sparkplug: of two messages, the later has the higher numbers. */
  readonly order?: readonly number[];
  /** For Sparkplug: the death is that of a connection that a later birth has replaced. */
  readonly isOutdated?: boolean;
  /** For Sparkplug data: messages before this time may be missing from the values. */
  readonly unreadBeforeMs?: number;
  values(): readonly LastValue[];
}
