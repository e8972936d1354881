import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type ConfigSources, loadConfig, resolveConfig, describeSettingSource } from "../../src/directory/config.ts";
import { formatConfigTemplate, toEnvironmentName, SETTINGS } from "../../src/directory/settings.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const dir = scratchDirectory();

function resolve(text: string, sources: ConfigSources = {}) {
  const resolved = resolveConfig(text, "config.toml", sources);
  if (!resolved.ok) throw new Error(resolved.error.problems.join("\n"));
  return resolved.value;
}

function problems(text: string, sources: ConfigSources = {}): readonly string[] {
  const resolved = resolveConfig(text, "config.toml", sources);
  return resolved.ok ? [] : resolved.error.problems;
}

describe("The value of a setting", () => {
  const name = "consensus.heartbeatMs";
  const file = "[consensus]\nheartbeatMs = 40\n";
  const environment = { CAIRN_CONSENSUS_HEARTBEAT_MS: "30" };
  const flags = { [name]: { flag: "--set", value: 20 } };
  const from = (text: string, sources: ConfigSources) => {
    const { config, settings } = resolve(text, sources);
    const { source } = settings.find(({ setting }) => setting.name === name) ?? {};
    return [config.consensus.heartbeatMs, source && describeSettingSource(source)];
  };

  test("A flag is above the environment, the file and the default, and the source is known", () => {
    expect(from(file, { environment, flags })).toEqual([20, "flag --set"]);
    expect(from(file, { environment })).toEqual([30, "environment CAIRN_CONSENSUS_HEARTBEAT_MS"]);
    expect(from(file, {})).toEqual([40, "config.toml"]);
    expect(from("", {})).toEqual([100, "default"]);
  });

  test("Every duration accepts a unit in each source, and a bare number has the unit of the setting's name", () => {
    const durations = SETTINGS.filter((setting) => /(?:Ms|Seconds)$/.test(setting.name));
    const valuesWith = (text: string) => {
      const given = Object.fromEntries(durations.map((setting) => [toEnvironmentName(setting.name), text]));
      const { settings } = resolve("", { environment: { ...given, ...environment } });
      return durations.map((setting) => settings.find((each) => each.setting === setting)?.value);
    };
    const expected = (ms: number) =>
      durations.map((setting) => (setting.name === name ? 30 : setting.name.endsWith("Ms") ? ms : 45));
    expect(valuesWith("45s")).toEqual(expected(45_000));
    expect(valuesWith("45")).toEqual(expected(45));
    expect(from('[consensus]\nheartbeatMs = "40ms"', {})).toEqual([40, "config.toml"]);
    expect(from("", { flags: { [name]: { flag: "--set", value: "20ms" } } })).toEqual([20, "flag --set"]);
    expect(resolve('[storage]\nsnapshotSeconds = "5m"').config.snapshotEveryMs).toBe(300_000);
  });

  test.each(['"1500ms"', '"2d"', '"soon"', '"1.5m"', "-1", "true"])(
    "The duration %s is refused with the bounds",
    (value) => {
      expect(problems(`[production]\nidleBlockSeconds = ${value}`)).toEqual([
        'config.toml: production.idleBlockSeconds: must be a duration such as "30s" or "5m", or a number: whole seconds from 0 to 86400',
      ]);
    },
  );

  test("Text in the environment is read by the type of the setting", () => {
    const { config } = resolve("", {
      environment: {
        CAIRN_P2P_PEERS: "127.0.0.1:1, /ip4/127.0.0.1/tcp/2",
        CAIRN_INDEX_ENABLED: "false",
        CAIRN_NODE_NAME: "7",
        CAIRN_HTTP_LISTEN: "[::1]:80",
      },
    });
    expect(config.p2p.peers).toEqual(["127.0.0.1:1", "/ip4/127.0.0.1/tcp/2"]);
    expect(config.index.enabled).toBe(false);
    expect(config.name).toBe("7");
    expect(config.http).toMatchObject({ host: "::1", port: 80 });
  });
});

describe("An unknown name", () => {
  test.each([
    ["[http]\nlisen = 'a'", "http.lisen", "http.listen"],
    ["[htpp]\nlisten = 'a'", "htpp.listen", "http.listen"],
    ["heartbeatMs = 1", "heartbeatMs", "consensus.heartbeatMs"],
    ["[consensus]\nblockBytes = 1", "consensus.blockBytes", "production.blockBytes"],
    ["[CONSENSUS]\nheartbeatms = 1", "CONSENSUS.heartbeatms", "consensus.heartbeatMs"],
    ["[http.listen]\nhost = 'x'", "http.listen", undefined],
    ["[loog]", "loog", "log"],
  ])("%j gives an error with the name, the file and the most similar setting", (text, name, nearest) => {
    const [problem = ""] = problems(text);
    expect(problem).toContain("config.toml");
    expect(problem).toContain(name);
    if (nearest !== undefined) expect(problem).toContain(`did you mean "${nearest}"?`);
  });

  test("All errors are reported together", () => {
    expect(problems("[http]\nlisen = 'a'\n[log]\nlevel = 'loud'\n[p2p]\npeers = ['x']")).toEqual([
      expect.stringContaining("http.lisen"),
      expect.stringContaining("p2p.peers[0]"),
      expect.stringContaining("log.level"),
    ]);
  });

  test("An unknown variable is an error if it is similar to a setting, and else a warning", () => {
    expect(problems("", { environment: { CAIRN_LOG_LEVL: "debug" } })[0]).toContain('did you mean "CAIRN_LOG_LEVEL"?');
    const { warnings } = resolve("", { environment: { CAIRN_HOME_OF_SOMETHING: "x", CAIRN_URL: "y", PATH: "z" } });
    expect(warnings).toEqual([expect.stringContaining("CAIRN_HOME_OF_SOMETHING")]);
  });
});

test.each(["127.0.0.1:80", "0.0.0.0:80"])(
  "HTTP at %s publishes nothing, also without a token in the settings",
  (listen) => {
    expect(resolve(`[http]\nlisten = "${listen}"`).config.http).toMatchObject({ readWithoutToken: false, tokens: [] });
  },
);

test("The files of HTTPS are relative to the settings, and both are needed", () => {
  const certificate = 'certificate = "tls/node.crt"';
  const { tls } = resolve(`[http]\n${certificate}\ncertificateKey = "/run/node.key"`).config.http;
  expect(tls).toEqual({ certificate: expect.stringMatching(/^\/.*\/tls\/node\.crt$/), key: "/run/node.key" });
  expect(problems(`[http]\n${certificate}`)[0]).toContain("set both, or none");
});

describe("Tokens of HTTP", () => {
  test("A token has a name, a right and a secret", () => {
    const text =
      '[http]\nlisten = "0.0.0.0:80"\nreadWithoutToken = false\ntokens = ["grafana read 5f0c", "anna operate 81d2"]';
    expect(resolve(text).config.http.tokens).toEqual([
      { name: "grafana", right: "read", secret: "5f0c" },
      { name: "anna", right: "operate", secret: "81d2" },
    ]);
  });

  test.each(["7ea1", "grafana 7ea1", "grafana reads 7ea1", "grafana read 7ea1 x", "grafana read SECRET"])(
    "The wrong token %s is refused, and the message hides it",
    (token) => {
      const [problem] = problems(`[http]\ntokens = ["${token}"]`);
      expect(problem).toContain("http.tokens[0]: must be NAME RIGHT SECRET");
      expect(problem).not.toContain("7ea1");
    },
  );
});

test("A heartbeat must be shorter than the election timeout", () => {
  expect(problems("[consensus]\nheartbeatMs = 600")[0]).toContain("electionTimeoutMs (300)");
});

test("A file that is not TOML is refused with the line", () => {
  expect(problems("[http]\nlisten = \n")[0]).toMatch(/config\.toml: is not TOML: line 2, column/);
});

test("The error for a missing config.toml says how to make one", () => {
  const loaded = loadConfig(join(dir, "none"));
  expect(loaded.ok ? undefined : loaded.error).toMatchObject({
    code: "CONFIG_UNREADABLE",
    problems: [expect.stringMatching(/does not exist.*cairn init/)],
  });
});

describe("The template of config.toml", () => {
  test("The template shows all settings and sets none", () => {
    const text = formatConfigTemplate({});
    const { settings } = resolve(text);
    expect(settings.every(({ source }) => source.kind === "default")).toBe(true);
    for (const { name } of SETTINGS) expect(text).toContain(`# ${name.slice(name.indexOf(".") + 1)} = `);
  });

  test("The template without comment signs sets the defaults", () => {
    const { settings } = resolve(formatConfigTemplate({}).replace(/^# (\w+ = )/gm, "$1"));
    for (const { setting, value, source } of settings) {
      expect(value, setting.name).toEqual(setting.default);
      expect(source.kind, setting.name).toBe("file");
    }
  });

  test("The template keeps any text of a chosen setting", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme", minLength: 1, maxLength: 10 }), (name) => {
        const loaded = resolveConfig(formatConfigTemplate({ "node.name": name }), "f", {});
        if (loaded.ok) expect(loaded.value.config.name).toBe(name);
        else expect(loaded.error.problems[0]).toContain("printable");
      }),
    );
  });

  test("loadConfig reads the file of a directory", () => {
    writeFileSync(join(dir, "config.toml"), formatConfigTemplate({ "node.name": "n" }));
    const loaded = loadConfig(dir);
    expect(loaded.ok && loaded.value.config.name).toBe("n");
  });
});

test("Each setting has its own environment variable", () => {
  expect(toEnvironmentName("consensus.electionTimeoutMs")).toBe("CAIRN_CONSENSUS_ELECTION_TIMEOUT_MS");
  expect(toEnvironmentName("p2p.maxPeers")).toBe("CAIRN_P2P_MAX_PEERS");
  expect(new Set(SETTINGS.map(({ name }) => toEnvironmentName(name))).size).toBe(SETTINGS.length);
});

test.each([
  "https://ann:sesame@proxy",
  "ann:sesame@proxy:3128",
  "http://ann:open@sesame@proxy",
  "http://ann:1/sesame@proxy",
])("The proxy %s is refused without its password", (url) => {
  const [problem] = problems(`[p2p]\nproxy = "${url}"`);
  expect(problem).toContain("p2p.proxy: must be a URL");
  expect(problem).not.toContain("sesame");
});

test("Every numeric setting says how to write a value that has a wrong unit", () => {
  for (const { name } of SETTINGS.filter((setting) => typeof setting.default === "number"))
    expect(problems("", { environment: { [toEnvironmentName(name)]: "10GB" } })[0]).toMatch(/only digits|a duration/);
});
