import assert from "node:assert/strict";
import { translated } from "./translated.ts";

Deno.test("retained messages wait after a conversion, unless mosquitto saved them sooner", () => {
  const waits = (lines: string) =>
    translated({ "mosquitto.conf": `listener 1883\n${lines}\n` }).broker.retained
      ?.qos0_commit_interval;
  assert.equal(waits(""), "30s");
  assert.equal(waits("autosave_interval 0"), "30s");
  assert.equal(waits("autosave_interval 30"), "30s");
  assert.equal(waits("autosave_interval 29"), undefined);
  assert.equal(waits("autosave_interval 100\nautosave_on_changes true"), undefined);
});
