// The editor is a plain textarea with invisible letters. Behind it lies a copy of its text with
// colours, line numbers, the line of an error, and the lines that differ from another version.
import { coloured, isCode, isJSON, maxColoured } from "./highlight.js";

// fill makes pre show a text, and replaces only the lines that have changed.
function fill(pre, text, other, wrong) {
  const lines = text.split("\n");
  const others = new Set(other?.split("\n") ?? lines);
  const code = isCode(text);
  lines.forEach((line, i) => {
    const row = pre.children[i] ?? pre.appendChild(document.createElement("div"));
    if (row.textContent !== line) row.replaceChildren(code ? coloured(line) : line);
    row.classList.toggle("wrong", i + 1 === wrong);
    row.classList.toggle("differs", !others.has(line));
  });
  while (pre.children.length > lines.length) pre.lastChild.remove();
}

function jsonError(text) {
  try {
    JSON.parse(text);
    return "";
  } catch (error) {
    return error.message;
  }
}

// mistake returns the first error of a text that looks like JSON.
function mistake(text) {
  const error = isJSON(text) && jsonError(text);
  if (!error) return {};
  let line = Number(/line (\d+) column/.exec(error)?.[1]);
  if (!line) {
    // Browsers leave out the position of some errors: find the fewest lines with an unexpected token.
    const lines = text.split("\n");
    line = lines.length;
    for (let low = 1; low < line; ) {
      const middle = (low + line) >> 1;
      if (/Unexpected (token|identifier)/.test(jsonError(`${lines.slice(0, middle).join("\n")}\n`))) line = middle;
      else low = middle + 1;
    }
  }
  return { message: `Not valid JSON in line ${line}: ${error}`, line };
}

// editor starts the editor of the page, and returns the function that draws it again.
export function editor() {
  const beside = document.getElementById("code")?.closest(".versions")?.querySelector(".theirs");
  const theirs = beside?.textContent;
  const compared = theirs?.length <= maxColoured;
  if (compared) beside.replaceChildren();

  function draw() {
    const area = document.getElementById("code");
    if (!area) return;
    const { message = "", line } = mistake(area.value);
    const note = document.getElementById("syntax");
    if (note.textContent !== message) note.textContent = message;
    const pre = area.previousElementSibling;
    if (area.value.length > maxColoured) pre.replaceChildren();
    else fill(pre, area.value, theirs, Number(area.dataset.line) || line);
    if (compared) fill(beside, theirs, area.value);
  }

  document.addEventListener("input", ({ target }) => {
    target.closest("form[method=post]")?.setAttribute("data-edited", "");
    if (target.id !== "code") return;
    target.removeAttribute("data-line");
    target.removeAttribute("aria-invalid");
    draw();
  });
  draw();
  const wrong = document.querySelector(".code .wrong");
  if (wrong) wrong.closest(".code").scrollTop = wrong.offsetTop - 60;
  return draw;
}
