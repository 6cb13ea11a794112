/** Tells garbled rows from sound ones, as far as that is possible without checksums. */
import { Buffer } from "node:buffer";
import { eachRow } from "../check/each_row.ts";
import { parseHeaders, parseProperties } from "../database/message_text.ts";
import { parseWill } from "../database/session_text.ts";
import { parseLogin } from "../login_text.ts";
import { bytesAt, type DamagedFile } from "./damaged_file.ts";
import { type Cells, unlessUnreadable } from "./key_ranges.ts";

/** A million records a second would take 35 years to get here. */
export const WILD_OFFSET = 2 ** 50;

const within = (least: number, most: number) => (cell: bigint) => cell >= least && cell <= most;
const isOffset = within(1, WILD_OFFSET - 1);
const isCount = within(0, Number.MAX_SAFE_INTEGER);
const isUncut = (text: string) => !text.endsWith("\0");

/** What the broker writes into the columns of these names. A rule may also throw. */
const RULES: Record<string, (cell: never) => unknown> = {
  offset: isOffset,
  next: isOffset,
  floor: isOffset,
  cursor: isOffset,
  expiry: isCount,
  attempts: isCount,
  qos: within(0, 2),
  retain: within(0, 1),
  packet: within(1, 65_535),
  window: within(1, 65_535),
  channel: isUncut,
  topic: isUncut,
  message_id: isUncut,
  client: isUncut,
  bridge: isUncut,
  only_for: isUncut,
  declared_by: isUncut,
  bound_by: isUncut,
  reader: (text: string) => /^(mqtt|bridge|group):/.test(text),
  state: (text: string) => text === "sent" || text === "received",
  headers: (text: string) => parseHeaders(text).every((pair) => pair.length === 2),
  props: (cell: string | Uint8Array) => typeof cell !== "string" || parseProperties(cell),
  will: parseWill,
  login: parseLogin,
  options: JSON.parse,
  subscriptions: JSON.parse,
};

export function ownRowTest(columns: readonly string[]): (row: Cells) => boolean {
  const rules = columns.map((name) => RULES[name]);
  return (row) => {
    try {
      return rules.every((rule, i) => !rule || row[i] === null || rule(row[i] as never));
    } catch {
      return false;
    }
  };
}

const LINK_BYTES = 4;
const SAMPLE_BYTES = 32;
/** The most that the columns behind a payload take, if they are no text. */
const TAIL_BYTES = 24;

/**
 * SQLite does not notice damage in the last overflow page of a long row, since it does not follow
 * that page's link. The returned test finds the bytes of such a page in a value: of one that has a
 * link, or of one of zeros if the value's zeros begin just there.
 */
export function damagedEndTest(file: DamagedFile, table: string): (value: Uint8Array) => boolean {
  const samples: Buffer[] = [];
  const zeroed = new Set<number>();
  const look = ([, page, used]: Cells) => {
    const bytes = bytesAt(file.path, (Number(page) - 1) * file.pageSize, file.pageSize);
    const sample = bytes.subarray(LINK_BYTES, LINK_BYTES + SAMPLE_BYTES);
    if (bytes.readUint32BE() !== 0) samples.push(Buffer.from(sample));
    else if (!bytes.some(Boolean)) zeroed.add(Number(used));
  };
  let before: Cells | undefined;
  const select =
    "SELECT path, pageno, payload FROM dbstat WHERE name = ? AND pagetype = 'overflow'";
  unlessUnreadable(() =>
    eachRow<Cells>(file.database, select, [table], (row) => {
      if (before?.[1] && `${row[0]}`.endsWith("+000000")) look(before);
      before = row;
    })
  );
  if (before?.[1]) look(before);
  return (value) => {
    const end = Buffer.from(value.subarray(-2 * file.pageSize));
    const zeros = end.length - 1 - end.findLastIndex(Boolean);
    return samples.some((sample) => end.includes(sample)) ||
      zeros < end.length && [...zeroed].some((used) => Math.abs(zeros - used) <= TAIL_BYTES);
  };
}
