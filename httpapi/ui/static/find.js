// Searches while somebody types, and keeps the address in step so that it can be
// shared. The links to other datacenters get the same filters.

import { offset } from "./times.js";

function carryFilters() {
  const filters = new URLSearchParams(location.search);
  for (const name of ["page", "said", "edit", "new"]) filters.delete(name);
  for (const link of document.querySelectorAll("#dcs a")) link.search = filters;
}

export function find(live) {
  let timer;
  const show = (url) => {
    history.replaceState(null, "", url);
    carryFilters();
    live.restart(url);
  };
  const search = (form) => {
    const url = new URL(location.href);
    for (const name of ["page", "said", "filter"]) url.searchParams.delete(name);
    for (const [name, value] of new FormData(form)) {
      if (value) url.searchParams.set(name, value);
      else url.searchParams.delete(name);
    }
    const moment = form.querySelector("[data-zone]");
    if (moment?.value) url.searchParams.set("zone", offset(new Date(moment.value)));
    else if (moment) url.searchParams.delete("zone");
    if (url.href !== location.href) show(url.href);
  };
  // The listeners are on the document, since a live update can bring the form.
  for (const [type, delay] of Object.entries({ input: 200, change: 0, submit: 0 })) {
    document.addEventListener(type, (event) => {
      const form = event.target.closest("form[data-find]");
      if (!form || event.submitter?.formMethod === "post") return;
      event.preventDefault();
      clearTimeout(timer);
      timer = setTimeout(search, delay, form);
    });
  }
  // Folders unfold in place, so that the scroll position stays.
  document.addEventListener("click", (event) => {
    if (!event.target.matches("a.fold")) return;
    event.preventDefault();
    show(event.target.href);
  });
  carryFilters();
}
