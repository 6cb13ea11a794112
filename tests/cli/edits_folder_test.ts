import assert from "node:assert/strict";
import { configurationText, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { command } from "./checked.ts";

Deno.test("a strict check warns if the page could not save, and still passes", async () => {
  const place = temporaryPlace();
  const { directory } = place;
  const warningOf = async (editsFile: string, flags = ["--strict"]) => {
    const listen = `{tcp: {address: 127.0.0.1:${freePort()}}}`;
    const text = configurationText(
      { ...place, database: `${directory}/data/saguin.db` },
      { broker: `operations: {edits_file: ${editsFile}, listen: ${listen}}` },
    );
    Deno.writeTextFileSync(`${directory}/saguin.yaml`, text);
    const { code, stderr } = await command([
      "--check-config",
      `${directory}/saguin.yaml`,
      ...flags,
    ]);
    assert.equal(code, 0, stderr);
    return /warning: broker.operations.edits_file .* write the folder (.*?): /.exec(stderr)?.[1];
  };
  try {
    assert.equal(await warningOf("edits.yaml"), undefined);
    assert.equal(await warningOf("data/edits.yaml"), undefined, "a start makes that folder");
    assert.equal(await warningOf("dat/edits.yaml"), `${directory}/dat`);
    assert.equal(await warningOf("dat/edits.yaml", []), undefined);
    assert.deepEqual([...Deno.readDirSync(directory)].map(({ name }) => name), ["saguin.yaml"]);

    Deno.symlinkSync("locked/edits.yaml", `${directory}/link.yaml`);
    // No mode keeps root out, so for root the folder is missing instead.
    if (Deno.uid() !== 0) Deno.mkdirSync(`${directory}/locked`, { mode: 0o555 });
    assert.equal(await warningOf("link.yaml"), `${Deno.realPathSync(directory)}/locked`);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
