/** The client id under which the broker publishes certificates and requests for a rebirth. */
export const SPARKPLUG_SENDER = "(sparkplug)";
