// Ctrl+K shows the results of the search page in a dialog.
import { loggedIn } from "./login.js";

export function palette() {
  const dialog = document.getElementById("palette");
  const opener = document.getElementById("search");
  const input = dialog.querySelector("input");
  const results = dialog.querySelector(".results");
  let abort, timer;

  // search returns false if it failed, or if a later search replaced it.
  async function search() {
    clearTimeout(timer);
    abort?.abort();
    const { signal } = (abort = new AbortController());
    try {
      const answer = await fetch(`${loggedIn(opener.href)}?${new URLSearchParams({ q: input.value, ".live": "new" })}`, { signal });
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      results.replaceChildren(page.querySelector(".hits, .problem") ?? page.body.textContent);
      return true;
    } catch {
      if (!signal.aborted) results.replaceChildren("The agent does not answer.");
      return false;
    }
  }

  function open(event) {
    event.preventDefault();
    if (!dialog.open) dialog.showModal();
    input.focus();
    input.select();
    search();
  }

  opener.addEventListener("click", open);
  document.addEventListener("keydown", (event) => {
    if ((event.ctrlKey || event.metaKey) && event.key === "k") open(event);
  });
  input.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(search, 150);
  });
  dialog.addEventListener("click", ({ target }) => target === dialog && dialog.close());
  dialog.addEventListener("keydown", async (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      const stops = [input, ...results.querySelectorAll("li a")];
      stops.at((stops.indexOf(document.activeElement) + step) % stops.length).focus();
    } else if (event.key === "Enter" && event.target === input) {
      if (await search()) results.querySelector("li a")?.click();
    } else if (event.key.length === 1 || event.key === "Backspace") {
      input.focus();
    }
  });
}
