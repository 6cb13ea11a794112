import type { LatestChannel } from "../../broker/channels/latest/channel.ts";
import { type BridgeRule, keptStore } from "../../config/resolve/bridges.ts";
import { errorText } from "../../platform/log/log.ts";
import type { AppendStore, Provider } from "../../storage/contract.ts";
import { BRIDGE_NOTES } from "../../storage/notes/rows.ts";
import { decodedLevel, RULE_LIST, VALUE_POSITION } from "../../storage/notes/bridge_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Offset } from "../../storage/record.ts";
import { filterFault } from "../../topics/filter.ts";
import { intersection } from "../../topics/intersection.ts";
import { templateFault, TopicMapping } from "../../topics/template.ts";
import type { BridgeContext } from "../context.ts";
import { Note } from "../notes.ts";
import { ruleOfReader } from "../../storage/sessions/readers.ts";
import type { LogSource } from "./log_source.ts";
import { type OutboundRule, readerOf } from "./rule.ts";
import type { BridgeCore } from "../core.ts";

type RuleShape = Pick<BridgeRule, "filter"> & Partial<Pick<BridgeRule, "topic">>;

interface HistoryNote {
  readonly rules: readonly RuleShape[];
  /** The names of the buffers that may still contain unsent messages, oldest first. */
  readonly buffers: readonly string[];
}

/**
 * Remembers the outbound rules that a bridge had before its configuration changed. A new rule
 * inherits the read positions of the old rules that forwarded the same topics to the same remote
 * topics.
 */
export class RuleHistory {
  /** A message stays in its buffer until all these readers have sent it. */
  readonly bufferReaders = new Map<AppendStore, LogSource[]>();
  readonly #current: readonly BridgeRule[];

  private constructor(
    private readonly deps: BridgeContext,
    readonly home: Provider,
    private readonly stored: HistoryNote | undefined,
    private readonly before: readonly RuleShape[],
    /** Oldest first. */
    readonly buffers: readonly AppendStore[],
  ) {
    this.#current = deps.settings.rules.filter(({ direction }) => direction !== "in");
  }

  /** @throws StorageFailure */
  static async load(deps: BridgeContext, broker: BridgeCore, home: Provider): Promise<RuleHistory> {
    const { name, rules } = deps.settings;
    for (const provider of broker.providers.values()) {
      await provider.addStores([{ channel: BRIDGE_NOTES, kind: "latest" }]);
    }
    const stored = await new Note(home, RULE_LIST, name, "rules", "list").read();
    const names = new Set([
      ...stored?.buffers ?? home.unopened?.filter((each) => each.startsWith(`$bridge/${name}/`)) ??
        [],
      ...rules.flatMap(({ keep }) => keep?.store ?? []),
    ]);
    await home.addStores([...names].map((channel) => ({ channel, kind: "append" })));
    const buffers = [...names].map((channel) => home.append(channel));
    const before = stored?.rules ?? await rulesWithPositions(name, broker, buffers);
    return new RuleHistory(deps, home, stored, before, buffers);
  }

  /**
   * An empty buffer may still get messages during a configuration reload, because the old rule
   * writes to it until that rule is stopped.
   */
  mayHold(store: AppendStore): boolean {
    const { name } = this.deps.settings;
    return store.floor() < store.next() ||
      this.before.some(({ filter }) =>
        keptStore(name, filter) === store.channel && !this.#owns(store)
      );
  }

  /** Returns true if the stored list of rules has this one. */
  knows(rule: OutboundRule): boolean {
    return this.stored?.rules.some((old) => isSame(old, rule.settings)) ?? false;
  }

  /**
   * Returns the lowest offset that the rules which had some of this rule's topics before have left
   * unsent in `store`, or undefined if there were no such rules.
   * @param isStoredThere tells whether the store has topics of a filter
   */
  takenFrom(
    store: AppendStore,
    rule: OutboundRule,
    isStoredThere: (filter: string) => boolean,
  ): Offset | undefined {
    const positions = new Map(store.readers());
    const offsets = this.#predecessors(rule.settings, this.#existed(rule))
      .filter((old) => isStoredThere(intersection(old.filter, rule.filter)!))
      .map((old) => positions.get(readerOf(this.deps.settings.name, old)) ?? 0);
    return offsets.length === 0 ? undefined : Math.min(...offsets);
  }

  #existed(rule: OutboundRule): boolean {
    return this.before.some((old) => isSame(old, rule.settings));
  }

  #owns(store: AppendStore): boolean {
    return this.#current.some(({ keep }) => keep?.store === store.channel);
  }

  /** Call it after the rules' read positions are stored. */
  async save(): Promise<void> {
    const note = {
      rules: this.#current.map(({ filter, topic }) => ({ filter, topic })),
      buffers: this.buffers.filter((store) => store.bytes() > 0 || this.bufferReaders.has(store))
        .map(({ channel }) => channel),
    };
    if (JSON.stringify(note) === JSON.stringify(this.stored)) return;
    const list = new Note(this.home, RULE_LIST, this.deps.settings.name, "rules", "list");
    await list.write(note).catch((error) =>
      this.deps.warn("a bridge cannot store its list of rules", { error: errorText(error) })
    );
  }

  /**
   * Returns the read position of a bridge rule in `store`, or undefined if it has none. A new rule
   * can inherit the position of a rule that it replaced. The position is then saved under the new
   * rule's name.
   */
  async startIn(store: AppendStore, rule: OutboundRule): Promise<Offset | undefined> {
    const positions = new Map(store.readers());
    const offset = await this.#start(rule, (reader) => positions.get(reader));
    if (offset === undefined || offset === positions.get(rule.reader)) return offset;
    const lastSeen = this.deps.context.clock.wall();
    const position = { reader: rule.reader, offset, expiry: 0, lastSeen };
    await rule.guarded(store.channel, () => store.savePosition(position, "answering"));
    return offset;
  }

  /**
   * Returns the rule's own or inherited read position, or undefined if it has neither.
   * @throws StorageFailure
   */
  startInLatest(channel: LatestChannel, rule: OutboundRule): Promise<Offset | undefined> {
    return this.#start(rule, async (reader) => {
      const note = new Note(channel.provider, VALUE_POSITION, reader, channel.name);
      const offset = await note.read();
      const isBeyondEnd = offset !== undefined && offset > channel.store.next();
      if (isBeyondEnd) {
        const fields = { channel: channel.name, offset };
        this.deps.warn("a bridge has lost its place in a channel, and sends all values", fields);
      }
      // Without a true position, any value may be unsent.
      return note.garbled || isBeyondEnd ? 0 : offset;
    });
  }

  async #start(
    rule: OutboundRule,
    positionOf: (reader: string) => Promise<Offset | undefined> | Offset | undefined,
  ): Promise<Offset | undefined> {
    const own = await positionOf(rule.reader);
    const existed = own !== undefined && this.#existed(rule);
    const offsets = existed ? [own] : [];
    for (const old of this.#predecessors(rule.settings, existed)) {
      const offset = await positionOf(readerOf(this.deps.settings.name, old));
      if (offset !== undefined) offsets.push(offset);
    }
    const start = offsets.length === 0 ? own : Math.min(...offsets);
    rule.resumed ||= start !== undefined;
    return start;
  }

  #predecessors(rule: BridgeRule, existed: boolean): RuleShape[] {
    // Without a stored list, the other positions may be left over from long ago.
    if (existed && this.stored === undefined) return [];
    const place = this.#current.indexOf(rule);
    const placeBefore = this.before.findIndex((old) => isSame(old, rule));
    return this.before.filter((old, at) => {
      const now = this.#current.findIndex((each) => isSame(each, old));
      // A rule that still exists has lost topics only if `rule` now comes before it.
      const lostTopics = now < 0 || (now > place && (!existed || at < placeBefore));
      return lostTopics && !(existed && at > placeBefore) && sendsAlike(old, rule);
    });
  }
}

function isSame(a: RuleShape, b: RuleShape): boolean {
  return a.filter === b.filter && (a.topic ?? "") === (b.topic ?? "");
}

function sendsAlike(a: RuleShape, b: RuleShape): boolean {
  const common = intersection(a.filter, b.filter);
  if (common === undefined) return false;
  const topic = common.replace(/[+#]/g, (_, at) => `level${at}`);
  const [first, second] = [a, b].map((rule) =>
    new TopicMapping(rule.filter, rule.topic).map(topic)
  );
  return first === second;
}

/**
 * Reconstructs a bridge's previous rules from the names of their stored read positions. This is
 * needed for stored data that has no list of rules.
 */
async function rulesWithPositions(
  bridge: string,
  { channels }: BridgeCore,
  buffers: readonly AppendStore[],
): Promise<RuleShape[]> {
  const readers = new Set<string>();
  for (const store of [...channels.map((channel) => channel.store), ...buffers]) {
    if (store.kind === "append") { for (const [reader] of store.readers()) readers.add(reader); }
  }
  for (const { kind, name, provider } of channels) {
    if (kind !== "latest") continue;
    const notes = new NoteStore(provider, VALUE_POSITION);
    for await (const { message } of notes.records(`+/${encodeURIComponent(name)}`)) {
      readers.add(decodedLevel(message.topic, 0) ?? "");
    }
  }
  const prefix = `${bridge} `;
  return [...readers].flatMap((reader) => {
    const rule = ruleOfReader(reader);
    return rule?.startsWith(prefix) ? shapesOf(rule.slice(prefix.length)) : [];
  });
}

/**
 * Parses a bridge rule's name, `<filter> <topic>`, and returns every valid reading. There can be
 * several, because both parts may contain spaces.
 */
function shapesOf(name: string): RuleShape[] {
  const splits = [...name.matchAll(/ /g)]
    .map(({ index }) => ({ filter: name.slice(0, index), topic: name.slice(index + 1) }));
  return [...splits, { filter: name, topic: undefined }].filter(({ filter, topic }) =>
    filterFault(filter) === undefined && (topic === undefined || !templateFault(filter, topic))
  );
}
