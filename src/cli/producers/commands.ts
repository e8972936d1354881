/** Declares `cairn producers`. */
import { type Command, Option } from "@commander-js/extra-typings";
import { ENGINE_NAMES } from "../../../chain/producers/engineName.ts";
import {
  collectRepeatedOption,
  formatExamples,
  withClientFlags,
  withGovernanceKey,
  type InferFlags,
} from "../flags.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const producers = program
    .command("producers")
    .description("show and change the producers, the engine and the versions");
  const show = withClientFlags(producers.command("show", { isDefault: true }))
    .description("show the producers, open proposals, and the progress of a change")
    .addHelpText(...formatExamples("cairn producers", "cairn producers show --url http://127.0.0.1:26611 --json"));
  const passLead = withClientFlags(producers.command("pass-lead"))
    .description("transfer leadership to another producer, for example before a restart; not under BFT")
    .addHelpText(...formatExamples("cairn producers pass-lead --url http://127.0.0.1:26611"));
  const propose = withGovernanceKey(withClientFlags(producers.command("propose")))
    .description("propose new producers, other terms or an upgrade; it takes effect when enough producers approve")
    .argument("[dirs...]", "directories of the producers whose keys approve the proposal")
    .option(
      "--add <producer>",
      "producer to add: a member file, KEY, KEY,NAME or KEY,NAME,ADDRESS; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--remove <producer>",
      "producer to remove: its name, its key or the first 8 digits of the key; may be repeated",
      collectRepeatedOption,
    )
    .option("--keep-access", "remove a producer although another one admits it as a follower, which it stays")
    .option("--keep-accounts", "remove a producer although an organisation of its name has accounts, which stay")
    .option("--replace <old=new>", "OLD as in --remove, NEW as in --add; may be repeated", collectRepeatedOption)
    .option("--rename <producer=name>", "give a producer another name; may be repeated", collectRepeatedOption)
    .option("--move <producer=address>", "give a producer another address; may be repeated", collectRepeatedOption)
    .option(
      "--governance-key <producer=key>",
      "set the public key that decides for a producer, or none; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--limit <name=value>",
      "change a limit of the chain, as in cairn found; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--cap-rate <producer=steps>",
      "cap a member's steps a second, such as 5M, or none; may be repeated",
      collectRepeatedOption,
    )
    .option(
      "--cap-bytes <producer=bytes>",
      "cap the bytes that a member adds in a day, such as 200M, or none; may be repeated",
      collectRepeatedOption,
    )
    .option("--bar <key>", "refuse links to this node key, whoever admits it; may be repeated", collectRepeatedOption)
    .option("--unbar <key>", "let a barred node key be admitted again; may be repeated", collectRepeatedOption)
    .option(
      "--upgrade",
      "upgrade to the newest versions of the rules and the application that the node, or its project, has",
    )
    .option(
      "--application <file>",
      "upgrade to the application in this file from cairn pack; for trusted code, also consent to it",
    )
    .addOption(
      new Option(
        "--engine <name>",
        "switch to another consensus engine; can be combined with a change of the producers",
      ).choices([...ENGINE_NAMES]),
    )
    .addOption(
      new Option("--private", "make the chain private: only producers and admitted followers can connect").conflicts(
        "open",
      ),
    )
    .option("--open", "make the chain open: any node can connect")
    .option("--cancel-waiting", "cancel an approved change that is waiting for its new producers")
    .option("--expires <duration>", "how long the proposal is open, such as 12h; at most 90d (default: 14d)")
    .option("--approve <file...>", "submit the approvals in these proposal files; no other option is needed")
    .option("--out <file>", "file for a copy of the proposal while approvals are missing (default: proposal.json)")
    .option("--yes", "do not ask before signing with --key, or a file of --approve")
    .option(
      "--force",
      "continue even if the chain could stop, nodes would halt, the trial finds harm or cannot run, or a Byzantine producer " +
        "would be trusted",
    )
    .option("--strict", STRICT_HELP)
    .addHelpText("after", PROPOSE_HELP);
  const approve = withGovernanceKey(withClientFlags(producers.command("approve")))
    .description("show what a proposal changes, and sign it with a producer's key")
    .argument("<proposal>", "the id of an open proposal, or a proposal file")
    .argument("<dir>", "the directory of a producer")
    .option("--yes", "confirm without being asked, as a script must")
    .option("--application <file>", "the packed file that the proposal names, if the node has not received it")
    .option("--out <file>", "write the signed proposal to this file, and leave the original unchanged")
    .option("--force", "sign even if a check fails, as with propose")
    .option("--strict", STRICT_HELP)
    .addHelpText("after", APPROVE_HELP);
  const withdraw = withGovernanceKey(withClientFlags(producers.command("withdraw")))
    .description("withdraw this producer's proposal, or its approval of another proposal")
    .argument("<id>", "the id of the proposal")
    .argument("<dir>", "the directory of a producer")
    .addHelpText("after", WITHDRAW_HELP);
  const save = withClientFlags(producers.command("save"))
    .description("write an open proposal to a file, for a key that is kept offline")
    .argument("<id>", "the id of the proposal")
    .argument("<file>", "a new file")
    .addHelpText(...formatExamples("cairn producers save 4f0c63a1 proposal.json"));
  const prove = withClientFlags(producers.command("prove"))
    .description("print a proof of all changes of the producers, for offline verification")
    .addHelpText(
      ...formatExamples(
        "cairn producers prove > producers.json",
        "cairn tx verify proof.json --genesis genesis.json --producers producers.json",
      ),
    );
  const confirmLostRecord = producers
    .command("confirm-lost-record")
    .description("let a producer vote again after it has lost its vote record; dangerous, see --help")
    .argument("<dir>", "the node's directory; the node must be stopped")
    .option("--confirm", "proceed: you have read the conditions below")
    .option("--alone", "confirm that the chain has no other producer")
    .option("--json", "print JSON")
    .addHelpText("after", LOST_RECORD_HELP);
  return { show, passLead, propose, approve, withdraw, save, prove, confirmLostRecord };
}

const STRICT_HELP = "refuse new code also if its trial could not check something";

const PROPOSE_HELP = `
The genesis defines how many producers must approve. The proposal is sent to all nodes, and takes effect with the last
approval. Without --url or CAIRN_URL, the command asks the node of the first directory.
The command refuses a change that would leave no quorum. A change begins when its new producers have caught up and can
vote; with --force, as soon as the new set has a quorum.
Exit status: 0 the change is in force, or the proposal waits for approvals; 1 the change was not made or is not done yet.

Examples:
  cairn producers propose node0 --add dave.member.json           prints the id that the others approve
  cairn producers propose node0 --replace node2=KEY,node5,10.0.0.6:26600 --expires 2d
  cairn producers propose node0 node1 node2 --remove node3       in one step, if the keys are on one machine
  cairn producers propose node0 --limit signaturesRequired=true --move node2=10.0.0.9:26600
  cairn producers propose node0 --cap-rate node2=5M --cap-bytes node2=200M
  cairn producers propose node0 --upgrade                        once all nodes run the new release
  cairn producers propose node0 --application tickets-2.cairn    new code, which the nodes pass on to the approvers
  cairn producers propose node0 --engine bft --add KEY,node3,10.0.0.4:26600
  cairn producers propose --approve proposal.json                submits approvals that were signed offline`;

const APPROVE_HELP = `
With an id, the producer's node publishes the approval. The command first runs the checks of propose, and the last
approval waits until the change is in force. With a file, only the file changes, and no node has to run.
Exit status: 0 approved; 1 not approved, or the change was not made or is not done yet.

Examples:
  cairn producers                                        lists the open proposals
  cairn producers approve 4f0c63a1 /var/lib/cairn
  cairn producers approve 4f0c63a1 node --key officer.pub     with a governance key in ssh-agent
  cairn producers approve proposal.json /media/key/node1
  cairn producers propose --approve proposal.json        submits that approval`;

const WITHDRAW_HELP = `
Nodes then drop the proposal, or stop counting this producer's approval. The signatures stay valid, though: anyone who
has kept enough of them can submit the change until it expires, or until the producers change.
To cancel an approved change that is waiting for its new producers: cairn producers propose DIR --cancel-waiting

Example:
  cairn producers withdraw 4f0c63a1 /var/lib/cairn`;

const LOST_RECORD_HELP = `
A producer's vote record stores the votes that it has cast. Without the record, the node follows the chain but does not
vote (status: recovering), because a second, conflicting vote could make two histories irreversible.

This command creates a new record. The producer stays out of every view that is known to its disk or that another
producer is in. It votes again once all other producers have reported their views and have begun a later view without
it. They do so automatically, within seconds. Where a quorum needs every producer (two under Raft, two or three under
BFT), this producer takes the newest block from the others, and begins that view with them. It has to trust them: if all
of them hide irreversible blocks, the chain continues without those blocks.

Do it only if
  - no other copy of this directory runs, or will ever run: two nodes with one key vote against each other;
  - all other producers run, or will run: first remove any producer that is permanently lost.

Under VSR a node rebuilds a lost record automatically from a majority of the other producers. This command is needed
only if so many records are lost that no such majority is left. The node then treats the remaining records as complete,
so anything that only the lost records held is gone. Confirm one producer at a time, until the rest recover.

If the others form a quorum, it is safer to remove this producer, and to add the machine again with a new key.

Example:
  cairn producers confirm-lost-record node3 --confirm`;
