// Updates what a page shows regularly. Nodes that have not changed stay, and so do the selection and the focus.

import { h } from "./dom.js";

/** Identifies a node among its siblings: a row or table by its first cell, a link by its target, a button by its text. */
function identity(node) {
  const mark = (node.cells?.[0] ?? node.querySelector?.("th"))?.textContent ?? node.href ?? (node.localName === "button" ? node.textContent : "");
  return `${node.nodeName} ${mark}`;
}

function patch(node, model) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== model.data) node.data = model.data;
    return;
  }
  for (const name of node.getAttributeNames()) if (!model.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of model.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  node.onclick = model.onclick;
  patchChildren(node, model);
}

function patchChildren(parent, model) {
  const unused = Map.groupBy(parent.childNodes, identity);
  const children = [...model.childNodes].map((wanted) => {
    const found = unused.get(identity(wanted))?.shift();
    if (found) patch(found, wanted);
    return found ?? wanted;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  children.forEach((node, at) => node === parent.childNodes[at] || parent.insertBefore(node, parent.childNodes[at] ?? null));
}

/** Like fill, but children are only a model of the contents. Do not keep references to them, or handlers except onclick. */
export const update = (element, ...children) => patchChildren(element, h("div", {}, children));
