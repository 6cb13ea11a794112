/** Runs a gateway as its service does, which starts it again after each failure. */
import type { BrokerProcess } from "../../support/broker_process.ts";
import { Clients } from "./clients.ts";
import type { Trial } from "./pages.ts";
import type { Fleet } from "./fleet.ts";
import type { Arrival, Entry } from "./ledger.ts";
import { BadDisk } from "../../support/bad_disk.ts";

/** The broker gives up after three salvages, and each can take two starts. */
const MOST_STARTS = 8;
/** A client tries again after a refusal, by which time a gateway that means to stop has said so. */
const VISITS_PER_START = 2;

/**
 * A refusal must say that the file is damaged, or which version or table does not suit this broker
 * and its configuration. A bare "no such column" states no reason.
 */
const REASONS = /damaged|malformed|not a SQLite database|schema version|not what ingest makes/;
const STACK_TRACE = /(\n|\\n)\s+at /;

interface End {
  /** `serves` means that every marker has arrived. */
  readonly state: "serves" | "refuses" | "stuck";
  readonly why?: string;
}

export interface Run extends End {
  readonly ledger: readonly Entry[];
  readonly arrivals: readonly Arrival[];
  /** The texts of the problems that the gateway has shown. */
  readonly problems: readonly string[];
  /** The gateway's warnings, errors and stack traces. */
  readonly log: readonly string[];
  /** Undefined unless a read was meant to fail. */
  readonly hasReadFailed?: boolean;
}

/** These follow from clients that are away, and say nothing about storage. */
const ORDINARY_PROBLEMS = ["no_worker", "no_consumer", "disk"];

/** Runs the fleet with the gateway's files of a trial, or with the sound ones. */
export async function supervised(fleet: Fleet, trial?: Trial): Promise<Run> {
  const { gateway, centre } = fleet;
  const { log, fault } = trial ?? {};
  fleet.reset(trial?.file());
  if (log !== undefined) Deno.writeFileSync(`${gateway.database}-wal`, log, { mode: 0o600 });
  using disk = fault && new BadDisk();
  gateway.command = disk?.failing(gateway.database + fault!.suffix, fault!);
  try {
    await centre.startAgain();
    await using clients = await Clients.of(fleet);
    const problems = new Set<string>();
    const end = await restarting(gateway, () => serve(gateway, clients, problems));
    const { ledger, arrivals } = clients;
    const log = gateway.lines.filter((line) => / level=(WARN|ERROR) |^error|^\s+at /.test(line));
    return {
      ...end,
      ledger,
      arrivals,
      problems: [...problems],
      log,
      hasReadFailed: disk?.hasFailed,
    };
  } finally {
    await Promise.all([gateway.kill(), centre.kill()]);
  }
}

async function restarting(gateway: BrokerProcess, serve: () => Promise<End>): Promise<End> {
  let lastWords: string | undefined;
  for (let start = 1; start <= MOST_STARTS; start++) {
    const from = gateway.lines.length;
    const failure = await gateway.startAgain().then(() => undefined, (error: Error) => error);
    if (failure === undefined) {
      const end = await serve();
      // A gateway that has just met damage may not have stopped yet.
      if (gateway.running) await gateway.stop();
      if ((await gateway.ended).code === 0 && !awaitsSalvage(gateway.lines.slice(from))) return end;
    } else if ((await gateway.ended).signal !== null) {
      return { state: "stuck", why: failure.message };
    }
    const lines = gateway.lines.slice(from);
    const words = lines.findLast((line) => /\S/.test(line))?.replace(/^time=\S+ /, "");
    if (failure !== undefined && words === lastWords && !awaitsSalvage(lines)) {
      const isStated = REASONS.test(words ?? "") && !STACK_TRACE.test(lines.join("\n"));
      return { state: isStated ? "refuses" : "stuck", why: words };
    }
    lastWords = words;
  }
  return { state: "stuck", why: `${MOST_STARTS} starts have failed, the last with ${lastWords}` };
}

function awaitsSalvage(lines: readonly string[]): boolean {
  const last = (message: string) => lines.findLastIndex((line) => line.includes(message));
  return last("a damaged database is not salvaged") === -1 &&
    last("a database is damaged") > last("a damaged database was salvaged");
}

async function serve(gateway: BrokerProcess, clients: Clients, texts: Set<string>): Promise<End> {
  async function readProblems() {
    const problems = await clients.problems();
    for (const { kind, text } of problems) if (!ORDINARY_PROBLEMS.includes(kind)) texts.add(text);
    return problems;
  }
  let why = "";
  for (let visit = 1; visit <= VISITS_PER_START && gateway.running; visit++) {
    try {
      await clients.visit();
      const problems = await readProblems();
      // Only these alerts fire at once. The others take a minute, so their problems must do.
      for (const { kind, text } of problems) {
        if (kind === "salvage" || text.includes("checksum")) await clients.alertAtCentre(kind);
      }
      return { state: "serves" };
    } catch (error) {
      why = (error as Error).message.replace(/\s+/g, " ");
      if (why.includes("in vain")) break;
    }
  }
  try {
    const refusal = (await readProblems()).find(({ kind }) => kind === "not_salvaged");
    if (refusal !== undefined) return { state: "refuses", why: refusal.text };
  } catch (error) {
    why += `; its problems cannot be read: ${(error as Error).message}`;
  }
  return { state: "stuck", why };
}
