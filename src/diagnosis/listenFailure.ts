/** Explains why a node cannot listen at an address, and what to do. */

/**
 * Returns a message that explains a failure to listen, with a remedy.
 * @param flag the flag that sets the address
 * @param message fallback text for an unknown error code
 */
export function describeListenFailure(flag: string, code: string | undefined, message: string): string {
  switch (code) {
    case "EADDRINUSE":
      return `the port is in use by another program; stop that program, or choose another port with ${flag} or in config.toml`;
    case "EADDRNOTAVAIL":
    case "ENOTFOUND":
      return `this machine has no such address; choose another with ${flag} or in config.toml`;
    case "EACCES":
      return "permission denied; choose a port above 1023";
    default:
      return message;
  }
}
