import { visible } from "../../platform/text/visible.ts";

/** Progress is first shown after this delay, so a fast command shows none. */
const FIRST_AFTER_MS = 500;
const EVERY_MS = 100;
const COLUMNS = 79;

/** Shows no progress if the output is not a terminal. */
export class ProgressLine {
  #next: number;
  #shown = false;

  constructor(
    private readonly write: (text: string) => void,
    private readonly isTerminal: boolean,
    private readonly now: () => number = () => performance.now(),
  ) {
    this.#next = now() + FIRST_AFTER_MS;
  }

  /** It can be called at any rate, because the line is redrawn at most ten times a second. */
  show(text: string): void {
    if (!this.isTerminal) return;
    const now = this.now();
    if (now < this.#next) return;
    this.#next = now + EVERY_MS;
    this.#shown = true;
    this.write(`\r\x1b[K${visible(text).slice(0, COLUMNS)}`);
  }

  /** Prints a sentence of the command in place of the progress. */
  readonly say = (text: string): void => {
    this.clear();
    this.write(`saguin: ${visible(text)}\n`);
  };

  /** Call this before printing anything else. */
  clear(): void {
    if (!this.#shown) return;
    this.#shown = false;
    this.write("\r\x1b[K");
  }
}
