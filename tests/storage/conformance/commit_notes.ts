import assert from "node:assert/strict";
import { appended, message, set, type Subject, values } from "./subject.ts";

export function commitNotesScript(subject: Subject): void {
  Deno.test(`${subject.name}: D18.33 each commit's note names the records of that commit`, async () => {
    await using opened = await subject.open();
    const { provider } = opened;
    if (provider.kind === "memory") return assert.equal(provider.commitDeferred, undefined);
    const [events, full] = [provider.append("events"), provider.append("audit")];
    const state = provider.latest("state");
    full.setMaxBytes(1);
    const seen: { noted: number; stored: number }[] = [];
    let count = 0;
    const note = {
      begin(marks) {
        const noted = count + marks.length;
        return {
          row: set(state, message("note", `${noted}`)),
          end(stored) {
            count += stored.length;
            seen.push({ noted, stored: events.next() - 1 });
          },
        };
      },
    };
    // These fill several batches. Every tenth is refused.
    await Promise.all(Array.from({ length: 3_000 }, (_, n) =>
      new Promise((settled) => {
        const rows = [appended(n % 10 === 0 ? full : events, message("t", "x"))];
        provider.submit({ rows, bytes: 4, marks: [{ note }], settled });
      })));
    assert.ok(seen.length > 1);
    assert.deepEqual(seen.filter(({ noted, stored }) => noted !== stored), []);
    assert.match(await values(state, "note"), /^note=2700@/);
  });
}
