import { conformance } from "../../storage/conformance/suite.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { serverOfFile, versions } from "./support/server.ts";
import { subjectOn } from "./support/subject.ts";

for (const version of versions(CAMPAIGN)) {
  conformance(subjectOn(await serverOfFile(version), version));
}
