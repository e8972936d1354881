/** The commands of the guides that no test can type, and the tests that cover them instead. */

export interface NotRun {
  /** The name of the guide's file, without `.md`. */
  readonly guide: string;
  /** The first words of each command. */
  readonly commands: readonly string[];
  readonly reason: string;
  readonly coveredBy: string;
}

export const NOT_RUN: readonly NotRun[] = [
  {
    guide: "web",
    commands: ["npm install "],
    reason: "Links stand in for installations in the tests of the guides.",
    coveredBy: "test/installed/commands.test.ts",
  },
  {
    guide: "quick-start",
    commands: ["npm "],
    reason: "A global installation changes the machine. The other test makes one under a prefix of its own.",
    coveredBy: "test/installed/commands.test.ts",
  },
  {
    guide: "follower",
    commands: ["docker "],
    reason:
      "Tests have no Docker. The other test runs the image's command and health check as process 1 of a namespace.",
    coveredBy: "test/installed/packaging.test.ts",
  },
  {
    guide: "follower",
    commands: ["(umask ", "openssl req ", "kubectl "],
    reason: "Tests have no Kubernetes. The other test makes the secrets, and runs the pods with bubblewrap.",
    coveredBy: "test/installed/sandboxedRecipes.test.ts",
  },
  {
    guide: "operate",
    commands: ["useradd ", "install ", "cairn join /var/lib/cairn ", 'cp "$(npm root -g)', "systemctl "],
    reason: "These commands need root and a running systemd. The other test lets systemd check the unit.",
    coveredBy: "test/installed/packaging.test.ts",
  },
  {
    guide: "signing",
    commands: ["cairn keys ", "ssh-", "cairn kv put ", "TOKEN=", "$TOKEN ", "export CAIRN_SIGNER="],
    reason:
      "These commands need a terminal, an agent or a token. The other test has them, and reads the token's block.",
    coveredBy: "test/cli/keys/signers.test.ts",
  },
  {
    guide: "producers",
    commands: ["cairn keys generate officer.key ", "cairn producers propose DIR --governance-key "],
    reason: "The guide's other commands sign with node keys. The soak types these on a chain of an earlier release.",
    coveredBy: "test/soak/upgradeConsortium.ts",
  },
  {
    guide: "producers",
    commands: ["cairn followers admit DIR ", "cairn producers propose DIR --private"],
    reason: "The guide's other commands use a private chain. The other test types these after an upgrade.",
    coveredBy: "test/e2e/upgrade.test.ts",
  },
  {
    guide: "recovery",
    commands: ["cairn inspect one/", "cairn recover one/"],
    reason: "The guide's other commands use a chain of four producers, which does not fork.",
    coveredBy: "test/e2e/guides/smallChains.test.ts",
  },
  {
    guide: "recovery",
    commands: ["cairn recover DIR --reset-time "],
    reason: "The guide's chain has the true time. The other test makes one that is a year ahead.",
    coveredBy: "test/cli/recoverTime.test.ts",
  },
  {
    guide: "recovery",
    commands: ["cairn audit verify "],
    reason: "An honest cluster has no evidence.",
    coveredBy: "test/inspect/evidence.test.ts",
  },
];

export function isRun(guide: string, line: string): boolean {
  return !NOT_RUN.some((each) => each.guide === guide && each.commands.some((start) => line.startsWith(start)));
}
