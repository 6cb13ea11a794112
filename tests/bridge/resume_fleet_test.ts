/** A whole fleet loses its bridges' positions. */
import assert from "node:assert/strict";
import { zeroPage } from "../support/database.ts";
import { healed } from "./disks.ts";
import { forgetIds, payloadsAt, send, sql } from "./resuming.ts";
import { BridgeSite, rule, to } from "./sites.ts";

const SALVAGES = { providerKeys: "on_damage: salvage" };

/** Returns the streams whose notes do not name exactly the records of the same commit. */
function wrongNotes(centre: BridgeSite) {
  return sql(
    centre,
    `SELECT noted, stored FROM (SELECT
      (SELECT total((value ->> 1) - (value ->> 0)) FROM latest_values, json_each(CAST(payload AS TEXT), '$.has')
        WHERE channel = '$bridge/progress') AS noted,
      (SELECT next - 1 FROM channels WHERE name = 'log') AS stored) WHERE noted <> stored`,
  );
}

Deno.test("D18.53 twenty gateways lose their positions, and a restarted centre doubles nothing", async () => {
  await using centre = await BridgeSite.start();
  await using stack = new AsyncDisposableStack();
  const ledger: string[] = [];
  const gateways: BridgeSite[] = [];
  const inFours = async (work: (n: number) => Promise<unknown>) => {
    for (let n = 0; n < 20; n += 4) await Promise.all([n, n + 1, n + 2, n + 3].map(work));
  };
  const lagging = [];
  const watch = setInterval(() => lagging.push(...wrongNotes(centre)), 50);
  await inFours(async (n) => {
    const bridges = { up: to(centre, [rule("out", "log/#")], { client_id: `gateway${n}` }) };
    const gateway = gateways[n] = stack.use(await BridgeSite.start({ ...SALVAGES, bridges }));
    await send(gateway, ledger, `${n}`, 5_050);
    await healed(gateway);
    // The peer reports no version for these.
    for (let lone = 0; lone < 3; lone++) {
      await send(gateway, ledger, `${n}`, 1);
      await healed(gateway);
    }
    await gateway.broker.kill();
    sql(gateway, "PRAGMA wal_checkpoint(TRUNCATE)");
    if (n % 4 === 0) zeroPage(gateway.broker.database, "positions");
    else sql(gateway, "DELETE FROM positions");
    if (n % 4 === 1) sql(gateway, "DELETE FROM latest_values");
  }).finally(() => clearInterval(watch));
  assert.deepEqual(lagging, []);

  await forgetIds(centre);
  await inFours(async (n) => {
    const gateway = gateways[n];
    await gateway.broker.startAgain();
    await gateway.said(/has lost its position, and goes on where its peer is.*from=5054/);
    await send(gateway, ledger, `${n}`, 5);
    assert.equal((await healed(gateway)).sent, 5);
    await gateway.broker.kill();
  });
  assert.ok(ledger.length > 100_000);
  assert.deepEqual(payloadsAt(centre), ledger.sort());
});
