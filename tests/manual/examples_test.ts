/** Every example of the manual is checked here, typed by tests/interop/manual_test.ts, or names its test. */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { FLAGS } from "../../src/cli/flags.ts";
import { runToEnd } from "../support/broker_process.ts";
import { command } from "../support/same_thread.ts";
import { checkConfiguration } from "./configuration.ts";
import { leadOf, withParents, withPrevious } from "./merging.ts";
import { type Example, examples, pages, ROOT, writtenYaml } from "./pages.ts";

/** A check in this process saves a start. One that asks a server may leave work behind, so it gets its own. */
function checkYaml(text: string, before: string): Promise<void> {
  const needsExecutable = (text + before).includes("postgresql://");
  return checkConfiguration(text, before, needsExecutable ? runToEnd : (args) => command(...args));
}

/** The flags of `saguin` and the targets of `make` that commands in `code` name do exist. */
function checkNames(code: string): void {
  for (const [line] of code.matchAll(/\bsaguin --[^|;&#\n]*/g)) {
    for (const [, flag] of line.matchAll(/ --([\w-]+)/g)) {
      assert.ok(FLAGS.some(({ name }) => name === flag), `saguin has no --${flag}`);
    }
  }
  const makefile = ["Makefile", "packaging/release.mk"]
    .map((file) => Deno.readTextFileSync(ROOT + file)).join("");
  for (const [, target] of code.matchAll(/^make ([\w/-]+)/gm)) {
    assert.ok(makefile.includes(`\n${target}:`), `make has no ${target}`);
  }
}

async function check(example: Example, before = "{}"): Promise<void> {
  const { page, language, text, testedBy } = example;
  if (language === "yaml") {
    await checkYaml(text[0] === " " ? withParents(text, leadOf(example)) : text, before);
  }
  for (const written of writtenYaml(example)) await checkYaml(written, before);
  if (testedBy !== undefined) {
    const test = Deno.readTextFileSync(ROOT + testedBy);
    assert.ok(test.includes(basename(page)), `${testedBy} does not read this page`);
  } else if (language === "sh") {
    const parsed = await new Deno.Command("bash", { args: ["-n", "-c", text] }).output();
    assert.ok(parsed.success, "the shell cannot parse it");
    checkNames(text);
  } else {
    assert.ok(
      ["yaml", "console", "text", "json"].includes(language),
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
      await t.step(`line ${example.line}`, () => check(withPrevious(example), before));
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
  const wrong = "channels: {a: {type: apend}}";
  await refused("<!-- tested: tests/manual/examples_test.ts -->\n```yaml", wrong, /apend/);
  await refused("```console", `$ echo '${wrong}' > saguin.yaml`, /apend/);
  await refused("```sh", `sudo tee /etc/saguin/saguin.yaml <<'END'\n${wrong}\nEND`, /apend/);
  await refused("```sh", "saguin --acl FILE --jsno", /no --jsno/);
  await refused("```sh", "make rnu", /no rnu/);
  await refused("```sh", "echo 'open", /cannot parse/);
  await refused("```python", "print(1)", /nothing tests it/);
  await refused("<!-- tested: tests/topics/tree_test.ts -->\n```python", "", /does not read/);
});
