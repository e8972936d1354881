/** A failure of this node while it executes a block, such as a disk error. It is never a transaction's fault, so it gives no receipt. */
export class NodeFault extends Error {}
