/** Every example of the manual is checked here, typed by tests/interop/manual_test.ts, or names its test. */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { FLAGS } from "../../src/cli/flags.ts";
import { runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { furnished, overQuickstart } from "./configuration.ts";
import { type Example, examples, pages, ROOT } from "./pages.ts";

const WITH_ACL = "broker: {mqtt: {password_file: /users, acl_file: /acl.yaml}}";

const isAcl = ({ text }: Example) => /^roles:/m.test(text);

/** @param before the configuration whose channels an ACL file speaks of */
async function checkYaml(example: Example, before: string): Promise<void> {
  const { directory } = temporaryPlace();
  try {
    const whole = isAcl(example) ? overQuickstart(before, WITH_ACL) : overQuickstart(example.text);
    Deno.writeTextFileSync(`${directory}/saguin.yaml`, furnished(whole, directory));
    if (isAcl(example)) Deno.writeTextFileSync(`${directory}/acl.yaml`, example.text);
    const { code, stdout, stderr } = await runToEnd(["--check-config", `${directory}/saguin.yaml`]);
    assert.equal(code, 0, stdout + stderr);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** The flags of `saguin` and the targets of `make` that commands in `code` name do exist. */
function checkNames(code: string): void {
  for (const [command] of code.matchAll(/\bsaguin --[^|;&#\n]*/g)) {
    for (const [, flag] of command.matchAll(/ --([\w-]+)/g)) {
      assert.ok(FLAGS.some(({ name }) => name === flag), `saguin has no --${flag}`);
    }
  }
  const makefile = Deno.readTextFileSync(ROOT + "Makefile");
  for (const [, target] of code.matchAll(/^make ([\w/-]+)/gm)) {
    assert.ok(makefile.includes(`\n${target}:`), `make has no ${target}`);
  }
}

async function check(example: Example, before = "{}"): Promise<void> {
  const { page, language, text, testedBy } = example;
  if (testedBy !== undefined) {
    const test = Deno.readTextFileSync(ROOT + testedBy);
    assert.ok(test.includes(basename(page)), `${testedBy} does not read this page`);
  } else if (language === "yaml") await checkYaml(example, before);
  else if (language === "sh") {
    const parsed = await new Deno.Command("bash", { args: ["-n", "-c", text] }).output();
    assert.ok(parsed.success, "the shell cannot parse it");
    checkNames(text);
  } else {
    assert.ok(
      ["console", "text", "json"].includes(language),
      "nothing tests it: write <!-- tested: FILE --> above it, or call it text if it is output",
    );
  }
}

for (const page of pages()) {
  Deno.test(`the examples of ${page} are valid`, async (t) => {
    const source = Deno.readTextFileSync(ROOT + page);
    for (const [, code] of source.matchAll(/`([^`\n]+)`/g)) checkNames(code);
    let before: string | undefined;
    for (const example of examples(page, source)) {
      await t.step(`line ${example.line}`, () => check(example, before));
      if (example.language === "yaml" && /^(broker|channels):/m.test(example.text)) {
        before = example.text;
      }
    }
  });
}

Deno.test("an example that is wrong, or that nothing tests, is found", async () => {
  const refused = (opening: string, text: string, why: RegExp) =>
    assert.rejects(check(examples("new.md", `${opening}\n${text}\n\`\`\`\n`)[0]), why);
  await refused("```yaml", "channels: {a: {type: apend}}", /apend/);
  await refused("```yaml", "roles: {a: [{channel: gone, allow: [read]}]}\nusers: {b: [a]}", /gone/);
  await refused("```sh", "saguin --acl FILE --jsno", /no --jsno/);
  await refused("```sh", "make rnu", /no rnu/);
  await refused("```sh", "echo 'open", /cannot parse/);
  await refused("```python", "print(1)", /nothing tests it/);
  await refused("<!-- tested: tests/topics/tree_test.ts -->\n```python", "", /does not read/);
});
