// Escapes the characters with which a name from a Kafka client could reorder a line or look like another name. The rule is
// that of the Go package internal/printable. Newlines and tabs stay, because HTML shows them as spaces outside <pre>.
import { options } from "preact";

const hidden = /(?![ \n\t])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/gu;

const escapeUnit = (unit: string): string => "\\u" + unit.charCodeAt(0).toString(16).padStart(4, "0");

export const printable = (text: string): string => text.replace(hidden, (found) => found.split("").map(escapeUnit).join(""));

/** Escapes every text and label that a view renders. The data keeps the real names, which links and requests need. */
export function escapeRenderedText(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const node = vnode as unknown as { type: unknown; props: string | Record<string, unknown> };
    if (typeof node.props === "string") {
      node.props = printable(node.props);
    } else if (typeof node.type === "string") {
      for (const name of ["children", "title", "aria-label"]) {
        const value = node.props[name];
        if (typeof value === "string") node.props[name] = printable(value);
      }
    }
    next?.(vnode);
  };
}
