/** A listener cannot bind its address. The cause is the error of the system. */
export class CannotListen extends Error {}
