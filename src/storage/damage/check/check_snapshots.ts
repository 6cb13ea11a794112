import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import { BROADCAST_LOG, RETAINED } from "../../contract.ts";
import type { ChannelSnapshot } from "../../memory/state.ts";
import { isPayloadPart, isSharedPayload } from "../../logs/shared_payload.ts";
import { decodeChannels, decodeManifest, decodeSessions } from "../../snapshot/encoding/decode.ts";
import type { SnapshotDirectory } from "../../snapshot/files/directory.ts";
import { moment, openFile } from "../../snapshot/encoding/file_header.ts";
import {
  isSnapshotFile,
  isTemporaryFile,
  LOG_FILE,
  MANIFEST_FILE,
  SESSIONS_FILE,
} from "../../snapshot/files/file_names.ts";
import { FileKind, SnapshotFault } from "../../snapshot/encoding/format.ts";
import {
  checkFileName,
  contradictions,
  joinSessions,
} from "../../snapshot/encoding/consistency.ts";
import { unfinishedSnapshots } from "../../opening/unfinished.ts";
import { checkWhole, movedMessageOf } from "./entries.ts";
import { NoteCheck } from "./notes.ts";
import { holdsNotes } from "../../notes/rows.ts";
import { type CheckedCounts, CheckFindings, type CheckReport, countChannels } from "./report.ts";
import { checkReference } from "./shared_payloads.ts";

/**
 * Checks that the files in a snapshot directory are valid and consistent with each other. It
 * changes nothing.
 */
export async function checkSnapshots(
  directory: SnapshotDirectory,
  report: CheckReport,
): Promise<CheckedCounts> {
  return await new SnapshotCheck(directory, report).run();
}

class SnapshotCheck {
  #channels = 0;
  #entries = 0;
  /**
   * The snapshot files that the last shutdown intended to write, according to its manifest file.
   */
  #listed = new Set<string>();
  #log: ChannelSnapshot | undefined;
  #owners = new Map<string, string>();

  constructor(
    private readonly directory: SnapshotDirectory,
    private readonly report: CheckReport,
  ) {}

  async run(): Promise<CheckedCounts> {
    const names = [...await this.directory.list()].sort();
    const unfinished = unfinishedSnapshots(this.directory.path, names);
    if (unfinished !== undefined) {
      this.report.finding(unfinished);
      return { channels: 0, entries: 0, sessions: 0 };
    }
    for (const name of names.filter(isTemporaryFile)) {
      this.report.note(`${this.#path(name)} was never finished; the next start removes it`);
    }
    const files = names.filter(isSnapshotFile);
    const stop = await this.#manifest(files);
    for (const file of files) {
      if (file === SESSIONS_FILE) continue;
      this.report.progress(file);
      await this.#file(
        file,
        FileKind.Channels,
        stop,
        (body, format) => this.#checkChannels(file, body, format),
      );
    }
    let sessions = 0;
    if (files.includes(SESSIONS_FILE)) {
      await this.#file(SESSIONS_FILE, FileKind.Sessions, stop, (body, format) => {
        sessions = this.#checkSessions(body, format);
      });
    }
    return { channels: this.#channels, entries: this.#entries, sessions };
  }

  /** Returns the time of the last shutdown, or undefined if the manifest is unreadable. */
  async #manifest(files: readonly string[]): Promise<Nanoseconds | undefined> {
    const bytes = await this.directory.read(MANIFEST_FILE);
    const path = this.#path(MANIFEST_FILE);
    if (bytes === undefined) {
      if (files.length > 0) {
        this.report.note(`${path} is missing: no stop can be told from another`);
      }
      return undefined;
    }
    try {
      const { header, body, format } = openFile(bytes, FileKind.Manifest);
      for (const { file } of decodeManifest(body, format)) {
        this.#listed.add(file);
        if (!files.includes(file)) {
          this.report.note(`${this.#path(file)} is missing: what it kept is lost`);
        }
      }
      return header.writtenAt;
    } catch (error) {
      if (!(error instanceof SnapshotFault)) throw error;
      this.report.note(`${path} ${error.message}`);
      return undefined;
    }
  }

  async #file(
    file: string,
    kind: FileKind,
    stop: Nanoseconds | undefined,
    check: (body: Uint8Array, format: number) => void,
  ): Promise<void> {
    const bytes = await this.directory.read(file);
    if (bytes === undefined) return;
    try {
      const { header, body, format } = openFile(bytes, kind);
      if (stop !== undefined && header.writtenAt < stop && !this.#listed.has(file)) {
        this.report.note(`${this.#path(file)} was left out of the last run, and is as it was`);
      } else if (stop !== undefined && header.writtenAt !== stop) {
        const how = header.writtenAt < stop ? "older" : "newer";
        this.report.note(
          `${this.#path(file)} is of ${moment(header.writtenAt)}, ${how} than the last stop at ` +
            moment(stop),
        );
      }
      check(body, format);
    } catch (error) {
      if (!(error instanceof SnapshotFault)) throw error;
      this.report.finding(`${this.#path(file)} ${error.message}`);
    }
  }

  #checkChannels(file: string, body: Uint8Array, format: number): void {
    const channels = decodeChannels(body, undefined, format);
    checkFileName(file, channels);
    for (const channel of channels) {
      this.#channels += countChannels([channel.name]);
      if (!holdsNotes(channel.name)) this.#entries += channel.records.length + channel.jobs.length;
      const findings = new CheckFindings(
        this.report,
        `${this.#path(file)}: channel ${channel.name}`,
      );
      const other = this.#owners.get(channel.name);
      if (other !== undefined) findings.add("is in another file too", other);
      this.#owners.set(channel.name, file);
      for (const says of contradictions(channel)) findings.add("contradicts itself", says);
      const { records } = channel;
      checkWhole(channel, records.length, records[0]?.offset ?? 0, findings);
      if (channel.name === RETAINED) {
        for (const { message } of channel.records) {
          if (message.payload.byteLength > 0) continue;
          findings.add("holds a value that says nothing", `of topic ${message.topic}`);
        }
      }
      const notes = new NoteCheck(this.report, this.#path(file));
      for (const { message } of records) notes.see(channel.name, message);
      notes.end();
      if (channel.name === BROADCAST_LOG) this.#log = channel;
      findings.end();
    }
    this.#checkDeadLetters(file, channels);
  }

  #checkDeadLetters(file: string, channels: readonly ChannelSnapshot[]): void {
    const queue = channels.find(({ kind }) => kind === "queue");
    const deadLetters = channels.find(({ name }) => name === queue?.name + DEAD_LETTER_SUFFIX);
    if (queue === undefined || deadLetters === undefined) return;
    const jobs = new Set(queue.jobs.map(({ offset }) => offset));
    const findings = new CheckFindings(
      this.report,
      `${this.#path(file)}: channel ${deadLetters.name}`,
    );
    for (const { offset, message } of deadLetters.records) {
      const of = movedMessageOf(message.headers);
      if (of === undefined) continue;
      if (of >= queue.next) {
        findings.add("has dead letters of jobs that never were", `${offset} of ${of}`);
      } else if (jobs.has(of)) {
        findings.add("has dead letters of jobs that are still queued", `${offset} of ${of}`);
      }
    }
    findings.end();
  }

  #checkSessions(body: Uint8Array, format: number): number {
    const { sessions, groups } = decodeSessions(body, format);
    const log = this.#log;
    if (log === undefined) throw new SnapshotFault(`has no ${LOG_FILE} beside it that can be read`);
    const { ended } = joinSessions(sessions, log);
    if (ended > 0) {
      this.report.note(
        `${this.#path(SESSIONS_FILE)}: ${ended} sessions had ended when the log was written`,
      );
    }
    const findings = new CheckFindings(this.report, `${this.#path(SESSIONS_FILE)}: shared groups`);
    for (const { name, cursor, returned } of groups) {
      if (cursor > log.next) {
        findings.add("have a cursor past the broadcast log", `${name} at ${cursor}`);
      }
      for (const offset of returned) {
        if (offset >= log.next) {
          findings.add("were returned what never was in the log", `${offset} to ${name}`);
        }
      }
      const member = sessions.some(({ record }) =>
        record.subscriptions.some(({ filter }) => filter === name)
      );
      if (!member) findings.add("have no member", name);
    }
    findings.end();
    this.#checkSharedPayloads(log);
    return sessions.length;
  }

  #checkSharedPayloads({ records }: ChannelSnapshot): void {
    const findings = new CheckFindings(
      this.report,
      `${this.#path(LOG_FILE)}: channel ${BROADCAST_LOG}`,
    );
    const messages = new Map(records.map(({ offset, message }) => [offset, message]));
    for (const { offset, message } of records) {
      if (!isPayloadPart(message) || isSharedPayload(message)) continue;
      const digits = new TextDecoder().decode(message.payload);
      const named = messages.get(Number(digits));
      const namesPayload = named && isSharedPayload(named);
      // The file's checksum shows that only the broker has deleted from it.
      checkReference({ offset, digits, namesPayload, inFlight: false }, false, findings);
    }
    findings.end();
  }

  #path(file: string): string {
    return `${this.directory.path}/${file}`;
  }
}
