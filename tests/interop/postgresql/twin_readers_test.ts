import { playOverProcess } from "../../readers/over_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile, versions } from "./support/server.ts";

for (const version of versions(CAMPAIGN)) {
  const server = await serverOfFile(version);

  Deno.test(`a channel on postgresql ${version} gives a reader all that ordinary topics give it`, async () => {
    const { seed } = seeded("twin readers on PostgreSQL");
    for (let i = 0; i < CAMPAIGN; i++) {
      await playOverProcess(seed + i, { url: server.url, schema: server.schema() });
    }
  });
}
