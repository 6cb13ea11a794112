/** Wipes, backs up and restores the database of a site, and reads what the site has stored. */
import { Ear, lineOf, publish, type Site } from "./sites.ts";

export type Backup = ReadonlyMap<string, Uint8Array>;
export const EMPTY_DISK: Backup = new Map();

function filesOf({ broker: { directory } }: Site): string[] {
  return [...Deno.readDirSync(directory)].filter(({ name }) =>
    /^broker\.db(-wal|-shm)?$/.test(name)
  )
    .map(({ name }) => `${directory}/${name}`);
}

/** Kills the site, copies its database and starts the site again. */
export async function backUp(site: Site): Promise<Backup> {
  await site.broker.kill();
  const backup = new Map(filesOf(site).map((path) => [path, Deno.readFileSync(path)]));
  await site.broker.startAgain();
  return backup;
}

/** Kills the site and starts it with the database from `backup`. */
export async function restore(site: Site, backup: Backup): Promise<void> {
  await site.broker.kill();
  for (const path of filesOf(site)) Deno.removeSync(path);
  for (const [path, bytes] of backup) Deno.writeFileSync(path, bytes);
  await site.broker.startAgain();
}

/** Returns the values or records that a new subscriber of `<root>/#` gets, as `topic=payload`. */
export async function storedAt(site: Site, root: string): Promise<string[]> {
  using ear = await Ear.at(site, `${root}/#`, 1);
  const end = `${root}/end=${crypto.randomUUID()}`;
  await publish(site, end);
  await ear.upTo([end]);
  return ear.heard.filter(({ topic }) => topic !== `${root}/end`).map(lineOf);
}

/** Waits until the bridge `up` has nothing left to send or to compare. */
export function healed(gateway: Site) {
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
