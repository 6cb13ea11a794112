import type { Configuration } from "../config/configuration.ts";
import type { Problem } from "../platform/problem.ts";
import type { Family } from "../platform/exposition.ts";
import { systemClock, toMilliseconds } from "../platform/time/clock.ts";
import type { PreparedReload } from "../config/prepared_reload.ts";
import { badCredentials, type Identification } from "./identity.ts";
import { type Lapse, LOGIN_EXPIRED } from "./login.ts";
import { hasControlCharacter } from "../passwords/lines.ts";
import { type Carried, MOST_RIGHTS_SIZE, NO_RIGHTS, rightsSize } from "./rights.ts";
import type {
  Identity,
  LoginAttempt,
  LoginRights,
  LoginSource,
  LoginSourceName,
  SourceAnswer,
} from "./source.ts";

const SOURCE_REMOVED: Lapse = {
  why: "the source of the login is no longer configured",
  userRemains: false,
};

export const NAME_TAKEN: Lapse = {
  why: "the name belongs to a user of a password file or to a run-time user",
  userRemains: true,
};

export class LoginSources {
  readonly #open = new Map<LoginSourceName, LoginSource>();

  constructor(private readonly inPasswordFile: (user: string) => boolean) {}

  add(name: LoginSourceName, source: LoginSource): void {
    this.#open.set(name, source);
  }

  get(name: LoginSourceName): LoginSource | undefined {
    return this.#open.get(name);
  }

  /** Asks the named sources in order. Returns undefined if none of them knows the name. */
  async ask(
    names: readonly LoginSourceName[],
    attempt: LoginAttempt,
    hasFile = false,
  ): Promise<Identification | undefined> {
    for (const name of names) {
      // A token names its own user.
      if (attempt.user === "" && name !== "jwt" && !this.#asksNameless(name, attempt)) continue;
      // The password of a user of another listener is not sent to the back end.
      if (name === "http" && this.#isTaken(attempt.user)) return badCredentials(NAME_TAKEN.why);
      const answer = await this.#open.get(name)!.check(attempt);
      if (attempt.gone()) {
        return { refused: "gone", cause: "the client left before its login was checked" };
      }
      switch (answer.answer) {
        case "admit":
          return this.#admit(name, attempt.user, answer);
        case "refuse":
          return badCredentials(answer.cause);
        case "unavailable":
          return { refused: "unavailable", cause: answer.cause };
      }
    }
    if (hasFile || attempt.user === "") return undefined;
    for (const name of names) await this.#open.get(name)!.pretendToCheck?.(attempt);
    return undefined;
  }

  #asksNameless(name: LoginSourceName, attempt: LoginAttempt): boolean {
    // Many HTTP clients send their password only after a request without one has got 401.
    const awaitsChallenge = attempt.protocol === "http" && attempt.password.length === 0 &&
      attempt.clientId === undefined;
    return this.#open.get(name)!.takesNameless === true && !attempt.mayBeAnonymous &&
      !awaitsChallenge;
  }

  #admit(
    source: LoginSourceName,
    sent: string,
    answer: Extract<SourceAnswer, { answer: "admit" }>,
  ): Identification {
    const { user = sent, expiresAt, mark } = answer;
    if ((user === "" && !this.#open.get(source)!.takesNameless) || hasControlCharacter(user)) {
      return badCredentials("the name is empty or holds a control character");
    }
    const rights = this.#open.get(source)!.rightsOf === undefined ? answer.rights : undefined;
    if (rightsSize(rights) > MOST_RIGHTS_SIZE) {
      return badCredentials(
        `the login's roles and rules are larger than ${MOST_RIGHTS_SIZE / 1024} KiB`,
      );
    }
    const who: Identity = {
      user,
      source,
      ...mark !== undefined && { passwordMark: mark },
      ...rights && { rights },
      ...expiresAt !== undefined && expiresAt !== Infinity && { expiresAt },
    };
    const lapse = this.lapse(who);
    return lapse === undefined ? who : badCredentials(lapse.why);
  }

  #isTaken(user: string): boolean {
    return this.inPasswordFile(user) || this.#open.get("users")?.knows?.(user) === true;
  }

  /** Returns why the sources no longer accept a login, or undefined if they still do. */
  lapse(login: Identity): Lapse | undefined {
    const { source: name, expiresAt = Infinity } = login;
    if (name === undefined) return this.#open.get("users")?.lapseOfProved?.(login.user);
    const source = this.#open.get(name);
    if (source === undefined) return SOURCE_REMOVED;
    if (name !== "users" && this.#isTaken(login.user)) return NAME_TAKEN;
    return source.lapse?.(login) ??
      (expiresAt <= toMilliseconds(systemClock.wall()) ? LOGIN_EXPIRED : undefined);
  }

  /** See `LoginSource.withClientId`. Password files and certificates ignore the client id. */
  withClientId(login: Identity, clientId: string | undefined): Identity | undefined {
    if (login.source === undefined) return login;
    return this.#open.get(login.source)?.withClientId?.(login, clientId);
  }

  /** Returns the rights that a login has now. A login of a source that is switched off has none. */
  rightsOf(user: string, { source: name, rights }: Carried): LoginRights | undefined {
    if (name === undefined) return undefined;
    const source = this.#open.get(name);
    if (source === undefined) return NO_RIGHTS;
    return source.rightsOf === undefined ? rights : source.rightsOf(user);
  }

  async reread(next: Configuration): Promise<PreparedReload[]> {
    const prepared: PreparedReload[] = [];
    for (const source of this.#open.values()) {
      if (source.reread !== undefined) prepared.push(await source.reread(next));
    }
    return prepared;
  }

  get families(): readonly Family<unknown>[] {
    return [...this.#open.values()].flatMap((source) => source.families ?? []);
  }

  problems(): Problem[] {
    return [...this.#open.values()].flatMap((source) => source.problems?.() ?? []);
  }

  async close(): Promise<void> {
    for (const source of this.#open.values()) await source.close?.();
  }
}
