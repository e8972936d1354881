/** The advice to an operator whose node lacks a code file. The simulator imports it, so it uses no module of Node.js. */

/** Returns a message with the commands that an operator runs to review and install a code file. */
export function formatInstallAdvice(dir: string, code: string): string {
  return `Read it (cairn code fetch ${code}), then install it: cairn code install ${dir} ${code}`;
}

/** Returns the advice for installing a code file by hand when no peer provides it. */
export function formatManualInstallAdvice(dir: string, code: string): string {
  return `Get the file with the hash ${code} from a member or a backup, then install it: cairn code install ${dir} FILE`;
}
