import { Reason, type ReasonCode } from "../broker/refusals/reason.ts";
import { ReturnCode } from "./codec/fault.ts";

/**
 * Returns the MQTT 3.1.1 return code that best matches the MQTT 5 reason code of a refused CONNECT.
 */
export function returnCode(code: ReasonCode): number {
  switch (code) {
    case Reason.UnsupportedProtocolVersion:
      return ReturnCode.UnacceptableProtocolVersion;
    case Reason.ClientIdentifierNotValid:
      return ReturnCode.IdentifierRejected;
    case Reason.ImplementationSpecificError:
    case Reason.ServerUnavailable:
    case Reason.ServerBusy:
      return ReturnCode.ServerUnavailable;
    case Reason.BadUserNameOrPassword:
      return ReturnCode.BadUserNameOrPassword;
    default:
      return ReturnCode.NotAuthorized;
  }
}
