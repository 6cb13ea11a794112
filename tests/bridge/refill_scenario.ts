/** A centre that keeps only rows is restored and then wiped, whatever the storage of both sides is. */
import assert from "node:assert/strict";
import { type Disk, healed, rowsAt } from "./disks.ts";
import { BridgeSite, numbered, type Plan, publish, rule, to } from "./sites.ts";

export const ONLY_ROWS = { channels: undefined, ingest: 'routes: [{filter: "log/#", table: t}]' };

export async function refillRows(disk: Disk, storage: Plan = {}): Promise<void> {
  await using centre = await BridgeSite.start({ ...disk.options, ...ONLY_ROWS });
  const bridges = { up: to(centre, [rule("out", "log/#", { resend_lost: true })]) };
  await using gateway = await BridgeSite.start({ ...storage, bridges });
  const topics = numbered(30, (n) => `log/${n + 10}`);
  const send = async (some: string[]) => {
    await publish(gateway, ...some.map((topic) => `${topic}=1`));
    await healed(gateway);
  };
  await send(topics.slice(0, 10));
  await disk.backUp(centre);
  await send(topics.slice(10));
  for (const [lose, lost] of [[disk.restore, 20], [disk.wipe, 30]] as const) {
    await gateway.broker.stop();
    await lose(centre);
    await gateway.broker.startAgain();
    assert.equal((await healed(gateway)).sent, lost);
    assert.deepEqual(await rowsAt(centre, "t"), topics);
  }
}
