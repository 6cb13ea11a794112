/** Which executable the image gets. A shell expands the recipe's variables as a builder does. */
import assert from "node:assert/strict";
import { containerfileOn } from "../../packaging/containerfile.ts";
import { typed } from "../support/shell_broker.ts";

const MACHINES = [["x86_64", "amd64", "arm64"], ["aarch64", "arm64", "amd64"]] as const;

/** Prints the source of the first COPY, and runs the first RUN on a base image for `base`. */
function build(recipe: string, base: string, TARGETARCH: string) {
  const SCRIPT = [
    `dpkg() { echo ${base}; }`,
    ...recipe.match(/(?<=^ARG ).*=.*/gm) ?? [],
    `echo ${/^COPY (\S+)/m.exec(recipe)![1]}`,
    /^RUN ((?:.*\\\n)*.*)/m.exec(recipe)![1],
  ].join("\n");
  assert.match(SCRIPT, /dpkg --print-architecture/);
  return typed('sh -c "$SCRIPT"', { cwd: import.meta.dirname!, env: { SCRIPT, TARGETARCH } });
}

for (const [machine, own, other] of MACHINES) {
  Deno.test(`an image's context from ${machine} builds with and without TARGETARCH`, async () => {
    const recipe = containerfileOn(machine);
    for (const [base, named] of [[own, ""], [own, own], [other, other]]) {
      assert.deepEqual(await build(recipe, base, named), { code: 0, output: `${base}/saguin\n` });
    }
    const { code, output } = await build(recipe, other, "");
    assert.equal(code, 1);
    assert.match(output, new RegExp(`add --build-arg TARGETARCH=${other}`));
  });
}
