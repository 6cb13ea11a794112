/** The pages of a database, and what a card can do to one of them. */
import type { ReadFault } from "../../support/bad_disk.ts";
import { openDatabase } from "../../support/database.ts";
import { Random } from "../../support/random.ts";

export const PAGE_DAMAGES = ["zeros", "previous", "flip"] as const;
export const DAMAGES = [...PAGE_DAMAGES, "lasting", "passing"] as const;
export type Damage = typeof DAMAGES[number];

/** A database in which one page or block is damaged. */
export interface Trial {
  /** A page's number, or a block such as `wal3`. */
  readonly page: number | string;
  /** The page's table or index, or `free`. For a block it is the file. */
  readonly owner: string;
  readonly pagetype?: PageUse["pagetype"];
  readonly damage: Damage;
  readonly name: string;
  file(): Uint8Array;
  readonly log?: Uint8Array;
  readonly fault?: ReadFault & { readonly suffix: string };
}

interface PageUse {
  readonly name: string;
  readonly pagetype: "internal" | "leaf" | "overflow" | "free";
  readonly payload: number;
}

const FILE_HEADER_BYTES = 100;
/** An overflow page begins with the number of the next one. */
const LINK_BYTES = 4;

/**
 * Returns a trial for each page and each damage that changes it. A page that was written only once
 * has no previous version.
 *
 * @param path a database without a log
 * @param earlier what the file held before, oldest first
 */
export function trialsOf(path: string, earlier: readonly Uint8Array[], seed: number): Trial[] {
  const sound = Deno.readFileSync(path);
  using database = openDatabase(path);
  const size = database.prepare("PRAGMA page_size").get()!.page_size as number;
  const useOf = database.prepare("SELECT name, pagetype, payload FROM dbstat WHERE pageno = ?");
  const trials: Trial[] = [];
  for (let page = 1; page <= sound.length / size; page++) {
    const use = (useOf.get(page) ?? { name: "free", pagetype: "free", payload: 0 }) as PageUse;
    const cut = (file: Uint8Array) => file.slice((page - 1) * size, page * size);
    const now = cut(sound);
    const differs = (bytes: Uint8Array) => bytes.some((byte, at) => byte !== now[at]);
    const add = (damage: Damage, bytes: Uint8Array | undefined, detail = "") => {
      if (bytes === undefined || !differs(bytes)) return;
      const name = `${page}:${damage} (${use.name}, ${use.pagetype}${detail})`;
      const file = () => {
        const damaged = sound.slice();
        damaged.set(bytes, (page - 1) * size);
        return damaged;
      };
      trials.push({ page, owner: use.name, pagetype: use.pagetype, damage, name, file });
    };
    add("zeros", new Uint8Array(size));
    add("previous", earlier.map(cut).findLast(differs));
    // Each page has its own generator, so that it gets the same bit when it is tried alone.
    const random = new Random(seed + page);
    const [at, bit] = [random.pick(usedBytes(now, page, use)), random.below(8)];
    const flipped = now.with(at, now[at] ^ 1 << bit);
    add("flip", flipped, `, bit ${bit} of byte ${at} in ${textAround(now, at)}`);
  }
  return trials;
}

/** Returns the places in a page that hold something, as SQLite's file format lays them out. */
function usedBytes(bytes: Uint8Array, page: number, { pagetype, payload }: PageUse): number[] {
  const all = [...bytes.keys()];
  if (pagetype === "free") return all;
  if (pagetype === "overflow") return all.slice(0, LINK_BYTES + payload);
  const view = new DataView(bytes.buffer);
  const header = page === 1 ? FILE_HEADER_BYTES : 0;
  const pointersEnd = header + (pagetype === "leaf" ? 8 : 12) + 2 * view.getUint16(header + 3);
  const unused = [[pointersEnd, view.getUint16(header + 5)]];
  for (let block = view.getUint16(header + 1); block !== 0; block = view.getUint16(block)) {
    unused.push([block, block + view.getUint16(block + 2)]);
  }
  return all.filter((at) => !unused.some(([from, to]) => at >= from && at < to));
}

function textAround(bytes: Uint8Array, at: number): string {
  const text = (from: number, to: number) =>
    String.fromCharCode(...bytes.subarray(Math.max(0, from), to)).replace(/[^ -~]/g, ".");
  return `${text(at - 16, at)}<${text(at, at + 1)}>${text(at + 1, at + 9)}`;
}

/**
 * Returns the trials that `choice` names. It is a list with commas of `all`, a page's number, a
 * table or index, a block or a file. Each may be followed by a colon and one damage.
 */
export function chosenTrials(trials: readonly Trial[], choice: string): Trial[] {
  const chosen = choice.split(",").flatMap((part) => {
    const [where, how] = part.split(":");
    const found = trials.filter(({ page, owner, damage }) =>
      ["all", String(page), owner].includes(where) && (how ?? damage) === damage
    );
    if (found.length > 0) return found;
    throw new Error(`SAGUIN_PAGES: no trial is "${part}"; write it as all, 57:flip or records`);
  });
  return [...new Set(chosen)];
}

/** Returns the damages that `choice` asks for. */
export function damagesIn(choice: string): Damage[] {
  const named = choice.split(",").map((part) => part.split(":")[1]);
  const damages = DAMAGES.filter((damage) => named.some((how) => (how ?? damage) === damage));
  if (damages.length > 0) return damages;
  throw new Error(`SAGUIN_PAGES: write a damage as one of ${DAMAGES.join(", ")}`);
}
