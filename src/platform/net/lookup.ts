/**
 * Looks up host names. A lookup cannot be cancelled, and holds one of the 32 threads on which the
 * runtime also flushes files and hashes passwords. A silent name server must not take them all.
 */
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { Slots } from "../async/slots.ts";

/** Names that answer have their own slots, so that they do not wait behind those of a dead uplink. */
const local = new Slots(1);
const answering = new Slots(3);
const doubtful = new Slots(4);

/** The names in both maps all come from the configuration. */
const running = new Map<string, Promise<string[]>>();
const slotsOf = new Map<string, Slots>();

/** Returns the addresses in the system's order of preference. Callers share a lookup under way. */
export function addressesOf(host: string): Promise<string[]> {
  if (isIP(host)) return Promise.resolve([host]);
  let found = running.get(host);
  if (found === undefined) {
    const slots = slotsOf.get(host) ?? (isInHostsFile(host) ? local : doubtful);
    found = slots.run(() => ask(host, slots)).finally(() => running.delete(host));
    running.set(host, found);
  }
  return found;
}

async function ask(host: string, slots: Slots): Promise<string[]> {
  slotsOf.set(host, doubtful);
  const found = await lookup(host, { all: true, order: "verbatim" });
  slotsOf.set(host, slots === local ? local : answering);
  return [...new Set(found.map(({ address }) => address))];
}

function isInHostsFile(host: string): boolean {
  try {
    return Deno.readTextFileSync("/etc/hosts").split(/\s+/).includes(host);
  } catch {
    // Without the file, the name has to wait like any other.
    return false;
  }
}
