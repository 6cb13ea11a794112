/** An operations listener without a broker: a listener, a router, a few routes. */
import { PasswordChecker } from "../../src/auth/password_checker.ts";
import { type PasswordFile, readPasswordFile } from "../../src/auth/password_file.ts";
import type { OperationsListenerConfiguration } from "../../src/config/configuration.ts";
import { Findings } from "../../src/config/yaml/finding.ts";
import { OperationsListener } from "../../src/operations/listener.ts";
import { textResponse } from "../../src/listeners/http/message.ts";
import { type HttpRoute, type HttpRoutes, Router } from "../../src/operations/router.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { ManualTime, RecordingLog } from "../broker/rig.ts";

export const ROUTES: HttpRoutes = new Map<string, HttpRoute>([
  ["/health", { methods: ["GET", "HEAD"], open: true, answer: () => textResponse(200, "healthy") }],
  ["/metrics", { methods: ["GET", "HEAD"], answer: () => textResponse(200, "metrics") }],
  ["/", { methods: ["GET", "HEAD"], answer: () => textResponse(200, "page") }],
  ["/v1/operations/users", { methods: ["GET"], answer: () => textResponse(200, "users") }],
  ["/v1/operations/queues/{name}", {
    methods: ["GET"],
    answer: ({ names }) => textResponse(200, `queue ${names.name}`),
  }],
  ["/fails", {
    methods: ["GET"],
    answer: () => {
      throw new Error("on purpose");
    },
  }],
]);

/** A password file of `user: [password, third field]`. */
export function operators(
  users: Readonly<Record<string, readonly [password: string, scope?: string]>>,
): PasswordFile {
  const lines = Object.entries(users).map(([user, [password, scope]]) =>
    `${user}:${cheapHash(password)}${scope === undefined ? "" : `:${scope}`}\n`
  );
  const findings = new Findings();
  const bytes = new TextEncoder().encode(lines.join(""));
  const file = readPasswordFile(bytes, "/operators", "operators", findings);
  if (!findings.empty) throw new Error(findings.report("/operators"));
  return file;
}

export interface TestListener extends Disposable {
  readonly listener: OperationsListener;
  readonly where: { readonly hostname: string; readonly port: number };
  readonly log: RecordingLog;
  readonly time: ManualTime;
}

/** A plain TCP listener on loopback, or what `configuration` says. */
export function openListener(
  users?: PasswordFile,
  configuration: Partial<OperationsListenerConfiguration> = {},
  routes = ROUTES,
): TestListener {
  const log = new RecordingLog();
  const time = new ManualTime();
  const listener = new OperationsListener(
    {
      kind: "tcp",
      name: "tcp",
      path: "broker.operations.listen.tcp",
      passwordFile: undefined,
      address: { host: "127.0.0.1", port: 0, text: "127.0.0.1:0" },
      tls: undefined,
      ...configuration,
    } as OperationsListenerConfiguration,
    { clock: time, timers: time, log },
  );
  listener.socket.bind();
  const router = new Router(routes, new PasswordChecker(), log);
  listener.serve((request, peer) =>
    router.answer(request, peer, { name: "tcp", operators: () => users, staysOpen: () => true })
  );
  const port = Number(/\d+$/.exec(listener.socket.address)?.[0] ?? 0);
  return {
    listener,
    where: { hostname: "127.0.0.1", port },
    log,
    time,
    [Symbol.dispose]: () => listener.stop(),
  };
}
