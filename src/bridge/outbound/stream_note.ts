import type { Offset } from "../../storage/record.ts";
import type { PeerStream } from "./peer_stream.ts";

/** The stored form of `SentProgress`. It shares the commit of the rule's position. */
export interface StreamNote extends PeerStream {
  /** How many lost offsets retention has deleted here. */
  deleted: number;
  /** Set if a loss may include records below this offset, of which the notes say nothing. */
  unknownBelow?: Offset | undefined;
  /** True if the peer has lost records in a salvage. */
  salvaged?: boolean | undefined;
  /** Set if the rule has lost its position, and may have left records below this offset unsent. */
  skippedBelow?: Offset | undefined;
  /** The rule has read on from here without a seek. */
  readonly start?: Offset | undefined;
  /** Set to `top` while the rule has no true position. Any other value says nothing. */
  readonly unplacedAt?: Offset | undefined;
  /** How many topics are held, and the first offset of any. Each also has a note of its own. */
  readonly held?: readonly [topics: number, from: Offset] | undefined;
  /** The offsets that the rule is reading again, as after a seek back. Some may never have been sent. */
  readonly replay?: readonly [from: Offset, to: Offset] | undefined;
  /** Set while an operator's seek has yet to send the records below this offset again. */
  readonly soughtBelow?: Offset | undefined;
  readonly former?: readonly PeerStream[] | undefined;
}
