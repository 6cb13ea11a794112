import { type Clock, toMilliseconds } from "../time/clock.ts";
import { SecretValues } from "../text/secret_values.ts";
import { visible } from "../text/visible.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";

const RANK: Record<LogLevel, number> = { debug: 0, info: 1, warn: 2, error: 3 };

/** In UTF-8 bytes. Longer strings, which clients may choose, are truncated. */
const LONGEST_VALUE_BYTES = 256;

export type LogFields = Readonly<Record<string, string | number | bigint | boolean | undefined>>;

/**
 * `msg` is a constant sentence and all variable data goes into fields, so that equal lines can be
 * counted.
 */
export interface Log {
  debug(msg: string, fields?: LogFields): void;
  info(msg: string, fields?: LogFields): void;
  warn(msg: string, fields?: LogFields): void;
  error(msg: string, fields?: LogFields): void;
  enabled(level: LogLevel): boolean;
}

/**
 * A failed write, such as to a full disk or a closed pipe, does not throw. Lost lines are counted,
 * and their number is logged when writing works again.
 */
export class LogfmtLog implements Log {
  #rank: number;
  #lost = 0;

  constructor(
    private readonly brokerId: string,
    level: LogLevel,
    private readonly clock: Clock,
    private readonly write: (line: string) => void,
    private readonly secrets = new SecretValues(),
  ) {
    this.#rank = RANK[level];
  }

  setLevel(level: LogLevel): void {
    this.#rank = RANK[level];
  }

  enabled(level: LogLevel): boolean {
    return RANK[level] >= this.#rank;
  }

  debug(msg: string, fields?: LogFields): void {
    this.#line("debug", msg, fields);
  }
  info(msg: string, fields?: LogFields): void {
    this.#line("info", msg, fields);
  }
  warn(msg: string, fields?: LogFields): void {
    this.#line("warn", msg, fields);
  }
  error(msg: string, fields?: LogFields): void {
    this.#line("error", msg, fields);
  }

  #line(level: LogLevel, msg: string, fields: LogFields | undefined): void {
    if (!this.enabled(level)) return;
    try {
      if (this.#lost > 0) {
        this.write(this.#text("warn", "log lines could not be written", { lines: this.#lost }));
        this.#lost = 0;
      }
      this.write(this.#text(level, msg, fields));
    } catch {
      // The error cannot be logged now. The next successful write reports the count.
      this.#lost++;
    }
  }

  #text(level: LogLevel, msg: string, fields: LogFields | undefined): string {
    const time = new Date(toMilliseconds(this.clock.wall())).toISOString();
    const broker = this.#value(this.brokerId);
    let line = `time=${time} level=${level.toUpperCase()} broker=${broker} msg=${quoted(msg)}`;
    if (fields !== undefined) {
      for (const key of Object.keys(fields)) {
        const field = fields[key];
        if (field !== undefined) line += ` ${key}=${this.#value(field)}`;
      }
    }
    return `${line}\n`;
  }

  #value(field: string | number | bigint | boolean): string {
    if (typeof field !== "string") return String(field);
    const text = cut(this.secrets.hide(field));
    return BARE.test(text) ? text : quoted(text);
  }
}

const BARE = /^[A-Za-z0-9_.:/+\-@%$#]+$/;

function cut(text: string): string {
  if (text.length * 3 <= LONGEST_VALUE_BYTES) return text;
  const bytes = new TextEncoder().encode(text);
  if (bytes.length <= LONGEST_VALUE_BYTES) return text;
  let end = LONGEST_VALUE_BYTES;
  while ((bytes[end] & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end)) + "...";
}

function quoted(text: string): string {
  return `"${visible(text.replace(/[\\"]/g, "\\$&").replaceAll("\r", "\\r"))}"`;
}

/**
 * Writes without buffering. If a line was only partly written, a newline is added before the next
 * one. The returned function throws the error from `output`, and the line is then lost.
 */
export function lineWriter(
  output: { writeSync(bytes: Uint8Array): number },
): (line: string) => void {
  const encoder = new TextEncoder();
  let torn = false;
  return (line) => {
    const bytes = encoder.encode(torn ? "\n" + line : line);
    let written = 0;
    try {
      while (written < bytes.length) written += output.writeSync(bytes.subarray(written));
    } finally {
      if (written > 0) torn = written < bytes.length;
    }
  };
}

export function errorText(error: unknown): string {
  // Deno's own message suggests permission flags that an operator of this program cannot set.
  if (error instanceof Deno.errors.NotCapable) {
    return "files under /proc, /sys and /dev are closed to this program";
  }
  if (!(error instanceof Error)) return String(error) || "an error without a message";
  const causes = error instanceof AggregateError ? error.errors : [error.cause ?? []].flat();
  return error.message || [...new Set(causes.map(errorText))].join("; ") ||
    String(Reflect.get(error, "code") ?? error.name);
}
