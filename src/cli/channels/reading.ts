/** What `--channels` and `--export` share: the source, its errors and the standard output. */
import { errorText } from "../../platform/log/log.ts";
import { openChannels, sourceError } from "../../storage/channels/open.ts";
import type { ChannelData } from "../../storage/channels/channel_data.ts";
import type { Target } from "../../storage/postgresql/client/connection.ts";
import { moment } from "../../storage/snapshot/encoding/file_header.ts";
import { ProgressLine } from "../storage/progress_line.ts";
import { namingUnreadableFile } from "../storage/file_error.ts";
import type { OutputStreams } from "../streams.ts";

class OutputFailed extends Error {}

function failureOfFile(path: string, why: string): string {
  const text = namingUnreadableFile(path, why);
  const namesFile = text !== why ||
    ["", "-wal"].some((side) => why.startsWith(`${path}${side} cannot be read`));
  return namesFile ? text : `${path}: ${text}`;
}

export interface ReadingStreams {
  /** Waits for a slow reader. If it fails, the command ends. */
  write(text: string): void;
  note(sentence: string): void;
  progress(text: string): void;
}

/** Returns the exit code. A closed pipe is no failure, since its reader has all that it wants. */
export async function readChannels(
  place: string | Target,
  on: OutputStreams,
  work: (source: ChannelData, streams: ReadingStreams) => Promise<number>,
): Promise<number> {
  const line = new ProgressLine(on.stderr, Deno.stderr.isTerminal());
  const sharesTerminal = Deno.stdout.isTerminal();
  const streams: ReadingStreams = {
    write(text) {
      if (sharesTerminal) line.clear();
      try {
        on.stdout(text);
      } catch (cause) {
        throw new OutputFailed(errorText(cause), { cause });
      }
    },
    note: line.say,
    progress: (text) => line.show(text),
  };
  try {
    await using source = await openChannels(place);
    return await work(source, streams);
  } catch (error) {
    if (error instanceof OutputFailed) {
      if (error.cause instanceof Deno.errors.BrokenPipe) return 0;
      streams.note(`the output is incomplete: ${error.message}`);
      return 1;
    }
    const why = sourceError(error);
    if (why === undefined) throw error;
    streams.note(
      typeof place === "string" ? failureOfFile(place, why) : `schema ${place.schema}: ${why}`,
    );
    return 1;
  } finally {
    line.clear();
  }
}

export function snapshotAge(savedAt: bigint): string {
  return `these snapshots are of the stop at ${moment(savedAt)}, and have nothing newer`;
}
