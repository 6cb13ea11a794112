/** `10:00-11:00` is also a time with a UTC offset. Often only the lines around it tell which is meant. */
const SPAN = /(?<![\d:])(\d\d?):(\d\d)-(\d\d):(\d\d)$/;

/** An offset may once equal the next line's time. It does not follow the clock this often in a row. */
const LINKS = 2;

/** West of Greenwich, zones end at -12:00, and only Newfoundland's and a few others have half hours. */
const WESTERN_OFFSET = /-((0\d|1[0-2]):00|0[2349]:30)$/;

/** Up to this many minutes, the end of an interval would be read as an offset. */
const LARGEST_OFFSET = 15 * 60 - 1;

/** Finds times of day that are intervals of one length, each of which begins where its neighbour ends. */
export class IntervalChain {
  /** The last interval, in minutes of the day. */
  #start = NaN;
  #end = NaN;
  #links = 0;

  /** Returns true if the text ends in an interval of such a chain, or in one that fits no zone. */
  add(text: string): boolean {
    const span = text.at(-6) === "-" ? SPAN.exec(text)?.map(Number) : undefined;
    if (span === undefined) return false;
    const start = 60 * span[1] + span[2];
    const end = 60 * span[3] + span[4];
    if (start < end && end <= LARGEST_OFFSET && !WESTERN_OFFSET.test(text)) return true;
    if (start === this.#start && end === this.#end) return false;
    const isAsLong = end - start === this.#end - this.#start;
    this.#links = isAsLong && (start === this.#end || end === this.#start) ? this.#links + 1 : 0;
    this.#start = start;
    this.#end = end;
    return this.#links >= LINKS;
  }
}
