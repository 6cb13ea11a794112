import { Checkpointer } from "./space/checkpointer.ts";
import { SqliteReader } from "./reads/reader.ts";
import type { Say } from "../messaging/file_messages.ts";
import { Mailbox } from "../messaging/mailbox.ts";
import { type Port, post } from "../messaging/post.ts";
import { roleOf } from "../messaging/worker_name.ts";
import { SqliteWriter } from "./writes/writer.ts";
import type { PublishAnswer } from "../../database/requests/messages.ts";
import { bufferCollector, collectGarbage } from "../../../platform/memory/garbage.ts";
import { onFirstDamage } from "../errors/damage.ts";
import { onFailedChecksum } from "../checksums/rows.ts";
import { whyUnreadable } from "../../damage/files/blocks.ts";
import { suggestsFailedRead } from "../errors/result_codes.ts";

/**
 * How long the writer thread blocks while it waits for the next batch of publishes in shared
 * memory. After this time the thread returns to its event loop.
 */
const LINGER_MS = 2_000;
const GROUPS_A_TURN = 256;

interface WorkerScope extends Port {
  readonly name: string;
  onmessage: ((event: MessageEvent) => void) | null;
}

/**
 * The main function of a storage worker thread. The thread's name selects its role (writer, reader
 * or checkpointer), and the thread answers requests in order. An exception from a request handler
 * ends the thread, which stops the broker.
 * @param early the requests that arrived before this call, oldest first. They are answered
 *   immediately.
 */
export function runStorageWorker(early: readonly MessageEvent[] = []): void {
  const scope = globalThis as unknown as WorkerScope;
  const role = roleOf(scope.name);
  const say: Say = (said, fields, level) => scope.postMessage({ said, fields, level });
  let filePath = "";
  onFirstDamage((error) => {
    // SQLite does not say which file has failed. Only the log can be opened without losing locks.
    const ofLog = suggestsFailedRead(error) && whyUnreadable(`${filePath}-wal`);
    scope.postMessage({ damage: ofLog ? `${error}: ${ofLog}` : error });
  });
  onFailedChecksum((failedChecksum) => scope.postMessage({ failedChecksum }));
  const part = role === "writer"
    ? new SqliteWriter(undefined, say)
    : role === "reader"
    ? new SqliteReader()
    : new Checkpointer();
  const handle = (request: unknown) => part.handle(request as never);
  let mailbox: Mailbox | undefined;
  let received = 0;
  let afterPublish = false;
  const collectBuffers = bufferCollector();
  const answerTo = ({ data }: MessageEvent) => {
    received++;
    if (data.ask === "open") filePath = data.filePath;
    const answer = data.ask === "collect" ? { value: collectGarbage() } : handle(data);
    const publish = data.ask === "publish";
    // A garbage collection needs the event loop. After a single other request, such as a write of
    // a read position, the next request is usually a publish again.
    const waits = !collectBuffers() && (publish || afterPublish);
    afterPublish = false;
    if (!waits) return post(scope, answer, buffersOf(answer));
    if (mailbox === undefined) {
      mailbox = new Mailbox();
      scope.postMessage({ mailbox: mailbox.memory });
    }
    mailbox.open();
    post(scope, answer, buffersOf(answer));
    afterPublish = answerPublishes(mailbox) > 0 || publish;
  };
  /** Answers the batches that arrive in the open mailbox, and returns their number. */
  const answerPublishes = (mailbox: Mailbox): number => {
    // The runtime frees memory only between event-loop turns, so the writer returns to its event
    // loop regularly.
    for (let groups = 0; groups < GROUPS_A_TURN; groups++) {
      const pack = mailbox.take(received, LINGER_MS);
      if (pack === undefined) return groups;
      const answer = handle({ ask: "publish", pack }) as PublishAnswer;
      if (groups < GROUPS_A_TURN - 1) mailbox.open();
      if (!mailbox.reply(answer)) scope.postMessage(answer);
    }
    return GROUPS_A_TURN;
  };
  scope.onmessage = answerTo;
  for (const event of early) answerTo(event);
}

function buffersOf(answer: unknown): Transferable[] {
  const value = (answer as { value?: { records?: { buffer?: ArrayBuffer } } }).value;
  const buffer = value?.records?.buffer;
  return buffer !== undefined ? [buffer] : [];
}
