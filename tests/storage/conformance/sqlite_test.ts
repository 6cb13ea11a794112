import { conformance } from "./suite.ts";
import { waitingValuesScript } from "./waiting_values.ts";
import { sqliteWithReaders } from "./sqlite_subject.ts";

conformance(sqliteWithReaders);
waitingValuesScript(sqliteWithReaders);
