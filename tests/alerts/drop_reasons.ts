/** Reads the manual's table of the reasons for which messages are dropped. */
const PAGE = new URL("../../rfcs/manual/reference/broker-alerts.md", import.meta.url);

const sections = Deno.readTextFileSync(PAGE).split("\n## ");
const codeIn = (text: string) => Array.from(text.matchAll(/`(\w+)`/g), ([, name]) => name);
const rowsOf = (section: string) =>
  section.match(/^\| `.*/gm).map((row) => row.split("|").slice(1));

/** A reason is a metric's name, followed by a cause if the metric has some. */
export function reasonsOf(metric: string, causes: readonly string[]): string[] {
  return causes.length === 0 ? [metric] : causes.map((cause) => `${metric} ${cause}`);
}

export const ALERT_KINDS = rowsOf(sections[0]).flatMap(([kinds]) => codeIn(kinds));

export const DOCUMENTED = rowsOf(sections.find((each) => each.startsWith("Which drops")))
  .flatMap(([metrics, causes, alert]) =>
    codeIn(metrics).flatMap((metric) => reasonsOf(metric, codeIn(causes)))
      .map((reason) => ({ reason, alert: alert.trim().replaceAll("`", "") }))
  );
