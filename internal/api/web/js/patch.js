// Updates the DOM in place, so that a refresh never changes what is selected, focused or open.
//
// An element is matched with its new version by its data-key, or else by its tag. Selected text is never
// changed or moved. If it is no longer true, it gets data-outdated, and the style sheet marks it.

// selectedRange returns the selected text, or null.
function selectedRange() {
  const selection = getSelection();
  return selection.isCollapsed ? null : selection.getRangeAt(0);
}

// update gives an element new children.
function update(parent, ...children) {
  const source = el("div", "", children), range = selectedRange(), focus = document.activeElement;
  if (!withhold(parent, source, range)) patchChildren(parent, source, range);
  if (focus != document.activeElement) focus.focus({preventScroll: true}); // it was moved around the selection
}

// show shows or hides an element. One with selected text stays.
function show(e, isVisible) {
  const stays = !isVisible && !e.hidden && !!selectedRange()?.intersectsNode(e);
  e.toggleAttribute("data-outdated", stays);
  e.hidden = !isVisible && !stays;
}

// isInUse reports whether an element has the focus or selected text.
const isInUse = e => e.contains(document.activeElement) || !!selectedRange()?.intersectsNode(e);

// withhold reports whether target must stay as it is, because its update would change selected text.
function withhold(target, source, range) {
  const texts = e => JSON.stringify([...e.childNodes].map(node => node.textContent));
  const hasSelectedText = () => [...target.childNodes].some(node => node instanceof Text && range.intersectsNode(node));
  const isLocked = !!range?.intersectsNode(target) && (!target.contains(range.commonAncestorContainer) || hasSelectedText());
  const isOutdated = isLocked && texts(target) != texts(source);
  target.toggleAttribute("data-outdated", isOutdated);
  return isOutdated;
}

// childrenByID returns the children of an element in their order. Equal keys or tags are numbered.
function childrenByID(parent) {
  const counts = new Map();
  return new Map([...parent.childNodes].map(node => {
    const name = `${node.nodeName} ${node.dataset?.key ?? ""}`;
    counts.set(name, (counts.get(name) || 0) + 1);
    return [`${name} ${counts.get(name)}`, node];
  }));
}

function patchChildren(target, source, range) {
  const old = childrenByID(target), before = [...old.values()];
  const marked = range ? before.filter(node => range.intersectsNode(node)) : [];
  const wanted = [...childrenByID(source)].map(([id, node]) => old.has(id) ? patchNode(old.get(id), node, range) : node);
  const isWanted = new Set(wanted), isMarked = new Set(marked);
  for (const node of before.filter(node => !isWanted.has(node))) {
    if (isMarked.has(node)) node.toggleAttribute?.("data-outdated", true);
    else node.remove();
  }
  if (!marked.length) return arrange(target, wanted, new Set(before.filter(node => node.contains(document.activeElement))));
  // The selected children stay together, because a node between them would join the selection.
  const first = wanted.findIndex(node => isMarked.has(node)), place = first < 0 ? before.indexOf(marked[0]) : first;
  arrange(target, wanted.filter(node => !isMarked.has(node)).toSpliced(place, 0, ...marked), isMarked);
  if (range.startContainer == target) range.setStartBefore(marked[0]);
}

// arrange puts children in the given order. It moves the others around the fixed ones, because a node
// that is moved loses the focus and the selection.
function arrange(parent, children, fixed) {
  let next = parent.firstChild;
  for (const node of children) {
    if (node == next || fixed.has(node)) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// patchNode makes target like source, and returns target.
function patchNode(target, source, range) {
  if (target instanceof Text) {
    if (target.data != source.data) target.data = source.data;
  } else if (!withhold(target, source, range)) {
    patchAttributes(target, source);
    target.onclick = source.onclick;
    patchChildren(target, source, range);
  }
  return target;
}

function patchAttributes(target, source) {
  for (const name of new Set([...target.getAttributeNames(), ...source.getAttributeNames()])) {
    const value = source.getAttribute(name);
    if (name == "open" || value == target.getAttribute(name)) continue;
    if (name == "style") target.style.cssText = source.style.cssText; // the CSP forbids the attribute
    else if (value == null) target.removeAttribute(name);
    else target.setAttribute(name, value);
  }
}
