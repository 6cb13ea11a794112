import assert from "node:assert/strict";
import { ACTION_NAMES, EXPLICIT_SCOPES } from "../../src/auth/scopes.ts";
import { ROOT } from "./pages.ts";

Deno.test("the tables of permissions name every action, and those that need their own scope apart", () => {
  const section =
    Deno.readTextFileSync(`${ROOT}rfcs/manual/operators.md`).split("\n## Permissions\n")[1];
  const [ordinary, explicit] = section.split("\n\n").filter((text) => text.startsWith("|"));
  const missing = ACTION_NAMES.filter((name) =>
    EXPLICIT_SCOPES.includes(`/v1/actions/${name}`)
      ? !explicit.includes(`\`/v1/actions/${name}\``)
      : !ordinary.includes(`\`${name}\``)
  );
  assert.deepEqual(missing, []);
});
