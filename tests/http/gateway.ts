/** A broker of the executable with an HTTP listener for applications, and requests to it. */
import type { BrokerOptions } from "../support/broker_process.ts";
import { type Files, Guarded, SECRET } from "../support/guarded.ts";
import { basic, type RawAnswer, RawHttp } from "../support/http.ts";
import { freePort } from "../support/ports.ts";

export interface Asked {
  /** Logs in with `SECRET`. */
  readonly user?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

export interface GatewayAnswer extends RawAnswer {
  // deno-lint-ignore no-explicit-any
  readonly json: any;
}

export interface GatewayOptions extends BrokerOptions {
  /** Further keys of `broker.http`, each followed by a comma. */
  readonly http?: string;
  /** Further keys of its listener, each followed by a comma. */
  readonly listener?: string;
}

export class Gateway implements AsyncDisposable {
  private constructor(
    readonly guarded: Guarded,
    readonly port: number,
    readonly operationsPort: number,
  ) {}

  static async start(files: Files, options: GatewayOptions = {}): Promise<Gateway> {
    const [port, operations] = [freePort(), freePort()];
    const { http = "", listener = "", broker = "" } = options;
    const guarded = await Guarded.start(files, {
      ...options,
      broker: `http: {${http} listen: {tcp: {${listener} address: "127.0.0.1:${port}"}}}\n` +
        `operations: {password_file: admins, listen: {tcp: {address: "127.0.0.1:${operations}"}}}\n` +
        broker,
    });
    await guarded.broker.line(/the broker is running/);
    return new Gateway(guarded, port, operations);
  }

  open(): Promise<RawHttp> {
    return RawHttp.open({ hostname: "127.0.0.1", port: this.port });
  }

  /** One request on its own connection. The target is sent as it is written. */
  ask(method: string, target: string, asked: Asked = {}): Promise<GatewayAnswer> {
    return askAt(this.port, method, target, asked);
  }

  post(target: string, body: string | Uint8Array, user?: string): Promise<GatewayAnswer> {
    return this.ask("POST", target, { body, user });
  }

  get(target: string, user?: string): Promise<GatewayAnswer> {
    return this.ask("GET", target, { user });
  }

  operations(target: string): Promise<GatewayAnswer> {
    return askAt(this.operationsPort, "GET", target, { user: "operator" });
  }

  /** Returns true if the memory account counts any bytes for this part of the broker. */
  async holds(name: string): Promise<boolean> {
    const { json } = await this.operations("/v1/operations/memory");
    const holders: { holder: string; bytes: number }[] = json.holders;
    return holders.some(({ holder, bytes }) => holder === name && bytes > 0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.guarded[Symbol.asyncDispose]();
  }
}

/** The request line and the headers of a request. */
export function headOf(method: string, target: string, { user, headers }: Asked = {}): string {
  const all = { Host: "127.0.0.1", ...user !== undefined && basic(user, SECRET), ...headers };
  const fields = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`).join("");
  return `${method} ${target} HTTP/1.1\r\n${fields}\r\n`;
}

export async function askAt(
  port: number,
  method: string,
  target: string,
  asked: Asked,
): Promise<GatewayAnswer> {
  using http = await RawHttp.open({ hostname: "127.0.0.1", port });
  const body = typeof asked.body === "string" ? new TextEncoder().encode(asked.body) : asked.body;
  const headers = { ...body && { "Content-Length": `${body.length}` }, ...asked.headers };
  await http.write(headOf(method, target, { ...asked, headers }));
  if (body !== undefined) await http.write(body);
  const answer = await http.answer(method === "HEAD");
  const isJson = answer.headers.get("content-type") === "application/json" && answer.body !== "";
  return { ...answer, json: isJson ? JSON.parse(answer.body) : undefined };
}
