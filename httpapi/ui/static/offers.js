// The login page never waits for the primary datacenter, so its buttons are added here.
export async function offers() {
  const shown = document.getElementById("offers");
  if (!shown) return;
  const address = new URL(location);
  address.searchParams.set("primary", "");
  const text = await fetch(address).then((answer) => answer.text()).catch(() => "");
  const all = new DOMParser().parseFromString(text, "text/html").getElementById("offers");
  if (all?.children.length > shown.children.length) shown.replaceWith(all);
}
