/** Loads the configured login sources. A source that is not configured is never imported. */
import type { LoginSource, LoginSourceName, SourceHost } from "../auth/source.ts";

type OpenSource = (host: SourceHost) => Promise<LoginSource>;

const OPENERS: { readonly [Name in LoginSourceName]?: OpenSource } = {
  // The users that operators manage at run time.
  users: async (host) => (await import("../auth/users/source.ts")).openUsers(host),

  // Tokens.
  jwt: async (host) => (await import("../auth/jwt/source.ts")).openJwt(host),

  // The HTTP back end.
  http: async (host) => new (await import("../auth/http/source.ts")).BackEndSource(host),
};

export function openLoginSource(name: LoginSourceName, host: SourceHost): Promise<LoginSource> {
  return OPENERS[name]!(host);
}
