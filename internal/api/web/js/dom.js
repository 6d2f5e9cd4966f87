// Helpers that build the DOM. Strings only ever become text nodes, never markup.

const $ = id => document.getElementById(id);

// el creates an element. Children are nodes, strings or arrays of them; empty ones are skipped.
function el(tag, className, ...children) {
  const e = document.createElement(tag);
  if (className) e.className = className;
  e.append(...children.flat(Infinity).filter(c => c || c === 0));
  return e;
}
const span = (className, ...children) => el("span", className, ...children);
const lines = list => list.filter(Boolean).map(x => el("div", "", x)).map(e => keyed(e.textContent, e));

// keyed gives an element the key that identifies it among its siblings across updates.
function keyed(key, e) {
  e.dataset.key = key;
  return e;
}

function button(className, key, label, onclick) {
  const b = keyed(key, el("button", className, label));
  b.onclick = () => {
    getSelection().removeAllRanges(); // selected text would hold back the update
    onclick();
  };
  return b;
}

// disclosure creates a button that opens or closes a detail view.
function disclosure(key, label, expanded, onclick) {
  const b = button("more", key, label, onclick);
  b.setAttribute("aria-expanded", expanded);
  return b;
}

function link(label, url) {
  const a = keyed(url, el("a", "", label));
  a.href = url;
  return a;
}

// row creates a table row. Narrow screens show each cell's heading next to it.
function row(key, headings, cells) {
  return keyed(key, el("tr", "", cells.map((content, n) => {
    const td = el("td", "", content && span("", content));
    td.dataset.heading = headings[n];
    return td;
  })));
}

function table(headings, rows) {
  return el("table", "stacked", el("thead", "", el("tr", "", headings.map(h => el("th", "", h)))), el("tbody", "", rows));
}

function detailRow(key, columns, ...children) {
  const td = el("td", "", el("div", "panel", children));
  td.colSpan = columns;
  return keyed("detail " + key, el("tr", "detail", td));
}

// facts creates a definition list from [name, value] pairs, and skips empty values.
function facts(pairs) {
  const present = pairs.filter(([, value]) => value && value.length !== 0);
  return el("dl", "", present.map(([name, value]) => keyed(name, el("div", "", el("dt", "", name), el("dd", "", value)))));
}

// shortList joins the first three names and counts the rest.
const shortList = names => names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
const unique = list => [...new Set(list)];
