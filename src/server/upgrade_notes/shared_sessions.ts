import { provesOtherwise } from "../../auth/credentials.ts";
import type { NoteFinder } from "./note.ts";

/**
 * Each stored session stays with the source that made it, so only a device that uses two sources can
 * lose one. Passwords do not count, because no token or back end could log in under their names.
 */
export const sharedSessionNotes: NoteFinder = function* ({ configuration, credentials }) {
  const { listeners, aclFile } = configuration.mqtt;
  const asked = listeners.flatMap(({ loginSources = [] }) => loginSources);
  const ways = [
    ...listeners.some(provesOtherwise) ? ["a certificate"] : [],
    ...asked.includes("jwt") ? ["a token"] : [],
    ...asked.includes("http") ? ["the back end"] : [],
  ];
  if (ways.length < 2 || credentials.acl?.document.sharedClientIds.length) return;
  yield {
    loss: `A device that logs in now with ${ways.join(", now with ")} is refused while it has a ` +
      "session from another of these. If no device does that, write nothing. The line below lets " +
      "every user take every session, so better list only those devices' client ids for the *",
    how: aclFile === undefined
      ? "name an ACL file with your clients' rights as broker.mqtt.acl_file, and add to it"
      : `add to ${aclFile}`,
    line: 'shared_client_ids: ["*"]',
  };
};
