import { runOverProcess } from "../../model/over_process.ts";
import { answersAsMemory } from "../../storage/conformance/random_run.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile, versions } from "./support/server.ts";
import { subjectOn } from "./support/subject.ts";

for (const version of versions(CAMPAIGN)) {
  const server = await serverOfFile(version);
  for (let seed = 1; seed <= 4 * CAMPAIGN; seed++) {
    Deno.test(`memory and postgresql ${version} answer alike, seed ${seed}`, () =>
      answersAsMemory(subjectOn(server, version), seed));
  }

  Deno.test(`the invariants hold over SIGKILL on postgresql ${version}`, async () => {
    const first = seeded("schedules on PostgreSQL").seed;
    for (let seed = first; seed < first + CAMPAIGN; seed++) {
      // The model expects of it all that it expects of a file.
      await runOverProcess(seed, "sqlite", {
        url: server.url,
        providerKeys: `schema: ${server.schema()}`,
      });
    }
  });
}
