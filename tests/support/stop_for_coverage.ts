/**
 * `make coverage` loads this before each test file. The runtime writes a process's coverage when it
 * exits, and a thread's when it is ended, so a killed broker leaves none. A broker that still runs at
 * the end of its test is therefore stopped first.
 */
import { BrokerProcess } from "./broker_process.ts";
import { patient } from "./wait.ts";

/** A test may leave its broker unable to stop. */
const STOP_MS = patient(5_000);

const dispose = BrokerProcess.prototype[Symbol.asyncDispose];
BrokerProcess.prototype[Symbol.asyncDispose] = async function () {
  if (this.running) {
    const timer = setTimeout(() => this.kill(), STOP_MS);
    this.signal("SIGTERM");
    await this.ended;
    clearTimeout(timer);
  }
  await dispose.call(this);
};
