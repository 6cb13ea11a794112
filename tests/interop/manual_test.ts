/** Types what the README and the manual say to type, and compares what is printed with what they say. */
import assert from "node:assert/strict";
import { mergedText } from "../manual/merging.ts";
import { pages, ROOT } from "../manual/pages.ts";
import { forTrial } from "../manual/trial.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import { FirstHour } from "../support/first_hour.ts";
import { freePort } from "../support/ports.ts";
import { linkExecutable } from "../support/shell_broker.ts";
import { quickstart, run } from "./quickstart.ts";
import { matches, readTour } from "./tour.ts";

const STEP_MS = 120_000;

/** A page's commands run against the broker of `--init`, with this block of the page merged in. */
const CONFIGURATION = /<!-- the commands run with this -->\n```yaml\n([^]*?)```/;

/** The only page that is written for the broker of `make run`. */
const TOUR = "rfcs/manual/tour.md";

/** A running broker, beside which a page's commands are typed. */
interface Setting {
  readonly directory: string;
  readonly port: number;
  readonly pagePort: number;
  /** Adds the passwords that the reader has noted. */
  withPasswords(command: string): string;
  /** What the page's `tour:` comments can do to the broker. */
  readonly actions: Readonly<Record<string, () => Promise<unknown>>>;
}

async function afterMakeRun(stack: AsyncDisposableStack): Promise<Setting> {
  const pagePort = freePort();
  const broker = stack.use(await BrokerProcess.start((place) => quickstart(place, pagePort)));
  const { directory, port } = broker;
  Deno.symlinkSync(`${ROOT}tests`, `${directory}/tests`);
  const actions = { "kill -9, start again": () => broker.kill().then(() => broker.startAgain()) };
  return { directory, port, pagePort, withPasswords: (command) => command, actions };
}

async function afterInit(stack: AsyncDisposableStack, block = "{}"): Promise<Setting> {
  const site = stack.use(new FirstHour());
  const { directory, port, page: pagePort } = site;
  const { device, operator } = await site.init();
  site.edit((text) => mergedText(text, block));
  Deno.mkdirSync(`${directory}/bin`);
  linkExecutable(`${directory}/bin`);
  const actions = { start: () => site.start("-c saguin.yaml"), stop: () => site.stop() };
  await actions.start();
  const withPasswords = (command: string) =>
    `PASSWORD=${device.password}; ${command.replace("-u admin", `-u admin:${operator.password}`)}`;
  return { directory, port, pagePort, withPasswords, actions };
}

async function replay(page: string, source: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { directory, port, pagePort, withPasswords, actions } = page === TOUR
    ? await afterMakeRun(stack)
    : await afterInit(stack, CONFIGURATION.exec(source)?.[1]);
  const options = { cwd: directory, port, timeoutMs: STEP_MS };
  for (const stop of readTour(page, forTrial(source))) {
    if ("action" in stop) {
      await actions[stop.action]();
      continue;
    }
    const command = withPasswords(stop.command).replaceAll(
      /\b[19]883\b/g,
      (written) => String(written === "1883" ? port : pagePort),
    );
    const { code, stdout, stderr } = await run("bash", ["-c", command], options);
    const printed = stdout === "" ? [] : stdout.replace(/\n$/, "").split("\n");
    // Of a command that prints nothing, only the exit code can tell that it worked.
    assert.ok(
      matches(printed, stop.expected) && (code === 0 || printed.length > 0),
      `${page}:${stop.line} $ ${stop.command}\nsays:\n${stop.expected.join("\n")}\n` +
        `ended with ${code} and printed:\n${stdout}${stderr}`,
    );
  }
}

for (const page of pages()) {
  const source = Deno.readTextFileSync(ROOT + page);
  if (readTour(page, source).length === 0) continue;
  Deno.test(`the commands of ${page} print what it says`, () => replay(page, source));
}

Deno.test("a command that prints something else, or fails in silence, is found", async () => {
  await assert.rejects(replay("a.md", "```console\n$ echo 1\n2\n```"), /a.md:2 \$ echo 1/);
  await assert.rejects(replay("a.md", "1. So:\n   ```console\n   $ false\n   ```"), /ended with 1/);
});
