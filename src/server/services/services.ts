/**
 * Holds everything that runs around the broker's core: the listeners and the configured features. It
 * knows the order in which they start, reload and stop. It does not open storage or handle signals.
 */
import type { Credentials } from "../../auth/credentials.ts";
import { FormerBridges } from "../../bridge/former/former_bridges.ts";
import type { Broker, StopStep } from "../../broker/broker.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Variables } from "../../config/defaults/overrides.ts";
import { CannotListen } from "../../listeners/cannot_listen.ts";
import type { Admission } from "../../listeners/admission.ts";
import { DEFAULT_PORTS } from "../../config/table/listeners.ts";
import type { Listener } from "../../listeners/listener.ts";
import { MqttListener } from "../../mqtt/listeners/listener.ts";
import { OwnFindings } from "../../operations/fleet/own_findings.ts";
import { ProblemList } from "../../operations/problems.ts";
import { critical, type Doubt, doubt, type Problem } from "../../platform/problem.ts";
import type { Provider } from "../../storage/contract.ts";
import { KNOWN_GATEWAY } from "../../storage/notes/bridge_kinds.ts";
import { VERSION } from "../../version.ts";
import type { ClockStep } from "../../platform/time/stepping_clock.ts";
import { AlertsSwitch } from "./alerts_switch.ts";
import type { AmqpService } from "./amqp.ts";
import type { BackupService } from "./backups.ts";
import type { BoundAddresses } from "../banner.ts";
import type { BridgeService } from "./bridges.ts";
import { CertificateWatch } from "./certificates.ts";
import type { ProcessContext } from "../context.ts";
import { RetentionChanges } from "../deletions/retention_changes.ts";
import type { RoomKeeper } from "../deletions/room/room_keeper.ts";
import { earlierStores, hasEarlierStore } from "../../storage/opening/earlier_store.ts";
import type { HttpService } from "./http.ts";
import { Identities } from "../identities.ts";
import type { IngestService } from "./ingest.ts";
import { loadLoginSources } from "../login_sources.ts";
import type { OperationsService } from "./operations.ts";
import { PresenceSwitch } from "./presence_switch.ts";
import { SparkplugSwitch } from "./sparkplug_switch.ts";
import { type Prepare, reloadListener, reloadLogLevel } from "../reload/reload.ts";
import type { ReloadParts, Reloads } from "../reload/reloads.ts";
import { reloadBridges } from "../reload/bridges.ts";
import { reloadChannels, reloadIngest, reloadWithLimits } from "../reload/data.ts";
import { problemsOf, type SettingWarning } from "../warnings/settings.ts";
import type { Recovery } from "../../storage/damage/recovery/recovery.ts";

/** How long connections have to receive their last packet when the broker stops. */
const GOODBYE_MS = 2_000;

/** The error itself can quote a secret, and an alert has more readers than the log. */
const RELOAD_FAILED = "The last reload failed, so the old settings and users still apply. " +
  "Correct what the log names, and reload again";

/** The features that are loaded only if they are configured. A reload can add tables and bridges. */
interface Features {
  amqp?: AmqpService;
  http?: HttpService;
  operations?: OperationsService;
  ingest?: IngestService;
  bridges?: BridgeService;
  backups?: BackupService;
}

export class Services {
  readonly sockets: readonly Listener[];
  reloadFailed = false;
  recoveries: ReadonlyMap<string, Recovery> = new Map();
  readonly #certificates: CertificateWatch;
  readonly #presence: PresenceSwitch;
  readonly #alerts: AlertsSwitch;
  readonly #sparkplug: SparkplugSwitch;
  /** `join` sets these. A reload runs only after the broker is open. */
  #broker!: Broker;
  #problems!: ProblemList;
  #retention!: RetentionChanges;
  #formerBridges!: FormerBridges;
  #reloads: Reloads | undefined;
  #warnings: readonly SettingWarning[] = [];

  private constructor(
    private readonly configuration: Configuration,
    private readonly context: ProcessContext,
    private readonly mqtt: readonly MqttListener[],
    readonly identities: Identities,
    readonly features: Features,
  ) {
    const { amqp, http, operations } = features;
    const mqttSockets = mqtt.map(({ socket }) => socket);
    this.sockets = [
      ...mqttSockets,
      ...amqp?.sockets ?? [],
      ...http?.sockets ?? [],
      ...operations?.sockets ?? [],
    ];
    this.#certificates = new CertificateWatch(this.sockets, context);
    this.#presence = new PresenceSwitch(() => this.#broker, mqttSockets, amqp);
    this.#alerts = new AlertsSwitch(() => this.#broker, {
      ingest: () => features.ingest?.tables,
      awaitsRule: (name) =>
        this.#reloads?.awaitsRule(name) ?? configuration.editsMark !== undefined,
      isListed: (topic) => features.operations?.lists(topic) ?? false,
      problems: () => this.#problems.read(),
    }, configuration);
    this.#sparkplug = new SparkplugSwitch(() => this.#broker, () => features.ingest?.opened);
  }

  static async load(
    configuration: Configuration,
    credentials: Credentials,
    context: ProcessContext,
    spawn: (name: string) => Worker,
    variables: Variables = {},
  ): Promise<Services> {
    const mqtt = configuration.mqtt.listeners.map((listener) => new MqttListener(listener));
    const identities = new Identities(configuration, credentials, mqtt, variables);
    if (configuration.standby) await loadLoginSources(configuration);
    const features = await loadFeatures(configuration, identities, context, spawn);
    return new Services(configuration, context, mqtt, identities, features);
  }

  followStep(step: ClockStep): void {
    this.#alerts.service?.alerts.followStep(step);
    this.#retention.followStep();
  }

  reloadParts(): ReloadParts {
    const { features, features: { amqp, http, operations } } = this;
    const broker = () => this.#broker;
    const retention = () => this.#retention;
    const tables = reloadIngest(broker, () => features.ingest, (made) => features.ingest = made);
    const all: Prepare[] = [
      ...this.mqtt.map(reloadListener),
      ...operations === undefined ? [] : [() => operations.reread()],
      // The channels are applied before the permissions, which may name them.
      reloadWithLimits(retention, reloadChannels(broker), tables),
      reloadBridges(
        broker,
        () => features.bridges,
        (service) => features.bridges = service,
        () => this.#formerBridges,
      ),
      (now, next) => this.identities.reread(now, next),
      ...amqp === undefined ? [] : [() => amqp.reread()],
      this.#presence.reload,
      this.#alerts.reload,
      this.#sparkplug.reload,
      ...http === undefined
        ? []
        : [(_now: Configuration, next: Configuration) => http.reread(next)],
      () => ({ apply() {}, report: () => this.#certificates.warn() }),
      reloadLogLevel(this.context.lines, this.configuration),
    ];
    return {
      all,
      ofEdits: [reloadWithLimits(retention, tables), this.#alerts.reload],
      ingest: () => features.ingest?.opened,
      provider: (name) => this.#broker.providers.get(name),
      forgetTable: (name) => this.#alerts.service?.alerts.forgetTable(name),
      files: () => features.backups?.files,
      timers: this.context.timers,
      clock: this.context.clock,
    };
  }

  /** A standby needs this too, or it would take over with the certificates of its start. */
  watchCertificates(): void {
    this.#certificates.watchFiles();
  }

  /** Binds the ports of clients, which are all except those of operators. */
  bindForClients(): void {
    const ofOperators = this.features.operations?.sockets ?? [];
    for (const socket of this.sockets) if (!ofOperators.includes(socket)) socket.bind();
  }

  /** Returns true if the page gave way to another program, and is not served. */
  bindForOperators(): boolean {
    try {
      for (const socket of this.features.operations?.sockets ?? []) socket.bind();
      return false;
    } catch (error) {
      const isTaken = error instanceof CannotListen && error.isAboutPort;
      if (!isTaken || !this.configuration.operations?.givesWay) throw error;
      this.features.operations = undefined;
      this.context.log.warn("the page is not served, because its default port is taken", {
        port: DEFAULT_PORTS.operations.plain,
        hint: "choose another with SAGUIN_HTTP_PORT or broker.operations.listen.tcp.address",
      });
      return true;
    }
  }

  /** Logs the warnings, and keeps them for the page. */
  warnOf(warnings: readonly SettingWarning[]): void {
    for (const { message, fields } of warnings) this.context.log.warn(message, fields);
    this.#warnings = warnings;
  }

  get #keepers(): RoomKeeper[] {
    return [...this.#retention?.keepers.values() ?? []];
  }

  *#ownProblems(): Iterable<Problem | Doubt> {
    const { features: { amqp, backups, bridges }, identities: { sources } } = this;
    const presence = this.#presence.service;
    const alerts = this.#alerts.service;
    for (const service of [this.#certificates, sources, backups, presence, alerts, bridges, amqp]) {
      yield* service?.problems() ?? [];
    }
    yield* this.identities.problems();
    yield* this.#sparkplug.problems();
    for (const recovery of this.recoveries.values()) yield* recovery.problems();
    if (this.reloadFailed) yield critical("reload", "", RELOAD_FAILED);
    yield* this.#reloads?.problems() ?? [doubt("edits_file", "")];
    yield* problemsOf(this.#warnings);
    yield* this.#broker?.peers.gateways.problems() ?? [];
    yield* this.#broker?.former.problems() ?? [];
    yield* this.#broker?.deletions.problems() ?? [];
    for (const keeper of this.#keepers) yield* keeper.yielded.problems();
    yield* this.#formerBridges?.problems() ?? [];
    yield* this.features.ingest?.opened?.problems() ?? [];
  }

  /** Opens what the features have stored. The core calls it before it restores the sessions. */
  async join(broker: Broker, providers: ReadonlyMap<string, Provider>): Promise<void> {
    const { operations, bridges, ingest, amqp } = this.features;
    this.#broker = broker;
    this.#retention = new RetentionChanges(broker, () => this.features.ingest?.opened);
    await this.#retention.start(this.configuration);
    this.#problems = new ProblemList(broker, this.configuration, () => this.#ownProblems());
    const findings = new OwnFindings(broker, this.#problems, () => ({
      bridges: this.features.bridges?.reports() ?? [],
      ingest: this.features.ingest?.tables,
      amqp: amqp?.view,
    }));
    broker.peers.examine = () => findings.examine();
    const { session, storage } = this.configuration;
    const home = providers.get(session.storage)!;
    if (hasEarlierStore(home, storage, KNOWN_GATEWAY.store)) {
      await broker.peers.gateways.load();
    }
    await this.identities.join(broker);
    await operations?.join();
    await bridges?.join(broker);
    this.#formerBridges = new FormerBridges(broker, home, earlierStores(home, storage));
    await this.#formerBridges.configure(this.configuration.bridges);
    await ingest?.join(broker, providers);
    await this.#alerts.join();
    await this.#sparkplug.join(this.configuration);
    await amqp?.join(broker, providers);
  }

  /** Starts what must run between the restoring of the sessions and the first client. */
  async prepare(): Promise<void> {
    await this.#retention.running();
    this.features.ingest?.start();
    await Promise.all(this.#keepers.map((keeper) => keeper.start()));
    await this.#presence.start(this.configuration);
    await this.#alerts.service?.start();
  }

  /** Accepts clients and operators, and starts the work in the background. */
  serve(admission: Admission, reloads: Reloads, startedAt: number): void {
    const { amqp, http, bridges, backups } = this.features;
    this.#reloads = reloads;
    reloads.start();
    this.#serveMqtt(admission);
    amqp?.serve(this.context, admission);
    http?.serve(this.#broker, admission);
    this.#serveOperators(reloads, startedAt);
    bridges?.start();
    backups?.start(this.#broker, reloads.inForce, this.sockets, this.#retention.keepers);
    this.#certificates.start();
  }

  #serveMqtt(admission: Admission): void {
    const { configuration, identities, context: { log, ids } } = this;
    const rules = {
      minProtocolVersion: configuration.mqtt.minProtocolVersion,
      maxClientIdLength: configuration.limits.maxClientIdLength,
      token: (bytes: number) => ids.token(bytes),
    };
    identities.warn(log);
    identities.keepRoomForLogins(log);
    identities.serve();
    for (const listener of this.mqtt) {
      const { name } = listener.configuration;
      listener.serve(this.#broker, rules, admission, identities.at(name));
      log.info("listening", { listener: name, address: listener.socket.address });
    }
  }

  #serveOperators(reloads: Reloads, startedAt: number): void {
    const { features, features: { amqp, http, backups }, identities: { sources } } = this;
    const certificates = this.#certificates;
    features.operations?.serve({
      broker: this.#broker,
      configuration: this.configuration,
      settings: () => reloads.inForce.settings,
      edits: reloads,
      version: VERSION,
      startedAt,
      timers: this.context.timers,
      extensions: () => {
        const { ingest, bridges } = features;
        const presence = this.#presence.service;
        const alerts = this.#alerts.service;
        return [sources, amqp, http, ingest, bridges, backups, presence, alerts, certificates]
          .flatMap((service) => service?.families ?? []);
      },
      problems: this.#problems,
      lastBackup: (name: string) => backups?.lastOf(name),
      formerBridges: this.#formerBridges,
      parked: (name: string) => features.bridges?.parked(name),
      outbound: () => features.bridges?.outbound() ?? [],
      seekable: (name: string) => features.bridges?.seekable(name),
      bridges: (namesClients?: boolean) => features.bridges?.reports(namesClients),
      ingest: () => features.ingest?.tables,
      alerts: () => this.#alerts.service?.alerts,
      amqp: amqp?.view,
      api: amqp?.api,
    });
  }

  get addresses(): BoundAddresses {
    const { amqp, http, operations } = this.features;
    return {
      mqtt: this.mqtt.map(({ socket }) => socket.address),
      amqp: amqp?.sockets.map(({ address }) => address) ?? [],
      http: http?.sockets.map(({ address }) => address),
      operations: operations?.sockets.map(({ address }) => address) ?? [],
      token: operations?.token,
    };
  }

  /** Stops the features, the listeners and the sessions, in that order. Storage stays open. */
  async stop(step: StopStep): Promise<void> {
    const { features, features: { amqp, http, backups, operations }, context } = this;
    await step("HTTP requests", () => http?.drain(context.timers));
    await step("backups", () => backups?.stop());
    await step("old data", () => Promise.all(this.#keepers.map((keeper) => keeper.stop())));
    operations?.stop();
    await step("history", () => Promise.all([operations?.keepHistory(), this.#retention.stop()]));
    // Presence would not report a client that connected from now on.
    if (this.#broker.presence !== undefined) this.#stopAccepting();
    await step("presence", () => this.#presence.stop());
    await step("alerts", () => this.#alerts.service?.stop());
    this.#sparkplug.stop();
    await step("waiting rows", () => features.ingest?.opened?.finish());
    features.ingest?.stop();
    await step("bridges", () => features.bridges?.stop());
    context.log.info("the broker is stopping");
    this.#stopAccepting();
    // Publishers get their answers before the wait for them below ends.
    void this.#broker.publisher.direct.stop();
    await step("AMQP connections", () => amqp?.stop(context));
    await step(
      "new connections",
      () => Promise.all(this.mqtt.map((listener) => listener.finishAccepted(GOODBYE_MS))),
    );
    // Clients need the login sources until here. Closing them ends the waits of Wills and CONNECTs.
    await step("login sources", () => this.identities.sources.close());
    await this.#broker.stopSessions(step);
    await step(
      "MQTT connections",
      () => Promise.all(this.mqtt.map((listener) => listener.drain(GOODBYE_MS))),
    );
  }

  /** Releases the ports without waiting for anything. It may be called after a failed start. */
  close(): void {
    const { http, ingest, operations } = this.features;
    this.#stopAccepting();
    this.#certificates.stop();
    for (const keeper of this.#keepers) void keeper.stop();
    http?.stop();
    ingest?.stop();
    operations?.stop();
  }

  #stopAccepting(): void {
    for (const listener of [...this.mqtt, this.features.amqp]) listener?.stopAccepting();
  }
}

/** Features that are not configured are not imported, because each costs megabytes of memory. */
async function loadFeatures(
  configuration: Configuration,
  identities: Identities,
  context: ProcessContext,
  spawn: (name: string) => Worker,
): Promise<Features> {
  const { amqp, http, operations, ingest, bridges, storage } = configuration;
  const backedUp = [...providersInUse(configuration)].flatMap((name) => {
    const provider = storage.providers.get(name)!;
    return provider.type === "sqlite" && provider.backupDir !== undefined ? [provider] : [];
  });
  return {
    amqp: amqp && new (await import("./amqp.ts")).AmqpService(configuration, amqp, identities),
    http: http && new (await import("./http.ts")).HttpService(http, identities),
    operations: operations &&
      new (await import("./operations.ts")).OperationsService(operations, identities, context),
    ingest: ingest && new (await import("./ingest.ts")).IngestService(ingest, storage),
    bridges: bridges.length === 0
      ? undefined
      : new (await import("./bridges.ts")).BridgeService(configuration),
    backups: backedUp.length === 0
      ? undefined
      : new (await import("./backups.ts")).BackupService(backedUp, context, spawn),
  };
}
