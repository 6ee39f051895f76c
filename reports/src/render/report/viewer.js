// The event viewer of a run's page; see viewer.rs. Text from the trace reaches the page only as text nodes.

/** @typedef {{number: number, nanos: number, node: string, text: string, notable: boolean, changes: string[][], words: string}} RunEvent */

/** How many matching events are in the list at a time. */
const WINDOW = 200;

/** @type {(id: string) => any} */
const byId = (id) => document.getElementById(id);
const [controls, search, nodes, everything] = ["controls", "search", "node", "everything"].map(byId);
const [count, list, state, time, failure] = ["count", "events", "state", "time", "failure"].map(byId);
/** @type {HTMLButtonElement[]} */
const steps = [...byId("steps").querySelectorAll("button")];

const data = JSON.parse(byId("data").textContent);
/** @type {RunEvent[]} */
const events = data.events.map(([number, nanos, node, text, notable, changes]) => {
  const words = `${node} ${text}`.toLowerCase();
  return { number, nanos, node, text, notable: notable === 1, changes, words };
});

/** Indices into `events`. */
let selected = events.length - 1;
/** @type {number[]} */
let matches = [];
const stepStarts = steps.map(target);

/** The index of the event that an element leads to, or of the next one that is listed. @param {HTMLElement} link */
function target(link) {
  const number = Number(link.dataset.event);
  return events.findIndex((event) => event.number >= number);
}

/** @type {(tag: string, className: string, ...children: (string | Node)[]) => HTMLElement} */
function element(tag, className, ...children) {
  const made = document.createElement(tag);
  made.className = className;
  made.append(...children);
  return made;
}

/** @param {number} nanos */
const seconds = (nanos) => `${(Math.floor(nanos / 1e6) / 1e3).toFixed(3)} s`;
/** @param {RunEvent} event */
const when = (event) => `${event.number} · ${seconds(event.nanos)}`;

/** Applies the filters. The event with the index `forced` is listed and selected even if they exclude it. */
function filter(forced = -1) {
  const query = search.value.trim().toLowerCase();
  const numbered = /^#\d+$/.test(query) ? events.findIndex((event) => `#${event.number}` === query) : -1;
  const terms = numbered < 0 ? query.split(/\s+/) : [];
  const wanted = forced < 0 ? numbered : forced;
  const fits = (/** @type {RunEvent} */ event) =>
    (everything.checked || event.notable) &&
    (nodes.value === "" || event.node === nodes.value) &&
    terms.every((term) => event.words.includes(term));
  matches = [...events.keys()].filter((index) => index === wanted || fits(events[index]));
  const noun = everything.checked ? "events" : "log lines and actions";
  count.textContent = `${matches.length} ${noun} listed. The arrow keys move in both lists and on the time axis.`;
  select(wanted < 0 ? (matches.findLast((index) => index <= selected) ?? matches[0] ?? selected) : wanted);
}

/** @param {number} index */
function select(index) {
  selected = index;
  const hadFocus = list.contains(document.activeElement);
  const from = Math.max(0, Math.min(matches.indexOf(index) - WINDOW / 2, matches.length - WINDOW));
  const to = Math.min(matches.length, from + WINDOW);
  const more = (/** @type {string} */ text, /** @type {number} */ place) =>
    place in matches ? [row(matches[place], element("span", "when", text))] : [];
  const rows = matches.slice(from, to).map((match) => {
    const event = events[match];
    return row(match, element("span", "when", when(event)), " ", element("b", "", event.node), ` ${event.text}`);
  });
  list.replaceChildren(...more(`${from} earlier …`, from - 1), ...rows, ...more(`${matches.length - to} later …`, to));
  showState();
  showTime(events[index].nanos);
  showStep(steps[stepStarts.findLastIndex((start) => start <= index)]);
  const current = list.querySelector("[aria-current]");
  if (current) {
    center(current);
    if (hadFocus) current.focus({ preventScroll: true });
  }
}

/** Scrolls the list of a button, but not the page. @param {HTMLElement} button */
function center(button) {
  const box = button.closest("ol");
  box.scrollTop = button.offsetTop - Math.max(0, box.clientHeight - button.offsetHeight) / 2;
}

/** @param {number} nanos */
function showTime(nanos) {
  time.value = nanos;
  time.setAttribute("aria-valuetext", seconds(nanos));
}

/** Only one step is in the tab order. @param {HTMLButtonElement | undefined} current */
function showStep(current) {
  for (const step of steps) {
    step.tabIndex = step === (current ?? steps[0]) ? 0 : -1;
    step.ariaCurrent = step === current ? "step" : null;
  }
  const box = current?.closest("ol");
  const top = box ? current.offsetTop - box.scrollTop : 0;
  if (box && (top < 0 || top + current.offsetHeight > box.clientHeight)) center(current);
}

/** The failed step is selected even if the failure began in an earlier one. */
function showFailure() {
  filter(target(failure));
  showStep(steps.find((step) => step.classList.contains("failed-step")));
}

/** Selects the nearest listed event. The slider stays where it is, so that it can cross a time without events. */
function moveInTime() {
  const nanos = time.valueAsNumber;
  const distance = (/** @type {number} */ index) => Math.abs(events[index].nanos - nanos);
  if (matches.length > 0) select(matches.reduce((best, index) => (distance(index) < distance(best) ? index : best)));
  showTime(nanos);
}

/** How far an arrow key moves in a list. @param {KeyboardEvent} pressed */
const stride = (pressed) => ({ ArrowUp: -1, ArrowDown: 1 })[pressed.key];

/** @type {(index: number, ...children: (string | Node)[]) => HTMLElement} */
function row(index, ...children) {
  const button = element("button", "", ...children);
  button.tabIndex = index === selected ? 0 : -1;
  if (index === selected) button.setAttribute("aria-current", "true");
  button.addEventListener("click", () => select(index));
  return element("li", "", button);
}

/** The fields of a node before the event with this index. @type {(node: string, index: number) => Map<string, string>} */
function fieldsBefore(node, index) {
  const fields = new Map(Object.hasOwn(data.initial, node) ? Object.entries(data.initial[node]) : []);
  for (const event of events.slice(0, index).filter((earlier) => earlier.node === node)) {
    for (const [field, value] of event.changes) fields.set(field, value);
  }
  return fields;
}

function showState() {
  const event = events[selected];
  const heading = element("h3", "", `${event.node || "The simulator"}, event ${when(event)}`);
  const [before, after] = [selected, selected + 1].map((index) => fieldsBefore(event.node, index));
  const reported = selected < data.earlier ? [] : [...after.keys()];
  const known = reported.filter((field) => before.get(field) || after.get(field));
  const changed = (/** @type {string} */ field) => (before.get(field) ?? "") !== after.get(field);
  const rows = [...known.filter(changed), ...known.filter((field) => !changed(field))].map((field) => {
    const values = [before, after].map((fields) => element("td", "", fields.get(field) || "–"));
    return element("tr", changed(field) ? "changed" : "", element("th", "", field), ...values);
  });
  const head = element("tr", "", ...["", "before", "after"].map((text) => element("th", "", text)));
  const table = element("table", "", element("thead", "", head), element("tbody", "", ...rows));
  const note = rows.length > 0 ? "The state is what the node has reported so far." : "No node's state is known here.";
  state.replaceChildren(heading, element("p", "", event.text), rows.length > 0 ? table : "", element("p", "note", note));
}

const names = [...new Set(events.map((event) => event.node))].filter((name) => name !== "");
for (const name of names.sort((one, other) => one.localeCompare(other, "en", { numeric: true }))) {
  nodes.append(new Option(name));
}
controls.addEventListener("input", () => filter());
controls.addEventListener("submit", (/** @type {Event} */ submitted) => submitted.preventDefault());
byId("list").addEventListener("keydown", (/** @type {KeyboardEvent} */ pressed) => {
  const next = matches[matches.indexOf(selected) + stride(pressed)];
  if (next !== undefined && pressed.target !== nodes) {
    pressed.preventDefault();
    select(next);
  }
});
for (const [index, step] of steps.entries()) {
  step.disabled = false;
  step.addEventListener("click", () => filter(stepStarts[index]));
  step.addEventListener("keydown", (pressed) => {
    const next = { Home: steps[0], End: steps.at(-1) }[pressed.key] ?? steps[index + stride(pressed)];
    if (next) {
      pressed.preventDefault();
      next.click();
      next.focus({ preventScroll: true });
    }
  });
}
for (const span of document.querySelectorAll(".whole [data-event]")) {
  span.addEventListener("click", () => {
    filter(target(span));
    byId("viewer").scrollIntoView();
  });
}
time.addEventListener("input", moveInTime);
for (const part of [controls, state, byId("axis")]) part.hidden = false;
if (failure) {
  failure.disabled = false;
  failure.addEventListener("click", showFailure);
  showFailure();
} else {
  filter();
}
