// Makes a part of the page equal to its new version by changing only what differs.
// Selected text and forms that are in use stay as they are.

const keyOf = (node) =>
  node.nodeType === Node.ELEMENT_NODE ? `${node.tagName} ${node.dataset.key || node.getAttribute("id") || node.classList[0] || ""}` : "";

// steady returns the heaviest subsequence of nodes that is in the right order already.
function steady(nodes, position, weight) {
  if (nodes.every((node, i) => i === 0 || position.get(nodes[i - 1]) < position.get(node))) return new Set(nodes);
  const chains = [];
  const heaviest = (list) => list.reduce((a, b) => (b.sum > a.sum ? b : a), { sum: 0 });
  for (const node of nodes) {
    const before = heaviest(chains.filter((c) => position.get(c.node) < position.get(node)));
    chains.push({ node, before, sum: before.sum + weight(node) });
  }
  const kept = new Set();
  for (let c = heaviest(chains); c.node; c = c.before) kept.add(c.node);
  return kept;
}

// morph updates the children of root from those of next, which it consumes. It returns true if
// it held back a change because of the selection.
export function morph(root, next) {
  const selection = getSelection();
  const range = selection.isCollapsed ? null : selection.getRangeAt(0);
  const selected = (node) => range?.intersectsNode(node);
  // The hidden index of a form must stay that of the version which the user has seen.
  const forms = [...root.querySelectorAll("form[method=post]")].filter((f) => f.matches("[data-edited], :focus-within, details[open] *"));
  const hasForm = (node) => forms.some((f) => node.contains(f));
  const pinned = (node) => selected(node) || hasForm(node) || node.contains(document.activeElement);
  let held = false;

  function update(old, fresh) {
    if (old.isEqualNode(fresh) || forms.includes(old)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) {
      if (selected(old)) held = true;
      else old.data = fresh.data;
      return;
    }
    if (old.hasAttribute("data-script")) return; // a script fills it
    for (const name of old.getAttributeNames()) if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    children(old, fresh);
  }

  function children(parent, fresh) {
    const position = new Map([...parent.childNodes].map((node, i) => [node, i]));
    const unused = new Map();
    for (const node of parent.childNodes) {
      if (!unused.has(keyOf(node))) unused.set(keyOf(node), []);
      unused.get(keyOf(node)).push(node);
    }
    const wanted = [...fresh.childNodes].map((node) => {
      const old = unused.get(keyOf(node))?.shift();
      if (old) update(old, node);
      return old ?? node;
    });
    for (const node of [...unused.values()].flat()) {
      if (selected(node)) held = true;
      else if (!hasForm(node)) node.remove();
    }
    // Moving a node drops its selection, focus and scroll position, so others move around it.
    const weight = (node) => (pinned(node) ? 1e6 : keyOf(node) ? 1e3 : 1);
    const kept = steady(wanted.filter((node) => position.has(node)), position, weight);
    let last = null;
    for (const node of wanted) {
      if (!kept.has(node)) {
        if (position.has(node) && pinned(node)) {
          held = true;
          continue;
        }
        parent.insertBefore(node, last ? last.nextSibling : parent.firstChild);
      }
      last = node;
    }
  }

  children(root, next);
  return held;
}
