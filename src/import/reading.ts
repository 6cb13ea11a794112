/** What the readers of both file formats share. */

export const DATE_ORDERS = ["dmy", "mdy", "ymd"] as const;
export type DateOrder = typeof DATE_ORDERS[number];

/** Counts something that the summary must tell. The first example of each kind is shown. */
export type ImportRemark = (what: string, example: string) => void;

/** What an empty heading is called once a flag has named it. pandas writes one above its index. */
export const NO_HEADING = "empty heading";

/** As the second `--time-column`, this says that no column has the time of day. */
export const MIDNIGHT = "midnight";

/** The flags that say how to read a file. */
export interface ImportFlags {
  readonly topic?: string;
  readonly timeColumn?: string;
  /** The second `--time-column`: the heading of the time of day, or `MIDNIGHT`. */
  readonly clockColumn?: string;
  readonly timeZone?: string;
  readonly dateOrder?: DateOrder;
  readonly decimal?: "comma" | "point";
  /** From `--column`. The names are in lower case. */
  readonly columns?: readonly (readonly [heading: string, name: string])[];
}

/** One line of a file. */
export interface FileReading {
  /** In Unix milliseconds. */
  readonly at: number;
  /** The texts that say where the reading is from. Their names are in lower case. */
  readonly tags: ReadonlyMap<string, string>;
  /** The values as JSON texts, so that a number keeps its digits. */
  readonly fields: ReadonlyMap<string, string>;
  /** The line has fewer cells than its header. */
  readonly isShort?: boolean;
}

/** A heading of a CSV file, or the name of a tag or a field in line protocol. */
export interface FileHeading {
  readonly name: string;
  /** Its name among the tags of a reading, if it is one. */
  readonly tag?: string;
  readonly isTime?: boolean;
}

export interface LineFormat {
  /** Matches the quotes that open or close a text, which may run over several lines. */
  readonly quotes: RegExp;
  /**
   * Returns why the line is bad, or undefined for one that is not meant to hold a reading.
   * @throws ImportStopped
   */
  read(line: string): FileReading | string | undefined;
  /** Returns true if the file's clock shows the time of this moment twice in autumn. */
  isInRepeatedHour?(at: number): boolean;
}

/** The import cannot go on until the user has done what the message says. */
export class ImportStopped extends Error {}

/** Quotes a text from the file for a message. */
export function cited(text: string): string {
  return `"${text.length > 60 ? `${text.slice(0, 60)}...` : text}"`;
}
