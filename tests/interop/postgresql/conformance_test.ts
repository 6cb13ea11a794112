import { conformance } from "../../storage/conformance/suite.ts";
import { waitingValuesScript } from "../../storage/conformance/waiting_values.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { serverOfFile, versions } from "./support/server.ts";
import { subjectOn } from "./support/subject.ts";

for (const version of versions(CAMPAIGN)) {
  const subject = subjectOn(await serverOfFile(version), version);
  conformance(subject);
  waitingValuesScript(subject);
}
