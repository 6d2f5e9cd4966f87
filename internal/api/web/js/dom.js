// Helpers that build and update the DOM. Strings only ever become text nodes, never markup.

const $ = id => document.getElementById(id);

// el creates an element. Children are nodes, strings or arrays of them; empty ones are skipped.
function el(tag, className, ...children) {
  const e = document.createElement(tag);
  if (className) e.className = className;
  e.append(...children.flat(Infinity).filter(c => c || c === 0));
  return e;
}
const span = (className, ...children) => el("span", className, ...children);
const lines = list => list.filter(Boolean).map(x => el("div", "", x));

// button creates a button. Its key identifies it across updates, so that it keeps the focus.
function button(className, key, label, onclick) {
  const b = el("button", className, label);
  b.dataset.key = key;
  b.onclick = onclick;
  return b;
}

// disclosure creates a button that opens or closes a detail view.
function disclosure(key, label, expanded, onclick) {
  const b = button("more", key, label, onclick);
  b.setAttribute("aria-expanded", expanded);
  return b;
}

function link(label, url) {
  const a = el("a", "", label);
  a.href = url;
  return a;
}

// row creates a table row. Narrow screens show each cell's heading next to it.
function row(headings, cells) {
  return el("tr", "", cells.map((content, n) => {
    const td = el("td", "", content && span("", content));
    td.dataset.heading = headings[n];
    return td;
  }));
}

function table(headings, rows) {
  return el("table", "stacked", el("thead", "", el("tr", "", headings.map(h => el("th", "", h)))), el("tbody", "", rows));
}

function detailRow(columns, ...children) {
  const td = el("td", "", el("div", "panel", children));
  td.colSpan = columns;
  return el("tr", "detail", td);
}

// facts creates a definition list from [name, value] pairs, and skips empty values.
function facts(pairs) {
  const present = pairs.filter(([, value]) => value && value.length !== 0);
  return el("dl", "", present.map(([name, value]) => el("div", "", el("dt", "", name), el("dd", "", value))));
}

// update gives an element new children. It changes the existing nodes in place, so that a refresh
// does not interrupt a click, clear a selection or close a <details>.
function update(parent, ...children) {
  const focus = parent.contains(document.activeElement) && document.activeElement.dataset.key;
  patchChildren(parent, el("div", "", children));
  if (focus) [...parent.querySelectorAll("[data-key]")].find(e => e.dataset.key == focus)?.focus({preventScroll: true});
}

function patchChildren(target, source) {
  const wanted = [...source.childNodes];
  wanted.forEach((node, n) => {
    const old = target.childNodes[n];
    if (!old) target.append(node);
    else if (old.nodeName != node.nodeName) old.replaceWith(node);
    else if (node instanceof Element) patchElement(old, node);
    else if (old.data != node.data) old.data = node.data;
  });
  while (target.childNodes.length > wanted.length) target.lastChild.remove();
}

function patchElement(target, source) {
  for (const name of new Set([...target.getAttributeNames(), ...source.getAttributeNames()])) {
    const value = source.getAttribute(name);
    if (name == "open" || value == target.getAttribute(name)) continue;
    if (name == "style") target.style.cssText = source.style.cssText; // the CSP forbids the attribute
    else if (value == null) target.removeAttribute(name);
    else target.setAttribute(name, value);
  }
  target.onclick = source.onclick;
  patchChildren(target, source);
}

function duration(ms) {
  const s = Math.max(0, ms / 1000);
  if (s < 60) return s.toFixed(s < 10 ? 1 : 0) + " s";
  if (s < 3600) return Math.floor(s / 60) + " min";
  if (s < 86400) return Math.floor(s / 3600) + " h " + Math.floor(s / 60 % 60) + " min";
  return Math.floor(s / 86400) + " d " + Math.floor(s / 3600 % 24) + " h";
}

// clockTime and dateTime use one format in every locale: 22:18:16 and 2026-01-02 22:18:16.
const twoDigits = n => String(n).padStart(2, "0");
const clockTime = d => [d.getHours(), d.getMinutes(), d.getSeconds()].map(twoDigits).join(":");
const dateTime = d => [d.getFullYear(), d.getMonth() + 1, d.getDate()].map(twoDigits).join("-") + " " + clockTime(d);

// shortList joins the first three names and counts the rest.
const shortList = names => names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
const unique = list => [...new Set(list)];
