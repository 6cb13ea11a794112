/** Reads a `definitions.json` and checks its overall form. `import.ts` checks each entry. */
import { ApiError, type Json } from "../management/json.ts";
import { isObject } from "../../platform/json_object.ts";
import { exactTextOf, NOT_TEXT } from "../../platform/text/file_text.ts";

const LISTS = [
  "users",
  "vhosts",
  "permissions",
  "topic_permissions",
  "parameters",
  "global_parameters",
  "policies",
  "queues",
  "exchanges",
  "bindings",
] as const;

/** The top-level keys that hold only metadata. */
const ABOUT_THE_EXPORT =
  /^(rabbit(mq)?_version|product_(name|version)|rabbitmq_definition_format|original_(cluster|vhost)_name|explanation|description|metadata)$/;

export type DefinitionsFile = Readonly<Record<typeof LISTS[number], readonly Json[]>> & {
  readonly unknownKeys: readonly string[];
};

/** @throws ApiError if the JSON does not have the form of a definitions file */
export function definitionsFrom(json: unknown): DefinitionsFile {
  if (!isObject(json)) throw new ApiError(400, "the definitions are not a JSON object");
  const lists = LISTS.map((name) => {
    const list = json[name] ?? [];
    if (Array.isArray(list) && list.every(isObject)) return [name, list];
    throw new ApiError(400, `'${name}' is not a list of JSON objects`);
  });
  const isEmpty = (value: unknown) =>
    typeof value === "object" && Object.keys(value ?? {}).length === 0;
  const unknownKeys = Object.keys(json).filter((key) =>
    !LISTS.some((name) => name === key) && !ABOUT_THE_EXPORT.test(key) && !isEmpty(json[key])
  );
  if (unknownKeys.length > 0 && !LISTS.some((name) => name in json)) {
    throw new ApiError(400, `the definitions have none of the lists ${LISTS.join(", ")}`);
  }
  return { ...Object.fromEntries(lists), unknownKeys };
}

/** Returns the definitions, or what is wrong with the file. */
export function parseDefinitions(bytes: Uint8Array): DefinitionsFile | string {
  const text = exactTextOf(bytes);
  if (text === undefined) return NOT_TEXT;
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    // The parser's message can quote the file, which holds password hashes.
    const place = /\(line \d+ column \d+\)/.exec(String(error))?.[0];
    return `is not valid JSON${place ? ` ${place}` : ""}; export it again`;
  }
  try {
    return definitionsFrom(json);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return `is not a definitions file: ${error.message}`;
  }
}
