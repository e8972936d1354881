/** Declares the commands by which several organisations found a chain and join it: `member`, `found` and `join`. */
import { type Command, Option } from "@commander-js/extra-typings";
import { APPLICATION_HELP, collectRepeatedOption, type InferFlags, createRulesOption } from "../flags.ts";
import { OPEN_HELP, TRUSTED_HELP } from "../setup/commands.ts";

export type Flags = InferFlags<typeof addCommands>;

export function addCommands(program: Command) {
  const member = program
    .command("member")
    .description("create the key and settings of your organisation's producer, and its public member file")
    .argument("<dir>", "a new or empty directory for the node")
    .requiredOption(
      "--address <address>",
      "HOST:PORT at which the other organisations reach this node, or none if it only dials out",
    )
    .option("--name <name>", "name of the producer (default: the name of the directory)")
    .option(
      "--governance-key <key>",
      "key that alone proposes and approves for this producer: a public key, a key file, or NAME for NAME.key, which is made if it is missing",
    )
    .option("--listen <address>", "address to listen on for peers (default: all interfaces, the port of --address)")
    .option("--http <address>", "address to listen on for HTTP (default: 127.0.0.1, the peer port + 1)")
    .option(
      "--admin <name[=key]>",
      "an administrator of your organisation's accounts, with a public key or a key file (default: NAME.key, which is made if it is missing); may be repeated",
      collectRepeatedOption,
    )
    .option("--title <text>", "full name of the organisation in the accounts (default: its name)")
    .option("--encryption-key <recipient>", "age recipient of the organisation, for applications with accounts/v2")
    .option("--json", "print JSON")
    .addHelpText("after", MEMBER_HELP);
  const found = program
    .command("found")
    .description("create the genesis of a new chain from the member files of its producers")
    .argument("<members...>", "files that cairn member wrote, one for each producer")
    .requiredOption("--name <name>", "name of the chain")
    .addOption(
      new Option("--engine <engine>", "bft tolerates Byzantine producers, raft and vsr only crashes")
        .choices(["raft", "vsr", "bft"])
        .default("bft"),
    )
    .option("--application <module>", APPLICATION_HELP)
    .option(
      "--initial-state <json>",
      "initial state of the application: inline JSON, a JSON file, or a .jsonl file of any size",
    )
    .option(
      "--limit <name=value>",
      "set a limit of the chain (see docs/reference/genesis.md); may be repeated",
      collectRepeatedOption,
    )
    .option("--open", OPEN_HELP)
    .option("--trusted", TRUSTED_HELP)
    .addOption(createRulesOption())
    .option("--out <file>", "a new file", "genesis.json")
    .option("--json", "print JSON")
    .addHelpText("after", FOUND_HELP);
  const join = program
    .command("join")
    .description("review a genesis, and set up a directory as a node of its chain")
    .argument("<dir>", "a directory from cairn member; for a follower, a new or empty directory")
    .argument("<genesis>", "genesis.json of the chain")
    .option(
      "--fingerprint <digits>",
      "join only if the genesis has this fingerprint or chain id; does not ask for confirmation",
    )
    .option("--yes", "confirm without being asked, as a script must")
    .option("--dry-run", "show and check the genesis, and change nothing")
    .option("--follower", "for a member that the genesis does not name: follow until the producers add this node")
    .option("--application <module>", APPLICATION_HELP)
    .option(
      "--peer <address>",
      "a node to connect to besides the producers of the genesis; may be repeated",
      collectRepeatedOption,
    )
    .option("--trust <block>", "HEIGHT:ID of a block that the chain must have, from a source that you trust")
    .option("--name <name>", "name of the node (default: from the member file, else the name of the directory)")
    .option(
      "--listen <address>",
      "address to listen on for peers (default: as set by cairn member, else 127.0.0.1:26600)",
    )
    .option("--http <address>", "address to listen on for HTTP (default: as set by cairn member, else 127.0.0.1:26601)")
    .addOption(
      new Option(
        "--vote-record <state>",
        "for a copied or restored key: first if no node has ever run with this key on this chain, else lost",
      ).choices(["first", "lost"]),
    )
    .option("--json", "print JSON")
    .addHelpText("after", JOIN_HELP);
  return { member, found, join };
}

const MEMBER_HELP = `
Run it on the machine of the node: the private key never has to leave it. DIR/NAME.member.json has only names, public
keys and the address. Send that file to whoever runs cairn found, or to a producer of a running chain.

Examples:
  cairn member node --name acme --address cairn.acme.example:26600
  cairn member node --name acme --address cairn.acme.example:26600 --admin ann --admin bob=bob.pub
  cairn member node --name acme --address 203.0.113.7:443 --listen 0.0.0.0:26600   behind a NAT, or in a container`;

const FOUND_HELP = `
One organisation runs it, and needs no key for it. Send the genesis to all members. Each of them runs cairn join, and compares
the fingerprint with all others over another channel, such as a call. BFT needs four producers to tolerate one failure.

The command packs source files as isolated code, and writes the packed file beside the genesis.

Administrators in the member files become "organisations" of the initial state. Initial data becomes the file genesis.state
beside the genesis. Members need both files. Whoever checks proofs needs only the genesis.

Examples:
  cairn found acme.member.json bolt.member.json cora.member.json --name trade
  cairn found *.member.json --name trade --application trade-1.cairn --initial-state state.json --limit signaturesRequired=true`;

const JOIN_HELP = `
The command asks before it changes anything; without a terminal, it needs --fingerprint or --yes. It refuses a genesis in
which the entry of this member is missing or altered. Afterwards, run the node with cairn start DIR.

Exit status: 0 joined; 1 the genesis is not the expected one, or the answer was no.

Examples:
  cairn join node genesis.json                              a founder, after cairn member
  cairn join node genesis.json --fingerprint "$FINGERPRINT"   the same in a script
  cairn join node genesis.json --follower                   a future producer of a running chain, after cairn member
  cairn join reader genesis.json                            a follower, in a new directory
  cairn join node genesis.json --vote-record lost           after a lost disk, with the saved node.key and config.toml`;
