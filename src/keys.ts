/**
 * Reads and writes key files in Node.js, also encrypted ones. A key from {@link readNodeKey} is a signer for the client.
 */
export { generateNodeKey, type KeyError, type NodeKey, readNodeKey, writeNodeKey } from "./directory/keys.ts";
