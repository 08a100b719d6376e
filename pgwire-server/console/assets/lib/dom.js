// Builds DOM nodes, and updates the page in place so that focus, selection and scrolling survive a refresh.
// Strings always become text nodes: nothing here parses HTML.

const HANDLERS = ["onclick", "oninput", "onchange", "onsubmit", "onpointermove", "onpointerleave"];

/** An HTML element: `h("p.note", { title }, "text", [children])`. Attributes are optional; false and null are skipped. */
export const h = (selector, ...content) => element("http://www.w3.org/1999/xhtml", selector, content);

/** The same for SVG. */
export const svg = (selector, ...content) => element("http://www.w3.org/2000/svg", selector, content);

const isPresent = (value) => value !== false && value !== null && value !== undefined;

function element(namespace, selector, content) {
  const [tag, ...classes] = selector.split(".");
  const node = document.createElementNS(namespace, tag);
  const attributes = content[0]?.constructor === Object ? content.shift() : {};

  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) node[name] = value;
    else if (isPresent(value)) node.setAttribute(name, value);
  }
  node.classList.add(...classes);
  // A skipped child leaves an empty text node, so that its siblings keep their positions.
  node.append(...content.flat(Infinity).map((child) => (isPresent(child) ? child : "")));
  return node;
}

/** Makes `node` equal to `wanted`. Elements with different `key` attributes are replaced instead. */
function patch(node, wanted) {
  if (node.nodeName !== wanted.nodeName || node.getAttribute?.("key") !== wanted.getAttribute?.("key")) {
    node.replaceWith(wanted);
  } else if (node instanceof Element) {
    patchAttributes(node, wanted);
    patchChildren(node, wanted);
  } else if (node.data !== wanted.data) {
    node.data = wanted.data;
  }
}

function patchAttributes(node, wanted) {
  for (const name of node.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  for (const name of HANDLERS) node[name] = wanted[name];
}

function patchChildren(node, wanted) {
  const existing = [...node.childNodes];
  const children = [...wanted.childNodes];
  children.forEach((child, index) => (existing[index] ? patch(existing[index], child) : node.append(child)));
  existing.slice(children.length).forEach((child) => child.remove());
}

let draw;
let frame;

/** Shows the result of `view` in `root`, now and after every `redraw`. */
export function mount(root, view) {
  draw = () => patchChildren(root, h("div", view()));
  redraw();
}

export function redraw() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(draw);
}

/** Changes a view's state, and redraws. */
export function update(state, changes) {
  Object.assign(state, changes);
  redraw();
}
