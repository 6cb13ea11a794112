import { connect, createServer, type Socket } from "node:net";
import { freePort } from "../../../support/ports.ts";

/** How a request is parted from its answer. `late`: it reaches the server only at `deliver`. */
export type Break = "request lost" | "answer lost" | "late";

/** The network between a broker and the test's own server. */
export class Cable implements Disposable {
  readonly port = freePort();
  /** Nothing passes, and nobody is told. */
  dead = false;
  breaks = 0;
  /** The time that each request takes, which makes the server that far away. */
  delayMs = 0;
  deliver = () => {};
  #planned: { text: string; how: Break } | undefined;
  readonly #sockets = new Set<Socket>();
  readonly #farEnds = new Set<Socket>();
  readonly #listener = createServer((near) => this.#join(near)).listen(this.port, "127.0.0.1");

  constructor(private readonly server: { readonly port: number }) {}

  /** Breaks the connection that next sends `text`. The server does not notice. */
  breakAt(text: string, how: Break): void {
    this.#planned = { text, how };
  }

  /** Closes the server's side of each connection, as a proxy can. The broker hears nothing. */
  cutAtServer(): void {
    this.dead = true;
    for (const socket of this.#farEnds) socket.destroy();
  }

  /** Lets new connections pass again, and closes the connections that have lost bytes. */
  reset(): void {
    this.dead = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  #join(near: Socket): void {
    const far = connect(this.server.port, "127.0.0.1");
    this.#farEnds.add(far);
    let broken: Break | undefined;
    for (const [one, other] of [[near, far], [far, near]]) {
      this.#sockets.add(one.setNoDelay(true));
      one.on("error", () => one.destroy()).on(
        "close",
        () => broken || this.dead || other.destroy(),
      );
    }
    far.on("data", (bytes) => broken ? near.destroy() : this.dead || near.write(bytes));
    near.on("data", (bytes) => {
      if (this.#planned !== undefined && bytes.includes(this.#planned.text)) {
        broken = this.#planned.how;
        this.#planned = undefined;
        this.breaks++;
      }
      if (broken === "late") this.deliver = () => far.write(bytes);
      if (broken === "late" || broken === "request lost") near.destroy();
      else if (this.dead) return;
      else if (this.delayMs > 0) setTimeout(() => far.write(bytes), this.delayMs);
      else far.write(bytes);
    });
  }

  [Symbol.dispose](): void {
    this.#listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
