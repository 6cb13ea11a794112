/** Turns the claims of a token whose signature is good into a login, or into a refusal. */
import { ANY_VALUE } from "../../config/table/jwt.ts";
import { EARLIEST_TRUE_TIME } from "../../platform/time/clock.ts";
import { type Narrowing, readTopicRules, rightsFor } from "../acl/login_topics.ts";
import type { RuleClient } from "../acl/rule_conditions.ts";
import { isInMilliseconds } from "../expiry.ts";
import type { LoginRights, SourceAnswer } from "../source.ts";
import type { JwtConfiguration } from "./keys.ts";

/**
 * The least leeway before `nbf`. Issuers write the current time there, so without it a clock that is
 * a moment behind would refuse every fresh token.
 */
const LEAST_EARLY_MS = 5_000;

/** The latest time that a `Date` can hold. A later expiry is stored as this. */
const LATEST_TIME = 8.64e15;

/** The maximum length of a user name from a token, as for a run-time user. */
const LONGEST_NAME = 1_024;

/** The maximum length of a claim that the cause of a refusal quotes. */
const LONGEST_STATED = 160;

type Claims = Readonly<Record<string, unknown>>;

type ClaimsAnswer =
  | Extract<SourceAnswer, { answer: "admit" }> & Narrowing
  | Extract<SourceAnswer, { cause: string }>;

export function refusal(cause: string): Extract<SourceAnswer, { answer: "refuse" }> {
  return { answer: "refuse", cause };
}

/**
 * Returns the claim at a path such as `realm_access.roles`. A name may itself hold dots, as in
 * `https://example.com/roles`, so the longest name that exists is taken at each step.
 */
export function claimAt(claims: unknown, path: string): unknown {
  if (typeof claims !== "object" || claims === null) return undefined;
  for (let end = path.length; end > 0; end = path.lastIndexOf(".", end - 1)) {
    const name = path.slice(0, end);
    if (!Object.hasOwn(claims, name)) continue;
    const value = (claims as Claims)[name];
    return end === path.length ? value : claimAt(value, path.slice(end + 1));
  }
  return undefined;
}

/** @param now the system's time in Unix milliseconds */
export function judgeClaims(
  claims: Claims,
  attempt: RuleClient,
  jwt: JwtConfiguration,
  now: number,
): ClaimsAnswer {
  const fault = addressFault(claims, jwt) ?? timeFault(claims, jwt, now);
  if (fault !== undefined) return refusal(fault);
  const user = nameIn(claimAt(claims, jwt.userClaim));
  if (user === undefined) {
    return refusal(`the token has no user name in its claim ${jwt.userClaim}; see user_claim`);
  }
  if (jwt.matchUser && attempt.user !== user) return refusal("the token is of another user");
  const { clientIdClaim } = jwt;
  if (clientIdClaim !== undefined && attempt.clientId !== undefined) {
    if (nameIn(claimAt(claims, clientIdClaim)) !== attempt.clientId) {
      return refusal(`the client id is not that of the token's claim ${clientIdClaim}`);
    }
  }
  const carried = rightsIn(claims, jwt, { ...attempt, user });
  if (typeof carried === "string") return refusal(carried);
  const exp = claims.exp as number | undefined;
  if (now < EARLIEST_TRUE_TIME && jwt.unsetClock === "refuse" && exp !== undefined) {
    return { answer: "unavailable", cause: "the system clock is not set; see unset_clock" };
  }
  const expiresAt = exp === undefined
    ? undefined
    : Math.min(exp * 1_000 + jwt.leewayMs, LATEST_TIME);
  return { answer: "admit", user, expiresAt, ...carried };
}

function addressFault(
  { iss, aud }: Claims,
  { issuer, audience }: JwtConfiguration,
): string | undefined {
  const lacks = (values: readonly unknown[], wanted = ANY_VALUE) =>
    wanted !== ANY_VALUE && !values.includes(wanted);
  if (lacks([iss], issuer)) return `the token is of another issuer: ${stated("iss", iss)}`;
  const audiences = valuesOf(aud);
  if (audience === undefined && audiences.length > 0) {
    return `the token names an audience, and none is configured: ${stated("aud", aud)}; ` +
      "if that is this broker, write it as broker.auth.jwt.audience";
  }
  if (lacks(audiences, audience)) return `the token is for another audience: ${stated("aud", aud)}`;
  return undefined;
}

/** Some issuers write null, "" or [] for a claim that they do not set. */
function valuesOf(claim: unknown): unknown[] {
  return [claim].flat().filter((each) => (each ?? "") !== "");
}

/** Says what a claim holds, so that an operator can compare it with the configuration. */
function stated(name: string, claim: unknown): string {
  const texts = valuesOf(claim).map((each) => typeof each === "object" ? "no text" : each);
  if (texts.length === 0) return `it has no ${name}`;
  return `its ${name} is ${texts.join(", ").slice(0, LONGEST_STATED).toWellFormed()}`;
}

function timeFault({ exp, nbf }: Claims, jwt: JwtConfiguration, now: number): string | undefined {
  if (exp === undefined && jwt.requireExpiry) return "the token has no exp; see require_expiry";
  if ([exp, nbf].some((time) => time !== undefined && typeof time !== "number")) {
    return "the token's exp or nbf is no number";
  }
  if (isInMilliseconds(exp as number)) {
    return "the token's exp is in milliseconds; its issuer must write seconds";
  }
  // Even without a clock it is known that the time is not before this code was written.
  if ((exp as number) * 1_000 + jwt.leewayMs <= Math.max(now, EARLIEST_TRUE_TIME)) {
    return "the token has expired";
  }
  const early = (nbf as number) * 1_000 - now > Math.max(jwt.leewayMs, LEAST_EARLY_MS);
  return early && now >= EARLIEST_TRUE_TIME
    ? "the token is not valid yet, or the broker's clock is behind"
    : undefined;
}

/** Some issuers write ids as numbers. One that JSON cannot hold exactly could name another user. */
function nameIn(claim: unknown): string | undefined {
  if (Number.isSafeInteger(claim)) return String(claim);
  const fits = typeof claim === "string" && claim !== "" && claim.length <= LONGEST_NAME;
  return fits && claim.isWellFormed() ? claim : undefined;
}

function rightsIn(
  claims: Claims,
  { rolesClaim, aclClaim }: JwtConfiguration,
  client: RuleClient,
): Narrowing & { rights?: LoginRights } | string {
  let rights: LoginRights | undefined;
  if (rolesClaim !== undefined) {
    const claim = claimAt(claims, rolesClaim) ?? [];
    const names = typeof claim === "string" ? claim.split(/[ ,]+/) : claim;
    if (!Array.isArray(names) || names.some((name) => typeof name !== "string")) {
      return `the token's claim ${rolesClaim} is neither a text nor a list of texts`;
    }
    // The order is fixed, so that a fresh token with the same roles is known as having the same rights.
    rights = { roles: [...new Set<string>(names)].filter((name) => name !== "").sort() };
  }
  const acl = claimAt(claims, aclClaim) ?? undefined;
  if (acl === undefined) return { rights, narrowed: 0, unevaluated: [] };
  const reading = readTopicRules(acl);
  if ("fault" in reading) return `the token's claim ${aclClaim} ${reading.fault}`;
  const granted = rightsFor(reading, client);
  return { ...granted, rights: { ...rights, ...granted.rights } };
}
