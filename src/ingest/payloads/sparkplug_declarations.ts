/** Holds the names, aliases and types that one Sparkplug birth message declares. */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { jsonText } from "./json_text.ts";
import type { SparkplugMetric } from "./sparkplug_schema.ts";
import type { PackedMetric } from "../../storage/notes/table_kinds.ts";

/** An estimate. The metric's name is counted separately. */
const BYTES_OF_A_METRIC = 200;

type Declaring = Pick<SparkplugMetric, "name" | "alias" | "datatype" | "template">;

export interface Declared {
  readonly name: string;
  /** The Sparkplug code of the data type, or 0 if the birth message gives no type. */
  readonly datatype: number;
  /** The name of the template definition, if the metric is an instance of a template. */
  readonly ref?: string | null;
  readonly members?: Declarations;
  readonly parameters?: Declarations;
}

export class Declarations {
  /** The estimated memory of these metric declarations, in bytes. */
  readonly bytes: number = BYTES_OF_A_METRIC;
  #byName: Map<string, Declared> | undefined;
  #byAlias: Map<string, Declared> | undefined;

  constructor(entries: readonly PackedMetric[]) {
    for (const [name, alias, datatype, template] of entries) {
      const declared: Declared = template === undefined ? { name, datatype } : {
        name,
        datatype,
        ref: template[0],
        members: new Declarations(template[1]),
        parameters: new Declarations(template[2]),
      };
      (this.#byName ??= new Map()).set(name, declared);
      if (alias !== null) (this.#byAlias ??= new Map()).set(alias, declared);
      this.bytes += name.length + BYTES_OF_A_METRIC + (declared.members?.bytes ?? 0) +
        (declared.parameters?.bytes ?? 0);
    }
  }

  /** Takes what `packDeclarations` has just returned. A stored birth may be garbled. */
  static unpack(packed: Uint8Array): Declarations {
    return new Declarations(JSON.parse(new TextDecoder().decode(inflateRawSync(packed))));
  }

  /** Finds a metric by its name, or by its alias if it has no name. */
  find({ name, alias }: Pick<SparkplugMetric, "name" | "alias">): Declared | undefined {
    if (name) return this.#byName?.get(name);
    return alias === undefined ? undefined : this.#byAlias?.get(alias);
  }
}

/** Returns the names, aliases and types of a birth message's metrics in compressed form. */
export function packDeclarations(metrics: Iterable<Declaring>): Uint8Array {
  // The copy lets the larger buffer of the compressor be freed.
  return new Uint8Array(deflateRawSync(jsonText(entriesOf(metrics))));
}

/** Yields a `PackedMetric` for each named metric, with generators in place of its lists. */
function* entriesOf(metrics: Iterable<Declaring>): Generator<unknown[]> {
  for (const { name, alias = null, datatype = 0, template } of metrics) {
    if (typeof name !== "string") continue;
    if (template === undefined) yield [name, alias, datatype];
    else {
      const { ref = null, metrics, parameters } = template;
      yield [name, alias, datatype, [ref, entriesOf(metrics), entriesOf(parameters)]];
    }
  }
}
