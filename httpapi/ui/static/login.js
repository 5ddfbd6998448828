// The cookie of a login applies only below a random path (see login_cookie.go). This hides that path
// from the address bar and from links, so that nobody copies it, and adds it to each request.
// localStorage keeps it for reloads and bookmarks, because other ports cannot read that.

const { base, login } = document.body.dataset;
const key = `consul_ui_login ${base}`;

// The storage throws if the browser forbids it. Bookmarks then need a login.
function saved() {
  try {
    return localStorage.getItem(key);
  } catch {
    return null;
  }
}

function save(path) {
  try {
    if (path) localStorage.setItem(key, path);
    else localStorage.removeItem(key);
  } catch {
    // see saved
  }
}

// below returns an address of the web UI below another path. Other addresses stay as they are.
function below(path, address) {
  const url = new URL(address, location.href);
  if (url.origin !== location.origin || !url.pathname.startsWith(base)) return url.href;
  url.pathname = path + url.pathname.slice(base.length).replace(/^~[A-Z2-7]{26,}(\/|$)/, "");
  return url.href;
}

// loggedIn returns the address at which the browser sends the cookie of its latest login.
export const loggedIn = (address) => below(saved() ?? login ?? base, address);

// lend gives an element the address with the login path, until the browser has followed it.
function lend(element, attribute) {
  const plain = element.getAttribute(attribute);
  const address = loggedIn(plain ?? "");
  if (address === new URL(plain ?? "", location.href).href) return;
  element.setAttribute(attribute, address);
  setTimeout(() => (plain === null ? element.removeAttribute(attribute) : element.setAttribute(attribute, plain)));
}

function hide() {
  history.replaceState(null, "", below(base, location.href));
  if (!login) return;
  for (const link of document.querySelectorAll(`a[href^="${login}"]`)) {
    link.setAttribute("href", base + link.getAttribute("href").slice(login.length));
  }
}

// enter returns false if the browser is leaving this page for the same page with its login.
export function enter() {
  const former = saved();
  if (login) {
    // A browser has one login, so that logging out leaves none behind.
    if (former && former !== login) fetch(`${former}.logout`, { method: "POST", redirect: "manual", keepalive: true }).catch(() => {});
    save(login);
  } else if (former && location.pathname.startsWith(former)) {
    save(null); // the cookie is gone
  } else if (former) {
    location.replace(loggedIn(location.href));
    return false;
  }
  if (!login || saved() === login) hide(); // without the storage, a reload needs the path in the address
  // The listeners are on the window, so that they run after all others.
  addEventListener("click", (event) => {
    const link = event.target.closest("a[href]");
    const scrolls = link?.hash && link.pathname === location.pathname && link.search === location.search;
    if (link && !scrolls && !event.defaultPrevented) lend(link, "href");
  });
  addEventListener("submit", (event) => {
    if (event.defaultPrevented) return;
    if (event.submitter?.hasAttribute("formaction")) lend(event.submitter, "formaction");
    else lend(event.target, "action");
  });
  return true;
}
