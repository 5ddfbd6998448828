// Copy buttons copy the text of the element before them.

export function copy() {
  document.addEventListener("click", async ({ target }) => {
    if (!target.matches("button.copy")) return;
    const source = target.previousElementSibling;
    let done = true;
    try {
      await navigator.clipboard.writeText(source.textContent);
    } catch {
      // Browsers have that interface only for HTTPS and localhost.
      getSelection().selectAllChildren(source);
      done = document.execCommand("copy");
      if (done) getSelection().removeAllRanges();
    }
    target.textContent = done ? "Copied" : "Ctrl+C";
    setTimeout(() => (target.textContent = "Copy"), 1500);
  });
}
