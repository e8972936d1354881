/**
 * After a producer's key is replaced, re-admits or revokes the followers that the old key admitted. The operator
 * chooses, because the old key may have been stolen.
 */
import { isMember } from "../../chain/producers/producerSets.ts";
import {
  type FollowerDecision,
  FOLLOWERS_MAX,
  mergeFollowerDecisions,
  ROTATED_KEY_AT,
} from "../../consensus/membership/followerList.ts";
import { Failure } from "../system/failure.ts";
import { formatNameOrKey, toPrintable, shortenId } from "../system/displayText.ts";
import {
  type AdmissionState,
  readAdmissionState,
  getSignedDecisions,
  computeNextDecisionTimestamp,
  listLocalAdmissionDecisions,
  storeAdmissionDecisions,
  replacedKeys,
} from "./followers.ts";

export interface FollowerHandover {
  readonly followers: readonly { readonly key: string; readonly name: string; readonly since: number }[];
  /**
   * Stores the admissions or revocations, and resolves with whether the node has signed them. Rejects with a Failure.
   */
  readonly apply: () => Promise<boolean>;
}

/**
 * Finds the followers of a former producer key that are to be re-admitted ("keep") or revoked ("drop"). Throws a
 * Failure.
 * @param producer a producer's name or key prefix; default: the key that the directory's key has replaced
 */
export function planAdmissionHandover(
  dir: string,
  producer: string | undefined,
  choice: "keep" | "drop",
): FollowerHandover {
  const known = readAdmissionState(dir);
  const former = producer === undefined ? findReplacedKey(known, choice) : resolveProducerKey(known, producer);
  const signed = former === undefined ? [] : getSignedDecisions(known, former);
  const chosen =
    choice === "keep"
      ? selectAdmissionsToKeep(known, signed)
      : selectAdmissionsToDrop(
          known,
          producer === undefined ? mergeFollowerDecisions(signed, listAdmissionsBeforeJoining(known)) : signed,
        );
  const { height } = known;
  const keys = chosen.map(({ key }) => key);
  const at = computeNextDecisionTimestamp(known, keys);
  // A kept admission retains its original timestamp, so that a later revocation by the former key still wins.
  const decisions = chosen.map(({ key, name, ...old }) =>
    choice === "keep"
      ? { key, name, admitted: true, at: Math.min(old.at, computeNextDecisionTimestamp(known, [])), height }
      : { key, name, admitted: false, at, height },
  );
  return {
    followers: chosen.map(({ key, name, at: since }) => ({ key, name, since })),
    apply: async () => (await storeAdmissionDecisions(known, decisions)).inForce,
  };
}

/**
 * Finds followers whose signed admission is missing from `followers.json`, so a new key would not admit them. Throws a
 * Failure.
 */
export function findAdmissionsMissingFromFile(dir: string): FollowerDecision[] {
  const known = readAdmissionState(dir);
  return selectAdmissionsToKeep(known, []).filter(
    ({ key }) => !known.inFile.some((each) => each.key === key && each.admitted),
  );
}

/** Selects the admissions to keep, including any that this node's key has signed but `followers.json` lacks. */
function selectAdmissionsToKeep(known: AdmissionState, former: readonly FollowerDecision[]): FollowerDecision[] {
  const admitted = mergeFollowerDecisions(
    listLocalAdmissionDecisions(known),
    former.filter(({ admitted: is }) => is),
  ).filter(({ key, admitted: is }) => is && !needsNoAdmission(known, key));
  if (admitted.length <= FOLLOWERS_MAX) return admitted;
  const remedy = "admit those that you need one by one";
  throw new Failure(
    "refused",
    `that makes ${admitted.length} followers, and a producer admits ${FOLLOWERS_MAX}; ${remedy}`,
  );
}

/** Selects the former key's admissions to revoke, except followers that the present key has admitted again. */
function selectAdmissionsToDrop(known: AdmissionState, former: readonly FollowerDecision[]): FollowerDecision[] {
  const own = listLocalAdmissionDecisions(known);
  return former.filter(
    ({ key, admitted, at }) =>
      admitted && !needsNoAdmission(known, key) && !own.some((each) => each.key === key && each.at > at),
  );
}

/** Lists the entries of `followers.json` that were made before the directory's key became a producer. */
function listAdmissionsBeforeJoining({ self, history, inFile }: AdmissionState): FollowerDecision[] {
  const joined = history.find(({ sets }) => isMember(sets, self))?.from ?? 0;
  return inFile.filter(({ height = 0 }) => height + 1 < joined);
}

/**
 * Whether a key is skipped when followers pass to a new producer key: this node's key, a producer's key, or a key in
 * rotation, whose admission must end with the rotation.
 */
function needsNoAdmission({ self, producers, lists, formerLists }: AdmissionState, key: string): boolean {
  const isSigned = ({ key: about, at }: FollowerDecision): boolean => about === key && at === ROTATED_KEY_AT;
  return (
    key === self ||
    producers.some((each) => each.key === key) ||
    [...lists, ...formerLists].some(({ decisions }) => decisions.some(isSigned))
  );
}

function findReplacedKey(known: AdmissionState, choice: "keep" | "drop"): string | undefined {
  const replaced = replacedKeys(known);
  const isProducer = known.producers.some(({ key }) => key === known.self);
  const isFounder = known.history[0]?.sets.current.producers.includes(known.self) === true;
  const hasNoFormer = isFounder || known.formerLists.length === 0;
  if (replaced.length === 1 || (choice === "keep" && isProducer && hasNoFormer)) return replaced[0];
  const why = `the key of ${known.dir} has replaced ${replaced.length === 0 ? "no key" : "several keys"}`;
  throw new Failure("invalid", `${why}; name the producer whose followers you mean${formatProducerChoices(known)}`);
}

function resolveProducerKey(known: AdmissionState, text: string): string {
  const { producers, formerLists } = known;
  const isMeant = (key: string): boolean => text.length >= 8 && key.startsWith(text.toLowerCase());
  const [found, second] = new Set([
    ...producers.filter(({ key, name }) => name === text || isMeant(key)).map(({ key }) => key),
    ...formerLists.map(({ producer }) => producer).filter(isMeant),
  ]);
  if (found !== undefined && second === undefined) return found;
  const why = found === undefined ? "is no producer that this node knows" : "matches several producers";
  throw new Failure("invalid", `${toPrintable(text)} ${why}${formatProducerChoices(known)}`);
}

/** Formats one line for each present or former producer that has followers. */
function formatProducerChoices({ producers, lists, formerLists }: AdmissionState): string {
  return [...formerLists, ...lists]
    .map(({ producer, decisions }) => {
      const who = toPrintable(producers.find(({ key }) => key === producer)?.name ?? "a former producer");
      const names = decisions.filter(({ admitted }) => admitted).map(formatNameOrKey);
      return names.length === 0 ? "" : `\n  ${shortenId(producer)} (${who}): ${names.join(", ")}`;
    })
    .join("");
}
