/** What the clients of `broker.http` share. All requests of one "connection" are cut together. */
import type { Random } from "../../../support/random.ts";
import type { Run } from "../run.ts";
import { Client, PASSWORD, type Socket, TRUSTED_USER, TurnedAway } from "./client.ts";

/** Awaits a step of `fetch`, which reports every broken connection as one of two errors. */
export async function overLink<T>(step: Promise<T>): Promise<T> {
  try {
    return await step;
  } catch (error) {
    const broke = error instanceof TypeError || (error as Error).name === "AbortError";
    throw broke ? new TurnedAway((error as Error).message) : error;
  }
}

export class Requests implements Socket {
  readonly #abort = new AbortController();

  constructor(private readonly run: Run, private readonly user = TRUSTED_USER) {}

  /** @throws TurnedAway if the connection breaks */
  fetch(path: string, init: RequestInit & { headers?: Record<string, string> } = {}) {
    return overLink(fetch(`http://127.0.0.1:${this.run.httpPort}${path}`, {
      ...init,
      headers: { ...init.headers, authorization: `Basic ${btoa(`${this.user}:${PASSWORD}`)}` },
      signal: this.#abort.signal,
    }));
  }

  send(): Promise<void> {
    throw new Error("an HTTP client sends requests and not bytes");
  }

  [Symbol.dispose](): void {
    this.#abort.abort();
  }
}

export abstract class HttpClient extends Client<Requests> {
  constructor(run: Run, name: string, private readonly user?: string) {
    super(run, name);
  }

  override get random(): Random {
    return this.run.httpRandom;
  }

  protected override async open(): Promise<Requests> {
    // While the broker is down, this is much cheaper to repeat than a request.
    (await Deno.connect({ hostname: "127.0.0.1", port: this.run.httpPort })).close();
    return new Requests(this.run, this.user);
  }
}
