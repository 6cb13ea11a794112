/** What the readers of both file formats share. */

/** The flags that say how to read a file. */
export interface ImportFlags {
  readonly topic?: string;
  readonly timeColumn?: string;
  readonly timeZone?: string;
  readonly dateOrder?: "dmy" | "mdy";
  readonly decimal?: "comma" | "point";
}

/** One line of a file. */
export interface FileReading {
  /** In Unix milliseconds. */
  readonly at: number;
  /** The texts that say where the reading is from. Their names are in lower case. */
  readonly tags: ReadonlyMap<string, string>;
  /** The values as JSON texts, so that a number keeps its digits. */
  readonly fields: ReadonlyMap<string, string>;
}

export interface LineFormat {
  /** Matches the quotes that open or close a text, which may run over several lines. */
  readonly quotes: RegExp;
  /**
   * Returns why the line is bad, or undefined for one that is not meant to hold a reading.
   * @throws ImportStopped
   */
  read(line: string): FileReading | string | undefined;
}

/** The import cannot go on until the user has done what the message says. */
export class ImportStopped extends Error {}

/** Quotes a text from the file for a message. */
export function cited(text: string): string {
  return `"${text.length > 60 ? `${text.slice(0, 60)}...` : text}"`;
}
