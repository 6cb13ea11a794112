/** Starts, reloads and stops the operations listeners. */
import { PasswordChecker } from "../../auth/password_checker.ts";
import type { UserSource } from "../../auth/users/source.ts";
import type {
  OperationsConfiguration,
  OperationsListenerConfiguration,
} from "../../config/configuration.ts";
import type { Listener } from "../../listeners/listener.ts";
import { OperationsListener, type OperationsListenerOptions } from "../../operations/listener.ts";
import { STANDBY_ROUTES } from "../../operations/standby.ts";
import { type HttpRoutes, Router } from "../../operations/router.ts";
import { type RouteDependencies, routesOf } from "../../operations/routes.ts";
import type { Identities } from "../identities.ts";
import type { PreparedReload } from "../../config/prepared_reload.ts";
import { ENVIRONMENT_LOGIN } from "../../config/table/key.ts";
import { EnvironmentOperator } from "../../operations/environment_operator.ts";
import { hidesPayloads, tokenFor } from "../../operations/start_link.ts";
import { staysOpen } from "../../operations/open_page.ts";
import { Dashboard } from "../../operations/dashboard.ts";
import { renewCertificates } from "./certificates.ts";

export class OperationsService {
  readonly sockets: readonly Listener[];
  readonly #listeners: readonly OperationsListener[];
  #router: Router | undefined;
  /**
   * A separate password checker, so that an operator's login does not wait behind a flood of client
   * logins.
   */
  readonly #checker = new PasswordChecker();
  /** A standby's routes show no data. */
  #staysOpen = (_page: OperationsListenerConfiguration) => true;
  #dashboard: Dashboard | undefined;
  #users: RouteDependencies["users"];
  /** The token in the banner's link to the page. `serve` creates it, if the settings allow that. */
  token: string | undefined;

  /** @throws Error that names the listener, the configuration key and the file */
  constructor(
    private readonly configuration: OperationsConfiguration,
    private readonly identities: Identities,
    private readonly on: OperationsListenerOptions,
  ) {
    this.#listeners = configuration.listeners.map((listener) =>
      new OperationsListener(listener, on)
    );
    this.sockets = this.#listeners.map(({ socket }) => socket);
  }

  lists(topic: string): boolean {
    return this.#dashboard?.topics?.lists(topic) ?? false;
  }

  /** Loads the routes of the run-time users, if there are any. The login sources must be open. */
  async join(): Promise<void> {
    const source = this.identities.sources.get("users") as UserSource | undefined;
    if (source === undefined) return;
    const { userRoutes } = await import("../../operations/v1/users/run_time_users.ts");
    this.#users = { source, routes: (gate) => userRoutes(source, gate, this.on.clock) };
  }

  /** The broker must be running. */
  serve(given: Omit<RouteDependencies, "credentials">): void {
    const { identities } = this;
    const credentials = () => identities.credentials;
    const hidden = hidesPayloads(given.settings());
    const deps = {
      ...given,
      token: this.token = tokenFor({ ...given, settings: given.settings() }),
      environmentReads: !hidden &&
        this.configuration.listeners.some(({ passwordFile }) => passwordFile === ENVIRONMENT_LOGIN),
    };
    const dashboard = this.#dashboard = new Dashboard(deps);
    dashboard.history.start();
    const routes = routesOf(
      { ...deps, credentials, users: this.#users },
      this.configuration.minScrapeIntervalMs,
      dashboard,
    );
    const environment = new EnvironmentOperator(
      deps.broker,
      deps.configuration,
      credentials,
      hidden,
    );
    const { broker: { access }, configuration: { mqtt: { listeners } } } = deps;
    this.#staysOpen = (page) => staysOpen(page, { listeners, credentials: credentials(), access });
    this.#answerWith(routes, deps.token, environment);
  }

  /** Serves the few routes that are available while a standby waits for its storage. */
  standBy(): void {
    this.#answerWith(STANDBY_ROUTES);
  }

  #answerWith(routes: HttpRoutes, token?: string, environment?: EnvironmentOperator): void {
    const listening = this.#router !== undefined;
    this.#router = new Router(routes, this.#checker, this.on.log, token, environment);
    if (listening) return;
    for (const listener of this.#listeners) {
      const { name } = listener.configuration;
      const { address } = listener.socket;
      listener.serve((request, peer) =>
        this.#router!.answer(request, peer, {
          name,
          operators: () => this.identities.credentials.operators.get(name),
          staysOpen: () => this.#staysOpen(listener.configuration),
        })
      );
      this.on.log.info("listening for operations", { listener: name, address });
    }
  }

  reread(): PreparedReload {
    return renewCertificates("certificate of an operations listener", this.sockets);
  }

  /**
   * Stops recording the history and stores the last samples. Call it before the providers close.
   */
  async keepHistory(): Promise<void> {
    await this.#dashboard?.history.stop();
  }

  stop(): void {
    for (const listener of this.#listeners) listener.stop();
  }
}
