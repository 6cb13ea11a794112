// The menus "Tell devices apart by", which show each field with the values that it has had.
import type { FieldFacts } from "../../src/operations/topics/device_fields.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { isNumeric } from "../open_table.ts";
import { state } from "../state.ts";

const LABEL = "Tell devices apart by";
const NO_FIELD = "their topics alone";

export type ExampleField = Pick<FieldFacts, "name" | "examples" | "distinct" | "changes">;

export function examplesOf({ examples, distinct }: ExampleField): string {
  return examples.join(", ") + (distinct > examples.length ? ", …" : "");
}

/** A name of a device comes back after another one, and is more often a text than a number. */
export function likeliestFirst<Field extends ExampleField>(fields: readonly Field[]): Field[] {
  const rank = ({ changes, distinct, examples }: Field) =>
    2 * Number(changes < distinct) + Number(examples.every(isNumeric));
  return fields.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));
}

/** Draws the menu of a rule, which takes one field. An empty name stands for none. */
export function ruleDeviceMenu(
  fields: readonly ExampleField[],
  by: string,
  choose: (name: string) => void,
): Content {
  const isListed = by === "" || fields.some(({ name }) => name === by);
  const all = likeliestFirst(
    isListed ? fields : [...fields, { name: by, examples: [], distinct: 0, changes: 0 }],
  );
  const onchange = ({ target }: FieldEvent) => {
    choose(target.value);
    state.draw();
  };
  const option = (field: ExampleField) =>
    h(
      "option",
      { key: `field ${field.name}`, value: field.name },
      field.name,
      field.distinct > 0 && `: ${examplesOf(field)}`,
    );
  return all.length > 0 && h(
    "label.field",
    { key: "by" },
    h("span", null, LABEL),
    h(
      "select",
      { name: "by", value: by, onchange },
      h("option", { value: "" }, NO_FIELD),
      all.map(option),
    ),
  );
}

/** Draws the menu of a table. The field that was ticked last comes first, which a rule then uses. */
export function tableDeviceMenu(
  fields: readonly ExampleField[],
  by: readonly string[],
  choose: (names: string[]) => void,
): Content {
  const line = (field: ExampleField) => {
    const { name } = field;
    const checked = by.includes(name);
    const onchange = () => {
      choose(checked ? by.filter((each) => each !== name) : [name, ...by]);
      state.draw();
    };
    return h(
      "label",
      { key: name },
      h("input", { type: "checkbox", name: "by", value: name, checked, onchange }),
      h("bdi", null, name),
      h("bdi.quiet", null, examplesOf(field)),
    );
  };
  return fields.length > 0 && h(
    "details",
    { key: "by", id: "device-fields" },
    h("summary", null, `${LABEL} `, h("strong", null, by.join(", ") || NO_FIELD)),
    h("div.choices", null, likeliestFirst(fields).map(line)),
  );
}
