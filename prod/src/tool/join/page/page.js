// A member's page. It talks only to the program that served it, stores nothing, and inserts all data as text.

/**
 * @typedef {{ id: number, arrived: number, kind: string, round?: number, text: string }} Entry
 * @typedef {{ id: number, text: string, outcome: string | null, state: string }} Own
 * @typedef {{ instance: string, fingerprint: string, sequences: string, request: string,
 *   message_bytes_max: number }} Membership
 * @typedef {{
 *   membership: Membership, phase: string, title: string, advice: string, knowledge: string, shows_request: boolean,
 *   has_just_joined: boolean, alerts: string[], causes: string[], warnings: string[], first: number, entries: Entry[],
 *   own: Own[],
 * }} State
 */

const POLL_MS = 1000;
const TIMEOUT_MS = 10000;
const STOPPED =
  "The zipnet program does not answer. If it has stopped, you are not taking part in rounds. Run zipnet join again, " +
  "and open the new address that it prints.";
const OUTDATED = "This address is incomplete or out of date. Run zipnet join again, and open the address that it prints.";
const UNANSWERED = "The program did not answer. If it still runs, it may have taken the message, and will list it below.";
const INTERRUPTED =
  "Outcome unknown, because the program does not answer. The message may have been read. Sending it again can narrow " +
  "down who wrote it.";
const REPEATED =
  "You have sent this text before, and others may have read it. Sending it again narrows down who wrote it. Press Send " +
  "once more to send it anyway.";

/** @type {(id: string) => HTMLElement} */
const byId = (id) => document.getElementById(id);
const box = /** @type {HTMLTextAreaElement} */ (byId("text"));
const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

let bytesMax = 0;
let newest = 0;
let isSending = false;
/** @type {Own[]} */
let own = [];

byId("form").addEventListener("submit", send);
byId("clear").addEventListener("click", () => {
  ask("DELETE", "own").catch(() => showFailure(STOPPED));
  box.focus();
});
box.addEventListener("input", () => {
  setText(byId("refusal"), "");
  showLength();
});
// A new address for the same port differs only in its fragment, which would not load the page again.
addEventListener("hashchange", () => location.reload());
poll();

/** @returns {Promise<void>} */
async function poll() {
  try {
    const response = await ask("GET", `state/${newest}`);
    if (response.ok) show(await response.json());
    else showFailure(OUTDATED);
  } catch {
    showFailure(STOPPED);
  }
  setTimeout(poll, POLL_MS);
}

/** @type {(method: string, path: string, body?: string) => Promise<Response>} */
function ask(method, path, body) {
  const headers = { authorization: `Bearer ${location.hash.slice(1)}` };
  return fetch(`/api/${path}`, { method, body, headers, cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) });
}

/**
 * A text without spaces and hidden characters. In the list of own messages, U+FFFD stands for the latter.
 * @type {(text: string) => string}
 */
function visible(text) {
  return text.replace(/[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\uFFFD]/gu, "");
}

/** @type {(event: Event) => Promise<void>} */
async function send(event) {
  event.preventDefault();
  if (isSending) return;
  const revealed = own.filter(({ outcome }) => outcome === "collided" || outcome === "unknown");
  const isRepeat = revealed.some(({ text }) => visible(text) === visible(box.value));
  if (isRepeat && byId("refusal").textContent !== REPEATED) {
    setText(byId("refusal"), REPEATED);
    return;
  }
  isSending = box.readOnly = true;
  setText(byId("refusal"), "");
  try {
    const response = await ask("POST", "own", box.value);
    if (response.ok) box.value = "";
    else setText(byId("refusal"), `${await response.text()} Nothing was sent.`);
  } catch {
    setText(byId("refusal"), UNANSWERED);
  }
  isSending = box.readOnly = false;
  showLength();
  box.focus();
}

/** @type {(state: State) => void} */
function show(state) {
  const { instance, fingerprint, sequences, request } = state.membership;
  own = state.own;
  bytesMax = state.membership.message_bytes_max;
  for (const [id, text] of Object.entries({ instance, fingerprint, sequences, request, knowledge: state.knowledge })) {
    setText(byId(id), text);
  }
  showPhase(state.phase, state.title);
  showTexts("alerts", "p", "notice", [...state.alerts, state.advice].filter(Boolean));
  const warnings = state.warnings.map((text) => `Earlier warning: ${text}`);
  showTexts("details", "li", "", [`Fingerprint: ${fingerprint}`, ...state.causes, ...warnings]);
  byId("main").hidden = byId("footer").hidden = false;
  byId("admission").hidden = !state.shows_request;
  byId("just-joined").hidden = !state.has_just_joined;
  byId("trimmed").hidden = state.first === 0;
  update(byId("entries"), state.entries, entryItem, (id) => id >= state.first);
  showOwn();
  newest = state.entries.at(-1)?.id ?? newest;
  showLength();
}

/**
 * What the page said about rounds would be out of date, so it is removed.
 * @type {(text: string) => void}
 */
function showFailure(text) {
  showPhase("stopped", "No connection to the program");
  setText(byId("knowledge"), "");
  showTexts("alerts", "p", "notice", [text]);
  own = own.map((message) => (message.outcome ? message : { ...message, outcome: "unknown", state: INTERRUPTED }));
  showOwn();
}

/** @returns {void} */
function showOwn() {
  byId("own-section").hidden = own.length === 0;
  update(byId("own"), own, ownItem, (id) => own.some((message) => message.id === id));
}

/** @type {(phase: string, title: string) => void} */
function showPhase(phase, title) {
  if (byId("phase").dataset.phase === "connecting" && phase !== "connecting") setText(byId("refusal"), "");
  byId("phase").dataset.phase = phase;
  setText(byId("phase"), title);
}

/** @returns {void} */
function showLength() {
  const bytes = new TextEncoder().encode(box.value).length;
  const isTooLong = bytes > bytesMax;
  setText(byId("length"), `${isTooLong ? "Too long: " : ""}${bytes} of ${bytesMax} bytes`);
  byId("length").className = isTooLong ? "problem" : "quiet";
  box.ariaInvalid = String(isTooLong);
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
function entryItem({ arrived, kind, round, text }) {
  const date = new Date(arrived * 1000);
  const time = element("time", "", times.format(date));
  time.dateTime = date.toISOString();
  if (round === undefined) {
    return element("li", kind === "gap" ? "gap notice" : kind, element("p", "", text), element("p", "quiet", time));
  }
  const about = ` · round ${round}${kind === "binary" ? " · not text, so shown in hexadecimal" : ""}`;
  return element("li", "message", element("p", `text ${kind === "binary" ? kind : ""}`, text), element("p", "quiet", time, about));
}

/** @type {(own: Own) => HTMLElement} */
function ownItem({ text, outcome, state }) {
  return element("li", "message", element("p", "text", text), element("p", `quiet ${outcome ?? ""}`, state));
}

/** @type {(id: string, tag: string, className: string, texts: string[]) => void} */
function showTexts(id, tag, className, texts) {
  const parent = byId(id);
  if (parent.textContent === texts.join("")) return;
  parent.replaceChildren(...texts.map((text) => element(tag, className, text)));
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
