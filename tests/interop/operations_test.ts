/** The metrics, the alerts and the dashboard in the hands of promtool. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { parse, stringify } from "yaml";
import { aDay } from "../operations/day.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Of the machine, or the one that operations_tools.sh put there. */
function promtool(): string {
  const own = `${ROOT}.interop/operations/prometheus/usr/bin/promtool`;
  try {
    Deno.statSync(own);
    return own;
  } catch {
    return "promtool";
  }
}

async function runPromtool(args: readonly string[], input = ""): Promise<string> {
  const child = new Deno.Command(promtool(), {
    args: [...args],
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(input));
  await writer.close();
  const { code, stdout, stderr } = await child.output();
  const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  assert.equal(code, 0, said);
  return said;
}

Deno.test("promtool finds nothing to say about a scrape of a whole day", async () => {
  await using day = await aDay();
  assert.equal((await runPromtool(["check", "metrics"], day.metrics)).trim(), "");
});

Deno.test("promtool takes the configuration and the alerts, and each alert says what it should", async () => {
  await runPromtool(["check", "config", `${ROOT}fixtures/prometheus/prometheus.yaml`]);
  await runPromtool(["check", "rules", `${ROOT}fixtures/prometheus/alerts.yaml`]);
  await runPromtool(["test", "rules", `${ROOT}tests/interop/alerts_test.yaml`]);
});

Deno.test("promtool takes every expression of the dashboard", async () => {
  const expressions: string[] = [];
  JSON.parse(Deno.readTextFileSync(`${ROOT}fixtures/grafana/saguin.json`), (key, value) => {
    if (key === "expr") expressions.push(value);
    return value;
  });
  assert.ok(expressions.length > 20);
  const rules = expressions.map((expr, i) => ({
    record: `panel:${i}`,
    expr: expr.replaceAll("$__rate_interval", "5m").replaceAll("$instance", ".*"),
  }));
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  try {
    Deno.writeTextFileSync(file, stringify({ groups: [{ name: "dashboard", rules }] }));
    assert.equal(parse(Deno.readTextFileSync(file)).groups[0].rules.length, rules.length);
    await runPromtool(["check", "rules", file]);
  } finally {
    Deno.removeSync(file);
  }
});

Deno.test("every rate of the dashboard knows that scrapes are a minute apart", () => {
  const { panels } = JSON.parse(Deno.readTextFileSync(`${ROOT}fixtures/grafana/saguin.json`));
  for (const { title, interval, targets = [] } of panels) {
    for (const target of targets) {
      if (target.expr.includes("rate(")) {
        assert.deepEqual([interval, target.interval], ["1m", "1m"], title);
      }
    }
  }
});
