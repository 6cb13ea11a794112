import assert from "node:assert/strict";
import { Findings } from "../../src/config/yaml/finding.ts";

Deno.test("errors as values have the order and words of the report, and no secrets", () => {
  const findings = new Findings();
  findings.add({ file: "edits.yaml", line: 0, column: 0 }, undefined, "is too large");
  findings.add({ file: "main.yaml", line: 9, column: 3 }, "b", "is unknown", "hush");
  findings.add({ file: "main.yaml", line: 2, column: 1 }, "a", "is empty");
  assert.deepEqual(findings.faults("main.yaml", (text) => text.replace("hush", "***")), [
    { file: "main.yaml", key: "a", text: "a is empty", placedText: "2:1 a is empty" },
    {
      file: "main.yaml",
      key: "b",
      text: 'b "***" is unknown',
      placedText: '9:3 b "***" is unknown',
    },
    { file: "edits.yaml", key: undefined, text: "is too large", placedText: "is too large" },
  ]);
  assert.equal(
    findings.report("main.yaml"),
    'configuration is invalid:\nmain.yaml:\n  - 2:1 a is empty\n  - 9:3 b "hush" is unknown\n' +
      "edits.yaml:\n  - is too large\n",
  );
});
