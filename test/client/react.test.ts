/** The React hook under the real React. Its component renders nothing, so a stub stands in for the DOM. */
import { act, createElement, StrictMode, useState } from "react";
import { createRoot } from "react-dom/client";
import { renderToString } from "react-dom/server";
import { expect, onTestFinished, test, vi } from "vitest";
import { ApplicationClient } from "../../src/client/application.ts";
import { ClientError } from "../../src/client/errors.ts";
import { useLiveQuery } from "../../src/client/react/index.ts";

const LOADING = { data: undefined, error: undefined, isLoading: true };

/** Makes an application client whose live queries the test answers. */
function createApp() {
  const started = [];
  const createLiveQuery = (query, onAnswer, options) => ({
    start() {
      const subscription = { ...query, ...options, onAnswer, isOpen: true };
      started.push(subscription);
      return () => void (subscription.isOpen = false);
    },
  });
  const app = new ApplicationClient("tickets", { createLiveQuery }, {});
  return { app, started, listOpen: () => started.filter(({ isOpen }) => isOpen) };
}

function createStubRoot() {
  vi.stubGlobal("window", { HTMLIFrameElement: Map });
  vi.stubGlobal("IS_REACT_ACT_ENVIRONMENT", true);
  const root = createRoot({ nodeType: 1, tagName: "DIV", ownerDocument: null, addEventListener() {} });
  onTestFinished(() => (act(() => root.unmount()), void vi.unstubAllGlobals()));
  return root;
}

/** Mounts the hook in StrictMode, and calls arguments that are functions. `render` returns the result of each render that it has caused. */
function mountHook(...first) {
  const root = createStubRoot();
  const unmount = () => act(() => root.unmount());
  let states = [];
  const Probe = ({ given }) =>
    void states.push(useLiveQuery(...given.map((each) => (typeof each === "function" ? each() : each))));
  const render = (...given) => {
    states = [];
    act(() => root.render(createElement(StrictMode, null, createElement(Probe, { given }))));
    return states;
  };
  render(...first);
  return { render, unmount, getState: () => states.at(-1) };
}

test("A component in StrictMode keeps one subscription, and ends it when it is unmounted", () => {
  const { app, started, listOpen } = createApp();
  const { getState, unmount } = mountHook(app, "list", { after: "a" }, { refreshMs: 200 });
  expect(getState()).toEqual(LOADING);
  expect(started).toHaveLength(2);
  expect(listOpen()).toMatchObject([{ name: "list", input: '{"after":"a"}', refreshMs: 200 }]);
  act(() => void listOpen()[0].onAnswer(undefined));
  expect(getState()).toEqual({ isLoading: false });
  unmount();
  expect(listOpen()).toEqual([]);
});

test("An equal input keeps the subscription and its answer", () => {
  const { app, started, listOpen } = createApp();
  const { render, getState } = mountHook(app, "list", { a: [{ x: 1, y: 2 }], b: "" });
  act(() => void listOpen()[0].onAnswer(7));
  render(app, "list", { b: "", c: undefined, a: [{ y: 2, x: 1 }] }, {});
  expect([getState().data, started.length]).toEqual([7, 2]);
});

test.each([
  ["input", (app) => [app, "list", { ids: [2, 1] }]],
  ["type of input", (app) => [app, "list", { ids: ["1", 2] }]],
  ["query", (app) => [app, "count", { ids: [1, 2] }]],
  ["client", () => [createApp().app, "list", { ids: [1, 2] }]],
  ["client that is undefined", () => [undefined, "list", { ids: [1, 2] }]],
])("No render shows the earlier answer after a change to another %s, or after the change back", (_, change) => {
  const { app, listOpen } = createApp();
  const { render } = mountHook(app, "list", { ids: [1, 2] });
  const [first] = listOpen();
  act(() => void first.onAnswer(7));
  const states = [...render(...change(app)), ...render(app, "list", { ids: [1, 2] })];
  expect([...new Set(states)]).toEqual([LOADING]);
  expect([first.isOpen, listOpen().length]).toEqual([false, 1]);
});

test("An error keeps the last answer, and the next answer clears the error", () => {
  const { app, listOpen } = createApp();
  const { getState } = mountHook(app, "list", {});
  const [{ onAnswer, onError }] = listOpen();
  act(() => void onAnswer(7));
  act(() => void onError({ code: "STALE" }));
  expect(getState()).toEqual({ data: 7, error: { code: "STALE" }, isLoading: false });
  act(() => void onAnswer(7));
  expect(getState()).toEqual({ data: 7, isLoading: false });
});

test.each([
  [Number.NaN, null],
  [1n, 1],
  [new Map(), {}],
  [[undefined], []],
])("The input %s gives an error, and not the answer for %j", (invalid, valid) => {
  const { app, listOpen } = createApp();
  const { render, getState } = mountHook(app, "list", { id: valid });
  act(() => void listOpen()[0].onAnswer(7));
  render(app, "list", { id: invalid });
  expect(getState()).toMatchObject({ data: undefined, error: { code: "INVALID_ARGUMENT" } });
});

test.each(["client", "input"])("A new %s in each render gives an error, and pauses the query", (what) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { app, listOpen } = createApp();
  let now = 0;
  const given = what === "client" ? [() => ({ live: app.live }), "list", {}] : [app, "list", () => ({ now: now++ })];
  const { render, getState } = mountHook(...given);
  for (let answer = 0; answer < 3; answer++) {
    expect(getState()).toEqual(LOADING);
    act(() => void listOpen()[0].onAnswer(answer));
  }
  act(() => void vi.runOnlyPendingTimers());
  expect(getState()).toMatchObject({ error: { code: "INVALID_ARGUMENT" }, isLoading: false });
  expect(getState().error).toBeInstanceOf(ClientError);
  expect(listOpen()).toEqual([]);

  render(app, "list", {});
  act(() => void vi.runOnlyPendingTimers());
  act(() => void listOpen()[0].onAnswer(7));
  expect(getState()).toEqual({ data: 7, isLoading: false });
  render(app, "count", {});
  expect([getState(), listOpen().length]).toEqual([LOADING, 1]);
});

test("A component that skips empty pages while it renders gets each page at once, without an error", () => {
  const { app, listOpen } = createApp();
  const seen = [];
  function Pages() {
    const [after, setAfter] = useState(0);
    const { data, error } = useLiveQuery(app, "page", { after });
    if (data?.items.length === 0) setAfter(data.next);
    return void seen.push(error ?? data?.items[0]);
  }
  const root = createStubRoot();
  act(() => root.render(createElement(StrictMode, null, createElement(Pages))));
  for (let next = 1; next < 10; next++) act(() => void listOpen()[0].onAnswer({ items: [], next }));
  act(() => void listOpen()[0].onAnswer({ items: ["a"] }));
  expect(new Set(seen)).toEqual(new Set([undefined, "a"]));
});

test("Answers that always coincide with a change of the input cause no error", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { app, listOpen } = createApp();
  let height = 0;
  const { getState } = mountHook(app, "list", () => ({ height }));
  for (; height < 20; act(() => void vi.advanceTimersByTime(100))) {
    act(() => void listOpen()[0].onAnswer(height++));
    expect(getState()).toEqual(LOADING);
  }
  act(() => void listOpen()[0].onAnswer(7));
  expect(getState()).toEqual({ data: 7, isLoading: false });
});

test("A server renders the loading state, and subscribes to nothing", () => {
  const { app, started } = createApp();
  expect(renderToString(createElement(() => String(useLiveQuery(app, "list", {}).isLoading)))).toBe("true");
  expect(started).toEqual([]);
});
