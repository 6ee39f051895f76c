// A member's page. It talks only to the program that served it, stores nothing, and inserts all data as text.

/**
 * @typedef {{ id: number, arrived: number, kind: string, round?: number, text: string, fetched?: boolean,
 *   after?: number, follows_absence?: boolean }} Entry
 * @typedef {{ id: number, text: string, outcome: string | null, state: string, notice: string }} Own
 * @typedef {{ instance: string, fingerprint: string, sequences: string, request: string,
 *   message_bytes_max: number, audience: string }} Membership
 * @typedef {{
 *   membership: Membership, phase: string, title: string, advice: string, alerts: string[], knowledge: string,
 *   floor: string, kept: string, progress: string, shows_request: boolean, causes: string[], warnings: string[],
 *   first: number, entries: Entry[], entry_count: number, ahead: Entry[], message_count: number, own: Own[],
 *   storage: string, route: string,
 * }} State
 */

const MESSAGE_KINDS = ["message", "binary"];
/** Entries are laid out in groups of this many ids, so that the cost of a key press does not grow with the list. */
const GROUP_SIZE = 100;
const POLL_MS = 1000;
const TIMEOUT_MS = 10000;
/** How long the member's own messages stay listed once the program, which would forget them, does not answer. */
const OWN_MS = 300000;
const UNCONNECTED = ["connecting", "disconnected"];
const STOPPED =
  "The zipnet program does not answer. If it has stopped, you are not taking part in rounds. Run zipnet join again, " +
  "and open the new address that it prints. Do not reload this page.";
const REPLACED =
  "Another program answers at this address, so this page has stopped. Do not reload it. Run zipnet join again, and " +
  "open the address that it prints.";
const OUTDATED = "This address is incomplete or out of date. Run zipnet join again, and open the address that it prints.";
const UNANSWERED = "The program did not answer. If it still runs, it may have taken the message, and will list it below.";
const INTERRUPTED =
  "Outcome unknown, because the program does not answer. The message may have been read. Sending it again can narrow " +
  "down who wrote it.";
const UNREACHED = "The page has no connection to the program. Nothing was sent.";
const NOT_REMOVED = "The program did not answer, so assume that nothing was withdrawn.";

/** @type {(id: string) => HTMLElement} */
const byId = (id) => document.getElementById(id);
/** @type {() => HTMLElement} */
const box = () => byId("text");
/**
 * A browser adds a line break after a final one, to make room for the caret.
 * @type {() => string}
 */
const draft = () => box().innerText.replace(/\n$/, "");
const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

let bytesMax = 0;
let newest = 0;
/** The program's count of messages, and its value when the member last looked at the page. */
let messageCount = 0;
let readCount = Number.POSITIVE_INFINITY;
let isSending = false;
/** @type {Own[]} */
let own = [];
/** The secret in the program's first answer. A program that takes over the port cannot know it. */
let proof = "";
let isReplaced = false;
/** The timer that forgets the member's own messages. */
let forgetting = 0;
/** The earlier message that the visible warning is about. */
let warnedOf = "";
let refreshed = Promise.resolve(false);

byId("form").addEventListener("submit", (event) => {
  event.preventDefault();
  send("");
});
byId("consent").addEventListener("click", () => send(warnedOf));
byId("form").addEventListener("input", showEdit);
byId("form").addEventListener("beforeinput", (event) => isSending && event.preventDefault());
// One gesture has one effect, even if another button has moved under the pointer or the focus has moved.
addEventListener("click", (event) => event.detail > 1 && event.target.closest("button") && ignore(event), true);
addEventListener("keydown", (event) => {
  const isHeld = event.repeat && ["Enter", " "].includes(event.key);
  if (isHeld && (event.target === box() ? !draft() : event.target.matches("button"))) ignore(event);
});
addEventListener("focus", showTitle);
addEventListener("visibilitychange", showTitle);
// A new address for the same port differs only in its fragment, which would not load the page again.
addEventListener("hashchange", () => location.reload());
poll();

/** @type {(event: Event) => void} */
function ignore(event) {
  event.preventDefault();
  event.stopPropagation();
}

/** @returns {Promise<void>} */
async function poll() {
  await refresh();
  if (!isReplaced) setTimeout(poll, POLL_MS);
}

/**
 * Shows the program's state. Calls run in turn, so that an older state never replaces a newer one.
 * @returns {Promise<boolean>} whether the program has answered
 */
function refresh() {
  refreshed = refreshed.then(async () => {
    try {
      const response = await ask("GET", `state/${newest}`);
      if (response.ok) show(await response.json());
      else showFailure(OUTDATED);
      return response.ok;
    } catch {
      showFailure(isReplaced ? REPLACED : STOPPED);
      return false;
    }
  });
  return refreshed;
}

/** @type {(method: string, path: string, body?: string, more?: Record<string, string>) => Promise<Response>} */
async function ask(method, path, body, more) {
  if (isReplaced) throw new Error(REPLACED);
  const headers = { authorization: `Bearer ${location.hash.slice(1)}`, ...more };
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(`/api/${path}`, { method, body, headers, signal, cache: "no-store" });
  const shown = response.headers.get("zipnet-proof") ?? "";
  proof ||= shown;
  isReplaced ||= shown !== proof;
  if (isReplaced) throw new Error(REPLACED);
  return response;
}

/** @type {(consent: string) => Promise<void>} */
async function send(consent) {
  if (isSending || !draft().trim()) return;
  setSending(true);
  // A browser pauses the polls of a hidden tab, so the program proves itself again before it gets a draft.
  if (await refresh()) await submit(consent).catch(() => showRefusal(UNANSWERED));
  else showRefusal(UNREACHED);
  setSending(false);
  showLength();
  refresh();
}

/** @type {(value: boolean) => void} */
function setSending(value) {
  isSending = value;
  box().ariaReadOnly = String(value);
}

/** @type {(consent: string) => Promise<void>} */
async function submit(consent) {
  const response = await ask("POST", "own", draft(), { "zipnet-consent": consent });
  const [answer, earlier] = [await response.text(), response.headers.get("zipnet-consent")];
  if (response.ok) {
    // An emptied box would keep the text in its undo history.
    box().replaceWith(box().cloneNode(false));
    box().focus();
    showRefusal("");
    setText(byId("removed"), answer);
  } else if (earlier) {
    showRefusal(answer, earlier);
    byId("send").focus();
  } else {
    showRefusal(`${answer} Nothing was sent.`);
  }
}

/** @type {(path: string) => Promise<void>} */
async function remove(path) {
  const response = (await refresh()) && (await ask("DELETE", path).catch(() => null));
  if (!response?.ok) showRefusal(NOT_REMOVED);
  refresh();
}

/**
 * Puts a text into the box, below any other draft.
 * @type {(text: string) => void}
 */
function edit(text) {
  if (isSending) return;
  if (!draft().endsWith(text)) box().textContent = draft() ? `${draft()}\n${text}` : text;
  box().focus();
  getSelection().collapse(box(), box().childNodes.length);
  showEdit();
}

/** @returns {void} */
function showEdit() {
  showRefusal("");
  setText(byId("removed"), "");
  showLength();
}

/** @type {(text: string, earlier?: string) => void} */
function showRefusal(text, earlier = "") {
  setText(byId("refusal"), text);
  warnedOf = earlier;
  byId("consent").hidden = !earlier;
}

/** @type {(state: State) => void} */
function show(state) {
  const { instance, fingerprint, sequences, request, audience } = state.membership;
  own = state.own;
  clearTimeout(forgetting);
  forgetting = setTimeout(forgetOwn, OWN_MS);
  bytesMax = state.membership.message_bytes_max;
  const { knowledge, floor, kept, storage, progress } = state;
  const notice = state.alerts[0] ?? state.advice;
  const texts = { instance, sequences, request, audience, knowledge, floor, kept, storage, progress, notice };
  for (const [id, text] of Object.entries(texts)) setText(byId(id), text);
  setText(byId("route"), state.route);
  showPhase(state.phase, state.title);
  const warnings = state.warnings.map((text) => `Earlier warning: ${text}`);
  showDetails([`Fingerprint: ${fingerprint}`, ...state.causes, ...warnings]);
  byId("main").hidden = byId("footer").hidden = false;
  byId("admission").hidden = !state.shows_request;
  byId("trimmed").hidden = state.first === 0;
  showEntries(state);
  update(byId("ahead"), state.ahead, entryItem, (id) => state.ahead.some((entry) => entry.id === id));
  messageCount = state.message_count;
  showTitle();
  showOwn();
  showLength();
}

/** @type {(state: State) => void} */
function showEntries({ entries, first, entry_count: expected }) {
  const parent = byId("entries");
  const groupOf = (id) => Math.floor(id / GROUP_SIZE);
  const groups = new Map([...parent.children].map((list) => [Number(list.dataset.group), list]));
  const changed = new Set(entries.map(({ id }) => groupOf(id)));
  for (const group of changed) {
    if (groups.has(group)) continue;
    const list = element("ol", "");
    list.dataset.group = group;
    groups.set(group, list);
    parent.prepend(list);
  }

  const received = new Set(entries.map(({ id }) => id));
  const isKept = (id) => received.has(id) || (id >= first && id < newest);
  let count = 0;
  for (const [group, list] of groups) {
    if (group <= groupOf(first) || group >= groupOf(newest)) {
      update(list, entries.filter(({ id }) => groupOf(id) === group), entryItem, isKept);
    }
    count += list.childElementCount;
    if (!list.firstChild) list.remove();
  }
  // If an entry in the middle has expired, the next poll asks for all.
  newest = count === expected ? (entries.at(-1)?.id ?? newest) : 0;
}

/**
 * What the page said about rounds would be out of date, so it is removed.
 * @type {(text: string) => void}
 */
function showFailure(text) {
  showPhase("stopped", "No connection to the program");
  setText(byId("knowledge"), "");
  setText(byId("progress"), "");
  setText(byId("notice"), text);
  own = own.map((message) => (message.outcome ? message : { ...message, outcome: "unknown", state: INTERRUPTED }));
  showOwn();
}

/**
 * Puts the number of messages that have arrived while the member was elsewhere into the tab's title.
 * @returns {void}
 */
function showTitle() {
  const isWatched = !document.hidden && document.hasFocus();
  readCount = isWatched ? messageCount : Math.min(readCount, messageCount);
  document.title = `${messageCount > readCount ? `(${messageCount - readCount}) ` : ""}zipnet`;
}

/** @returns {void} */
function forgetOwn() {
  own = [];
  showOwn();
}

/** @returns {void} */
function showOwn() {
  if (own.length === 0 && !byId("own-section").hidden) setText(byId("removed"), "");
  byId("own-section").hidden = own.length === 0;
  update(byId("own"), own, ownItem, (id) => own.some((message) => message.id === id));
}

/** @type {(phase: string, title: string) => void} */
function showPhase(phase, title) {
  if (UNCONNECTED.includes(byId("phase").dataset.phase) && !UNCONNECTED.includes(phase)) showRefusal("");
  byId("phase").dataset.phase = phase;
  setText(byId("phase"), title);
}

/** @returns {void} */
function showLength() {
  const bytes = new TextEncoder().encode(draft()).length;
  const isTooLong = bytes > bytesMax;
  setText(byId("length"), `${isTooLong ? "Too long: " : ""}${bytes} of ${bytesMax} bytes`);
  byId("length").className = isTooLong ? "problem" : "quiet";
  box().ariaInvalid = String(isTooLong);
}

/**
 * Puts new items first and replaces changed ones. The others stay, with the selection and a screen reader's position.
 * @template {{ id: number }} T
 * @param {HTMLElement} list
 * @param {T[]} items oldest first
 * @param {(item: T) => HTMLElement} render
 * @param {(id: number) => boolean} isKept
 * @returns {void}
 */
function update(list, items, render, isKept) {
  const shown = new Map([...list.children].map((child) => [Number(child.dataset.id), child]));
  for (const [id, child] of shown) if (!isKept(id)) child.remove();
  for (const item of items) {
    const [earlier, fresh] = [shown.get(item.id), render(item)];
    fresh.dataset.id = item.id;
    if (!earlier) list.prepend(fresh);
    else if (!earlier.isEqualNode(fresh)) earlier.replaceWith(fresh);
  }
}

/** @type {(entry: Entry) => HTMLElement} */
function entryItem(entry) {
  const { kind, round, text } = entry;
  const about = element("p", "quiet", ...dates(entry));
  if (!MESSAGE_KINDS.includes(kind)) return element("li", kind, element("p", "", text), about);

  about.append(` · round ${round}${kind === "binary" ? " · not text, so shown in hexadecimal" : ""}`);
  const item = element("li", "message", element("p", `text ${kind === "binary" ? kind : ""}`, text), about);
  if (entry.follows_absence) {
    item.classList.add("return");
    item.append(element("p", "return-label", "First message since you went offline"));
  }
  return item;
}

/** @type {(entry: Entry) => (Node | string)[]} */
function dates({ arrived, fetched, after }) {
  if (!fetched) return [time(arrived)];
  if (after === undefined) return ["before ", time(arrived)];
  return ["between ", time(after), " and ", time(arrived)];
}

/** @type {(seconds: number) => HTMLElement | string} */
function time(seconds) {
  const date = new Date(seconds * 1000);
  if (Number.isNaN(date.getTime())) return "an unknown time";
  return Object.assign(element("time", "", times.format(date)), { dateTime: date.toISOString() });
}

/** @type {(own: Own) => HTMLElement} */
function ownItem({ id, text, outcome, state, notice }) {
  const item = element("li", "message", element("p", "text", text), element("p", `quiet state ${outcome ?? ""}`, state));
  if (notice) item.append(element("p", "quiet", notice));
  if (!outcome) item.append(button("Withdraw", () => remove(`own/${id}`)));
  if (outcome === "dropped") item.append(button("Edit", () => edit(text)));
  return item;
}

/** @type {(label: string, onclick: () => void) => HTMLElement} */
function button(label, onclick) {
  return Object.assign(element("button", "plain", label), { type: "button", onclick });
}

/** @type {(texts: string[]) => void} */
function showDetails(texts) {
  const parent = byId("details");
  if (parent.textContent === texts.join("")) return;
  parent.replaceChildren(...texts.map((text) => element("li", "", text)));
}

/** @type {(node: HTMLElement, text: string) => void} */
function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** @type {(tag: string, className: string, ...children: (Node | string)[]) => HTMLElement} */
function element(tag, className, ...children) {
  const node = Object.assign(document.createElement(tag), { className });
  node.append(...children);
  return node;
}
