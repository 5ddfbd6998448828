// What a page does in the browser beside showing itself. Each part works alone, and
// the pages work without any.
import { follow } from "./live.js";
import { find } from "./find.js";
import { keyboard } from "./keyboard.js";
import { copy } from "./copy.js";
import { editor } from "./editor.js";
import { highlight } from "./highlight.js";
import { enter } from "./login.js";
import { offers } from "./offers.js";
import { palette } from "./palette.js";
import { record } from "./record.js";
import { times } from "./times.js";
import { theme } from "./theme.js";

function decorate(root) {
  times(root);
  highlight(root);
}

if (enter()) {
  theme();
  keyboard();
  palette();
  copy();
  record();
  offers();
  decorate(document);
  setInterval(times, 30000, document);
  find(follow(decorate, editor()));
}
