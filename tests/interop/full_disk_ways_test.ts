import { takeEveryWay } from "../crash/full_storage/ways.ts";
import { SmallDisk } from "../support/small_disk.ts";

Deno.test("I18 on a full disk, every way keeps its promise or tells its client", async () => {
  await using disk = await SmallDisk.mount("16m");
  await takeEveryWay({ options: {}, disk });
});
