/** The server chooses the plan of a plot, so each test leaves it only one kind. */
import { assertPlotsEqualRows, TABLES } from "../../ingest/plans.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { PostgresServer } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

for (const off of ["enable_seqscan", "enable_indexscan"]) {
  Deno.test(`plots give the figures of the rows without ${off}`, async () => {
    await using server = await PostgresServer.start(
      undefined,
      `fsync = off\nenable_bitmapscan = off\n${off} = off`,
    );
    await using opened = await openProvider(server, { ingest: TABLES });
    const store = opened.provider.ingest();
    await assertPlotsEqualRows(opened.provider, (scan) => store.scan(scan), CAMPAIGN);
  });
}
