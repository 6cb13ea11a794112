import type { DatabaseSync } from "node:sqlite";
import { failureOf, openForCheckpoints, pragma } from "../connection/connection.ts";
import type { WorkerReply } from "../../../database/requests/messages.ts";
import { repeatingFailedRead } from "../../errors/damage.ts";
import type { CheckpointerRequest, Copied } from "../../messaging/file_messages.ts";

/**
 * Runs PASSIVE checkpoints on its own thread, so that no commit waits for the write-ahead log to be
 * copied into the database.
 */
export class Checkpointer {
  #filePath = "";
  #database: DatabaseSync | undefined;

  handle(request: CheckpointerRequest): WorkerReply {
    try {
      return { value: repeatingFailedRead(() => this.#run(request)) };
    } catch (error) {
      return { failure: failureOf(error, this.#filePath) };
    }
  }

  #run(request: CheckpointerRequest): Copied | undefined {
    switch (request.ask) {
      case "checkpoint": {
        if (request.begun !== undefined) Atomics.store(new Int32Array(request.begun), 0, 1);
        const { log, checkpointed } = pragma(this.#database!, "wal_checkpoint(PASSIVE)");
        return { log: Number(log), copied: Number(checkpointed) };
      }
      case "open":
        this.#filePath = request.filePath;
        this.#database = openForCheckpoints(request.filePath, request.files);
        return undefined;
      case "close":
        this.#database?.close();
        this.#database = undefined;
        return undefined;
    }
  }
}
