/** Shows that the model of a bridge's progress can fail. Each fault is planted in a copy of the source. */
import assert from "node:assert/strict";
import { temporaryPlace } from "../support/broker_process.ts";

const SENDER = "../../src/bridge/outbound/sent_progress.ts";
const START = "../../src/bridge/outbound/first_progress.ts";
const PLACEMENT = "../../src/bridge/outbound/placement.ts";
const RECEIVER = "../../src/broker/peers/received_progress.ts";
const TESTS = "./progress_model_test.ts";
const COPIED = [SENDER, START, PLACEMENT, RECEIVER, TESTS, "./progress_model.ts"].map((path) =>
  urlOf(path)
);

/** What goes wrong, where, the right text and the wrong one. */
const FAULTS = [
  ["lost records count as settled", SENDER, "subtract(sent, loss?.ranges ?? [])", "sent"],
  ["a refill's records are not checked", SENDER, "Late : StepKind.Again", "Late : StepKind.Next"],
  ["a span covers lost records", SENDER, "offset, spanAfterLoss,", "offset, span,"],
  ["a loss has no owed topics", SENDER, "lower(owed, key, from)", "void from"],
  ["a seek forgets the held topics", SENDER, "lower(loss.held, this", "lower({}, this"],
  ["a refill ends at once", SENDER, "this.#lowestUnsent) >= loss.end", "this.#lowestUnsent) >= 0"],
  ["acknowledgements imply nothing", SENDER, "if (!isNoted) return;", "return;"],
  ["lost held topics count as sent", SENDER, "state.held[0] > held.length", "false"],
  ["passed records count as sent", START, "takenOver(noted, from, end, isUnplaced)", "noted"],
  ["a takeover hides a loss", SENDER, "this.#noteLossBeforeTakeover(verdict);", ""],
  ["a late restore goes unseen", SENDER, "this.#asksForRestoredNotes(verdict)", "false"],
  ["a lost stream has no past", PLACEMENT, "isGone ? Math.min", "false ? Math.min"],
  ["a note needs no witness", PLACEMENT, "isProved ? notes", "true ? notes"],
  ["the peer proves nothing", PLACEMENT, "isProved ? notes", "false ? notes"],
  ["versions are used twice", RECEIVER, "Math.max(claim.base, ", "Math.max(0, "],
  ["a note that is behind is filled up", RECEIVER, "if (!behind.includes(note)) ", ""],
  ["an unstored record implies a version", RECEIVER, " && known <= provider.durable", ""],
  ["a refused topic is not owed", RECEIVER, "if (!accepted) return [offset, offset];", ""],
];

function urlOf(path: string, base = import.meta.url): string {
  return new URL(path, base).href;
}

/** Returns the model's tests, which import the changed file in place of the real one. */
async function testsWith(folder: string, file: string, right: string, wrong: string) {
  const copyOf = (url: string) => `file://${folder}/${url.split("/").at(-1)}`;
  for (const url of COPIED) {
    let text = Deno.readTextFileSync(new URL(url));
    if (url === urlOf(file)) {
      assert.equal(text.split(right).length, 2, `the source must have "${right}" once`);
      text = text.replace(right, wrong);
    }
    text = text.replace(/from "(.*)"/g, (_, path) => {
      const target = path.startsWith(".") ? urlOf(path, url) : path;
      return `from "${COPIED.includes(target) ? copyOf(target) : target}"`;
    });
    if (url === urlOf(TESTS)) {
      text = "export const tests = [];\n" +
        text.replaceAll("Deno.test(", "((_, test) => tests.push(test))(")
          .replace("numRuns:", "endOnFailure: true, numRuns:");
    }
    Deno.writeTextFileSync(new URL(copyOf(url)), text);
  }
  return (await import(copyOf(urlOf(TESTS)))).tests;
}

for (const [fault, file, right, wrong] of FAULTS) {
  Deno.test(`the model of progress fails if ${fault}`, async () => {
    const { directory } = temporaryPlace();
    try {
      const tests = await testsWith(directory, file, right, wrong);
      await assert.rejects(
        async () => {
          // The quick ones are at the end.
          for (const test of tests.toReversed()) await test();
        },
        (error) => (error.cause ?? error) instanceof assert.AssertionError,
      );
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  });
}
