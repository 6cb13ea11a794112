import { Reason, type Refusal } from "./reason.ts";

/** The refusal of a request that the login back end has neither allowed nor denied. */
export const NO_ANSWER: Refusal = {
  code: Reason.ImplementationSpecificError,
  reason: "the login back end gave no answer; try again",
};
