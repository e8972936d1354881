/** Checks that a node's settings fit together, and that its certificate and its file of tokens are usable. */
import type { Config } from "../directory/config.ts";
import { LOOPBACK } from "../directory/settings.ts";
import { readTokensFile } from "../directory/tokens.ts";
import { CertificateError, readCertificate, getValidityPeriod } from "../http/tlsCertificate.ts";
import { parseEndpoint } from "./addressChecks.ts";
import { type Finding, toFinding } from "./finding.ts";
import type { Problem } from "../api/node.ts";
import { listTlsCertificateProblems } from "../node/health/health.ts";
import { formatUtcTime } from "../system/displayText.ts";
import { getErrorMessage } from "../system/systemError.ts";

/** Yields a finding for each combination of settings that conflict. */
export function* findSettingConflicts(config: Config, producers: number): Generator<Finding> {
  const { p2p, http, snapshotEveryMs } = config;
  const found = (severity: Problem["severity"], message: string, action: string): Finding => ({
    check: "settings",
    severity,
    message,
    action,
  });
  for (const name of ["keepBlocks", "keepDays"] as const)
    if (config[name] !== undefined && snapshotEveryMs === undefined)
      yield found(
        "warning",
        `storage.${name} has no effect while storage.snapshotSeconds is 0`,
        `Enable snapshots, or keep all blocks: storage.${name} = 0.`,
      );
  const listen = parseEndpoint(p2p.listen);
  const isSamePlace =
    listen.host === http.host || [listen.host, http.host].some((host) => /^(0\.0\.0\.0|::)$/.test(host));
  if (listen.port !== 0 && listen.port === http.port && isSamePlace)
    yield found(
      "critical",
      `p2p.listen and http.listen both use port ${http.port}`,
      "Choose another port for one of them.",
    );
  if (p2p.maxPeers < producers)
    yield found(
      "warning",
      `p2p.maxPeers is ${p2p.maxPeers}, and the chain has ${producers} producers`,
      `Set p2p.maxPeers to ${producers + p2p.outboundPeers} or more.`,
    );
  if (!LOOPBACK.test(http.host) && http.tls === undefined)
    yield found(
      "notice",
      `http.listen is ${http.host}, without TLS: tokens cross the network unencrypted`,
      "Set http.certificate, or listen on 127.0.0.1 behind a TLS proxy.",
    );
}

export function* checkTokensFile({ http }: Config): Generator<Finding> {
  try {
    if (http.tokensFile !== undefined) readTokensFile(http.tokensFile);
  } catch (error) {
    yield { check: "settings", severity: "critical", message: getErrorMessage(error), action: "Correct that file." };
  }
}

export async function* checkTlsCertificate({ http }: Config): AsyncGenerator<Finding> {
  if (http.tls === undefined) return;
  try {
    const validity = getValidityPeriod((await readCertificate(http.tls)).cert);
    const problems = [...listTlsCertificateProblems(validity, Date.now())];
    for (const problem of problems) yield toFinding("certificate", problem);
    const message = `${http.tls.certificate} is valid until ${formatUtcTime(validity.validTo)}`;
    if (problems.length === 0) yield { check: "certificate", severity: "ok", message };
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    yield { check: "certificate", severity: "critical", message: error.message };
  }
}
