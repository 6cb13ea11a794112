/** Runs the certificate table of bridges against anything that makes HTTPS requests. */
import assert from "node:assert/strict";
import { serverCases } from "./certificate_cases.ts";
import { recordingServer } from "./tls_server.ts";
import { until } from "./wait.ts";

export interface HttpsCase {
  /** `https://host:port`. The server records what it hears and gives no HTTP answer. */
  readonly origin: string;
  /** The content of `ca_file`. */
  readonly trusted: string;
  readonly index: number;
}

/**
 * Checks that requests reach the servers with good certificates, and no byte reaches the others.
 *
 * @param attempt makes a request and returns the text of its failure, such as an error or a log line
 * @param prepare is called once before the attempts, for example to start one broker for all cases
 */
export async function checkHttpsCases(
  attempt: (each: HttpsCase) => Promise<string>,
  prepare?: (all: HttpsCase[]) => Promise<void>,
): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const all = [];
  for (const [index, each] of serverCases().entries()) {
    const { port, heard } = stack.use(await recordingServer(each.presented));
    all.push({ ...each, index, heard, origin: `https://${each.host ?? "localhost"}:${port}` });
  }
  await prepare?.(all);
  for (const each of all) {
    const { name, refused, heard } = each;
    const failure = (await attempt(each)).replaceAll("\\", "");
    if (refused === undefined) {
      await until(`${name}: ${failure}`, () => / HTTP\/1\.1\r\n/.test(heard[0]));
      continue;
    }
    assert.deepEqual(heard, [], name);
    assert.match(failure, /the peer's certificate/, `${name}: ${failure}`);
    assert.match(failure, refused, `${name}: ${failure}`);
  }
}
