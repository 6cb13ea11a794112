import type { Broker } from "../../broker/broker.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import type { Problem } from "../../platform/problem.ts";
import type { Certificates } from "../../sparkplug/certificates.ts";
import type { Rebirths } from "../../sparkplug/rebirths.ts";
import { failureOfWrite } from "../../storage/contract.ts";
import { CERTIFICATES } from "../../topics/filter.ts";
import type { Prepare } from "../reload/reload.ts";

type SparkplugSettings = Configuration["mqtt"]["sparkplug"];

/**
 * Switches certificates and requests for a rebirth on and off, at the start and by a reload. It loads
 * each on first use.
 */
export class SparkplugSwitch {
  #certificates: Certificates | undefined;
  #rights: Broker["access"]["withCertificates"];
  #rebirths: Rebirths | undefined;

  constructor(
    private readonly broker: () => Broker,
    private readonly ingest: () => Ingest | undefined,
  ) {}

  /**
   * Call it after the tables are open and before the sessions are restored, which may be owed
   * certificates.
   * @throws StorageFailure
   */
  async join({ mqtt: { sparkplug } }: Configuration): Promise<void> {
    const { retained } = this.broker();
    const filter = `${CERTIFICATES}#`;
    const hasLeftOvers = !sparkplug.certificates && retained.size() > 0 &&
      retained.mayMatch?.(filter) !== false &&
      (await retained.scan(filter, 0, false).next(1)).length > 0;
    await this.#load({ ...sparkplug, certificates: sparkplug.certificates || hasLeftOvers });
    this.#apply(sparkplug);
    if (hasLeftOvers) await this.#clear();
  }

  /** This step must run after the step for tables. */
  readonly reload: Prepare = (_now, { mqtt: { sparkplug } }) => ({
    open: () => this.#load(sparkplug),
    apply: () => this.#apply(sparkplug),
    enforce: async () => {
      if (!sparkplug.certificates && this.broker().access.withCertificates) await this.#clear();
    },
    report() {},
  });

  problems(): Iterable<Problem> {
    return this.#certificates?.problems() ?? [];
  }

  stop(): void {
    this.#requestRebirths(false);
    this.#certificates?.stop();
  }

  async #load({ certificates, requestRebirth }: SparkplugSettings): Promise<void> {
    const { publisher, context, routes } = this.broker();
    if (certificates && this.#certificates === undefined) {
      const { withCertificates } = await import("../../sparkplug/certificate_rights.ts");
      const { Certificates } = await import("../../sparkplug/certificates.ts");
      this.#rights = (rules) => withCertificates(rules, routes);
      this.#certificates = new Certificates(publisher, context);
    }
    if (requestRebirth && this.#rebirths === undefined) {
      const { Rebirths } = await import("../../sparkplug/rebirths.ts");
      this.#rebirths = new Rebirths(publisher, context);
    }
  }

  #apply({ certificates, requestRebirth }: SparkplugSettings): void {
    const { publisher, routes, context } = this.broker();
    publisher.certificates = certificates ? this.#certificates : undefined;
    routes.keepsCertificates = context.keepsCertificates = certificates;
    if (certificates) this.#guard(true);
    this.#requestRebirths(requestRebirth);
  }

  /** The certificates stay guarded until they are gone. After a failure, a reload tries again. */
  async #clear(): Promise<void> {
    this.#guard(true);
    const failure = await failureOfWrite(this.#certificates!.clear());
    if (failure === undefined) return this.#guard(false);
    const { log } = this.broker().context;
    log.warn("cannot remove outdated Sparkplug certificates", { error: failure.message });
  }

  #guard(isOn: boolean): void {
    const { access } = this.broker();
    if (isOn === (access.withCertificates !== undefined)) return;
    access.withCertificates = isOn ? this.#rights : undefined;
    access.refresh();
  }

  #requestRebirths(isOn: boolean): void {
    const rebirths = this.#rebirths;
    if (rebirths === undefined) return;
    const { copying } = this.broker().publisher;
    const ingest = this.ingest();
    if (ingest !== undefined) ingest.onMissingBirth = isOn ? rebirths.missed : undefined;
    if (copying.includes(rebirths)) copying.splice(copying.indexOf(rebirths), 1);
    if (isOn) copying.push(rebirths);
    else rebirths.schedule.pause();
  }
}
