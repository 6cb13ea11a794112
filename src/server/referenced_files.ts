import { type Credentials, loadingCredentials } from "../auth/credentials.ts";
import { readSecrets } from "../bridge/client/secrets.ts";
import type { Configuration } from "../config/configuration.ts";
import type { ConfigurationPair } from "../config/in_force.ts";
import type { ReadFile } from "../config/named_files.ts";
import { readClientTls } from "../config/resolve/client_tls.ts";
import { Findings } from "../config/yaml/finding.ts";
import { checkTlsFiles } from "../listeners/tls/files.ts";
import { atOnce, type Steps } from "../platform/async/steps.ts";

export interface ReferencedFiles {
  readonly credentials: Credentials;
  /** One sentence for each key for tokens that cannot be used. */
  readonly skippedKeys: readonly string[];
  /** The errors in the files. Empty if they have none. */
  readonly findings: string;
}

export function backsUpFiles({ storage }: Configuration): boolean {
  return storage.providers.values().some((each) => each.type === "sqlite" && each.backupFiles);
}

interface ReferencedReading {
  /** True to keep what was read in `settings.referenced`. */
  readonly keepsBytes: boolean;
  readonly run: (steps: Steps<Credentials>) => Credentials | Promise<Credentials>;
}

/** Reads and checks the files that a configuration refers to, as a start needs them. */
export async function readReferencedFiles(
  { configuration, settings }: ConfigurationPair,
  read: ReadFile,
  { keepsBytes, run }: ReferencedReading = { keepsBytes: backsUpFiles(configuration), run: atOnce },
): Promise<ReferencedFiles> {
  const kept = settings.referenced = new Map<string, Uint8Array>();
  const readFile = (file: string) => {
    const bytes = read(file);
    if (keepsBytes) kept.set(file, bytes);
    return bytes;
  };
  const findings = new Findings();
  const credentials = await run(loadingCredentials(configuration, readFile, findings));
  const { bridges, files } = configuration;
  const backEnd = configuration.auth?.http;
  if (backEnd) readClientTls(backEnd, readFile, (file, says) => files.refuse(file, says, findings));
  const jwt = configuration.auth?.jwt;
  const skippedKeys: string[] = [];
  if (jwt !== undefined) {
    const { readJwtFiles } = await import("../auth/jwt/keys.ts");
    const { skipped } = readJwtFiles(jwt, readFile, (file, says) => {
      if (file !== undefined) return files.refuse(file, says, findings);
      const { place, path } = settings.at("broker.auth.jwt.secret")!;
      findings.add(place, path, says);
    });
    const from = jwt.jwksFile ?? jwt.publicKeyFile;
    for (const { key, why } of skipped) {
      skippedKeys.push(`key ${key} of ${from} is skipped: it ${why}`);
    }
  }
  for (const bridge of bridges) {
    readSecrets(bridge, readFile, (file, says) => files.refuse(file, says, findings));
  }
  for (const provider of configuration.storage.providers.values()) {
    if (provider.type === "postgresql" && provider.passwordFile) {
      files.read(provider.passwordFile, readFile, findings);
    }
  }
  const definitionsFile = configuration.amqp?.definitionsFile;
  if (definitionsFile !== undefined) {
    const { parseDefinitions } = await import("../amqp/definitions/document.ts");
    const bytes = files.read(definitionsFile, readFile, findings);
    const definitions = bytes && parseDefinitions(bytes);
    if (typeof definitions === "string") files.refuse(definitionsFile, definitions, findings);
  }
  checkTlsFiles(configuration, readFile, findings);
  return {
    credentials,
    skippedKeys,
    findings: findings.empty ? "" : findings.report(configuration.file),
  };
}
