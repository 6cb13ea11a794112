/** Reads an alert rule that is not saved yet, with the checks of a configuration. */
import { checkRule } from "../checks/alerts.ts";
import { type AlertRule, resolveRule, routedTables } from "../resolve/alerts.ts";
import { Block, type Settings } from "../settings.ts";
import { walkBlock } from "../walk.ts";
import type { MapEntry } from "../yaml/document.ts";
import { Findings, findingsIn } from "../yaml/finding.ts";

export function draftRule(
  keys: ReadonlyMap<string, string>,
  settings: Settings,
): AlertRule | { readonly fault: string } {
  const place = { file: "draft", line: 0, column: 0 };
  const entries = Array.from(keys, ([key, text]): MapEntry => (
    { key, place, value: { form: "scalar", place, text, quoted: false, include: false } }
  ));
  const rule = new Block("rule", place, "draft");
  const findings = new Findings();
  const tables = routedTables(settings);
  walkBlock(rule, "alerts.rules.*", { form: "map", place, entries }, findings);
  checkRule(rule, tables, findings);
  if (findings.empty) return resolveRule(rule, tables);
  const [{ finding }] = findingsIn(settings.secrets.hide(findings.report(place.file)));
  return { fault: finding.replace(/^rule\./, "") };
}
