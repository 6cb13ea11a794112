import { errorText } from "../../platform/log/log.ts";
import { type Provider, StorageFailure } from "../../storage/contract.ts";
import { DATABASE_ORIGIN } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Context } from "../context.ts";

const TOPIC = "origin";
const ID_BYTES = 8;

/**
 * Marks a broker that runs on a restored copy of its database. Its original may still be alive, so
 * its bridges must not fight for their sessions. The mark ends for each bridge on its own, because
 * the original may not use every peer.
 *
 * SQLite shows a backup or a salvage only at its first start. A restored dump of PostgreSQL shows by
 * a note that has the identity of another database. A standby has the same database, and is no copy.
 */
export class CopyMark {
  /** Returns the names of the configured MQTT bridges. The services around the core set it. */
  bridges: () => readonly string[] = () => [];
  #origin: NoteOf<typeof DATABASE_ORIGIN> = {};
  #notes: NoteStore<NoteOf<typeof DATABASE_ORIGIN>> | undefined;
  #started: Promise<void> | undefined;
  readonly #databases: readonly Provider[];

  /** @param providers the first database among them keeps the note */
  constructor(providers: readonly Provider[], private readonly context: Context) {
    this.#databases = providers.filter(({ kind }) => kind !== "memory");
  }

  /**
   * Stores the mark of a backup even if this start has no bridge, because the next one could not tell.
   * @throws StorageFailure
   */
  async restore(): Promise<void> {
    if (this.#databases.some(({ rolledBack }) => rolledBack)) await this.start();
  }

  /**
   * It must have resolved before a bridge connects.
   * @throws StorageFailure
   */
  start(): Promise<void> {
    return this.#started ??= this.#load().catch((error) => {
      this.#started = undefined;
      throw error;
    });
  }

  async #load(): Promise<void> {
    const databases = this.#databases;
    if (databases.length === 0) return;
    const { identity } = databases[0];
    this.#notes = await NoteStore.open(databases[0], DATABASE_ORIGIN).catch(this.#unwritten);
    const stored = await this.#notes?.read(TOPIC) ?? {};
    const isNewCopy = databases.some(({ rolledBack }) => rolledBack) ||
      identity !== undefined && identity !== (stored.identity ?? identity);
    const copy = isNewCopy ? { id: this.context.ids.token(ID_BYTES), ended: [] } : stored.copy;
    this.#origin = { identity, copy };
    if (isNewCopy || identity !== stored.identity) await this.#save();
  }

  /** Returns the id of this copy, or undefined if the bridge is not marked. */
  idFor(bridge: string): string | undefined {
    const { copy } = this.#origin;
    return copy?.ended.includes(bridge) === false ? copy.id : undefined;
  }

  async end(bridge: string): Promise<void> {
    const { identity, copy } = this.#origin;
    if (copy === undefined) return;
    const ended = [...copy.ended, bridge];
    const isOver = this.bridges().every((name) => ended.includes(name));
    this.#origin = { identity, copy: isOver ? undefined : { ...copy, ended } };
    await this.#save();
  }

  async #save(): Promise<void> {
    const now = this.context.clock.wall();
    await this.#notes?.writeWithReserve(TOPIC, this.#origin, now).catch(this.#unwritten);
  }

  /** A gateway whose card takes no writes must still connect. */
  readonly #unwritten = (error: unknown): undefined => {
    if (!(error instanceof StorageFailure)) throw error;
    this.context.log.warn("cannot note whether the database is a restored copy", {
      error: errorText(error),
    });
  };
}
