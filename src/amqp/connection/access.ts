import { type DoorAccess, identify, provedName } from "../../auth/identity.ts";
import type { PasswordChecker } from "../../auth/password_checker.ts";
import type { Access, Credentials, LoginOutcome } from "./login.ts";
import { lapseOf, passwordMark } from "../../auth/login.ts";

/** Logins of one door: its password file, and whether the name may come in by AMQP at all. */
export class DoorLogins implements Access {
  /**
   * @param door what is in force at the door, replaced by a reload
   * @param mayConnect what the ACL says of `{broker: amqp, allow: [connect]}`
   */
  constructor(
    public door: DoorAccess,
    private readonly checker: PasswordChecker,
    private readonly mayConnect: (user: string) => boolean,
  ) {}

  async login(
    { user, password, proved }: Credentials,
    gone: () => boolean,
  ): Promise<LoginOutcome> {
    // PLAIN has no way to offer no name but an empty one.
    const claimed = { proved, user: user === "" ? undefined : user, password };
    const { door } = this;
    const who = await identify(claimed, door, this.checker, gone);
    if ("refused" in who) {
      return { admitted: false, why: who.refused === "server busy" ? "busy" : "wrong" };
    }
    if (!this.mayConnect(who.user)) return { admitted: false, why: "denied" };
    const mark = provedName(claimed, door) === undefined ? passwordMark(door, who.user) : undefined;
    const lapsed = () =>
      lapseOf({ user: who.user, passwordMark: mark }, this.door, undefined)?.why ??
        (this.mayConnect(who.user) ? undefined : "the user may no longer connect to AMQP");
    // A reload may have come while the password was checked.
    if (lapsed() !== undefined) return { admitted: false, why: "wrong" };
    return { admitted: true, user: who.user, lapsed };
  }
}
