/** A broker with daily backups and its own alerts, on a clock that the test moves. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { BACKUP_WORKER } from "../../../src/storage/backup/names.ts";
import { answerBackup, answerSurvey } from "../../../src/storage/backup/worker.ts";
import { spawn } from "../../support/same_thread.ts";
import { DAY, InProcessServer, SECOND, type ServerOptions } from "../../support/server.ts";
import { until } from "../../support/wait.ts";

/** A new thread would cost ten times as much as its backup. */
export function onThisThread(name: string) {
  if (name !== BACKUP_WORKER) return spawn(name);
  const scope = {
    onmessage: ({ data }) => ("backups" in data ? answerSurvey : answerBackup)(data, scope),
    postMessage: (data) => setImmediate(() => worker.onmessage({ data })),
  };
  const worker = {
    postMessage: (data) => setImmediate(() => scope.onmessage({ data })),
    terminate() {},
  };
  return worker;
}

export class BackedUpSite extends InProcessServer {
  /** A shell needs quotes for this name. */
  readonly folder = `${this.place.directory}/daily backups`;

  constructor(options: ServerOptions = {}) {
    super({
      channels: "log: {type: append}",
      spawn: onThisThread,
      ...options,
    });
    Deno.mkdirSync(this.folder);
    this.configure({
      providerKeys: `backup_dir: ${this.folder}\nbackup_interval: 1d\nbackup_keep: 2\n` +
        "backup_check: pages\non_damage: salvage_or_reset\n" + (options.providerKeys ?? ""),
    });
  }

  backups(): string[] {
    return Array.from(Deno.readDirSync(this.folder), ({ name }) => name).sort();
  }

  /** Returns names such as `1.db` and `1.files`. */
  numbers(): string {
    return this.backups().map((name) => name.replace(/^store-0*|-\w+Z/g, "")).join(" ");
  }

  logged(message: string): number {
    return this.log.lines.filter(({ msg }) => msg === message).length;
  }

  /** Lets time pass, and waits for the backup that is then due. */
  async nextBackup(afterMs = DAY, failures = 0): Promise<void> {
    const before = this.logged("made a backup");
    await this.time.leap(afterMs);
    await this.eventually("a backup", () => this.logged("made a backup") > before);
    assert.equal(this.logged("a scheduled backup failed"), failures);
  }

  /** Moves the clock while it waits. */
  eventually<T>(what: string, find: () => T | Promise<T>, stepMs = SECOND) {
    return until(what, async () => {
      await this.time.leap(stepMs);
      return await find();
    });
  }

  /** Returns the messages of the broker's own firing alerts by kind, but for the test machine's disk. */
  alerts(): Record<string, string> {
    const stored = this.sql(
      "SELECT CAST(payload AS TEXT) FROM latest_values " +
        "WHERE topic GLOB '$SYS/alerts/broker/*' AND length(payload) > 0",
    ).map((payload) => JSON.parse(payload));
    return Object.fromEntries(
      stored.filter(({ state, topic }) => state === "firing" && !topic.startsWith("disk/"))
        .map(({ topic, text }) => [topic.split("/")[0], text]),
    );
  }
}
