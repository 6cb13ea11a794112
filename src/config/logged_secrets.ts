/** Finds the values of secret variables that would reach the log as part of a name or a filter. */
import { type SecretValues, TELLING_LENGTH } from "../platform/text/secret_values.ts";
import type { Key } from "./table/key.ts";
import type { DocumentNode, MapNode, ScalarNode } from "./yaml/document.ts";

/** The keys whose values the log names. Queries need the name of a table, so that is left out. */
const LOGGED = /^(broker\.id$|channels\.|bridges\.|ingest\.|alerts\.)(?!.*\.table$)/;

/** The kinds of value in which a secret can stand. `pairs` hide their values themselves. */
const FREE_TEXTS: readonly string[] = ["text", "texts", "filter"];

/** Returns all that the file says itself, without what its variables give. */
function spelledOut(node: DocumentNode): string[] {
  if (node.form === "list") return node.items.flatMap(spelledOut);
  if (node.form === "map") {
    return node.entries.flatMap(({ key, value }) => [key, ...spelledOut(value)]);
  }
  return node.form === "scalar" ? [node.template ?? node.text] : [];
}

export class LoggedSecrets {
  #spelled: string | undefined;

  constructor(private readonly document: MapNode, private readonly found: SecretValues) {}

  /**
   * A password is left out, since nothing shows it, and so is a text that the file also spells out.
   * Hiding those would change the lines that have the same word for another reason.
   */
  note(key: Key, { text, template, secrets = new Map() }: ScalarNode): void {
    if (!FREE_TEXTS.includes(key.kind.of) || !LOGGED.test(key.path)) return;
    const { shown = (whole: string) => whole } = key;
    for (const [value, reference] of secrets) {
      if (!shown(text).includes(value) || !shown(template ?? reference).includes(reference)) {
        continue;
      }
      const isTelling = value.length >= TELLING_LENGTH;
      const [hidden, as] = isTelling ? [value, reference] : [text, template && shown(template)];
      this.#spelled ??= spelledOut(this.document).join("\n").toLowerCase();
      if (as && !this.#spelled.includes(hidden.toLowerCase())) this.found.add(hidden, as);
    }
  }
}
