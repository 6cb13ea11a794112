/** Reads a `definitions.json` and checks its overall form. `import.ts` checks each entry. */
import { ApiError, type Json } from "../management/json.ts";
import { isObject } from "../../platform/json_object.ts";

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

/**
 * Returns the definitions, or what is wrong with the file. The file may be UTF-16 with a byte order
 * mark, because Windows PowerShell writes a redirected export that way.
 */
export function parseDefinitions(bytes: Uint8Array): DefinitionsFile | string {
  const mark = bytes[0] << 8 | bytes[1];
  const encoding = mark === 0xfffe ? "utf-16le" : mark === 0xfeff ? "utf-16be" : "utf-8";
  let json: unknown;
  try {
    json = JSON.parse(new TextDecoder(encoding, { fatal: true }).decode(bytes));
  } catch (error) {
    // The parser's message can quote the file, which holds password hashes.
    const place = /\(line \d+ column \d+\)/.exec(String(error))?.[0];
    return error instanceof SyntaxError
      ? `is not valid JSON${place ? ` ${place}` : ""}; export it again`
      : "is not UTF-8 text; save it as UTF-8";
  }
  try {
    return definitionsFrom(json);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return `is not a definitions file: ${error.message}`;
  }
}
