/** The dashboard of readings, asked by another user's SQLite as Grafana's data source would. */
import assert from "node:assert/strict";
import { IngestPlant } from "../../ingest/plant.ts";
import { ROOT } from "../../manual/pages.ts";

/** Only root can be somebody else. */
const READER = Deno.uid() === 0 ? { uid: 65_534, gid: 65_534 } : {};

Deno.test("a member of file_group reads every panel of the dashboard of readings", async () => {
  const gid = READER.gid ?? Deno.gid();
  const directory = Deno.makeTempDirSync({ dir: "/var/tmp" });
  using stack = new DisposableStack();
  stack.defer(() => Deno.removeSync(directory, { recursive: true }));
  Deno.chmodSync(directory, 0o755);
  const file = `${directory}/made/plant.db`;
  await using plant = await IngestPlant.start({
    providerKeys: `file_mode: "0640"\nfile_group: "${gid}"`,
    ingest: "routes:\n- {filter: a/+, table: t, levels: {d: 2}, index: [[d, ts, v]], " +
      "columns: {ts: TIMESTAMP, v: {type: REAL, from: öl, decimal: comma}}}",
  }, file);
  await plant.publish([["a/b", '{"ts":"2026-01-01T00:00:00.5+01:00","\\u00f6l":"1,5"}']]);
  for (const end of ["", "-wal", "-shm"]) {
    const stat = Deno.statSync(file + end);
    assert.deepEqual([stat.mode! & 0o777, stat.gid], [0o640, gid]);
  }
  const variables: Record<string, string> = {
    table: "t",
    value: "v",
    __from: "0",
    __to: `${Date.now() + 60_000}`,
  };
  const ask = async (query: string) => {
    const sql = query.replace("${topic:sqlstring}", "'a/b'").replace(
      /\$(\w+)/g,
      (_, name) => variables[name],
    );
    const args = ["-json", `file:${file}?mode=ro`, sql];
    const { code, stdout, stderr } = await new Deno.Command("sqlite3", {
      args,
      cwd: directory,
      ...READER,
    }).output();
    assert.equal(code, 0, new TextDecoder().decode(stderr));
    return JSON.parse(new TextDecoder().decode(stdout));
  };
  const { panels, templating } = JSON.parse(
    Deno.readTextFileSync(`${ROOT}fixtures/grafana/readings.json`),
  );
  assert.deepEqual(await ask(templating.list.at(-1).query), [{ topic: "a/b" }]);
  for (const { title, targets } of panels) {
    const [{ topic, value }] = await ask(targets[0].rawQueryText);
    assert.deepEqual([topic, value], ["a/b", 1.5], title);
  }
  // Its SQLite computes the columns as the broker's did for the index.
  assert.deepEqual(await ask("PRAGMA integrity_check(t)"), [{ integrity_check: "ok" }]);
});
