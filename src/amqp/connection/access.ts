import { identify, type ListenerAccess, provedName } from "../../auth/identity.ts";
import type { PasswordChecker } from "../../auth/password_checker.ts";
import type { Access, LoginOutcome, SaslCredentials } from "./login.ts";
import { lapseOf, LOGIN_REQUIRED, passwordMark } from "../../auth/login.ts";

/**
 * Authenticates the clients of one AMQP listener against its password file, and checks that the ACL
 * lets the user connect by AMQP.
 */
export class ListenerLogins implements Access {
  /**
   * @param listener the listener's authentication settings, which are replaced when the broker
   *   reloads its password files
   * @param mayConnect returns whether the ACL file allows the user to connect by AMQP
   */
  constructor(
    public listener: ListenerAccess,
    private readonly checker: PasswordChecker,
    private readonly mayConnect: (user: string) => boolean,
  ) {}

  get ignoresProvedName(): boolean {
    return this.listener.ignoresProvedName === true;
  }

  async login(
    { user, password, proved }: SaslCredentials,
    gone: () => boolean,
  ): Promise<LoginOutcome> {
    // With SASL PLAIN, an empty user name is the only way to send none.
    const claimed = { proved, user: user === "" ? undefined : user, password };
    const { listener } = this;
    const who = await identify(claimed, listener, this.checker, gone);
    if ("refused" in who) {
      return { admitted: false, why: who.refused === "server busy" ? "busy" : "wrong" };
    }
    if (!this.mayConnect(who.user)) return { admitted: false, why: "denied" };
    const mark = provedName(claimed, listener) === undefined
      ? passwordMark(listener, who.user)
      : undefined;
    const lapsed = () =>
      (who.user === "" && !this.listener.allowAnonymous ? LOGIN_REQUIRED.why : undefined) ??
        lapseOf({ user: who.user, passwordMark: mark }, this.listener, undefined)?.why ??
        (this.mayConnect(who.user) ? undefined : "the user may no longer connect to AMQP");
    // The configuration may have been reloaded while the password was checked.
    if (lapsed() !== undefined) return { admitted: false, why: "wrong" };
    return { admitted: true, user: who.user, lapsed };
  }
}
