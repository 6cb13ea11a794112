import type { Credentials } from "../../auth/credentials.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import type { ReadFile } from "../../config/named_files.ts";

/** A right that 0.9.0 gave and this release does not, and the line that gives it back. */
export interface UpgradeNote {
  /** Who may lose what. One or more sentences, without the last full stop. */
  readonly loss: string;
  /** Completes "To prevent that, ", such as `add to the role tasks in /etc/saguin/acl.yaml` or `run`. */
  readonly how: string;
  /** What to write or run, exactly. It may have several lines. */
  readonly line: string;
}

export interface SiteProviders extends Pick<ConfigurationPair, "configuration"> {
  /** The names of the providers whose servers the check has already waited for in vain. */
  readonly unanswered?: readonly string[];
}

/** The files of a site that is about to be upgraded. The earlier release may be running on them. */
export interface UpgradeSite extends ConfigurationPair, SiteProviders {
  /** A password or ACL file with errors is missing here, or incomplete. */
  readonly credentials: Credentials;
  readonly readFile: ReadFile;
}

/** Finds the notes of one kind. It changes nothing, and throws if it cannot read what it needs. */
export type NoteFinder = (
  site: UpgradeSite,
) => Iterable<UpgradeNote> | Promise<Iterable<UpgradeNote>>;
