import type { DatabaseSync } from "node:sqlite";
import { failureOf, openForReading } from "../connection/connection.ts";
import type { WorkerReply } from "../../../database/requests/messages.ts";
import type { ReaderRequest } from "../../messaging/file_messages.ts";
import { repeatingFailedRead } from "../../errors/damage.ts";
import { SqliteReads } from "./reads.ts";

/** Handles the requests of one read worker thread, on a read-only connection. */
export class SqliteReader {
  #filePath = "";
  #database: DatabaseSync | undefined;
  #reads!: SqliteReads;
  readonly #channels: string[] = [];

  handle(request: ReaderRequest): WorkerReply {
    try {
      return { value: repeatingFailedRead(() => this.#run(request)) };
    } catch (error) {
      return { failure: failureOf(error, this.#filePath) };
    }
  }

  #run(request: ReaderRequest): unknown {
    switch (request.ask) {
      case "read":
        return this.#reads.read(request.read);
      case "open":
        this.#filePath = request.filePath;
        this.#database ??= openForReading(request.filePath, request.files);
        this.#reads = new SqliteReads(this.#database, this.#channels);
        return this.#run({ ask: "addNames", channels: request.channels });
      case "addNames":
        for (const channel of request.channels) this.#channels.push(channel);
        return undefined;
      case "close":
        this.#database?.close();
        this.#database = undefined;
        return undefined;
    }
  }
}
