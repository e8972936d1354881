/**
 * The table of all user-visible codes and their meanings, from which docs/reference/errors.md is generated. The
 * compiler checks that the core's code types are covered, and `test/api/codes.test.ts` checks the other codes.
 */
import type { ProofError } from "../../consensus/proofs/proofReader.ts";
import type { AbstentionReason, HaltReason, StallReason } from "../../consensus/reasonCodes.ts";
import { ERRORS } from "./errorCodes.ts";
import type { Problem } from "./node.ts";

type CodeMeanings<Code extends string> = Readonly<Record<Code, string>>;

const TRANSACTION_CODES = {
  NOT_AN_OPERATION: "The payload is not a transaction of this application.",
  INVALID_INPUT:
    "The input does not match the operation's schema in the version that executes it, or later code would shorten or change the input of a scheduled call.",
  INVALID_SCHEDULE:
    "An operation has scheduled a call or a job with a wrong key, time, name, input or number of steps, or the chain's rules are too old for it.",
  TOO_MANY_SCHEDULED:
    "The scheduler has used its share of the deadlines in five seconds or of the waiting calls, or schedules over 1,000 calls at once.",
  JOB_EXISTS: "A job with this id is running or has failed. Wait for it, retry it or cancel it.",
  JOB_CHANGED:
    "An upgrade has removed an unfinished job, refuses, shortens or changes its input, or gives it other entries. Cancel the job, or restore its definition and retry it.",
  MIGRATION_MISSING:
    "The code in force cannot go on with an unfinished migration. Propose a newly packed file that has this migration.",
  NOT_ISOLATED: "With several producers, trusted code can neither schedule nor run a call. Pack it as isolated code.",
  NOT_SCHEDULED: "The operation runs only as a scheduled call. Submit the operation that schedules it.",
  OLD_FORM:
    "`asOf` cannot convert a value of an earlier version. Give `upgradeFrom` the option `history`. If the message names inherited code, release 0.6.0 has packed it: pack it again.",
  NOT_SIGNED: "The operation needs an author, and the transaction is not signed.",
  IDEMPOTENCY_KEY_USED:
    "An earlier transaction has executed the same operations with this idempotency key. The client returns the outcome of that one instead.",
  IDEMPOTENCY_KEY_CONFLICT:
    "An earlier transaction has used this idempotency key with another input. Choose a new key.",
  INVALID_ENTRY: "The operation has written an entry that does not fit the schema of its collection.",
  INVALID_KEY: "The application has used an invalid key for a collection.",
  NOT_JSON:
    "A result or an event has a value that JSON cannot represent, or the schema of waiting work gives an object of a class without `toJSON`.",
  RECEIPT_TOO_LARGE: "The result and the events together exceed 64 KiB.",
  ASYNCHRONOUS: "The operation or query has returned a promise.",
  NOT_DETERMINISTIC: "The application has used something that differs among nodes, such as a random number.",
  TOO_MANY_STEPS: "The application has exceeded its limit of steps.",
  TOO_MUCH_MEMORY: "Isolated code has exceeded its limit of memory.",
  ENGINE_FAULT: "Isolated code cannot be loaded, has crashed the runtime, or has given the node invalid data.",
  TOO_DEEP: "Calls are nested too deeply, or a call has too many arguments.",
  RESERVED_KEY: "The application has accessed the state key that the chain reserves for itself.",
  RESERVED_RECEIPT: "The application's receipt begins like a receipt of the chain itself.",
};

const ACCOUNT_CODES = {
  NO_ACCOUNT: "The signing key belongs to no account, or the named account does not exist or was removed.",
  KEY_REPLACED: "The signing key was replaced or removed.",
  LOGIN_ENDED: "The login of the signing key has expired, or administrators have ended it. Sign in again.",
  LOGIN_ACCOUNT: "An account that a login service has created gets keys and roles only by logins.",
  INVALID_EXPIRY: "A login must expire within 24 hours after the block's time.",
  NO_RIGHT: "The account lacks the role that the operation needs, or the key may not register this login.",
  OTHER_ORGANISATION: "The operation or request concerns another organisation.",
  OWN_ACCOUNT: "Another administrator has to ask for this change of an administrator's own account.",
  NAME_TAKEN: "An account or organisation has or had this name.",
  KEY_TAKEN: "The key belongs or belonged to an account, or an open request gives it out.",
  KEY_IN_USE: "A key cannot remove itself.",
  NO_KEY: "The key is not one of the account's keys, or the organisation has no login service to remove.",
  TOO_MANY_KEYS: "The account is at its limit of keys.",
  TOO_MANY_ORGANISATIONS: "The chain is at its limit of organisations.",
  TOO_FEW_ADMINS: "The change would leave the organisation with too few administrators.",
  NO_ORGANISATION: "The named organisation does not exist or was removed.",
  LAST_ORGANISATION: "The only organisation cannot be removed.",
  NO_REQUEST: "No request has this id. Under `accounts/v1` it may also be done or withdrawn.",
  REQUEST_DECLINED: "The repeated call has opened or approved a request that was declined since.",
  REQUEST_WITHDRAWN: "The repeated call has opened or approved a request that was withdrawn since.",
  REQUEST_EXPIRED: "The repeated call has opened or approved a request that has expired since.",
  REQUEST_ENDED: "The request was executed, declined or withdrawn, has expired, or is void. The message says which.",
  REQUEST_EXISTS:
    "A request with the same input waits, and the call adds no approval to it. Put your order's number into the input.",
  REQUEST_VOID:
    "The request of a repeated call has become void. Under `accounts/v1`: the request has expired, or its proposer's key or role, or the application, has changed.",
  NOT_A_PARTY: "The policy of the operation does not name this account for this step.",
  PARTIES_CHANGED:
    "The policy names other parties than the request. An `approve` that is sent alone ends the request, so ask again.",
  DEADLINE_PASSED: "The time that the operation's `deadline` gives has passed.",
  NO_RELEASE: "A request has a reservation, but the present code has no `release` for it.",
  SUSPENDED: "An administrator has suspended the account.",
  NOT_SUSPENDED: "The account has no suspension to lift, or the request is for an earlier one.",
  WRONG_SEAL: "A sealed value names another sealer or subject than the operation demands, or lacks a recipient.",
  WRONG_DISCLOSURE: "The value and the salt are not those behind the hash of the sealed value.",
  APPROVALS_MISSING: "An operation has called another that needs more approvals than the calling operation has.",
  ALREADY_APPROVED: "This account or its organisation has already approved the request.",
  UNCONFIRMED:
    "One administrator would supply two approvals. The message names the call by which another confirms the account.",
  ONLY_DRY_RUN: "`previewRequest` was submitted. It works only in a dry run.",
  NO_APPROVAL: "The account has no approval of this request to withdraw.",
  TOO_MANY_REQUESTS: "The requester or its organisation is at a limit of waiting requests.",
  INPUT_TOO_LARGE: "The input is too large to wait for approvals.",
};

const SEAL_CODES = {
  INVALID_ARGUMENT: "The value is not JSON or not sealed, or the identity is no secret key of age.",
  NO_ENCRYPTION_KEY: "A recipient has published no valid encryption key, or does not exist.",
  NOT_A_RECIPIENT: "None of the identities opens the value.",
  IDENTITY_FAILED: "An identity object has thrown the error in `cause`. Check your key service, and try again.",
  SEAL_BROKEN: "The content is damaged, differs from the hash, or does not fit the schema.",
};

const DOCUMENT_OPERATION_CODES = {
  WRONG_DOCUMENT:
    "A reference or grant is malformed, or has another sender, purpose or recipients than the operation demands.",
  DOCUMENT_EXISTS: "The document is attached already.",
  DOCUMENT_ERASED: "An erased document can be neither attached nor shared.",
  NO_DOCUMENT: "No operation has attached a document with this id.",
  NOT_A_RECIPIENT: "Only a recipient can share, renew or erase a document.",
  TOO_MANY_GRANTS: "A document has at most 32 recipients, and each of them can renew its keys 8 times.",
};

const CHAIN_OPERATION_CODES = {
  ALREADY_ACCEPTED: "The fact has counted before, so nothing is left to do.",
  CHAIN_EXISTS:
    "A member has registered this chain, or the one that it continues, under another name: use that name. Or the name belongs to other members: choose another.",
  NO_CHAIN: "No chain is registered under this name.",
  NO_FACT:
    "The proof is valid, but it shows neither the expected event nor exactly one entry of the expected collection.",
  OTHER_PRODUCERS: "The signers are not the last known producers. Call `followChain`, and fetch the proof again.",
  RULES_TOO_OLD: "Only a chain with version 8 of the rules can register another chain.",
  UNSAFE_CHAIN: "One member could forge the chain's proofs. Correct what the message names, and register it again.",
  WRONG_CHAIN: "The genesis or the changes of a registration are invalid, or older than the registered ones.",
  WRONG_PROOF: "The proof is invalid, or of another kind or chain, or a change of producers is missing from a list.",
};

const DOCUMENT_CLIENT_CODES = {
  DOCUMENT_BROKEN: "The content is damaged, differs from the reference, or does not fit the schema.",
  IDENTITY_FAILED: "An identity object has thrown the error in `cause`. Check your key service, and try again.",
  WRONG_IDENTITY: "None of the identities opens the document. Give the earlier keys, or have a recipient renew it.",
  NO_ENCRYPTION_KEY: SEAL_CODES.NO_ENCRYPTION_KEY,
  NOT_PROVEN: "The file and the proof do not show a document of this chain, or no node gives a proof.",
  TIMEOUT: "No copy was confirmed in time. Keep the original.",
  UNREACHABLE: "No node that holds the organisation's documents answers.",
  REFUSED: "A node refuses the request, for instance for lack of a token.",
  ABORTED: "The signal has aborted the call.",
  INVALID_ARGUMENT: "The content, an id, an identity or an option is not valid.",
};

const STALLED_GUIDE_LINK = "[What to do](../guides/monitoring.md#the-chain-is-stalled).";
const BEHIND_GUIDE_LINK = "[What to do](../guides/monitoring.md#a-node-is-behind).";
const MIGRATION_GUIDE_LINK = "[What to do](../guides/monitoring.md#a-migration-runs-or-has-failed).";
const DISK_GUIDE_LINK = "[What to do](../guides/monitoring.md#the-disk-is-full-or-slow).";
const REPLACE_GUIDE_LINK = "[Replace it](../guides/producers.md#replace-a-failed-producer).";
const ACCESS_GUIDE_LINK = "See [access control](../security.md#access-control).";

const defineCriticalProblem = (meaning: string) => ({ severity: "critical", meaning }) as const;
const defineWarningProblem = (meaning: string) => ({ severity: "warning", meaning }) as const;
const defineNoticeProblem = (meaning: string) => ({ severity: "notice", meaning }) as const;

/** The problems that a node's status can report. Problems of equal severity are listed in this order. */
export const PROBLEMS = {
  CODE_MISSING: defineCriticalProblem(
    "The node waits for the code that the chain names: it fetches the file, and trusted code needs consent.",
  ),
  HALTED: defineCriticalProblem("The node has [halted](#halts)."),
  DISK_FAULT: defineCriticalProblem(`A database cannot be written. ${DISK_GUIDE_LINK}`),
  LOCKED_OUT: defineCriticalProblem("The node has no link, and its peers refuse it."),
  QUORUM_UNREACHABLE: defineCriticalProblem(`Too few producers are reachable. ${STALLED_GUIDE_LINK}`),
  QUORUM_NOT_VOTING: defineCriticalProblem(`Enough producers are reachable, but too few vote. ${STALLED_GUIDE_LINK}`),
  NO_LEADER: defineCriticalProblem("Enough producers are reachable, but none leads."),
  UNDECIDED: defineCriticalProblem("Transactions have waited for 10 s, although enough producers vote."),
  NO_PEERS: defineCriticalProblem(`No peer is connected. ${BEHIND_GUIDE_LINK}`),
  MIGRATION_STOPS_WRITES: defineWarningProblem(
    `A migration runs in one step, and writes wait for it. ${MIGRATION_GUIDE_LINK}`,
  ),
  LINK_REFUSED: defineWarningProblem("A link that the node wants is refused."),
  SEARCHING: defineWarningProblem("No peer has reported its chain yet."),
  STALLED: defineWarningProblem("The node is behind, and its sync has [stalled](#stalls)."),
  TOO_SLOW: defineWarningProblem(
    `The node falls further behind. \`facts\` has its \`rate\` and the \`chainRate\`, in blocks a second. ${BEHIND_GUIDE_LINK}`,
  ),
  BEHIND: defineWarningProblem(`The node lacks too many blocks to be ready. ${BEHIND_GUIDE_LINK}`),
  NO_NEWS: defineWarningProblem("This follower cannot tell whether it is behind."),
  NOT_VOTING: defineWarningProblem("This producer [does not vote](#abstentions)."),
  NO_SPARE_PRODUCER: defineWarningProblem("Producers have failed, and one more failure stops the chain."),
  CODE_NOT_INSTALLED: defineWarningProblem(
    "The producers have approved trusted code that is not installed here, or code that no peer has sent.",
  ),
  CODE_DIFFERS: defineWarningProblem("Nodes run different application code under one version number."),
  CODE_VERSIONS_DIFFER: defineNoticeProblem("Nodes have different versions of the application."),
  PRODUCER_LIED: defineWarningProblem(`There is evidence that another producer is Byzantine. ${REPLACE_GUIDE_LINK}`),
  PRODUCER_SILENT: defineWarningProblem(
    `Another producer has been silent for 10 s. Restart it. Otherwise: ${REPLACE_GUIDE_LINK}`,
  ),
  PRODUCER_NOT_VOTING: defineWarningProblem("Another producer runs, but does not vote."),
  PRODUCER_STOPPED: defineNoticeProblem("Another producer was stopped."),
  CHANGE_WAITS: defineNoticeProblem("A [new producer](../guides/producers.md#add-a-producer) has not confirmed yet."),
  NO_VOTE_RECORD: defineNoticeProblem(
    "This follower cannot become a producer with its key, because it lacks its vote record.",
  ),
  STRANGER_REFUSED: defineNoticeProblem("The link of an unknown node is refused."),
  CERTIFICATE_EXPIRED: defineCriticalProblem("The [TLS certificate](../guides/operate.md#tls) has expired."),
  CERTIFICATE_EXPIRES: defineWarningProblem("The TLS certificate expires soon."),
  CERTIFICATE_NOT_RENEWED: defineWarningProblem("The files of the TLS certificate cannot be reloaded."),
  MEMORY_HIGH: defineNoticeProblem(
    "The node has exceeded `node.memoryMegabytes` for a minute. [What to do](../guides/monitoring.md#memory-is-high).",
  ),
  DISK_NEARLY_FULL: defineWarningProblem(`The disk is nearly full. ${DISK_GUIDE_LINK}`),
  DISK_SLOW: defineWarningProblem(`A write has taken 0.1 s or more. ${DISK_GUIDE_LINK}`),
  CPU_STARVED: defineNoticeProblem(
    "The node has waited for a CPU for a quarter of the last 30 s or more. [What to do](../guides/monitoring.md#the-node-waits-for-a-cpu).",
  ),
  SATURATED: defineWarningProblem(
    "More is submitted than the chain can take. [What to do](../guides/monitoring.md#the-chain-is-busy).",
  ),
  MIGRATING: defineNoticeProblem(`A migration runs in the background. ${MIGRATION_GUIDE_LINK}`),
  MIGRATION_FAILED: defineWarningProblem(`The newest migration has thrown. ${MIGRATION_GUIDE_LINK}`),
  SCHEDULED_CALL_FAILED: defineWarningProblem(
    "A scheduled call or a job has failed in the last 24 hours. [What to do](../guides/monitoring.md#a-call-or-job-has-failed).",
  ),
  SCHEDULED_CALL_OVERDUE: defineWarningProblem(
    "A scheduled call or a job is late by a minute or more. [What to do](../guides/monitoring.md#a-call-is-overdue).",
  ),
  HISTORY_GAP: defineWarningProblem(
    "The node lacks blocks that it should keep, and cannot get them. [What to do](../guides/operate.md#a-gap-in-the-history).",
  ),
  DOCUMENTS_FAULT: defineWarningProblem("The node cannot store or erase private documents."),
  DOCUMENTS_REVIVED: defineWarningProblem(
    "A recovery has undone erasures of private documents. [What to do](backups.md#documents-after-a-recovery).",
  ),
  DOCUMENTS_DISK_LOW: defineWarningProblem("The disk for private documents refuses files, or soon will."),
  DOCUMENTS_NOT_HELD: defineNoticeProblem(
    "The node has, or agrees to hold, an organisation's documents, but is not its holder.",
  ),
  CHAIN_TIME_AHEAD: defineWarningProblem(
    "The chain's time is over a minute ahead of the producers' clocks. [What to do](../guides/recovery.md#a-chain-that-is-ahead-of-the-clocks).",
  ),
  CLOCK_WRONG: defineWarningProblem("The clock is over a second off. Run NTP; the node needs no restart."),
  PEER_PORT_OPEN: defineWarningProblem(
    `HTTP needs a token, but the peer port lets anybody read and write. ${ACCESS_GUIDE_LINK}`,
  ),
  PEER_PORT_TAKES_WRITES: defineNoticeProblem(
    `Writing by HTTP needs a token, but the peer port lets anybody write. ${ACCESS_GUIDE_LINK}`,
  ),
  FOLLOWERS_DIFFER: defineWarningProblem("This producer's key has signed admissions that `followers.json` lacks."),
} satisfies Readonly<Record<string, { readonly severity: Problem["severity"]; readonly meaning: string }>>;
export type ProblemCode = keyof typeof PROBLEMS;

const HALT_CODES: CodeMeanings<HaltReason["code"]> = {
  VERSION_MISSING: "The node lacks a version of the rules or of the application. [Upgrade it](../guides/upgrade.md).",
  CODE_MISSING: "The application code that the chain names is missing, lacks consent, or cannot be loaded.",
  OPERATOR_REJECTED:
    "The producers have certified a block that the operator has [rejected](../guides/operate.md#reject-a-block).",
  EXECUTION_DIFFERS:
    "A certified block has [another result](../guides/monitoring.md#nodes-compute-different-results) on this node.",
  STATE_DIFFERS: "This node's snapshot differs from the one that a quorum has signed.",
  CERTIFIED_BLOCK_INVALID: "A certified block breaks a rule of the chain, or does not extend this node's chain.",
  FINALITY_CONFLICT:
    "Two conflicting blocks are both irreversible, so the chain has [two histories](../guides/recovery.md#two-histories).",
  SIGNED_TWO_HISTORIES:
    "The producer's key has signed [two histories](../guides/recovery.md#two-histories). A restart does not end this halt.",
  CHAIN_RECOVERED:
    "A [new chain](../guides/recovery.md#a-lost-majority) was made from this producer's directory. Start the new directory instead.",
  PREPARE_CONFLICT: "Under BFT, quorums have prepared two conflicting blocks in one view.",
  TRUSTED_BLOCK_DIFFERS: "The chain has another block at the height of the one given with `--trust`.",
  FALSE_CHAIN: "The node has followed a chain that former producers continued after their replacement.",
  INVARIANT_VIOLATED: "The node has found a bug in itself. Please report it.",
};

const STALL_CODES: CodeMeanings<StallReason["code"]> = {
  PEERS_BEHIND: "Producers report blocks that no connected peer has.",
  PEERS_SILENT: "Peers have not answered the requests for the next blocks.",
  BLOCKS_NOT_SENT: "Peers have more blocks, but do not send them.",
  BLOCKS_NOT_SERVED: "No connected peer serves the next blocks.",
  SNAPSHOT_NEEDED: "Peers have pruned the next blocks, and `storage.snapshotSeconds` is 0, which forbids a snapshot.",
  SNAPSHOT_NOT_SERVED: "No connected peer serves the next part of the snapshot.",
  TRUSTED_BLOCK_UNSEEN: "No connected peer proves that its chain has the block given with `--trust`.",
  TWO_CHAINS:
    "Peers prove two different successors of one set of producers. Connect to a node that is up to date, or choose the chain with `--trust`.",
  STATE_WRITES_BEHIND: "Execution waits for writes to the state database.",
  BLOCK_WRITES_BEHIND: "The download waits for writes of blocks.",
};

const ABSTENTION_CODES: CodeMeanings<AbstentionReason["code"]> = {
  AWAITS_QUORUM: "After a start, a BFT producer waits until a quorum has answered.",
  AWAITS_BLOCK: "The producer waits for blocks for which it has voted.",
  RECORD_LOST: "The [vote record](../guides/recovery.md#a-lost-vote-record) is missing, damaged or from an old backup.",
  AWAITS_PRODUCERS: "After a confirmed loss of its vote record, the producer waits until all others have answered.",
  AWAITS_VIEW: "The producer waits for a view in which it cannot have voted before.",
};

const PROOF_CODES: CodeMeanings<ProofError["code"] | "OTHER_QUESTION" | "TOO_OLD"> = {
  PROOF_INVALID: "The proof is malformed, or a hash or signature in it is wrong.",
  PRODUCERS_UNKNOWN: "The signers are not known: the producers or the engine have changed, or the proof is forged.",
  PRODUCERS_REPLACED: "The signers have been replaced since. Fetch a newer proof.",
  PROOF_TOO_NEW: "The proof has a format or a term that this release does not know. Upgrade the verifier.",
  OTHER_QUESTION: "The proof is valid, but is not about what was asked.",
  TOO_OLD: "The proof is valid, but its block is older than was asked.",
};

const CLIENT_CODES = {
  UNREACHABLE: "No node answered. With an `id`: the transaction was not sent.",
  TIMEOUT: "No answer came in time. (Once a transaction was sent, the code is OUTCOME_UNKNOWN.)",
  ABORTED:
    "The caller's signal aborted the call, or a person declined to use a passkey. If there is an `id`, the transaction can still enter the chain.",
  OUTCOME_UNKNOWN:
    "The outcome of transaction `id` was not certain at the deadline. It may be in the chain, may still get there, or not.",
  NOT_DONE:
    "An operation of an application was refused, failed or expired, and changed nothing. `nodeCode` is the application's own code.",
  ALREADY_DONE:
    "Transaction `id` at `height` has made this call before rules 9, and the nodes lack its block. Approvals may be missing.",
  REFUSED: "A node refused the request with `httpStatus` and its own code, `nodeCode`.",
  ANSWER_INVALID: "An answer is too large, or is not what a Cairn node sends.",
  BEHIND: "All nodes are below the required height.",
  STALE: "The node may lack the newest blocks, and no other node is current. `nodeCode` is its problem.",
  INVALID_ARGUMENT: "An argument is invalid: a transaction, a URL, a token, an id.",
  UNSUPPORTED:
    "The platform lacks something, such as keys: browsers offer them on secure pages only. Or the node runs a release that is too old for this client: upgrade it.",
  STREAM_NOT_CONSECUTIVE: "Blocks of a stream are not consecutive.",
  STREAM_FORKED:
    "The parent of a stream's block is not the block before it: two nodes disagree on what is irreversible.",
  STREAM_OTHER_CHAIN:
    "The nodes run another chain, `chainId`, which does not continue the stream's chain at its last block.",
  STREAM_PRUNED: "All nodes have deleted the next block of the stream.",
  RECEIPTS_MISSING: "The receipts that say what a transaction changed are not available.",
};

const LIGHT_CLIENT_CODES = {
  GENESIS_INVALID: "The genesis file is invalid.",
  STATE_INVALID: "The state of an earlier run is invalid, or its proofs are.",
  NOT_PROVEN: "No node gave a valid proof. `nodes` has the reasons.",
  FORKED:
    "Two different histories are certified, and `evidence` proves it. More producers are Byzantine than the engine tolerates.",
};

const INVALID_BLOCK_CODES = {
  ANCESTOR_INVALID: "The block extends an invalid block.",
  OPERATOR_REJECTED: "The operator of this node has rejected the block.",
  GIVEN_UP: "Other producers refuse the block, so this node has given it up.",
  EXECUTION_DIFFERS: "This node computes another result than the header has.",
  PROCESSING_FAILED:
    "This node has met an exception while it processed the block or transaction. Its log has the stack.",
  WRONG_HEIGHT: "The height is not the one after the parent's.",
  VIEW_DECREASES: "The view is below the parent's.",
  TIME_DECREASES: "The time is not after the parent's.",
  IRREVERSIBLE_HEIGHT: "The irreversible height is below the parent's, or above the parent.",
  HISTORY_ROOT: "The history root is not that of the earlier blocks.",
  WRONG_CONFIGURATION: "The header names other producers than those in force.",
  CHANGE_UNDER_WAY: "The block proposes a change of the producers during another one.",
  NO_CHANGE: "The block proposes the producers that are in force.",
  CHANGE_NOT_CLOSED: "The block ends a change of the producers, but does not close its view.",
  ENGINE_NOT_ANCHORED: "The first block of another engine does not name its parent as irreversible.",
  CARRIER_NOT_EMPTY: "A block that only carries a change of the engine has transactions.",
  UNSUPPORTED: "The block has a part that its rules or its engine do not allow.",
  TOO_MANY_TRANSACTIONS: "The block has more transactions than the chain allows.",
  BLOCK_TOO_LARGE: "The block has more bytes than the chain allows.",
  BLOCK_FULL: "A transaction follows after the block's steps are used up.",
  DUPLICATE: "A transaction is in the chain already.",
  DUPLICATE_WINDOW_FULL: "The block has more transactions than the duplicate window has room for.",
  NOT_VOUCHED: "The block has a voucher whose signer is not a producer.",
  CALL_LEFT_OUT: "The block leaves out a scheduled call that is due.",
  CALL_NOT_DUE: "The block has a scheduled call that does not come next.",
  NOT_A_PRODUCER: "The signer of the block may not lead.",
  NOT_THE_LEADER: "The signer is not the leader of the block's view.",
  TWO_LEADERS: "The parent is of the same view, and has another producer.",
  FOLLOWS_CLOSING: "The parent has closed this view.",
  ENTRY_MISSING: "BFT: the first block of a view has no entry, which justifies the view.",
  ENTRY_INVALID: "BFT: the entry is malformed, or lacks a quorum.",
  ENTRY_WITHIN_VIEW: "BFT: a block that does not begin its view has an entry.",
  ENTRY_OF_ANOTHER_VIEW: "BFT: the entry justifies another view.",
  NOT_FROM_HIGHEST: "BFT: the block does not extend the highest block that its entry reports.",
  PARENT_NOT_CLOSING: "BFT: the block takes over the lead from a parent that does not close its view.",
  PARENT_NOT_CERTIFIED: "BFT: the entry certifies another block than the parent.",
  PROOF_MISSING: "The block lacks the certificate for its irreversible height.",
  PROOF_INVALID: "That certificate is malformed, or lacks a quorum.",
  PROOF_OF_ANOTHER_BLOCK: "That certificate is not of the ancestor at that height.",
  PROOF_WITHOUT_NEED: "BFT: the block has such a certificate, and the irreversible height of its parent.",
};

const EMBEDDING_CODES = {
  DIRECTORY_MISSING: "The node's directory does not exist.",
  DIRECTORY_NOT_EMPTY: "The directory for a new node has files already.",
  DIRECTORY_UNREADABLE: "The directory cannot be read.",
  DIRECTORY_UNWRITABLE: "The directory cannot be written.",
  APPLICATION_UNKNOWN: "The application of the genesis cannot be found or loaded.",
  INITIAL_STATE_INVALID: "The application refuses the initial state.",
  RULES_OUTDATED: "The genesis would found a chain under rules before version 8. Name the newest rules in it.",
  CONFIG: "The directory's settings are unusable.",
  GENESIS: "The directory's genesis is unusable.",
  KEY: "The directory's key is unusable.",
  CONFIG_UNREADABLE: "`config.toml` cannot be read.",
  CONFIG_NOT_TOML: "`config.toml` is not TOML.",
  CONFIG_INVALID: "A setting is unknown, has a wrong value, or contradicts another.",
  GENESIS_UNREADABLE: "The genesis file cannot be read.",
  GENESIS_NOT_JSON: "The genesis file is not JSON.",
  GENESIS_INVALID: "A field of the genesis is missing, unknown or wrong.",
  KEY_EXISTS: "The file for a new key exists already.",
  KEY_UNREADABLE: "The key file cannot be read.",
  KEY_UNWRITABLE: "The key file cannot be written.",
  KEY_PERMISSIONS: "Other users can read the key file.",
  KEY_INVALID: "The file does not hold an Ed25519 private key.",
  KEY_LOCKED: "The key is encrypted, and its passphrase is missing or wrong.",
  UNKNOWN_APPLICATION: "The node lacks the code with which its chain begins.",
  DUPLICATE_IDENTITY: "Another running node has this node's key.",
  OTHER_CHAIN: "The node's chain does not have the trusted block.",
  HALTED: "The node has halted.",
};

interface CodeSection {
  readonly title: string;
  /** Describes where these codes appear, for the reference documentation. */
  readonly where: string;
  /** Meaning of each error code. Further fields of an entry become columns of the reference table. */
  readonly codes: Readonly<Record<string, string | { readonly meaning: string }>>;
}

export const CODES: readonly CodeSection[] = [
  {
    title: "HTTP",
    where:
      'An error is `{"error": {"code", "message", "details"}}`. `/openapi.json` lists the codes of each route, with example messages.',
    codes: Object.fromEntries(Object.entries(ERRORS).map(([code, { status, meaning }]) => [code, { status, meaning }])),
  },
  {
    title: "Failed transactions",
    where:
      "A failed transaction is in a block, but changes nothing. Its receipt has the code `TRANSACTION_FAILED`, and its " +
      "`applicationCode` is one of these or the application's own. A failed query has such a code as its error code.",
    codes: TRANSACTION_CODES,
  },
  {
    title: "Accounts",
    where: "The `applicationCode` of a failed transaction of an application with accounts.",
    codes: ACCOUNT_CODES,
  },
  {
    title: "Problems",
    where: "The `problems` of `/v1/status`, and the label `code` of `cairn_problem`.",
    codes: PROBLEMS,
  },
  { title: "Halts", where: "`facts.reason` of the problem `HALTED`.", codes: HALT_CODES },
  { title: "Stalls", where: "`facts.reason` of the problem `STALLED`.", codes: STALL_CODES },
  { title: "Abstentions", where: "`facts.reason` of the problem `NOT_VOTING`.", codes: ABSTENTION_CODES },
  {
    title: "Invalid blocks",
    where:
      "The start of `invalid` in `/v1/forks`, and of the detail of a lost block or a halt. A block is also invalid if it " +
      "has a transaction that a node refuses over HTTP, such as `TRANSACTION_EXPIRED`.",
    codes: INVALID_BLOCK_CODES,
  },
  { title: "Proofs", where: "Why `cairn tx verify --json` does not accept a proof.", codes: PROOF_CODES },
  { title: "The TypeScript client", where: "The `code` of a `ClientError`.", codes: CLIENT_CODES },
  { title: "The light client", where: "The `code` of a `LightError`.", codes: LIGHT_CLIENT_CODES },
  { title: "Sealed values", where: "The `code` of a `SealError`.", codes: SEAL_CODES },
  {
    title: "Operations on documents",
    where: "Failures of `cairn-ledger/documents/v1`.",
    codes: DOCUMENT_OPERATION_CODES,
  },
  {
    title: "The client of documents",
    where:
      "The `code` of a `DocumentError`. It can also be an HTTP code of the routes of documents, such as `NOT_A_HOLDER`.",
    codes: DOCUMENT_CLIENT_CODES,
  },
  { title: "Facts of other chains", where: "Failures of `cairn-ledger/chains/v1`.", codes: CHAIN_OPERATION_CODES },
  {
    title: "An embedded node",
    where:
      "The `code` of a `StartError`, and of the errors that reading a directory, settings, a genesis or a key returns.",
    codes: EMBEDDING_CODES,
  },
];
