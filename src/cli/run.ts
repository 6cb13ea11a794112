import { EMPTY_FILE_BYTES } from "../storage/sqlite/file/page_size.ts";
import { standardStreams } from "../platform/log/standard_streams.ts";
import { rememberStartFolder } from "../platform/start_folder.ts";
import { withDescriptorCheck } from "../platform/threads.ts";
import { keptVersionRefusal } from "./kept_refusal.ts";
import { main, realDependencies } from "./main.ts";
import { startWriters } from "../server/writers.ts";

export function run(argv: readonly string[], start: (name: string) => Worker): Promise<number> {
  const refusal = keptVersionRefusal(argv);
  if (refusal !== undefined) {
    console.error(`saguin: ${refusal}`);
    return Promise.resolve(1);
  }
  const spawn = withDescriptorCheck(start);
  return main(
    argv,
    {
      spawn,
      streams: standardStreams,
      ...realDependencies(
        async (configuration, credentials, settings, readyFile) => {
          rememberStartFolder();
          // Other commands need none of the broker's code, and the threads load theirs meanwhile.
          const spawnForBroker = startWriters(configuration, spawn);
          const { startBroker } = await import("../server/start.ts");
          return await startBroker(configuration, credentials, settings, spawnForBroker, readyFile);
        },
        EMPTY_FILE_BYTES,
      ),
    },
  );
}
