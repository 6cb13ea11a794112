/**
 * A broker that dies by SIGKILL at a named point of its storage, and what is left of it.
 *
 * ```ts
 * await using broker = await killable({ channels });
 * await diesAt(broker, { sql: "INTO records", at: "before" }, () => client.publish(...));
 * await broker.startAgain();
 * ```
 */
import assert from "node:assert/strict";
import { check } from "../../storage/check/support.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
} from "../../support/broker_process.ts";
import { programCommand } from "../../support/bundled.ts";
import { within } from "../../support/wait.ts";
import { cutOff } from "../publisher.ts";
import { openDatabase } from "../../support/database.ts";

export interface KillPoint {
  /** Regular expression that a statement of the transaction matches. */
  readonly sql: string;
  /** Before or after the transaction's commit, or inside it, once the statement ran. */
  readonly at: "before" | "inside" | "after";
  /** The statement is in no transaction: it dies before or after the statement itself. */
  readonly alone?: boolean;
}

/** A broker on a database whose process the points apply to, until it died. */
export async function killable(config: BrokerOptions): Promise<BrokerProcess> {
  const text = (place: Parameters<typeof configurationText>[0]) =>
    configurationText(place, { logLevel: "warn", ...config });
  return await BrokerProcess.start(text, undefined, killableCommand);
}

/** The command line of a broker that looks for its point beside its database. */
export function killableCommand(directory: string): readonly string[] {
  // Like a launcher, this passes the limit on open files, which the broker would otherwise try out.
  const launcher = ["sh", "-c", 'export SAGUIN_OPEN_FILES=$(ulimit -Hn); exec "$@"', "sh"];
  return [
    ...launcher,
    ...programCommand("tests/crash/support/broker_entry.ts"),
    pointOf(directory),
  ];
}

function pointOf(directory: string): string {
  return `${directory}/point.json`;
}

/** From now on the process dies when it comes to the point. */
function arm({ directory }: { readonly directory: string }, point: KillPoint): void {
  // A worker may look at any moment, and must not find the file empty.
  const path = pointOf(directory);
  Deno.writeTextFileSync(`${path}.new`, JSON.stringify(point));
  Deno.renameSync(`${path}.new`, path);
}

/**
 * Does what leads to the point, and waits until the process is dead of it. Then what is on the disk agrees
 * with itself. The next start is an ordinary one.
 */
export async function diesAt(
  broker: BrokerProcess,
  point: KillPoint,
  lead: () => Promise<unknown> = () => Promise.resolve(),
): Promise<void> {
  arm(broker, point);
  try {
    await lead();
  } catch (error) {
    if (!cutOff(error)) throw error;
  }
  const ended = await within(`the kill ${point.at} ${point.sql}`, broker.ended, 20_000);
  assert.equal(ended.signal, "SIGKILL");
  Deno.removeSync(pointOf(broker.directory));
  broker.command = undefined;
  assert.deepEqual((await check(broker.database)).findings, []);
}

/** Rows of its database, whether it runs or not. */
export function rows(broker: BrokerProcess, sql: string): Record<string, unknown>[] {
  using database = openDatabase(broker.database, { readOnly: true });
  return database.prepare(sql).all().map((row) => ({ ...row }));
}
