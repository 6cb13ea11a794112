/** Copies stored data from an exporter to an importer, whatever the format of either side. */
import { errorText } from "../../../platform/log/log.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Listed,
  type StorageExport,
  StorageFailure,
  type StorageImage,
  type StorageImport,
} from "../../contract.ts";
import { FIRST_OFFSET } from "../../record.ts";
import { refusal } from "./places.ts";
import { imageHasUserData } from "./user_data.ts";
import type { MigrationOutcome, MigrationReport } from "./report.ts";
import { advisedText } from "../../sqlite/errors/damage.ts";

const ENTRIES_PER_REPORT = 1000;

const NOTHING_KEPT = "nothing is moved, so run this again when the disk can take it all";

interface ReadUnit {
  readonly name: string;
  /** The unit's name in the line of progress. */
  readonly place: string;
  readonly image: StorageImage;
}

interface TransferOptions {
  /** The path of the destination. */
  readonly into: string;
  readonly report: MigrationReport;
  /**
   * Returns the prefix of the error message for a file that could not be copied. It is not used for
   * a `StorageFailure`, whose message is already complete.
   */
  readonly failure: (name: string) => string;
  /** Returns true if an error in writing is a failure of the destination's disk, whatever the data. */
  readonly isDiskFailure: (error: unknown) => boolean;
  /** True if the source has data besides what it exports. */
  readonly leavesData?: boolean;
}

/**
 * The data is copied in units, such as one channel, and unused channels are skipped. If one unit
 * is at fault, the others are still copied. The broker's own notes are copied only if there is data
 * too.
 * @throws StorageFailure if the destination cannot be written or finished. The caller must discard it.
 */
export async function transfer(
  source: StorageExport,
  target: StorageImport,
  { into, report, failure, isDiskFailure, leavesData = false }: TransferOptions,
): Promise<MigrationOutcome> {
  let moved = 0;
  let failed = 0;
  let sessions = false;
  const skip = (name: string, error: unknown) => {
    failed++;
    report.failed(
      error instanceof StorageFailure ? error.message : `${failure(name)}: ${advisedText(error)}`,
    );
  };
  const write = async ({ name, place, image }: ReadUnit) => {
    await target.write(withProgress(image, (text) => report.progress(`writing ${place}: ${text}`)));
    if (image.channels.some(({ name }) => name === BROADCAST_LOG)) {
      sessions = true;
      report.movedSessions({
        sessions: image.sessions.length,
        groups: image.groups.length,
        messages: image.channels[0].records.length,
      });
    } else {
      moved++;
      report.moved(name, image.channels.map(measure));
    }
  };
  let hasData = leavesData;
  const waiting: ReadUnit[] = [];
  for (const [i, name] of source.names.entries()) {
    const place = `file ${i + 1} of ${source.names.length}, ${name}`;
    try {
      report.progress(`reading ${place}`);
      const image = await source.read(name);
      if (isUnused(image)) continue;
      hasData ||= imageHasUserData(image);
      waiting.push({ name, place, image });
    } catch (error) {
      skip(name, error);
    }
    if (!hasData) continue;
    for (const unit of waiting.splice(0)) {
      try {
        await write(unit);
      } catch (error) {
        if (!isDiskFailure(error)) skip(unit.name, error);
        else throw refusal(`${failure(unit.name)}: ${errorText(error)}; ${NOTHING_KEPT}`, error);
      }
    }
  }
  try {
    report.progress("forcing it to the disk");
    await target.finish();
  } catch (error) {
    throw refusal(
      `${into} is not known to be on the disk: ${errorText(error)}; ${NOTHING_KEPT}`,
      error,
    );
  }
  return { moved, sessions, failed };
}

/** Returns true if a broker would start in the same state without this data. */
function isUnused({ channels, sessions, groups }: StorageImage): boolean {
  return sessions.length + groups.length === 0 && channels.every((channel) => {
    const { name, next, positions, holds } = channel;
    // Only sessions and groups refer to offsets of the broadcast log.
    const counted = next !== FIRST_OFFSET && name !== BROADCAST_LOG;
    return !counted && entriesOf(channel) + positions.length + holds.length === 0;
  });
}

function entriesOf({ records, jobs }: ChannelImage): number {
  return records.length + jobs.length;
}

function measure(channel: ChannelImage) {
  const { name, kind, positions } = channel;
  return { name, kind, entries: entriesOf(channel), positions: positions.length };
}

function withProgress(image: StorageImage, show: (text: string) => void): StorageImage {
  const total = image.channels.reduce((sum, channel) => sum + entriesOf(channel), 0);
  let walked = 0;
  const watched = <T>(list: Listed<T>): Listed<T> => ({
    length: list.length,
    *[Symbol.iterator]() {
      for (const entry of list) {
        yield entry;
        if (++walked % ENTRIES_PER_REPORT === 0) show(`${walked} of ${total} entries`);
      }
    },
  });
  const channels = image.channels.map((channel) => ({
    ...channel,
    records: watched(channel.records),
    jobs: watched(channel.jobs),
  }));
  return { ...image, channels };
}
