// Client-side routing. The view and its query are stored in the URL fragment, so views can be linked and the back
// button works.
import { useEffect, useState } from "preact/hooks";
import type { RouteKey } from "./api";

export interface ViewLocation {
  path: string[]; // decoded
  query: URLSearchParams;
}

function currentLocation(): ViewLocation {
  const [path = "", query = ""] = location.hash.replace(/^#\/?/, "").split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query) };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

export function useLocation(): ViewLocation {
  const [loc, setLoc] = useState(currentLocation);
  useEffect(() => {
    const onHashChange = (): void => setLoc(currentLocation());
    const events = ["hashchange", "popstate"]; // going back to another route fires only popstate
    for (const name of events) addEventListener(name, onHashChange);
    return () => events.forEach((name) => removeEventListener(name, onHashChange));
  }, []);
  return loc;
}

/**
 * Updates the query of the current view. An empty value removes its key. If `replace` is true, the browser's history
 * entry is replaced, so that typing in a filter does not add an entry per keystroke.
 */
export function setQuery(loc: ViewLocation, changes: Record<string, string>, replace = false): void {
  const query = new URLSearchParams(loc.query);
  for (const [key, value] of Object.entries(changes)) value === "" ? query.delete(key) : query.set(key, value);
  const text = query.toString();
  const hash = "#/" + loc.path.map(encodeURIComponent).join("/") + (text && "?" + text);
  if (!replace) {
    location.hash = hash;
    return;
  }
  history.replaceState(null, "", hash);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

const routeURL = (route: RouteKey, view: string): string => (route && "?" + route) + view;

/** Shows a view of another route. It does not reload the page, because a reload would discard the token. */
export function selectRoute(route: RouteKey, view: string, replace = false): void {
  history[replace ? "replaceState" : "pushState"](null, "", routeURL(route, view));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** Returns the attributes of a link to a view of a route. */
export const routeLink = (route: RouteKey, view = "#/overview") => ({
  href: routeURL(route, view),
  onClick: (e: MouseEvent): void => {
    if (e.ctrlKey || e.metaKey || e.shiftKey) return; // the browser opens a new tab or window
    e.preventDefault();
    selectRoute(route, view);
    scrollTo(0, 0);
  },
});
