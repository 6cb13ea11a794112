/** A YAML example of the manual as a whole configuration that lives in a test's directory. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { parse, stringify } from "yaml";
import { Certified } from "../support/certificates.ts";
import { ROOT } from "./pages.ts";

type Mapping = Record<string, unknown>;

const isMapping = (value: unknown): value is Mapping =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function overlaid(under: unknown, over: unknown): unknown {
  if (!isMapping(under) || !isMapping(over)) return over;
  // A channel or a provider of another type has other keys.
  if ("type" in over && over.type !== under.type) return over;
  const entries = Object.entries(over).map(([key, value]) => [key, overlaid(under[key], value)]);
  return { ...under, ...Object.fromEntries(entries) };
}

/** The quickstart with each fragment laid over it. One with an id and storage stands alone. */
export function overQuickstart(...fragments: string[]): string {
  let whole = parse(Deno.readTextFileSync(ROOT + "fixtures/quickstart.yaml"));
  for (const fragment of fragments.map((text) => parse(text))) {
    const complete = fragment.broker?.id && fragment.broker.storage?.default;
    whole = complete ? fragment : overlaid(whole, fragment);
  }
  return stringify(whole, { lineWidth: 0 });
}

const authority = Certified.authority("manual");
const own = authority.issue({ commonName: "localhost", dns: ["localhost"] });

/** What stands in for a file that the reader is told to make, by the key that names it. */
function standIn(key: string): string | undefined {
  if (key.endsWith("ca_file")) return authority.cert;
  if (key.endsWith("cert_file")) return own.cert;
  if (key.endsWith("key_file")) return own.key;
  if (key.endsWith("acl_file")) {
    return "roles: {all: [{topic: a, allow: [read]}]}\nusers: {reader: [all]}\n";
  }
  if (!key.endsWith("password_file")) return undefined;
  return `reader:$7$101$${"A".repeat(16)}$${"A".repeat(86)}==\n`;
}

/** Moves every path of a configuration below `directory`, and makes the files that a start reads. */
export function furnished(text: string, directory: string): string {
  const move = (value: unknown, key: string): unknown => {
    if (Array.isArray(value)) return value.map((item) => move(item, key));
    if (isMapping(value)) {
      return Object.fromEntries(Object.entries(value).map(([k, v]) => [k, move(v, k)]));
    }
    if (typeof value !== "string" || !/(file|path|dir)$/.test(key)) return value;
    if (value === "none" || value[0] === "@") return value;
    // The path of a socket is limited to about a hundred bytes.
    const path = join(directory, value.replace(/^(\/var\/lib|\/run)\/saguin/, "/run"));
    Deno.mkdirSync(dirname(path), { recursive: true });
    const content = standIn(key);
    if (content !== undefined) Deno.writeTextFileSync(path, content, { mode: 0o600 });
    return path;
  };
  return stringify(move(parse(text), ""), { lineWidth: 0 });
}

const WITH_ACL = "broker: {mqtt: {password_file: /users, acl_file: /acl.yaml}}";

/**
 * Asserts that a part of a configuration, or an ACL file, passes `--check-config`.
 * @param before the configuration whose channels an ACL file speaks of
 */
export async function checkConfiguration(
  text: string,
  before: string,
  run: (args: string[]) => Promise<{ code: number; stdout: string; stderr: string }>,
): Promise<void> {
  const directory = Deno.makeTempDirSync();
  try {
    const isAcl = /^roles:/m.test(text);
    const whole = isAcl ? overQuickstart(before, WITH_ACL) : overQuickstart(text);
    Deno.writeTextFileSync(`${directory}/saguin.yaml`, furnished(whole, directory));
    if (isAcl) Deno.writeTextFileSync(`${directory}/acl.yaml`, text);
    const { code, stdout, stderr } = await run(["--check-config", `${directory}/saguin.yaml`]);
    assert.equal(code, 0, stdout + stderr);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}
