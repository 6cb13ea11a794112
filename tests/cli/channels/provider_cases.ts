/** What the export and the import of channels promise on every provider. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { executable } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { killedAt, stepsOf } from "../../support/killed_command.ts";
import { patient, until } from "../../support/wait.ts";
import {
  HOUR,
  jsonLines,
  type Line,
  NOW,
  numbered,
  parsed,
  type ProviderChoice,
  siteOn,
} from "./site.ts";

const ODD = ["\x1b[2J", "\x7f", "\x9b", "\u202e", "\u2028", "\ufeff", '"', "\\", "'", "\r\n", "😀"];
const text = fc.string({ unit: fc.oneof(fc.constantFrom(..."aZ é%_", ...ODD)), maxLength: 6 });
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 2 });
const payload = fc.oneof(
  { weight: 4, arbitrary: text.map((text) => new TextEncoder().encode(text)) },
  { weight: 4, arbitrary: fc.uint8Array() },
  fc.constant(new Uint8Array()),
  fc.constantFrom("€".repeat(100_000), "\0".repeat(40_000)).map((text) =>
    new TextEncoder().encode(text)
  ),
);
const generated = fc.record({
  id: fc.oneof(fc.constant("shared"), fc.uuid(), text.map((text) => `i${text}`)),
  level: fc.oneof(fc.constantFrom("a", "b", "\uffee", "😀"), text),
  time: fc.oneof(fc.integer({ min: 0, max: 4e12 }), fc.constantFrom(0, NOW, NOW - HOUR)),
  expiry: optional(fc.constantFrom(0, 1, 86_400, 0xffff_ffff)),
  qos: fc.integer({ min: 0, max: 2 }),
  retain: fc.boolean(),
  properties: fc.record({
    content_type: optional(text),
    response_topic: optional(text.map((text) => `r/${text}`)),
    correlation_data: optional(fc.uint8Array().map((bytes) => bytes.toBase64())),
    payload_format_indicator: optional(fc.constant(0)),
    user_properties: optional(
      fc.array(fc.tuple(fc.oneof(text, fc.constant("saguin-received")), text), {
        minLength: 1,
        maxLength: 3,
      }),
    ),
  }),
  payload,
});

/** Leaves what an import must keep, with the payload's bytes in one encoding. */
function kept({ offset: _, payload_encoding, payload, properties, ...rest }: Line): Line {
  const { message_expiry_interval: _left, ...others } = properties as Line;
  const bytes = payload_encoding === "plain"
    ? new TextEncoder().encode(`${payload}`).toBase64()
    : payload;
  return JSON.parse(JSON.stringify({ ...rest, properties: others, bytes }));
}

function newestOfEachTopic(lines: Line[]): Line[] {
  const byTime = lines.toSorted((a, b) => Number(a.time) - Number(b.time));
  return [...new Map(byTime.map((line) => [line.topic, line])).values()].sort((a, b) =>
    Buffer.compare(Buffer.from(`${a.topic}`), Buffer.from(`${b.topic}`))
  );
}

export async function roundTrips(provider: ProviderChoice): Promise<void> {
  using site = siteOn(provider);
  let runs = 0;
  for (const kind of ["append", "latest", "queue", "dead letters"]) {
    const isLetters = kind === "dead letters";
    const property = fc.asyncProperty(
      fc.array(generated, { minLength: 20, maxLength: 60 }),
      async (records) => {
        const lines = records.map(({ level, expiry, payload, ...rest }) => ({
          ...rest,
          topic: `${isLetters ? "t/__dlq" : "t"}/${level}`,
          expires_at: expiry === undefined ? undefined : rest.time + expiry * 1_000,
          payload_encoding: "base64",
          payload: payload.toBase64(),
        }));
        const through = async (content: string) => {
          const name = `c${runs++}`;
          site.configure(`${name}: {type: ${isLetters ? "queue" : kind}, filter: t/#}`, {
            mqtt: "control_characters: allow",
          });
          await site.imports(isLetters ? `${name}__dlq` : name, content);
          return await site.exports(isLetters ? `${name}__dlq` : name);
        };
        const first = await through(jsonLines(lines));
        const expected = kind === "latest" ? newestOfEachTopic(lines) : lines;
        assert.deepEqual(parsed(first).map(kept), expected.map(kept));
        assert.doesNotMatch(first, /(?!\n)[\p{Cc}\u202e\u2028]/u);
        assert.deepEqual(parsed(await through(first)).map(kept), parsed(first).map(kept));
      },
    );
    await fc.assert(property, { seed: 67, numRuns: 2 * CAMPAIGN, endOnFailure: true });
  }
}

export async function survivesKills(provider: ProviderChoice): Promise<void> {
  using site = siteOn(provider, "killed: {type: append, filter: log/#}");
  const lines = numbered(provider === "memory" ? 1_500 : 20_000);
  const args = site.importing("killed", jsonLines(lines));
  const finishes = async () => {
    const said = await site.imports("killed", jsonLines(lines));
    const payloads = parsed(await site.exports("killed")).map(({ payload }) => payload);
    assert.deepEqual(payloads, lines.map(({ payload }) => payload));
    return said;
  };
  if (provider === "memory") {
    // A snapshot counts from its rename, and only the first few files matter here.
    const steps = await stepsOf(args);
    for (const step of [...steps.keys()].filter((at) => steps[at] === "name").slice(1, 6)) {
      Deno.removeSync(site.source, { recursive: true });
      await killedAt(step, args);
      await finishes();
    }
    return;
  }
  const child = new Deno.Command(executable(), { args, stdout: "null" }).spawn();
  const hasRecords = async () =>
    /^killed \(append\): [1-9]/m.test((await outcomeOf(["--channels", site.source])).stdout);
  await until("the first commit", hasRecords, patient(60_000), 2);
  try {
    child.kill("SIGKILL");
  } catch (error) {
    // On a busy machine it can end before this test gets its turn.
    if (!(error instanceof TypeError)) throw error;
  }
  await child.status;
  assert.match(await finishes(), /an earlier import of this file has stored/);
}

/** @param measure returns how much of the storage `work` has read, in any unit */
export async function readsOnlyItsRange(
  provider: ProviderChoice,
  measure: (work: () => Promise<unknown>) => Promise<number>,
): Promise<void> {
  using site = siteOn(provider, "year: {type: append, filter: log/#}");
  const start = NOW - 365 * 24 * HOUR;
  const lines = numbered(365 * 72, (n) => ({
    topic: n === 7_777 ? "log/rare" : "log/usual",
    // One record is dated back, and belongs to the day in which it was stored.
    time: n === 72 * 200 + 5 ? 1_000 : start + n * HOUR / 3,
    payload: `${n}`.padEnd(300),
  }));
  await site.imports("year", jsonLines(lines));
  const day = (days: number) => new Date(start + days * 24 * HOUR).toISOString();
  const reading = (expected: Line[], ...flags: string[]) =>
    measure(async () =>
      assert.deepEqual(
        parsed(await site.exports("year", ...flags)).map(({ payload }) => payload),
        expected.map(({ payload }) => payload),
      )
    );
  const year = await reading(lines);
  const oneDay = await reading(
    lines.slice(72 * 200, 72 * 201),
    "--from",
    day(200),
    "--to",
    day(201),
  );
  const oneTopic = await reading([lines[7_777]], "--filter", "log/rare");
  // A snapshot has one checksum and no index, so it is always read whole.
  if (provider === "memory") return;
  assert.ok(oneDay < year / 4 && oneTopic < year / 4, `${oneDay} and ${oneTopic} of ${year}`);
}
