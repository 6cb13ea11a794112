import { jsonValue } from "../../platform/text/decoding.ts";
import type { Login } from "../contract.ts";

/** Returns undefined if the text is invalid. */
export function parseLogin(text: string): Login | undefined {
  const login = jsonValue(text) as Login | null | undefined;
  const { user, listener, keepAlive, certificate, runs = [], packetIds, deletionsFrom = [] } =
    login ?? {};
  const whole = typeof user === "string" && typeof listener === "string" &&
    typeof keepAlive === "number" && (certificate === undefined ||
      (Array.isArray(certificate?.authorities) && Array.isArray(certificate.serials)));
  const hasRuns = Array.isArray(runs) && runs.every(Number.isInteger);
  const hasIds = packetIds === undefined ||
    [packetIds?.epoch, packetIds?.refusedReleases].every(Number.isInteger);
  const hasOffsets = Array.isArray(deletionsFrom) &&
    deletionsFrom.every((each) => Array.isArray(each) && Number.isInteger(each[1]));
  return whole && hasRuns && hasIds && hasOffsets && areRights(login!.rights) ? login! : undefined;
}

/** Returns true if a stored value is absent, or has the form of a login's rights. */
export function areRights(rights: Login["rights"]): boolean {
  if (rights === undefined) return true;
  if (typeof rights !== "object" || rights === null) return false;
  const { roles = [], topics = [] } = rights;
  return Array.isArray(roles) && Array.isArray(topics) &&
    topics.every((rule) => typeof rule?.filter === "string");
}
