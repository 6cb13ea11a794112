import type { AccessControl } from "../../auth/acl/access.ts";
import type { Claimed, Identification, ListenerAccess } from "../../auth/identity.ts";
import type { Lapse } from "../../auth/login.ts";
import { rightsSize } from "../../auth/rights.ts";
import type { Identity } from "../../auth/source.ts";
import type { Access, LoginOutcome, SaslCredentials } from "./login.ts";
import { MOST_AMQP_RIGHTS_SIZE, ownerText } from "../owner.ts";

/** The part of the server's `Identities` that AMQP uses. */
interface AmqpIdentities {
  readonly access: AccessControl;
  accessAt(protocol: "amqp", listener: string): ListenerAccess;
  logIn(
    protocol: "amqp",
    listener: string,
    claimed: Claimed,
    gone: () => boolean,
  ): Promise<Identification>;
  lapse(protocol: "amqp", listener: string, who: Identity): Lapse | undefined;
}

/** Logs in the clients of one listener, and checks that their rights let them connect by AMQP. */
export class ListenerLogins implements Access {
  constructor(private readonly identities: AmqpIdentities, private readonly name: string) {}

  get listener(): ListenerAccess {
    return this.identities.accessAt("amqp", this.name);
  }

  get ignoresProvedName(): boolean {
    return this.listener.ignoresProvedName === true;
  }

  async login(credentials: SaslCredentials, gone: () => boolean): Promise<LoginOutcome> {
    const outcome = await this.#login(credentials, gone);
    if (outcome.admitted) return outcome;
    const shownUser = this.identities.access.shownName(credentials.user);
    return shownUser === credentials.user ? outcome : { ...outcome, shownUser };
  }

  async #login(
    { user, password, proved, address }: SaslCredentials,
    gone: () => boolean,
  ): Promise<LoginOutcome> {
    const { identities, name } = this;
    // With SASL PLAIN, an empty user name is the only way to send none.
    const claimed = { proved, user: user === "" ? undefined : user, password, address };
    const who = await identities.logIn("amqp", name, claimed, gone);
    if ("refused" in who) {
      const { refused, cause } = who;
      const why = refused === "server busy"
        ? "busy"
        : refused === "unavailable"
        ? refused
        : "wrong";
      const { loginSources, admitsNobody } = this.listener;
      return {
        admitted: false,
        why,
        ...(why === "busy" || loginSources || admitsNobody) && { cause },
      };
    }
    if (rightsSize(who.rights) > MOST_AMQP_RIGHTS_SIZE) {
      const cause = `the login's roles and rules are larger than ${
        MOST_AMQP_RIGHTS_SIZE / 1024
      } KiB`;
      return { admitted: false, why: "denied", cause };
    }
    const mayConnect = () =>
      identities.access.rules(who.user, undefined, undefined, who).mayConnectAmqp;
    if (!mayConnect()) return { admitted: false, why: "denied" };
    const lapsed = () =>
      identities.lapse("amqp", name, who)?.why ??
        (mayConnect() ? undefined : "the user may no longer connect to AMQP");
    // The configuration may have been reloaded while the password was checked.
    if (lapsed() !== undefined) return { admitted: false, why: "wrong" };
    const { source, expiresAt } = who;
    const renewable = source === "jwt" || expiresAt !== undefined;
    return { admitted: true, user: ownerText(who.user, who), lapsed, expiresAt, renewable };
  }
}
