// The search field. An address is found however it is spelled.

const searchText = () => $("find").value.trim().toLowerCase();
const containsText = (query, words) => words.join(" ").toLowerCase().includes(query);

const addressesOf = i => [...i.vips, ...(i.excluded_vips || [])];

// spellings returns an address as the API has it, and an IPv6 address also with all its groups, with and
// without their leading zeros.
function spellings(address) {
  if (!address.includes(":")) return [address];
  const [host, length] = address.toLowerCase().split("/"), [head, tail = []] = host.split("::").map(part => part.split(":").filter(Boolean));
  const groups = [...head, ...Array(Math.max(0, 8 - head.length - tail.length)).fill("0"), ...tail];
  return [host, groups.join(":"), groups.map(g => g.padStart(4, "0")).join(":")].map(text => length ? `${text}/${length}` : text);
}

// foundAddress returns the address of an instance that matches a query best, if any.
function foundAddress(i, query) {
  const whole = spellings(query).at(-1), parts = [query, whole, query.includes(":") ? query.replace(/\b0+(?=[0-9a-f])/g, "") : query];
  const matches = addressesOf(i).filter(a => spellings(a).some(text => parts.some(part => text.includes(part))));
  return matches.find(a => spellings(a.split("/")[0]).at(-1) == whole) || matches[0];
}

// historyFilter returns a test for the search field that takes the instance and the words of an event or
// a move. An address finds those of its instance.
function historyFilter() {
  const query = searchText();
  if (!query) return () => true;
  const instances = new Set(cluster.instances.filter(i => foundAddress(i, query)).map(i => i.name));
  return (instance, ...words) => instances.has(instance) || containsText(query, [instance, ...words]);
}
