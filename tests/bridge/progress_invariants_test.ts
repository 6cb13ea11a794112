/** Each invariant of a stream's progress fails when its calls come in a wrong order. */
import assert from "node:assert/strict";
import {
  emptyNote,
  ProviderProgress,
  StreamLink,
} from "../../src/broker/peers/received_progress.ts";
import { StepKind } from "../../src/broker/peers/progress_format.ts";
import { Resendable } from "../../src/broker/peers/resends.ts";
import { expectReportedErrors } from "../support/invariants.ts";
import { Fleet } from "./progress_model.ts";

function assertBreaks(statement, misuse) {
  using reported = expectReportedErrors();
  assert.throws(misuse, statement);
  assert.match(reported.messages.join(), statement);
}

function afterOneRecord() {
  const fleet = new Fleet({ databases: 1, resendsLost: true });
  fleet.publish("a");
  fleet.run();
  return fleet;
}

Deno.test("a seek asserts the order of its steps", () => {
  const { progress, disk } = afterOneRecord().gateway;
  const move = () => progress.moving(1, "operator");
  assertBreaks(/after its seek is in the note/, move);
  progress.seeking();
  assertBreaks(/one seek at a time/, () => progress.seeking());
  assertBreaks(/not reviewed during a seek/, () => progress.tick());
  assertBreaks(/after its seek is in the note/, move);
  progress.note();
  assertBreaks(/after its new position is stored/, move);
  disk.position = 1;
  move();
  assertBreaks(/moves once/, move);
  progress.seekEnded();
  assert.equal(progress.tick(), 0);
});

Deno.test("a placement has the invariants of a seek", () => {
  const { gateway, centre } = afterOneRecord();
  gateway.disk.position = undefined;
  gateway.start();
  const verdict = centre.judge(gateway.progress.claim(), []);
  const place = () => gateway.progress.placement("centre", verdict, true);
  assertBreaks(/after its new position is stored/, place().moving);
  assertBreaks(/one seek at a time/, place);
});

Deno.test("a verdict needs a claim, and a refill a loss", () => {
  const { gateway: { progress }, centre } = afterOneRecord();
  const verdict = centre.judge(progress.claim(), []);
  const judge = () => progress.judged(0, "centre", verdict);
  judge();
  assertBreaks(/answers a claim/, judge);
  progress.claim();
  progress.unlinked();
  assertBreaks(/answers a claim/, judge);
  assertBreaks(/only a loss is refilled/, () => progress.refillFrom);
});

Deno.test("the receiver asserts the order of a claim, a commit and an answer", () => {
  const provider = new ProviderProgress(0, emptyNote("store"));
  assertBreaks(/claimed before its note/, () => provider.noteWith([]));
  const claim = { id: "id", settled: [[1, 2]], top: 2, versions: [], base: 0 };
  const connect = () => new StreamLink(claim, [provider], [], () => {});
  const link = connect();
  assertBreaks(/committed before it is reported/, () => link.caughtUp(provider, 1));
  const repeat = link.arrived([0, 1, 1, StepKind.Again], "a", {}, true);
  assertBreaks(/that its provider lacked/, () => provider.committed([repeat], 1));
  assertBreaks(/on the connection that brought it/, () => connect().answered(repeat, true));
  link.answered(repeat, true);
  assertBreaks(/answered once/, () => link.answered(repeat, true));
});

Deno.test("a fingerprint needs the providers of its record first", () => {
  const record = new Resendable({}, "identity", false);
  assertBreaks(/gets its fingerprint early/, () => record.addEarly());
  record.answered(true);
  assertBreaks(/chosen before its answer/, () => record.goesTo([], true));
});
