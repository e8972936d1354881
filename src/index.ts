/**
 * A node as a part of another program. Begin with {@link startNode}.
 *
 * A genesis names the {@link Application} that its chain runs. `cairn-ledger/application` helps to write one, and
 * `cairn-ledger/client` is the client.
 */
export {
  type Application,
  type ApplicationRefusal,
  type ExecutionContext,
  type ProposalRefusal,
  type StateAccess,
  type StateView,
  TransactionFailed,
} from "../chain/execution/application.ts";
export { err, ok, type Result } from "../base/result.ts";
export type { NodeApi } from "./node/api.ts";
export type { NodeStatus } from "./api/node.ts";
export { APPLICATION_NAMES, applicationByName } from "./application/loading/applicationByName.ts";
export { createKvApplication } from "./kv/kv.ts";
export { type Config, type ConfigSources, loadConfig } from "./directory/config.ts";
export {
  createNodeDirectory,
  type DirectoryError,
  type NewNode,
  type NodeDirectory,
  readNodeDirectory,
} from "./directory/directory.ts";
export {
  DEFAULT_LIMITS,
  type GenesisError,
  type GenesisFile,
  type GenesisProducer,
  parseGenesis,
  readGenesisFile,
} from "./directory/genesisFile.ts";
export { type HttpServer, startHttp } from "./http/server.ts";
export { generateNodeKey, type KeyError, type NodeKey, readNodeKey, writeNodeKey } from "./directory/keys.ts";
export { type Logger, type LoggerOptions, makeLogger, SILENT } from "./system/logging.ts";
export { createNetwork, type NetworkNode, type NetworkPlan } from "./directory/network.ts";
export { StartError } from "./node/startTypes.ts";
export { startNode } from "./node/startNode.ts";
export type { RunningNode, StartOptions } from "./node/startTypes.ts";
