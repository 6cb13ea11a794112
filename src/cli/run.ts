import { EMPTY_FILE_BYTES } from "../storage/sqlite/page_size.ts";
import { standardStreams } from "../platform/log/standard_streams.ts";
import { withDescriptorCheck } from "../platform/threads.ts";
import { main, realDependencies } from "./main.ts";
import { startBroker } from "../server/start.ts";

export function run(argv: readonly string[], start: (name: string) => Worker): Promise<number> {
  const spawn = withDescriptorCheck(start);
  return main(
    argv,
    {
      spawn,
      streams: standardStreams,
      ...realDependencies(
        (configuration, credentials, settings, readyFile) =>
          startBroker(configuration, credentials, settings, spawn, readyFile),
        EMPTY_FILE_BYTES,
      ),
    },
  );
}
