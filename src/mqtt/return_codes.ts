import { Reason, type ReasonCode } from "../broker/refusals/reason.ts";
import { ReturnCode } from "./codec/fault.ts";

export function returnCode(code: ReasonCode): number {
  switch (code) {
    case Reason.UnsupportedProtocolVersion:
      return ReturnCode.UnacceptableProtocolVersion;
    case Reason.ClientIdentifierNotValid:
      return ReturnCode.IdentifierRejected;
    case Reason.ImplementationSpecificError:
    case Reason.ServerUnavailable:
    case Reason.ServerBusy:
    case Reason.QuotaExceeded:
      return ReturnCode.ServerUnavailable;
    case Reason.BadUserNameOrPassword:
      return ReturnCode.BadUserNameOrPassword;
    default:
      return ReturnCode.NotAuthorized;
  }
}
