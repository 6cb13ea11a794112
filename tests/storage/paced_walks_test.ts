import { STORES } from "./conformance/subject.ts";
import { assertPacedWalksMissNothing } from "./paced_walks.ts";
import { inTempDir, testProvider } from "./sqlite/support/provider.ts";

Deno.test("walks through jobs and dead letters miss none, whatever is written in their pauses", () =>
  inTempDir(async (path) => {
    const { provider, stop } = testProvider(path);
    try {
      await provider.open(STORES);
      await assertPacedWalksMissNothing(provider);
    } finally {
      await stop();
    }
  }));
