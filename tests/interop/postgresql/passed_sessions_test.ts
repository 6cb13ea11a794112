import { checkInFlight, checkReturns } from "../../wire/delivery/passed_sessions.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const storage = () => ({ url: server.url, providerKeys: `schema: ${server.schema()}` });

Deno.test("D11.40 a session that retention has passed resumes at the floor, on PostgreSQL", (test) =>
  checkReturns(test, storage(), true));

Deno.test("D11.41 deleted records in flight end no session and double nothing, on PostgreSQL", () =>
  checkInFlight(storage(), true));
