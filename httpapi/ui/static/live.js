// Keeps the page's part that changes up to date: the agent answers once that part
// comes out differently than what is shown.
import { loggedIn } from "./login.js";
import { morph } from "./morph.js";
import { clock } from "./times.js";

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

// follow calls decorate with each new version before it is shown, and shown afterwards.
export function follow(decorate, shown) {
  const region = document.getElementById("live");
  const state = document.getElementById("state");
  if (!region || !region.dataset.live) return { restart() {} };
  let seen = region.dataset.live;
  let abort = new AbortController();
  let at = location.href;
  let failures = 0;
  let heldBack = null; // the newest version, while a selection keeps a part of it from being shown
  const old = document.getElementById("old");
  const recalled = old.dataset.since && new Date(old.dataset.since); // of a page that was loaded during an outage
  let lostSince = recalled;

  const write = (element, text) => element.textContent === text || (element.textContent = text);
  const showsData = () => !region.querySelector(".problem");

  function report() {
    state.dataset.state = lostSince ? "lost" : heldBack ? "off" : "on";
    write(state, lostSince ? "not live" : heldBack ? "selection kept" : "live");
    old.hidden = !lostSince;
    if (!lostSince) return;
    if (lostSince === recalled) write(old, `No answer from the servers. This is the last known state, as of ${clock(recalled)}.`);
    else write(old, `No answer since ${clock(lostSince)}.${showsData() ? " This is the last known state." : ""}`);
  }

  // parse shows the alarm of an update, also during an outage, and returns the rest.
  function parse(html) {
    // It is the agent's own, escaped there, and scripts in it would not run.
    const next = new DOMParser().parseFromString(`<!doctype html><body>${html}`, "text/html").body;
    morph(document.getElementById("alarm"), next.removeChild(next.firstChild));
    return next;
  }

  function show(html) {
    const next = parse(html);
    decorate(next);
    heldBack = morph(region, next) ? html : null;
    shown();
  }

  async function once() {
    const url = new URL(loggedIn(at));
    url.searchParams.set(".live", seen);
    url.hash = "";
    const mine = abort;
    // An answer that never comes is noticed all the same.
    const signal = AbortSignal.any([mine.signal, AbortSignal.timeout(75000)]);
    try {
      const answer = await fetch(url, { signal, cache: "no-store" });
      if (mine !== abort) return;
      if (answer.status === 200 && answer.headers.has("X-Live")) {
        const html = await answer.text();
        if (mine !== abort) return;
        seen = answer.headers.get("X-Live");
        if (answer.headers.has("X-Outage")) {
          lostSince ??= new Date(Date.now() - 1000 * answer.headers.get("X-Outage"));
          heldBack = null;
          parse(html);
        } else {
          lostSince = null;
          show(html);
        }
      } else if (answer.status !== 204) {
        throw new Error(answer.statusText);
      }
      failures = 0;
      report();
    } catch {
      if (mine !== abort) return;
      failures++;
      seen = "new"; // so that the agent answers as soon as it is back
      lostSince ??= new Date();
      if (failures > 1) report();
      await pause(Math.min(1000 * failures, 10000));
    }
  }

  async function run() {
    for (;;) {
      if (document.hidden) {
        // A page that nobody looks at costs the agent nothing.
        await new Promise((seenAgain) => document.addEventListener("visibilitychange", seenAgain, { once: true }));
        continue;
      }
      await once();
    }
  }
  report();
  document.addEventListener("selectionchange", () => {
    if (!heldBack || !getSelection().isCollapsed) return;
    show(heldBack);
    report();
  });
  document.addEventListener("visibilitychange", () => {
    if (document.hidden) {
      abort.abort();
      abort = new AbortController();
    }
  });
  run();
  return {
    // restart follows another address; what is shown is replaced at once.
    restart(url) {
      at = url;
      seen = "new";
      abort.abort();
      abort = new AbortController();
    },
  };
}
