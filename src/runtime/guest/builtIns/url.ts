/** `URL` and `URLSearchParams`, and the module `node:url`. */
import "./text.ts";
import { URL, URLSearchParams } from "whatwg-url";
import { defineGlobals } from "../host.ts";

defineGlobals({ URL, URLSearchParams });

export { URL, URLSearchParams };
export default { URL, URLSearchParams };
