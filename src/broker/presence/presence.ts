import { Buffer } from "node:buffer";
import type { PresenceConfiguration } from "../../config/configuration.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { LatestStore } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import { matches, PRESENCE_STATES } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import { Reason } from "../refusals/reason.ts";
import type { ClientLink, CloseReason } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import {
  amqpReport,
  type BoundAddress,
  disconnectReasonOf,
  mqttReport,
  type ReportedAmqpConnection,
} from "./connections.ts";
import { OfflineStates } from "./offline_states.ts";
import {
  type DisconnectReason,
  isOnline,
  type PresenceReport,
  reportBytes,
  statePayloadOf,
  stateTopicOf,
  timeOf,
} from "./reports.ts";
import { type ClientRecord, OUTDATED, type PresenceStorage, PresenceWriter } from "./writer.ts";

const HOLDER = "presence";

/**
 * While this many events wait, a connection that ends before its first event has left is not
 * reported. Each open connection can add two more events.
 */
export const MOST_WAITING_EVENTS = 50_000;

const PAGE = 1_000;

const END_NOT_SEEN = "the broker was killed, or presence was off, when the connection ended";

/**
 * Knows who is online. Connections tell it when they begin and end, and it turns that into events
 * and states, which `PresenceWriter` publishes. No method waits for storage or refuses a client.
 *
 * A client id has at most one current connection. The end of any other connection is ignored,
 * because it was reported when the newer one began.
 */
export class Presence {
  readonly writer: PresenceWriter;
  readonly offline: OfflineStates;
  /** The report of each connection's beginning. */
  readonly #begun = new WeakMap<object, PresenceReport>();
  readonly #online = new Set<ClientRecord>();
  #renewal: Timer | undefined;
  #retentionMs: number | undefined;

  constructor(
    private readonly context: Context,
    private readonly storage: PresenceStorage,
    private settings: PresenceConfiguration,
    private readonly bound: BoundAddress,
  ) {
    this.writer = new PresenceWriter(context, storage);
    this.offline = new OfflineStates(context, settings, (record) => this.#remove(record));
  }

  get online(): number {
    return this.#online.size;
  }

  /**
   * Reads what earlier runs have stored. Call it once, before `switchOn`.
   * @throws StorageFailure
   */
  async load(): Promise<void> {
    const { writer, storage: { notes, publisher } } = this;
    for await (const { topic, note } of notes.sound(`${PRESENCE_STATES}#`)) {
      const record = writer.recordOf(topic);
      record.noted = record.newest = note;
    }
    for await (const { topic, payload } of messagesIn(publisher.destinations.retained)) {
      const record = writer.recordOf(topic);
      const { newest } = record;
      const same = newest !== undefined && Buffer.compare(payload, statePayloadOf(newest)) === 0;
      record.shown = same ? newest : OUTDATED;
    }
    const known = [...writer.records.values()].filter(({ newest }) => newest !== undefined);
    for (const record of known.sort((a, b) => timeOf(a.newest!) - timeOf(b.newest!))) {
      if (isOnline(record.newest)) this.#online.add(record);
      else this.offline.add(record, Math.max(0, this.#now() - timeOf(record.newest!)), true);
    }
    memory.add({
      name: HOLDER,
      measure: (report) => {
        let bytes = 0;
        for (const { newest, events } of writer.records.values()) {
          for (const each of newest ? [newest, ...events] : events) bytes += reportBytes(each);
        }
        report(bytes, "broker", HOLDER);
      },
    });
  }

  /**
   * Starts to report. Whoever was online and is not connected now gets a disconnected event, and
   * then the open connections that have not been reported get a connected event.
   */
  switchOn(sessions: Iterable<Session>, amqp: readonly ReportedAmqpConnection[]): void {
    const connected = [...sessions].filter(({ link }) => link !== undefined);
    const open = [...connected.map(({ link }) => link!), ...amqp];
    const current = new Set(open.map((connection) => this.#begun.get(connection)));
    const unreported = connected.filter(({ link }) => !this.#begun.has(link!)).map((session) => {
      const link = session.link!;
      const at = this.#now() - (link.traffic?.().seconds ?? 0) * 1_000;
      return { link, report: mqttReport(session, link, this.bound, at) };
    });
    // A client's earlier connection has ended by the time that its present one began.
    const began = new Map(
      unreported.map((
        { report: { connection } },
      ) => [this.#topicOf(connection), connection.connected_at]),
    );
    for (const record of [...this.#online]) {
      if (current.has(record.newest)) continue;
      this.#end(record, "internal_error", END_NOT_SEEN, began.get(record.topic));
    }
    for (const { link, report } of unreported) this.#begin(link, report);
    for (const connection of amqp) {
      if (!this.#begun.has(connection)) this.amqpConnected(connection);
    }
    this.#show(true);
  }

  /** Removes the retained states, which nothing would keep true. */
  switchOff(): void {
    this.#show(false);
  }

  #show(showing: boolean): void {
    this.writer.showing = showing;
    for (const record of this.writer.records.values()) this.writer.changed(record);
  }

  /** @param retentionMs the retention period of retained messages, which online states outlive */
  configure(settings: PresenceConfiguration, retentionMs: number | undefined): void {
    this.settings = settings;
    this.offline.configure(settings);
    if (retentionMs === this.#retentionMs) return;
    this.#retentionMs = retentionMs;
    this.#renewal?.cancel();
    if (retentionMs !== undefined) this.#renewEvery(retentionMs / 2);
  }

  #renewEvery(ms: number): void {
    for (const record of this.#online) this.#publishAgain(record);
    this.#renewal = this.context.timers.after(ms, () => this.#renewEvery(ms));
  }

  #publishAgain(record: ClientRecord): void {
    if (record.shown !== undefined) record.shown = OUTDATED;
    this.writer.changed(record);
  }

  /** Reports every connection as ended, while subscribers, tables and bridges can still hear it. */
  async stop(): Promise<void> {
    this.#renewal?.cancel();
    if (this.writer.showing) {
      for (const record of [...this.#online]) this.#end(record, "kicked", "the broker is stopping");
    }
    await this.writer.stop();
  }

  // ------------------------------------------------------------------------ what connections tell

  /** Call it in the event-loop turn in which `link` gets the session. */
  mqttConnected(session: Session, link: ClientLink): void {
    this.#begin(link, mqttReport(session, link, this.bound, this.#now()));
  }

  /** Call it when the broker closes an MQTT connection. */
  mqttClosed(link: ClientLink, { code, reason }: CloseReason): void {
    // The connection that takes over reports this end, because the reason depends on its CONNECT.
    if (code !== Reason.SessionTakenOver) this.disconnected(link, disconnectReasonOf(code), reason);
  }

  amqpConnected(connection: ReportedAmqpConnection): void {
    const ageMs = Math.floor(this.context.clock.monotonic() - connection.openedAt);
    this.#begin(connection, amqpReport(connection, this.bound, this.#now() - ageMs));
  }

  /** Only the first call for a connection has an effect. */
  disconnected(connection: object, reason: DisconnectReason, detail?: string): void {
    const begun = this.#begun.get(connection);
    const record = begun && this.writer.records.get(this.#topicOf(begun.connection));
    if (record !== undefined && record.newest === begun) this.#end(record, reason, detail);
  }

  #topicOf(client: Parameters<typeof stateTopicOf>[0]): string {
    return stateTopicOf(client, this.context.refusesControlCharacters);
  }

  #begin(connection: object, described: Omit<PresenceReport, "node">): void {
    const report = { node: this.settings.node, ...described };
    const record = this.writer.recordOf(this.#topicOf(report.connection));
    if (this.#online.has(record)) {
      const clean = "clean_start" in report.change && report.change.clean_start;
      this.#queueEnd(record, clean ? "discarded" : "takenover", undefined, timeOf(report));
    }
    this.offline.delete(record);
    this.#online.add(record);
    this.#begun.set(connection, report);
    memory.grew(reportBytes(report));
    this.writer.report(record, report);
  }

  #end(record: ClientRecord, reason: DisconnectReason, detail?: string, at = this.#now()): void {
    const hasRoom = this.#queueEnd(record, reason, detail, at);
    this.#online.delete(record);
    this.offline.add(record, 0, hasRoom);
  }

  /** Queues the event for the end of the current connection. Returns false if memory is short. */
  #queueEnd(
    record: ClientRecord,
    reason: DisconnectReason,
    detail: string | undefined,
    at: number,
  ): boolean {
    const { writer } = this;
    const report = { ...record.newest!, change: { disconnected_at: at, reason, detail } };
    writer.report(record, report);
    const hasRoom = memory.admits(HOLDER, reportBytes(report), "broker", HOLDER);
    if (!hasRoom || writer.waitingEvents > MOST_WAITING_EVENTS) writer.dropLastConnection(record);
    return hasRoom;
  }

  // ----------------------------------------------------------------------------- what operators do

  /** Removes the state of an MQTT client that is offline. Returns false if there is none. */
  forget(clientId: string): boolean {
    const record = this.writer.records.get(this.#topicOf({ protocol: "mqtt", clientid: clientId }));
    if (record === undefined || !this.offline.delete(record)) return false;
    this.#remove(record);
    return true;
  }

  /**
   * Call it after the retained messages that match `filter` were erased. Offline clients are
   * forgotten, and connected ones get their state back.
   */
  erased(filter: string): void {
    for (const record of this.writer.records.values()) {
      if (!matches(filter, record.topic)) continue;
      if (this.offline.delete(record)) this.#remove(record);
      else this.#publishAgain(record);
    }
  }

  #remove(record: ClientRecord): void {
    record.newest = undefined;
    this.writer.changed(record);
  }

  #now(): number {
    return Math.floor(toMilliseconds(this.context.clock.wall()));
  }
}

async function* messagesIn(store: LatestStore): AsyncGenerator<Message> {
  if (store.size() === 0) return;
  const scan = store.scan(`${PRESENCE_STATES}#`, 0, false);
  for (let page; (page = await scan.next(PAGE)).length > 0;) {
    for (const { message } of page) yield message;
  }
}
