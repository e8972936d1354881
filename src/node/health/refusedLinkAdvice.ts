/** Messages and advice for refused peer links, shared by the node's health report and `cairn doctor`. */
import type { PeerKey } from "../../../base/key.ts";
import type { Refusal } from "../../../net/link/types.ts";
import type { RefusedLink } from "../../api/node.ts";
import { toPrintable } from "../../system/displayText.ts";

interface Advice {
  /** Whether the refusal lasts until an operator acts. Other refusals are transient. */
  readonly lasts: boolean;
  readonly action: string;
}

const createPermanentAdvice = (action: string): Advice => ({ lasts: true, action });
const createTransientAdvice = (action: string): Advice => ({ lasts: false, action });
const BROKEN_LINK_ADVICE = createPermanentAdvice(
  "Compare the releases of both nodes, and read their logs: one of them breaks the protocol.",
);
const SLOW_LINK_ADVICE = createTransientAdvice(
  "The node retries. If this persists, look for a slow network or an overloaded machine.",
);

/** Advice for each reason of a refused link. The status, the health and `cairn doctor` all show it. */
export const ADVICE_BY_REASON: Readonly<Record<Refusal["reason"], Advice>> = {
  wrongChain: createPermanentAdvice(
    "Compare genesis.json with /v1/genesis of that node: all nodes of a chain need the same file. After a recovery, " +
      'each node needs a new directory: "A lost majority" in recovery.md.',
  ),
  wrongVersion: createPermanentAdvice(
    "Install the same release and application on both nodes (docs/guides/upgrade.md).",
  ),
  otherKey: createPermanentAdvice(
    "Correct the address, or start the node that belongs there with its own node.key. If that producer has " +
      "rotated its key, the problem ends once this node has caught up.",
  ),
  duplicateIdentity: createPermanentAdvice(
    "Stop one of the two nodes with this key. A copied directory needs a key of its own.",
  ),
  switchedOff: createPermanentAdvice("The operator who banned the peer can lift the ban with: cairn peers on KEY."),
  finalityConflict: createPermanentAdvice(
    "The two nodes have different irreversible blocks. Keep both directories, and compare them with cairn inspect.",
  ),
  notAdmitted: createPermanentAdvice("The operator of any producer admits the node with:"),
  misbehaviour: BROKEN_LINK_ADVICE,
  badInit: BROKEN_LINK_ADVICE,
  undecodable: BROKEN_LINK_ADVICE,
  frameTooLarge: BROKEN_LINK_ADVICE,
  tooManyPeers: createTransientAdvice("Add another node to p2p.peers, or raise p2p.maxPeers of the node that is full."),
  selfLink: createTransientAdvice(
    "No action is needed if the address is this node's own. Otherwise its key was copied.",
  ),
  unreachable: createTransientAdvice("Start that node, or check the address and the firewall."),
  proxyDown: createPermanentAdvice("Start the proxy, or correct its host and port in p2p.proxy."),
  proxyLogin: createPermanentAdvice(
    "Set p2p.proxy to http://USER:PASSWORD@HOST:PORT, for Basic authentication, and restart the node.",
  ),
  // Not treated as permanent: a proxy may allow connections to only some producers, which then relay messages to the
  // others.
  proxyDenied: createTransientAdvice(
    "Have the proxy allow that host and port, or add a host of your own site to p2p.noProxy.",
  ),
  shutdown: createTransientAdvice("Start that node again."),
  duplicateLink: createTransientAdvice("No action is needed."),
  pingTimeout: SLOW_LINK_ADVICE,
  handshakeTimeout: SLOW_LINK_ADVICE,
  overloaded: SLOW_LINK_ADVICE,
  connectionLost: SLOW_LINK_ADVICE,
};

/**
 * Node name that `cairn producers` uses to test that a new producer is reachable. Refusing this probe needs no operator
 * action.
 */
export const PROBE_NAME = "cairn producers";
const PROBE_ADVICE = createTransientAdvice("No action is needed: a command has checked that this node can be reached.");

/** Maximum length of the refusal detail that a peer supplies. */
const DETAIL_CHARACTERS = 400;

/**
 * Adds the peer's name and advice to a refusal.
 * @param producerName returns undefined for a key that is not a producer's
 * @param self this node, which a producer may have to admit
 */
export function toRefusedLink(
  refusal: Refusal,
  producerName: (key: PeerKey) => string | undefined,
  self: { readonly key: PeerKey; readonly name: string },
): RefusedLink {
  const { key, address, direction, reason, by, at } = refusal;
  const ofProducer = key === undefined ? undefined : producerName(key);
  const name = ofProducer || refusal.name;
  const wanted = refusal.isConfigured || ofProducer !== undefined;
  const isProbe = reason === "notAdmitted" && !wanted && name === PROBE_NAME;
  const { lasts, action } = isProbe ? PROBE_ADVICE : ADVICE_BY_REASON[reason];
  const needsAdmission = reason === "notAdmitted" && !isProbe;
  return {
    ...(key !== undefined && { key }),
    ...(name && { name: toPrintable(name) }),
    address,
    direction,
    reason,
    detail: toPrintable(refusal.detail.slice(0, DETAIL_CHARACTERS)),
    by,
    at,
    wanted,
    lasts,
    action: needsAdmission ? `${action} ${formatAdmitCommand(by === "peer" ? self : { key, name: "" })}` : action,
  };
}

function formatAdmitCommand({
  key = "KEY",
  name,
}: {
  readonly key: PeerKey | undefined;
  readonly name: string;
}): string {
  // Omit `--name` if the name contains characters that a shell could interpret.
  return `cairn followers admit DIR ${key}${/^\w[\w.-]{0,63}$/.test(name) ? ` --name ${name}` : ""}`;
}

/** A sentence such as `node0 at /ip4/10.0.0.1/tcp/26600 refuses the link (wrongChain): chains differ ...`. */
export function describeRefusedLink({ name, address, reason, detail, by }: RefusedLink): string {
  const who = name === undefined ? `the node at ${address}` : `${name} at ${address}`;
  const what = {
    us: `this node refuses the link to ${who}`,
    peer: `${who} refuses the link`,
    network: `there is no link to ${who}`,
  }[by];
  return `${what} (${reason})${detail === "" ? "" : `: ${detail}`}`;
}
