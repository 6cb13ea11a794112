import { isDeepStrictEqual } from "node:util";
import { memory } from "../../../platform/memory/account.ts";
import { type Problem, warning } from "../../../platform/problem.ts";
import { some } from "../../../platform/text/some.ts";
import { quoted } from "../../../platform/text/visible.ts";
import { ageOf, isUndated, toMilliseconds } from "../../../platform/time/clock.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { Context } from "../../context.ts";
import type { OptionalSpace } from "../../publishing/optional_space.ts";
import type { ClientLink } from "../../session/link.ts";
import type { Session } from "../../session/session.ts";
import type { StreamClaim } from "../progress_format.ts";
import { DuplicateSigns, RefusedCopy } from "./duplicates.ts";
import { decodeHealth } from "./health_format.ts";
import { GatewayStore, type StoredGateway } from "./store.ts";

const HOLDER = "gateways";
/** What one gateway takes in memory, without its names. */
const GATEWAY_BYTES = 700;
const FINDING_BYTES = 150;
/** Bridges that keep changing their client ids must not fill memory or storage. */
const MOST_ABSENT = 20_000;
const SWEEP_MS = 60_000;
/** Two reports mean the same oldest record if its age differs only by a delay on the link. */
const SAME_AGE_MS = 30_000;
const DUPLICATES_NAMED = 5;

export interface KnownGateway extends StoredGateway {
  link?: ClientLink;
  signs?: DuplicateSigns;
}

/** The saguins that bridge to this broker, or did so within the longest session expiry. */
export class Gateways {
  readonly #byId = new Map<string, KnownGateway>();
  readonly #copies = new Map<string, RefusedCopy>();
  readonly #store: GatewayStore;
  #sweep: Timer | undefined;
  #uncount: (() => void) | undefined;
  #stopped = false;

  constructor(room: OptionalSpace, private readonly context: Context) {
    this.#store = new GatewayStore(room, context, (all) => all.forEach(this.#restore, this));
  }

  /** Call it at the start, if an earlier run has stored the list. The promise never rejects. */
  load(): Promise<void> {
    return this.#store.sync();
  }

  /** Call it after every connection has closed. */
  stop(): Promise<void> {
    this.#stopped = true;
    this.#sweep?.cancel();
    this.#uncount?.();
    return this.#store.stop();
  }

  get size(): number {
    return this.#byId.size;
  }

  values(): IteratorObject<KnownGateway> {
    return this.#byId.values().filter((gateway) => !this.#hasExpired(gateway));
  }

  /** Returns for how many milliseconds the gateway has been connected, or absent. */
  stateMs({ since }: KnownGateway): number {
    return toMilliseconds(ageOf(since, this.context.clock.wall()));
  }

  connected({ clientId, user }: Session, link: ClientLink): void {
    let gateway = this.#byId.get(clientId);
    if (gateway === undefined) {
      if (!memory.admits(HOLDER, GATEWAY_BYTES, "client", clientId)) return;
      const note = { clientId, user, state: "connected" as const };
      this.#add(gateway = { note, since: this.context.clock.wall(), isStored: false });
    }
    const { note } = gateway;
    // The last report stays, because a gateway on a bad link does not report on every connection.
    if (note.user !== user) note.version = note.health = undefined;
    note.user = user;
    gateway.link = link;
    this.#enter(gateway, "connected");
  }

  /** Call it for any client. */
  disconnected(clientId: string, link: ClientLink): void {
    const gateway = this.#byId.get(clientId);
    if (gateway?.link !== link) return;
    gateway.link = undefined;
    gateway.signs?.disconnected(this.context.clock.monotonic());
    this.#enter(gateway, "down");
  }

  reported(clientId: string, payload: Uint8Array): void {
    const gateway = this.#byId.get(clientId);
    if (gateway === undefined) return;
    const report = decodeHealth(payload);
    if (report === undefined) {
      return this.context.log.warn("ignored a malformed report of a gateway", { client: clientId });
    }
    const { version, waiting, age, problems, takeovers, omitted } = report;
    const findings = report.findings?.slice();
    (gateway.signs ??= new DuplicateSigns()).add(takeovers, this.context.clock.monotonic());
    const { note, note: { health: last } } = gateway;
    const ageMs = age * 1_000 - this.stateMs(gateway);
    const isUnchanged = note.version === version && last?.waiting === waiting &&
      last.problems === problems && last.omitted === omitted &&
      isDeepStrictEqual(last.findings, findings) &&
      (waiting === 0 || Math.abs(last.ageMs - ageMs) < SAME_AGE_MS);
    if (isUnchanged) return;
    note.version = version;
    note.health = { waiting, ageMs, problems, findings, omitted };
    this.#store.changed(gateway);
  }

  /** Call it when a restored copy was refused for the sake of this session's connection. */
  refusedCopy(session: Session | undefined): void {
    if (session?.link === undefined || !this.#byId.has(session.clientId)) return;
    const { clientId, link, lifetime: { lastConnection: { keepAlive } } } = session;
    this.#copies.getOrInsertComputed(clientId, () => new RefusedCopy())
      .refused(link, 1_000 * keepAlive, this.context.clock.monotonic());
  }

  /** Takes the claims with which a bridge asks for lost records. */
  claimed(clientId: string, link: ClientLink, claims: readonly StreamClaim[]): void {
    const gateway = this.#byId.get(clientId);
    if (gateway?.link !== link || claims.length === 0) return;
    (gateway.signs ??= new DuplicateSigns()).claimed(claims[0]);
  }

  /**
   * Returns false if no such gateway is absent.
   * @throws StorageFailure
   */
  async forget(clientId: string): Promise<boolean> {
    const gateway = this.#byId.get(clientId);
    if (gateway === undefined || gateway.link !== undefined) return false;
    await this.#remove([gateway]);
    return true;
  }

  /** Returns the client ids that two machines use. */
  duplicates(): string[] {
    const now = this.context.clock.monotonic();
    const contested = [...this.context.counters.takeovers.contested(now)]
      .filter((clientId) => this.#byId.get(clientId)?.signs?.areProof(now));
    for (const [clientId, copy] of this.#copies) {
      if (copy.hasGone(now)) this.#copies.delete(clientId);
    }
    const copied = this.#copies.keys().filter((clientId) => this.#copies.get(clientId)!.isProved);
    return [...new Set([...contested, ...copied])].sort();
  }

  /** All duplicates are one problem without a subject, because a subject is shown to every operator. */
  *problems(): Iterable<Problem> {
    const ids = this.duplicates();
    if (ids.length === 0) return;
    const says = (which: string) =>
      `Several gateways use ${which}, so they take the connection from each other, or one is ` +
      "refused as a restored copy. Switch the copied card off, or give it a name of its own";
    const more = ids.length > DUPLICATES_NAMED ? ` and ${ids.length - DUPLICATES_NAMED} more` : "";
    yield {
      ...warning("duplicate_gateway", "", says(some(ids.length, "client id"))),
      namingText: says(ids.slice(0, DUPLICATES_NAMED).map(quoted).join(", ") + more),
      alert: {},
    };
  }

  #add(gateway: KnownGateway): void {
    this.#byId.set(gateway.note.clientId, gateway);
    this.#uncount ??= memory.add({
      name: HOLDER,
      measure: (report) => {
        for (const { note: { clientId, user, health } } of this.#byId.values()) {
          const ofFindings = FINDING_BYTES * (health?.findings?.length ?? 0);
          report(
            GATEWAY_BYTES + ofFindings + 2 * (clientId.length + user.length),
            "client",
            clientId,
          );
        }
      },
    });
  }

  #restore(gateway: KnownGateway): void {
    const { note } = gateway;
    if (this.#byId.has(note.clientId)) return;
    this.#add(gateway);
    const now = this.context.clock.wall();
    const hasNoDate = isUndated(gateway.since, now);
    if (hasNoDate) gateway.since = now;
    if (hasNoDate || note.state === "connected") this.#enter(gateway, "missed");
    this.#sweepLater();
  }

  #enter(gateway: KnownGateway, state: KnownGateway["note"]["state"]): void {
    const { note } = gateway;
    if (note.health !== undefined) note.health.ageMs += this.stateMs(gateway);
    note.state = state;
    gateway.since = this.context.clock.wall();
    this.#store.changed(gateway);
    if (state !== "connected") this.#sweepLater();
  }

  #hasExpired(gateway: KnownGateway): boolean {
    return gateway.link === undefined &&
      this.stateMs(gateway) >= this.context.limits.maxSessionExpiryMs;
  }

  #sweepLater(): void {
    if (this.#stopped) return;
    this.#sweep ??= this.context.timers.after(SWEEP_MS, () => void this.#sweepNow(), "roughly");
  }

  async #sweepNow(): Promise<void> {
    const absent = this.#byId.values().filter(({ link }) => link === undefined).toArray();
    if (absent.length > MOST_ABSENT) absent.sort((a, b) => Number(b.since - a.since));
    const due = absent.filter((gateway, at) => at >= MOST_ABSENT || this.#hasExpired(gateway));
    if (due.length > 0) await this.#remove(due).catch((error) => this.#store.warn(error));
    this.#sweep = undefined;
    if (absent.length > 0) this.#sweepLater();
  }

  /** A gateway that connects meanwhile stays. */
  async #remove(gateways: readonly KnownGateway[]): Promise<void> {
    await this.#store.remove(gateways);
    for (const gateway of gateways) {
      const { clientId } = gateway.note;
      if (gateway.link !== undefined) this.#store.changed(gateway);
      else if (this.#byId.get(clientId) === gateway) this.#byId.delete(clientId);
    }
  }
}
