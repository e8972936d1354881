import { expect, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { RELEASE } from "../../src/node/release.ts";
import { describeOutdatedPeer, toVersionFeatures } from "../../src/node/version.ts";

test("The handshake names the release, which links with itself", () => {
  const features = toVersionFeatures({ rules: RULES_VERSION, application: 1 });
  expect(features).toContain(`release/${RELEASE}`);
  expect(describeOutdatedPeer({ name: "twin", features })).toBeUndefined();
});

test.each([
  [["rules/8"], "links"],
  [["release/0.8.0", "rules/8"], "links"],
  [["release/0.10.0-rc.1", "rules/9"], "links"],
  [["release/1.0.0", "rules/9"], "links"],
  [["release/0.7.12", "rules/8"], "is too old"],
  [["rules/7"], "is too old"],
  [[], "is too old"],
])("A peer with the features %j %s", (features, verdict) => {
  expect(describeOutdatedPeer({ name: "peer", features }) === undefined ? "links" : "is too old").toBe(verdict);
});
