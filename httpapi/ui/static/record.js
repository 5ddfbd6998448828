// The form for a new record shows the full name while it is typed, and keeps the name when another type is chosen.

// fullName follows nameIn in editor_zone.go.
function fullName(typed, zone) {
  if (typed === "@") return zone;
  if (typed.endsWith(".")) return typed.slice(0, -1);
  return `.${typed.toLowerCase()}`.endsWith(`.${zone}`) ? typed : `${typed}.${zone}`;
}

export function record() {
  const input = document.querySelector(".variants + form [name=name]");
  if (!input) return;
  const preview = document.querySelector("output[data-zone]");
  function draw() {
    const typed = input.value.trim();
    if (preview) preview.value = `Full name: ${fullName(typed || "…", preview.dataset.zone)}`;
    for (const link of document.querySelectorAll(".variants a")) {
      const query = new URLSearchParams(link.search);
      query.set("name", typed);
      link.search = query;
    }
  }
  input.addEventListener("input", draw);
  draw();
}
