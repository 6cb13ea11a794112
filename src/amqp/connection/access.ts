import { identify, type ListenerAccess, provedName } from "../../auth/identity.ts";
import type { PasswordChecker } from "../../auth/password_checker.ts";
import type { Access, LoginOutcome, SaslCredentials } from "./login.ts";
import { lapseOf, passwordMark } from "../../auth/login.ts";

/** Logins of one listener: its password file, and whether the name may come in by AMQP at all. */
export class ListenerLogins implements Access {
  /**
   * @param listener what is in force at the listener, replaced by a reload
   * @param mayConnect what the ACL says of `{broker: amqp, allow: [connect]}`
   */
  constructor(
    public listener: ListenerAccess,
    private readonly checker: PasswordChecker,
    private readonly mayConnect: (user: string) => boolean,
  ) {}

  async login(
    { user, password, proved }: SaslCredentials,
    gone: () => boolean,
  ): Promise<LoginOutcome> {
    // PLAIN has no way to offer no name but an empty one.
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
      lapseOf({ user: who.user, passwordMark: mark }, this.listener, undefined)?.why ??
        (this.mayConnect(who.user) ? undefined : "the user may no longer connect to AMQP");
    // A reload may have come while the password was checked.
    if (lapsed() !== undefined) return { admitted: false, why: "wrong" };
    return { admitted: true, user: who.user, lapsed };
  }
}
