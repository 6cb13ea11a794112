/** An alert goes to a phone, so it names only so many readers. */
export const NAMED_IN_ALERT = 3;

/** Escapes can make a quoted name several times as long as that of the longest plain one. */
const LONGEST_NAME = 125;

/** Returns the sentence that names the first of `names`, which are quoted already. */
export function theyWereFor(names: readonly string[], most = NAMED_IN_ALERT): string {
  const others = names.length > most ? " and others" : "";
  return `They were for ${names.slice(0, most).map(shortened).join(", ")}${others}`;
}

function shortened(name: string): string {
  if (name.length <= LONGEST_NAME) return name;
  return `${
    name.slice(0, LONGEST_NAME - 4).replace(/\\(u[0-9a-f]{0,3})?$/, "").toWellFormed()
  }..."`;
}

/** A session, a consumer group or an HTTP caller in one channel. */
export interface ReaderOfChannel {
  readonly channel: string;
  /** The name of its position, or of the caller. */
  readonly reader: string;
}

export function keyOf({ channel, reader }: ReaderOfChannel): string {
  return `${channel}\0${reader}`;
}
