import { followClockSteps } from "./clock_steps.ts";
import type { Credentials } from "../auth/credentials.ts";
import { Broker, providersInUse } from "../broker/broker.ts";
import type { Context } from "../broker/context.ts";
import { Counters } from "../broker/diagnostics/counters.ts";
import { packetTrace } from "../broker/diagnostics/trace.ts";
import { AckDrain } from "../broker/drain.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Settings } from "../config/settings.ts";
import { Admission } from "../listeners/admission.ts";
import { MqttListener } from "../mqtt/listeners/listener.ts";
import { systemClock } from "../platform/clock.ts";
import { randomIds } from "../platform/ids.ts";
import { CoalescingLog } from "../platform/coalescing_log.ts";
import { lineWriter, type Log, LogfmtLog } from "../platform/log.ts";
import { HeapTimers } from "../platform/timers.ts";
import { REVISION, VERSION } from "../version.ts";
import { removePidFile, writePidFile, writeReadyFile } from "./pid_file.ts";
import type { AmqpService } from "./amqp.ts";
import { CertificateWatch } from "./certificates.ts";
import { warnOfFewDescriptors } from "./descriptors.ts";
import { HealthSocket } from "./health_socket.ts";
import { MadeFolders } from "./folders.ts";
import { FAILED, Signals, STOPPED } from "./signals.ts";
import { reloadBridges } from "./reload_bridges.ts";
import { awaitLeases, standBy } from "./standby.ts";
import { OwnershipLost } from "../storage/contract.ts";
import { Identities } from "./identities.ts";
import { loadPostgresql, makeProviders, stopProgress } from "./providers.ts";
import { Bursts } from "../broker/bursts.ts";
import { reloadChannels, reloadIngest } from "./reload_data.ts";
import { oneAtATime, type Prepare, reload, reloadListener, reloadLogLevel } from "./reload.ts";
import { PresenceSwitch } from "./presence_switch.ts";
import { limitMemory } from "./memory.ts";

/** How long connections have to receive their last packet when the broker stops. */
const GOODBYE_MS = 2_000;

/**
 * Runs a broker until a signal stops it, and returns the exit code. Ports are bound before storage
 * is opened, so a start that fails on a busy port changes no stored data. Clients are accepted only
 * once storage is open.
 * @throws Error with one sentence that names the problem, if startup fails
 */
export async function startBroker(
  configuration: Configuration,
  credentials: Credentials,
  settings: Settings,
  spawn: (name: string) => Worker,
  readyFile?: string,
): Promise<number> {
  const clock = systemClock;
  clock.watch();
  const startedAt = clock.monotonic();
  const lines = new LogfmtLog(
    configuration.brokerId,
    configuration.logLevel,
    clock,
    lineWriter(Deno.stdout),
  );
  const timers = new HeapTimers(
    clock,
    (error) =>
      lines.error("a timer failed on an internal error", {
        error: error instanceof Error ? error.stack ?? error.message : String(error),
      }),
  );
  const log = new CoalescingLog(lines, timers);
  const always = new LogfmtLog(configuration.brokerId, "info", clock, lineWriter(Deno.stdout));
  packetTrace.attach({ log, always, clock, timers });
  const context: Context = {
    clock,
    timers,
    log,
    ids: randomIds(),
    limits: configuration.limits,
    counters: new Counters(),
    ackCommitIntervalMs: configuration.session.ackCommitIntervalMs,
    bursts: new Bursts(configuration.limits, timers),
    drain: new AckDrain(configuration.session.ackCommitIntervalMs, timers, log),
  };
  const listeners = configuration.mqtt.listeners.map((listener) => new MqttListener(listener));
  const identities = new Identities(configuration, credentials, listeners);
  // Features that are not configured are not imported, because each costs megabytes of memory.
  const amqp = configuration.amqp === undefined
    ? undefined
    : new (await import("./amqp.ts")).AmqpService(configuration, configuration.amqp, identities);
  const http = configuration.http &&
    new (await import("./http.ts")).HttpService(configuration.http, identities);
  const operations = configuration.operations === undefined
    ? undefined
    : new (await import("./operations.ts")).OperationsService(
      configuration.operations,
      identities,
      { clock, timers, log },
    );
  let ingest = configuration.ingest === undefined
    ? undefined
    : new (await import("./ingest.ts")).IngestService(configuration.ingest, configuration.storage);
  let bridges = configuration.bridges.length === 0
    ? undefined
    : new (await import("./bridges.ts")).BridgeService(configuration);
  const backedUp = [...providersInUse(configuration)].flatMap((name) => {
    const provider = configuration.storage.providers.get(name)!;
    return provider.type === "sqlite" && provider.backupDir !== undefined ? [provider] : [];
  });
  const backups = backedUp.length === 0
    ? undefined
    : new (await import("./backups.ts")).BackupService(backedUp, context, spawn);
  const sockets = [
    ...listeners.map(({ socket }) => socket),
    ...amqp?.sockets ?? [],
    ...http?.sockets ?? [],
    ...operations?.sockets ?? [],
  ];
  const certificates = new CertificateWatch(sockets, context);
  // A reload runs only after the broker is open, so this is assigned before it is used.
  let broker: Broker;
  const presence = new PresenceSwitch(() => broker, listeners.map(({ socket }) => socket), amqp);
  const running = { inForce: { settings, configuration } };
  const room = {
    isOpen: (provider: string) => broker.providers.has(provider),
    hasAmqpQueue: (name: string) => amqp?.hasQueue(name) === true,
  };
  const deps: Prepare[] = [
    ...listeners.map(reloadListener),
    ...operations === undefined ? [] : [() => operations.reread()],
    // The channels are applied before the permissions, which may name them.
    reloadChannels(() => broker),
    reloadIngest(() => broker, () => ingest, (service) => ingest = service),
    reloadBridges(() => broker, () => bridges, (service) => bridges = service),
    (_now, next) => identities.reread(next),
    ...amqp === undefined ? [] : [() => amqp.reread()],
    presence.reload,
    ...http === undefined ? [] : [(_now: Configuration, next: Configuration) => http.reread(next)],
    () => ({ apply() {}, report: () => certificates.warn() }),
    reloadLogLevel(lines, configuration),
  ];
  const stop = new Signals(
    log,
    oneAtATime(() => reload(running, room, deps, log), log),
  );
  stop.listen();
  if (readyFile !== undefined) writeReadyFile(readyFile, log);
  const folders = new MadeFolders();
  const health = new HealthSocket(configuration, log);
  let started = false;
  try {
    folders.make(configuration, log);
    await Promise.all(sockets.map((socket) => socket.lookUp()));
    const bind = () => [...listeners, amqp, http].forEach((listener) => listener?.bind());
    // A standby broker does not bind yet, so that a client with two addresses is refused and tries
    // the other at once.
    if (!configuration.standby) bind();
    operations?.bind();
    for (const socket of sockets) socket.bindFurther(log);
    const providers = makeProviders(configuration, {
      clock,
      timers,
      log,
      revision: REVISION,
      spawn,
      postgresql: await loadPostgresql(configuration),
      onFatal: (error) => {
        stop.fail(error);
        // Disconnect the clients in this event-loop turn, before any of them gets another reply.
        if (started && error instanceof OwnershipLost) void broker.sessions.disconnects.stop();
      },
    });
    if (configuration.standby) {
      operations?.standBy();
      health.standBy();
      if (!await standBy(providers, configuration, stop.requested, log)) return STOPPED;
      health.close();
      bind();
      for (const socket of sockets) socket.bindFurther(log);
    } else if (!await awaitLeases(providers, stop.requested, log)) return STOPPED;
    broker = await Broker.open(
      context,
      configuration,
      providers,
      identities.access,
      async (made) => {
        await identities.join(made);
        await operations?.join();
        await bridges?.join(made);
        await ingest?.join(made, providers);
        await amqp?.join(made, providers);
      },
    );
    ingest?.start();
    try {
      await presence.start(configuration);
      if (configuration.pidFile !== undefined) writePidFile(configuration.pidFile);
    } catch (error) {
      await broker.close();
      throw error;
    }
    await limitMemory(broker, spawn);
    const admission = new Admission(configuration.limits.maxConnections);
    serve(broker, configuration, listeners, admission, identities);
    amqp?.serve(context, admission);
    http?.serve(broker, admission);
    operations?.serve({
      broker,
      configuration,
      settings: () => running.inForce.settings,
      version: VERSION,
      startedAt,
      timers,
      extensions: () =>
        [identities.sources, amqp, http, ingest, bridges, backups, presence.service, certificates]
          .flatMap((service) => service?.families ?? []),
      problems: () => [
        ...certificates.problems(),
        ...identities.sources.problems(),
        ...backups?.problems() ?? [],
        ...presence.service?.problems() ?? [],
      ],
      parked: (name: string) => bridges?.parked(name),
      seekable: (name: string) => bridges?.seekable(name),
      bridges: () => bridges?.reports(),
      ingest: () => ingest?.tables,
      amqp: amqp?.view,
      api: amqp?.api,
    });
    bridges?.start();
    backups?.start();
    certificates.start();
    log.info("the broker is running", { version: VERSION, revision: REVISION, pid: Deno.pid });
    started = true;
    followClockSteps([...providers.values()], timers, log);
    stop.progress = () => stopProgress(providers);
    stop.running();
    if (!settings.complete) {
      (await import("./banner.ts")).printBanner(broker, configuration, {
        mqtt: listeners.map((listener) => listener.address),
        amqp: amqp?.addresses ?? [],
        http: http?.addresses,
        operations: operations?.addresses ?? [],
        token: operations?.token,
      });
    }
    const tried = warnOfFewDescriptors(
      configuration.limits.maxConnections,
      () => admission.open,
      log,
    );
    const code = await stop.requested;
    // Stop offering jobs now. MQTT workers stay connected while bridges and AMQP clients close, and
    // would keep taking jobs.
    for (const channel of broker.channels.values()) {
      if (channel.kind === "queue") channel.stopOffering();
    }
    for (const provider of providers.values()) provider.stopWaiting?.();
    // Wait for the descriptor check to release its descriptors, because shutdown needs to open
    // files.
    await tried;
    await http?.drain(timers);
    await backups?.stop();
    operations?.stop();
    await operations?.keepHistory();
    if (broker.presence !== undefined) {
      // A client that connected from now on would not be reported.
      for (const listener of [...listeners, amqp]) listener?.stopAccepting();
    }
    await presence.stop();
    ingest?.stop();
    await bridges?.stop();
    await identities.sources.close();
    const whole = await shutDown(broker, listeners, amqp, log);
    if (configuration.pidFile !== undefined) removePidFile(configuration.pidFile);
    log.flush();
    log.info("the broker has stopped");
    return whole ? code : FAILED;
  } finally {
    for (const listener of listeners) listener.stopAccepting();
    amqp?.stopAccepting();
    http?.stop();
    ingest?.stop();
    operations?.stop();
    health.close();
    timers.stop();
    if (!started) folders.abandon();
    if (readyFile !== undefined) removePidFile(readyFile);
  }
}

function serve(
  broker: Broker,
  configuration: Configuration,
  listeners: readonly MqttListener[],
  admission: Admission,
  identities: Identities,
): void {
  const { log } = broker.context;
  const rules = {
    minProtocolVersion: configuration.mqtt.minProtocolVersion,
    maxClientIdLength: configuration.limits.maxClientIdLength,
    token: (bytes: number) => broker.context.ids.token(bytes),
  };
  identities.warn(log);
  identities.serve();
  for (const listener of listeners) {
    const { name } = listener.configuration;
    listener.serve(broker, rules, admission, identities.at(name));
    log.info("listening", { listener: name, address: listener.address });
  }
}

/**
 * Stops the listeners, the sessions and storage, in that order. Returns false if some data could
 * not be stored.
 */
async function shutDown(
  broker: Broker,
  listeners: readonly MqttListener[],
  amqp: AmqpService | undefined,
  log: Log,
): Promise<boolean> {
  log.info("the broker is stopping");
  for (const listener of listeners) listener.stopAccepting();
  amqp?.stopAccepting();
  await amqp?.stop(broker.context);
  await Promise.all(listeners.map((listener) => listener.finishAccepted(GOODBYE_MS)));
  await broker.stopSessions();
  await Promise.all(listeners.map((listener) => listener.drain(GOODBYE_MS)));
  return await broker.close();
}
