/** Writes the Prometheus text format, version 0.0.4. */

export const CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** The label values must be in the same order as the metric's label names. */
type Add = (value: number, ...labels: readonly string[]) => void;

/** The name and labels of a metric must not change once released. */
export interface Family<From> {
  readonly name: string;
  readonly type: "counter" | "gauge";
  readonly labels: readonly string[];
  readonly help: string;
  /** A metric without samples is left out of the `/metrics` response. */
  readonly samples: (from: From, add: Add) => void;
}

export type MetricType = Family<unknown>["type"];

export function single<From>(
  name: string,
  type: MetricType,
  help: string,
  value: (from: From) => number,
): Family<From> {
  return { name, type, labels: [], help, samples: (from, add) => add(value(from)) };
}

export function familyText<From>(family: Family<From>, from: From): string {
  const { name, type, labels, help } = family;
  let lines = "";
  family.samples(from, (value, ...values) => {
    let line = name;
    if (labels.length > 0) {
      const pairs = labels.map((label, i) => `${label}="${escapeLabel(values[i])}"`);
      line += `{${pairs.join(",")}}`;
    }
    lines += `${line} ${numberText(value)}\n`;
  });
  if (lines === "") return "";
  return `# HELP ${name} ${escapeHelp(help)}\n# TYPE ${name} ${type}\n${lines}`;
}

function escapeLabel(value: string): string {
  return /[\\"\n]/.test(value)
    ? value.replace(/[\\"\n]/g, (c) => c === "\n" ? "\\n" : `\\${c}`)
    : value;
}

function escapeHelp(text: string): string {
  return text.replace(/[\\\n]/g, (c) => c === "\n" ? "\\n" : "\\\\");
}

/** JavaScript's text for a finite number is valid in this format, even with an exponent. */
function numberText(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf";
}
