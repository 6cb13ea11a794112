/** Wipes, backs up and restores the database of a site, and reads what the site has stored. */
import { cpSync, rmSync } from "node:fs";
import { type BrokerOptions, temporaryPlace } from "../support/broker_process.ts";
import { type BridgeSite, Ear, lineOf, publish } from "./sites.ts";

export type Backup = ReadonlyMap<string, Uint8Array>;
export const EMPTY_DISK: Backup = new Map();

function filesOf({ broker: { directory } }: BridgeSite): string[] {
  return [...Deno.readDirSync(directory)].filter(({ name }) =>
    /^broker\.db(-wal|-shm)?$/.test(name)
  )
    .map(({ name }) => `${directory}/${name}`);
}

/** Kills the site, copies its database and starts the site again. */
export async function backUp(site: BridgeSite): Promise<Backup> {
  await site.broker.kill();
  const backup = new Map(filesOf(site).map((path) => [path, Deno.readFileSync(path)]));
  await site.broker.startAgain();
  return backup;
}

/** Kills the site and starts it with the database from `backup`. */
export async function restore(site: BridgeSite, backup: Backup): Promise<void> {
  await site.broker.kill();
  for (const path of filesOf(site)) Deno.removeSync(path);
  for (const [path, bytes] of backup) Deno.writeFileSync(path, bytes);
  await site.broker.startAgain();
}

/** The storage of one site, with room for one backup. Each method restarts the site. */
export interface Disk {
  readonly options: BrokerOptions;
  readonly survivesKills: boolean;
  backUp(site: BridgeSite): Promise<void>;
  /** Restores the backup, or wipes the storage if there is no backup. */
  restore(site: BridgeSite): Promise<void>;
  wipe(site: BridgeSite): Promise<void>;
}

export function sqliteDisk(): Disk {
  let backup = EMPTY_DISK;
  return {
    options: {},
    survivesKills: true,
    backUp: async (site) => void (backup = await backUp(site)),
    restore: (site) => restore(site, backup),
    wipe: (site) => restore(site, EMPTY_DISK),
  };
}

/** Returns a memory provider, whose backup is a copy of the snapshots of a clean stop. */
export function memoryDisk(): Disk & Disposable {
  const { directory } = temporaryPlace();
  const [snapshotDir, copy] = [`${directory}/snapshots`, `${directory}/backup`];
  const replace = (target: string, source?: string) => {
    rmSync(target, { recursive: true, force: true });
    if (source === undefined) Deno.mkdirSync(target);
    else cpSync(source, target, { recursive: true });
  };
  const startWith = async ({ broker }: BridgeSite, source?: string) => {
    await broker.kill();
    replace(snapshotDir, source);
    await broker.startAgain();
  };
  for (const folder of [snapshotDir, copy]) replace(folder);
  return {
    options: { provider: "memory", snapshotDir },
    survivesKills: false,
    async backUp({ broker }) {
      await broker.stop();
      replace(copy, snapshotDir);
      await broker.startAgain();
    },
    restore: (site) => startWith(site, copy),
    wipe: (site) => startWith(site),
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
}

/** Returns the values or records that a new subscriber of `<root>/#` gets, as `topic=payload`. */
export async function storedAt(site: BridgeSite, root: string): Promise<string[]> {
  using ear = await Ear.at(site, `${root}/#`, 1);
  // A slow scan of a `latest` channel can find the first marker before it finds the other values.
  for (let markers = 0; markers < 2; markers++) {
    const end = `${root}/end=${crypto.randomUUID()}`;
    await publish(site, end);
    await ear.upTo([end]);
  }
  return ear.heard.filter(({ topic }) => topic !== `${root}/end`).map(lineOf);
}

/** Waits until the bridge `up` has nothing left to send or to compare. */
export function healed(gateway: BridgeSite) {
  return gateway.bridge((report) =>
    report.state === "connected" && !report.healing && report.lag_records === 0 &&
    report.inbound_waiting === 0
  );
}

/** A retained publish; the text is `topic=payload`. */
export function retained(line: string) {
  const [topic, payload] = line.split("=");
  return { topic, payload, retain: true };
}

/** Returns the retained values below `kept` and the values of the channel `state`, sorted. */
export async function valuesAt(site: BridgeSite): Promise<string[]> {
  return [...await storedAt(site, "kept"), ...await storedAt(site, "state")].sort();
}

/** Returns the topic of each row of an ingest table, sorted. */
export async function rowsAt(site: BridgeSite, table: string): Promise<string[]> {
  const { rows } = JSON.parse(await site.get(`/v1/operations/ingest/${table}?limit=1000`));
  return (rows as { topic: string }[]).map(({ topic }) => topic)
    .filter((topic) => !topic.endsWith("/end")).sort();
}
