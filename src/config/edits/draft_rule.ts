/** Reads an alert rule that is not saved yet, with the checks of a configuration. */
import { quoted, visible } from "../../platform/text/visible.ts";
import { checkRule } from "../checks/alerts.ts";
import { type AlertRule, resolveRule, routedTables } from "../resolve/alerts.ts";
import { Block, type Settings } from "../settings.ts";
import { walkBlock } from "../walk.ts";
import type { MapEntry } from "../yaml/document.ts";
import { Findings } from "../yaml/finding.ts";

export function draftRule(
  keys: ReadonlyMap<string, string | readonly string[]>,
  settings: Settings,
): AlertRule | { readonly fault: string } {
  const place = { file: "draft", line: 0, column: 0 };
  const scalar = (
    text: string,
  ) => ({ form: "scalar", place, text, quoted: false, include: false } as const);
  const entries = Array.from(keys, ([key, given]): MapEntry => (
    {
      key,
      place,
      value: typeof given === "string"
        ? scalar(given)
        : { form: "list", place, items: given.map(scalar) },
    }
  ));
  const rule = new Block("rule", place, "draft");
  const findings = new Findings();
  const tables = routedTables(settings);
  walkBlock(rule, "alerts.rules.*", { form: "map", place, entries }, findings);
  checkRule(rule, tables, findings);
  if (findings.empty) return resolveRule(rule, tables);
  const [{ key = "", value, message }] = findings.all;
  // Hiding secrets in the caller's own text would confirm a guess of one.
  const own = [key.replace(/^rule\./, ""), ...value === undefined ? [] : [quoted(value)]];
  return { fault: visible([...own, settings.secrets.hide(message)].join(" ")) };
}
