/** Finds the code with braces in the sentences and tables of a page, and says where each belongs. */
import { parse, stringify } from "yaml";
import { isMapping, type Mapping } from "./merging.ts";
import { proseOf } from "./pages.ts";

export interface Inline {
  readonly line: number;
  readonly text: string;
  /** The last part of the key, if it stands in that key's row of the reference. */
  readonly rowKey?: string;
}

/** What the ACL rules in sentences speak of. */
export const AROUND_RULES = `
broker: {mqtt: {sys_interval: 10s}, http: {}, amqp: {listen: {tcp: {address: "127.0.0.1:5672"}}}}
channels: {replay: {type: append, filter: "events/#"}}`;

export function inlineBraces(source: string): Inline[] {
  const prose = proseOf(source);
  return [...prose.matchAll(/`([^`]+)`/g)].filter(([, code]) => code.includes("{")).map((match) => {
    const lines = prose.slice(0, match.index).split("\n");
    const rowKey = /^\| `[\w.*]+\.(\w+)` \|/.exec(lines.at(-1)!)?.[1];
    return { line: lines.length, text: match[1].replace(/\n */g, " "), rowKey };
  });
}

const route = (keys: Mapping) => ({
  ingest: { routes: [{ filter: "a/+/#", table: "t", ...keys }] },
});
const broker = (keys: Mapping) => ({ broker: keys });
const acl = (keys: Mapping) => ({
  roles: { dashboard: [{ topic: "a", allow: ["read"] }] },
  users: { reader: ["dashboard"] },
  ...keys,
});

/** Puts a key and its mapping into a configuration or an ACL file. */
const PLACES: Record<string, (keys: Mapping) => Mapping> = {
  columns: route,
  levels: route,
  valid_if: route,
  http: broker,
  limits: broker,
  operations: broker,
  retained: broker,
  tcp: (listen) => broker({ mqtt: { listen } }),
  headers: (keys) =>
    broker({ auth: { http: { dialect: "emqx", url: "https://logins.example/", ...keys } } }),
  listeners: acl,
  users: acl,
};

function placed(value: Mapping, rowKey = ""): Mapping | undefined {
  if ("direction" in value) {
    return {
      bridges: { up: { peer: "tcp://peer.example:1883", client_id: "c", topics: [value] } },
    };
  }
  if ("filter" in value && "table" in value) return { ingest: { routes: [value] } };
  if ("allow" in value || "deny" in value) {
    return acl({ roles: { dashboard: [{ topic: "a", allow: ["read"] }, value] } });
  }
  const [[key, under] = [], ...others] = Object.entries(value);
  if (!isMapping(under) || others.length > 0) return PLACES[rowKey]?.({ [rowKey]: value });
  if (Object.hasOwn(PLACES, key)) return PLACES[key](value);
  if ("roles" in under) return acl({ users: value });
  return "from" in under ? route({ columns: value }) : undefined;
}

/**
 * Returns the configuration or ACL file that has the code, or undefined for what is no YAML: a
 * payload or a request in JSON, a placeholder, or alternatives such as `{a,b}`.
 * @throws Error if it is neither
 */
export function configurationWith({ text, rowKey }: Inline): string | undefined {
  const withoutVariables = text.replaceAll(/\$\{[\w:-]+\}|\{\{[\w. ]+\}\}/g, "x");
  if (!/[{}]/.test(withoutVariables.replaceAll(/\{[\w, ]+\}/g, ""))) return undefined;
  const isJson = /^\[?\{"/.test(text);
  const value = parse(text.replaceAll(/\$\{env:\w+\}/g, "x"));
  const whole = isMapping(value) ? placed(value, isJson ? "" : rowKey) : undefined;
  if (whole !== undefined) return stringify(whole, { lineWidth: 0 });
  if (isJson) return undefined;
  throw new Error(`${text} is no whole rule or route, and no key that has a known place`);
}
