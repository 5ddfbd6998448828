// Colours JSON and HCL.

const token = /("(?:[^"\\]|\\.)*"?)(\s*[:=])?|((?:#|\/\/).*)|\b(true|false|null|\d[\d.]*)\b|([A-Za-z_][\w-]*)(\s*(?=[={"]))?/g;

// Longer texts stay plain, so that typing does not lag.
export const maxColoured = 100000;

export const isJSON = (text) => /^\s*(\{\s*["}]|\[\s*[[\]{"\d])/.test(text);
export const isCode = (text) => isJSON(text) || /^[ \t]*[\w-]+( +"[^"\n]*")* *[={]|^#/m.test(text);

// coloured returns a text as nodes.
export function coloured(text) {
  const out = document.createDocumentFragment();
  let at = 0;
  for (const m of text.matchAll(token)) {
    const kind = m[2] || m[6] !== undefined ? "name" : m[1] ? "string" : m[3] ? "comment" : m[4] ? "number" : "";
    if (!kind) continue;
    const span = document.createElement("span");
    span.className = `hl-${kind}`;
    span.textContent = m[0];
    out.append(text.slice(at, m.index), span);
    at = m.index + m[0].length;
  }
  out.append(text.slice(at));
  return out;
}

// highlight colours the texts that are only shown.
export function highlight(root) {
  for (const pre of root.querySelectorAll("pre.source")) {
    const text = pre.textContent;
    if (text.length <= maxColoured && isCode(text)) pre.replaceChildren(coloured(text));
  }
}
