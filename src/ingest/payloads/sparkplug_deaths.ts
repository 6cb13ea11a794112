/**
 * Decides which Sparkplug deaths count, and which data ends them. Where two histories look the same,
 * the answer is the one by which the sender is dead.
 */

/** A node may be reborn this often before the NDEATH of an earlier connection arrives. */
const MOST_OPEN_BIRTHS = 32;

/** A `seq` begins again after this many messages of a node and its devices. */
const SEQ_RANGE = 256;

/** The values of bdSeq of a node's births since the last NDEATH that counted, oldest first. */
export type OpenBirths<BdSeq = string> = readonly BdSeq[];

export const NO_BIRTHS: OpenBirths<never> = [];

export function afterBirth<BdSeq>(
  open: OpenBirths<BdSeq>,
  bdSeq: BdSeq | undefined,
): OpenBirths<BdSeq> {
  if (bdSeq === undefined) return NO_BIRTHS;
  return open.filter((each) => each !== bdSeq).slice(1 - MOST_OPEN_BIRTHS).concat([bdSeq]);
}

/**
 * Returns true if an NDEATH is that of a connection which a later birth has replaced. An unknown bdSeq
 * counts, because its birth may be lost, and some nodes give their Will another one than their birth.
 */
export function isOutdatedDeath<BdSeq>(open: OpenBirths<BdSeq>, bdSeq: BdSeq | undefined): boolean {
  return bdSeq !== undefined && bdSeq !== open.at(-1) && open.includes(bdSeq);
}

/** The `timestamp` and the `seq` of a message. */
interface MessageOrder {
  readonly at: number;
  readonly seq: number;
}

export interface ArrivedMessage extends MessageOrder {
  /** Equal for two messages of a node if no `seq` was skipped from one to the other. */
  readonly run: number | undefined;
}

/** Returns true if a node's message is the next after its last one, or that one again. */
export function continuesRun(last: Partial<MessageOrder>, seq: number, at: number): boolean {
  if (last.seq === undefined) return false;
  const steps = stepsBetween(last.seq, seq);
  return steps === 1 || steps === 0 && at === last.at;
}

/** A DDEATH that nothing has ended yet. */
export interface DeviceDeath extends MessageOrder {
  /** The time of the last message that had arrived before it. */
  readonly lastAt: number;
  /** False if `seq` shows that no message is missing between the two. */
  readonly hasGap: boolean;
}

/** @param last the device's last data before the death, or else its birth */
export function deviceDeath(
  { at, seq, run }: ArrivedMessage,
  last: ArrivedMessage | undefined,
): DeviceDeath {
  if (last === undefined) return { at, seq, lastAt: 0, hasGap: true };
  const isComplete = run === undefined ? stepsBetween(last.seq, seq) === 1 : run === last.run;
  return { at, seq, lastAt: last.at, hasGap: !isComplete };
}

/**
 * Returns true if data that arrives after a DDEATH was sent before it. In a long backlog `seq` begins
 * again many times, so it decides only where the time does not fit the messages that are missing.
 */
export function isOvertakenBy(death: DeviceDeath, data: MessageOrder): boolean {
  const steps = stepsBetween(death.seq, data.seq);
  const isBehind = steps >= SEQ_RANGE / 2;
  if (data.at >= death.at) return data.at === death.at && isBehind;
  // A gap of whole rounds shows only when the death's own seq comes again.
  return isBehind || data.at >= death.lastAt && (death.hasGap || steps === 0);
}

function stepsBetween(from: number, to: number): number {
  return ((to - from) % SEQ_RANGE + SEQ_RANGE) % SEQ_RANGE;
}
