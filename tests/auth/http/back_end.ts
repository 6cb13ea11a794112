/** A login back end on loopback, which a test can watch, hold up and break. */
import { freePort } from "../../support/ports.ts";

export interface Question {
  readonly method: string;
  readonly url: URL;
  readonly headers: Headers;
  readonly body: string;
  /** The fields of the body, or of the query if there is no body. */
  readonly fields: Readonly<Record<string, string | number>>;
  /** The port of the broker's connection. */
  readonly from: number;
}

export type Decide = (question: Question) => Response | Promise<Response>;

export function status(code: number): Response {
  return new Response(null, { status: code });
}

export class TestBackEnd implements AsyncDisposable {
  readonly questions: Question[] = [];
  readonly origin: string;
  readonly #server: Deno.HttpServer;
  readonly #holds = new Set<{ matches: (question: Question) => boolean; go: Promise<void> }>();
  readonly #stop = new AbortController();
  /** The questions that get status 503. */
  fails: ((question: Question) => boolean) | undefined;

  constructor(public decide: Decide) {
    const port = freePort();
    this.origin = `http://127.0.0.1:${port}`;
    const options = { hostname: "127.0.0.1", port, signal: this.#stop.signal, onListen() {} };
    this.#server = Deno.serve(options, async (request, { remoteAddr }) => {
      const { method } = request;
      const [url, headers] = [new URL(request.url), new Headers(request.headers)];
      const from = remoteAddr.port;
      const body = await request.text();
      const fields = body.startsWith("{")
        ? JSON.parse(body)
        : Object.fromEntries(body === "" ? url.searchParams : new URLSearchParams(body));
      const question = { method, url, headers, body, fields, from };
      this.questions.push(question);
      for (const { matches, go } of this.#holds) if (matches(question)) await go;
      return this.fails?.(question) ? status(503) : this.decide(question);
    });
  }

  /** Returns the questions so far that have these fields. */
  about(fields: Question["fields"], path?: string): Question[] {
    return this.questions.filter((question) =>
      (path === undefined || question.url.pathname === path) &&
      Object.entries(fields).every(([name, value]) => question.fields[name] === value)
    );
  }

  /** Answers no matching question until the result is disposed of. */
  hold(matches: (question: Question) => boolean): Disposable {
    const { promise: go, resolve } = Promise.withResolvers<void>();
    const hold = { matches, go };
    this.#holds.add(hold);
    return {
      [Symbol.dispose]: () => {
        this.#holds.delete(hold);
        resolve();
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#server.finished;
  }
}
