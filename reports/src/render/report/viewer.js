// The event viewer of a run's page; see viewer.rs. Text from the trace reaches the page only as text nodes.

/** @typedef {{number: number, nanos: number, node: string, text: string, notable: boolean, changes: string[][], words: string}} RunEvent */

/** How many matching events are in the list at a time. */
const WINDOW = 200;

/** @type {(id: string) => any} */
const byId = (id) => document.getElementById(id);
const [controls, search, nodes, everything] = ["controls", "search", "node", "everything"].map(byId);
const [count, list, state] = ["count", "events", "state"].map(byId);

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

/** @type {(tag: string, className: string, ...children: (string | Node)[]) => HTMLElement} */
function element(tag, className, ...children) {
  const made = document.createElement(tag);
  made.className = className;
  made.append(...children);
  return made;
}

/** @param {RunEvent} event */
const when = (event) => `${event.number} · ${(Math.floor(event.nanos / 1e6) / 1e3).toFixed(3)} s`;

function filter() {
  const query = search.value.trim().toLowerCase();
  const wanted = /^#\d+$/.test(query) ? events.findIndex((event) => `#${event.number}` === query) : -1;
  const terms = wanted < 0 ? query.split(/\s+/) : [];
  const fits = (/** @type {RunEvent} */ event) =>
    (everything.checked || event.notable) &&
    (nodes.value === "" || event.node === nodes.value) &&
    terms.every((term) => event.words.includes(term));
  matches = [...events.keys()].filter((index) => index === wanted || fits(events[index]));
  const noun = everything.checked ? "events" : "log lines and actions";
  count.textContent = `${matches.length} ${noun} match. The arrow keys move the selection.`;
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
  const current = list.querySelector("[aria-current]");
  if (current) {
    list.scrollTop = current.offsetTop - (list.clientHeight - current.offsetHeight) / 2;
    if (hadFocus) current.focus({ preventScroll: true });
  }
}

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
  const known = [...after.keys()].filter((field) => before.get(field) || after.get(field));
  const changed = (/** @type {string} */ field) => (before.get(field) ?? "") !== after.get(field);
  const rows = [...known.filter(changed), ...known.filter((field) => !changed(field))].map((field) => {
    const values = [before, after].map((fields) => element("td", "", fields.get(field) || "–"));
    if (!changed(field)) values.pop();
    values[0].colSpan = 3 - values.length;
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
controls.addEventListener("input", filter);
controls.addEventListener("submit", (/** @type {Event} */ submitted) => submitted.preventDefault());
byId("viewer").addEventListener("keydown", (/** @type {KeyboardEvent} */ pressed) => {
  const next = matches[matches.indexOf(selected) + { ArrowUp: -1, ArrowDown: 1 }[pressed.key]];
  if (next !== undefined && pressed.target !== nodes) {
    pressed.preventDefault();
    select(next);
  }
});
controls.hidden = false;
state.hidden = false;
filter();
