/**
 * Remembers which bridges read `append` channels, and where those ended when a bridge left. Positions
 * would not do: they outlast their bridge, and fall behind with every new record.
 */
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { Provider } from "../../storage/contract.ts";
import { BRIDGE_ROSTER } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { BridgeCore } from "../core.ts";
import { Note } from "../notes.ts";

export type RosterEntry = NoteOf<typeof BRIDGE_ROSTER>[number];

export class BridgeRoster {
  #stored: string;

  private constructor(
    private readonly note: Note<RosterEntry[]>,
    private entries: RosterEntry[],
  ) {
    this.#stored = JSON.stringify(entries);
  }

  /** @throws StorageFailure */
  static async load(home: Provider): Promise<BridgeRoster> {
    await NoteStore.open(home, BRIDGE_ROSTER);
    const note = new Note(home, BRIDGE_ROSTER, "roster");
    return new BridgeRoster(note, await note.read() ?? []);
  }

  get former(): RosterEntry[] {
    return this.entries.filter(({ ends }) => ends !== undefined);
  }

  configure(bridges: readonly BridgeConfiguration[], { routes }: BridgeCore): void {
    const channelsOf = ({ rules }: RosterEntry) =>
      [...new Set(rules.flatMap(({ filter }) => routes.touched(filter)))]
        .filter(({ kind }) => kind === "append");
    const former = this.entries.filter(({ name }) => !bridges.some((each) => each.name === name));
    for (const entry of former) {
      entry.ends ??= channelsOf(entry).map(({ name, store }) => [name, store.next()]);
    }
    const running = bridges.map(({ name, webhook, rules }) => ({
      name,
      isWebhook: webhook !== undefined,
      rules: rules.filter(({ direction }) => direction !== "in")
        .map(({ filter, topic, relay }) => ({ filter, topic, relay })),
    }));
    this.entries = [...former, ...running.filter((entry) => channelsOf(entry).length > 0)];
  }

  forget(bridge: string): void {
    this.entries = this.entries.filter(({ name }) => name !== bridge);
  }

  /**
   * Writes only if something has changed.
   * @throws StorageFailure
   */
  async save(): Promise<void> {
    const text = JSON.stringify(this.entries);
    if (text === this.#stored) return;
    await this.note.rewrite(this.entries);
    this.#stored = text;
  }
}
