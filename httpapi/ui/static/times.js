// Shows times in the browser's zone, with their age.

const two = (n) => String(n).padStart(2, "0");
const day = (at) => `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;

// clock returns hour and minute, after the date unless that is today.
export const clock = (at) => `${day(at) === day(new Date()) ? "" : `${day(at)} `}${two(at.getHours())}:${two(at.getMinutes())}`;

// offset returns how far the browser's zone is from UTC at a time, such as "+01:00".
export function offset(at) {
  const minutes = Math.abs(at.getTimezoneOffset());
  return `${at.getTimezoneOffset() > 0 ? "-" : "+"}${two(Math.floor(minutes / 60))}:${two(minutes % 60)}`;
}

function age(at) {
  const minutes = Math.trunc((Date.now() - at) / 60000);
  const n = Math.abs(minutes);
  if (n === 0) return "just now";
  const span = n < 120 ? `${n} min` : n < 2880 ? `${Math.floor(n / 60)} h` : `${Math.floor(n / 1440)} days`;
  return minutes > 0 ? `${span} ago` : `in ${span}`;
}

export function times(root) {
  for (const time of root.querySelectorAll("time")) {
    const at = new Date(time.dateTime);
    const text = `${clock(at)}:${two(at.getSeconds())}`;
    if (time.textContent !== text) time.textContent = text;
    if (time.title !== at.toString()) time.title = at.toString(); // names the zone
    if (time.dataset.age !== age(at)) time.dataset.age = age(at); // as text it would break a selection
  }
}
