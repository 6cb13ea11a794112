import assert from "node:assert/strict";
import { keepBlackBoxTests } from "./black_box.ts";

const FILES = {
  "process.ts": `export function executable() {
  return Deno.env.get("SAGUIN_BIN");
}
export function place() {}
`,
  "site.ts": `import { executable as program } from "./process.ts";
export class Site {
  start = () => command();
}
const command = () => program();
`,
  "mixed_test.ts": `import { place } from "./process.ts";
import {
  Site,
} from "./site.ts";
const shared = new Site();
Deno.test("through a helper", () => shared.start());
Deno.test("in this process", () => {
  // It needs no Site.
  place();
});
for (const kind of ["a", "b"]) {
  Deno.test("in a loop", () => new Site(kind));
}
`,
  "unit_test.ts": `import { place } from "./process.ts";
Deno.test("alone", () => place());
`,
};

Deno.test("a released test runs if and only if it reaches the executable", () => {
  const folder = Deno.makeTempDirSync();
  try {
    for (const [name, text] of Object.entries(FILES)) {
      Deno.writeTextFileSync(`${folder}/${name}`, text);
    }
    assert.equal(keepBlackBoxTests(`${folder}/unit_test.ts`), false);
    assert.equal(keepBlackBoxTests(`${folder}/mixed_test.ts`), true);
    assert.equal(
      Deno.readTextFileSync(`${folder}/mixed_test.ts`),
      FILES["mixed_test.ts"].replace('test("in this process"', 'test.ignore("in this process"'),
    );
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});
