import type { Log, LogFields } from "../../src/platform/log/log.ts";

export class RecordingLog implements Log {
  readonly lines: { level: string; msg: string; fields: LogFields }[] = [];

  debug(msg: string, fields: LogFields = {}): void {
    this.lines.push({ level: "debug", msg, fields });
  }
  info(msg: string, fields: LogFields = {}): void {
    this.lines.push({ level: "info", msg, fields });
  }
  warn(msg: string, fields: LogFields = {}): void {
    this.lines.push({ level: "warn", msg, fields });
  }
  error(msg: string, fields: LogFields = {}): void {
    this.lines.push({ level: "error", msg, fields });
  }
  enabled(): boolean {
    return true;
  }
}
