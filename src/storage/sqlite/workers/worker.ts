import { Checkpointer } from "./checkpointer.ts";
import { SqliteReader } from "./reader.ts";
import type { Say } from "../file_messages.ts";
import { Mailbox } from "../mailbox.ts";
import { type Port, post } from "../post.ts";
import { roleOf } from "../worker_name.ts";
import { SqliteWriter } from "./writer.ts";
import type { PublishAnswer } from "../../database/messages.ts";

/** How long the writer waits at its mailbox before it goes back to its event loop. */
const LINGER_MS = 250;
const GROUPS_A_TURN = 256;

/** The part of a worker's global scope that this module uses. */
interface WorkerScope extends Port {
  readonly name: string;
  onmessage: ((event: MessageEvent) => void) | null;
}

/**
 * The whole of a storage worker: takes its role from the Worker's name (`workerName`) and answers its
 * requests in order. Called by the program's entry module when that module runs as such a worker. An
 * exception out of a role's handler ends the worker, and with it the broker.
 * @param early requests that came before this was called, oldest first; they are answered at once
 */
export function runStorageWorker(early: readonly MessageEvent[] = []): void {
  const scope = globalThis as unknown as WorkerScope;
  const role = roleOf(scope.name);
  const say: Say = (said, fields) => scope.postMessage({ said, fields });
  const part = role === "writer"
    ? new SqliteWriter(undefined, say)
    : role === "reader"
    ? new SqliteReader()
    : new Checkpointer();
  const handle = (request: unknown) => part.handle(request as never);
  let mailbox: Mailbox | undefined;
  let received = 0;
  const answerTo = ({ data }: MessageEvent) => {
    received++;
    let answer = handle(data);
    if (data.ask !== "publish") return post(scope, answer, buffersOf(answer));
    if (mailbox === undefined) {
      mailbox = new Mailbox();
      scope.postMessage({ mailbox: mailbox.memory });
    }
    // The runtime frees memory in turns of the event loop, so the writer returns to it now and then.
    for (let left = GROUPS_A_TURN; left > 0; left--) {
      mailbox.open();
      const awaited = mailbox.reply(answer as PublishAnswer);
      if (!awaited) scope.postMessage(answer);
      const pack = mailbox.take(received, LINGER_MS, awaited);
      if (pack === undefined) return;
      answer = handle({ ask: "publish", pack });
    }
    scope.postMessage(answer);
  };
  scope.onmessage = answerTo;
  for (const event of early) answerTo(event);
}

/** The buffers of records that may be handed over to the loop instead of being copied. */
function buffersOf(answer: unknown): Transferable[] {
  const value = (answer as { value?: { records?: { buffer?: ArrayBuffer } } }).value;
  const buffer = value?.records?.buffer;
  return buffer !== undefined ? [buffer] : [];
}
