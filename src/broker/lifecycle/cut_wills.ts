import { createHash } from "node:crypto";
import { accountOf } from "../../auth/identity.ts";
import type { Login, StoredWill } from "../../storage/contract.ts";
import type { Session } from "../session/session.ts";

/** Bounds the runs that a connection takes over from earlier ones of its client id. */
const MOST_INHERITED_RUNS = 8;

/** A Will that a restart cut off, and the session of its lost connection. */
export type CutWill = readonly [StoredWill, Session];

/** Lost connections with equal Wills and equal runs. Each belongs to a different device. */
interface LostConnections {
  readonly runs: readonly number[];
  readonly sessions: Map<StoredWill, Session>;
}

/**
 * Holds the Wills that a restart cut off, and finds those of a device that is back under a new client
 * id. It publishes and stores nothing.
 *
 * Devices may share a user, a Will topic and a payload, so they can only be counted. A connection
 * counts once in each of its `Login.runs`. Two connections with a run in common are two devices.
 *
 * VDA 5050 and Sparkplug's STATE put the time of the CONNECT into a retained Will. So its payload may
 * differ, if the restart cut off no other Will of that user on that topic. A client id that had a
 * session of its own at the start is another device, and needs an equal payload.
 */
export class CutWills {
  readonly #keys = new Map<StoredWill, string>();
  readonly #lost = new Map<string, LostConnections[]>();
  /** The Wills whose payload may differ, by user and topic. */
  readonly #sole = new Map<string, CutWill>();
  /** The client ids that had a stored session at the start. It is empty while `#sole` is. */
  #known = new Set<string>();
  /** This run's number, which no stored Will has. */
  #run = 0;

  /**
   * Takes every Will that the restart cut off, before clients connect, and returns those that still
   * wait. Of equal Wills, the one that comes first in `all` is taken first.
   * @param stored every session that the start has found, with or without a Will
   */
  begin(all: readonly CutWill[], stored: IteratorObject<Session>): CutWill[] {
    const waits = ([, session]: CutWill) => session.will.armed !== undefined;
    // This is decided once. The device of a Will that has been published or dropped could otherwise
    // return and stand in for the one that is left.
    const byPlace = Map.groupBy(all, ([will, { lifetime }]) => placeOf(will, lifetime.login));
    for (const [place, [first, second]] of byPlace) {
      if (second === undefined && first[0].retain && waits(first)) this.#sole.set(place, first);
    }
    if (this.#sole.size > 0) this.#known = new Set(stored.map(({ clientId }) => clientId));
    const waiting = all.filter(waits);
    for (const [will, session] of waiting) this.#add(session, will);
    return waiting;
  }

  #add(session: Session, will: StoredWill): void {
    const { login } = session.lifetime;
    const key = keyOf(will, login);
    const runs = runsOf(login);
    const groups = this.#lost.get(key) ?? [];
    const group = groups.find((other) => other.runs.join() === runs.join());
    if (group === undefined) groups.push({ runs, sessions: new Map([[will, session]]) });
    else group.sessions.set(will, session);
    // Connections with many runs are the hardest to stand in for, so they go first.
    this.#lost.set(key, groups.sort((a, b) => b.runs.length - a.runs.length));
    this.#keys.set(will, key);
    this.#run = Math.max(this.#run, Math.max(...runs) + 1);
  }

  has(will: StoredWill): boolean {
    return this.#keys.has(will);
  }

  delete(will: StoredWill): void {
    const key = this.#keys.get(will);
    if (key === undefined) return;
    this.#keys.delete(will);
    const groups = this.#lost.get(key)!;
    for (const { sessions } of groups) {
      const session = sessions.get(will);
      if (session !== undefined) this.#sole.delete(placeOf(will, session.lifetime.login));
      sessions.delete(will);
    }
    if (this.#sole.size === 0) this.#known.clear();
    const left = groups.filter(({ sessions }) => sessions.size > 0);
    if (left.length === 0) this.#lost.delete(key);
    else this.#lost.set(key, left);
  }

  /** Gives a new connection its runs. It stands in for `held`, the session of its client id. */
  withRuns(login: Login, will: StoredWill, held: Session | undefined): Login {
    if (this.#run === 0) return login;
    const own = held?.will.armed;
    if (own === undefined) return { ...login, runs: [this.#run] };
    const ofOthers = this.#equalTo(will, login)
      .filter(({ sessions }) => sessions.size > (sessions.has(own) ? 1 : 0))
      .flatMap(({ runs }) => runs);
    const inherited = runsOf(held!.lifetime.login).filter((run) => ofOthers.includes(run));
    return { ...login, runs: [this.#run, ...inherited.slice(0, MOST_INHERITED_RUNS)] };
  }

  /**
   * Removes and returns the Wills that a connection stands in for. `runs` are the connection's new
   * runs, or undefined if they need not change.
   */
  take(will: StoredWill, login: Login, clientId: string): { taken: CutWill[]; runs?: number[] } {
    const sole = will.retain && this.#sole.size > 0 && this.#sole.get(placeOf(will, login));
    if (sole && (sole[1].clientId === clientId || !this.#known.has(clientId))) {
      this.delete(sole[0]);
      return { taken: [sole] };
    }
    const runs = [...runsOf(login)];
    const taken: CutWill[] = [];
    for (const group of this.#equalTo(will, login)) {
      if (group.runs.some((run) => runs.includes(run))) continue;
      const [first] = group.sessions;
      taken.push(first);
      runs.push(...group.runs);
    }
    for (const [lost] of taken) this.delete(lost);
    return taken.length > 0 && this.#equalTo(will, login).length > 0 ? { taken, runs } : { taken };
  }

  #equalTo(will: StoredWill, login: Login): readonly LostConnections[] {
    return this.#lost.size === 0 ? [] : this.#lost.get(keyOf(will, login)) ?? [];
  }
}

function runsOf(login: Login | undefined): readonly number[] {
  return login?.runs ?? [0];
}

/** Names a Will's user and topic. All anonymous clients count as one user. */
export function placeOf({ user, topic }: StoredWill, login: Login | undefined): string {
  return JSON.stringify([accountOf({ user, source: login?.source }), topic]);
}

/** Wills with the same key may be those of one device. */
export function keyOf(will: StoredWill, login: Login | undefined): string {
  return createHash("sha256").update(placeOf(will, login)).update(will.payload).digest("base64");
}
