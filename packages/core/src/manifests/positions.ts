// Finds the line and column of a field in a YAML file, for error messages.

import { EVENT_ID, type Event, getScalarValue } from 'js-yaml';
import type { FieldPath } from '../api/manifests';

/** A node of a document. `offset` is the position of its key, or of the node itself if it has no key. */
type Outline = { readonly offset: number; readonly children: ReadonlyMap<string, Outline> };

/**
 * Returns a function that gives the line and column of a field, both starting at 1. For a field that the text does not
 * contain, the function gives the position of the closest parent.
 *
 * @param events - The parser's events for `text`.
 */
export const createPositionFinder = (text: string, events: readonly Event[]) => {
  let documents: readonly Outline[] | undefined;
  let lineStarts: readonly number[] | undefined;
  return (documentIndex: number, path: FieldPath): { line: number; column: number } => {
    documents ??= readOutlines(text, events);
    let node = documents[documentIndex];
    let offset = node?.offset ?? 0;
    for (const key of path) {
      node = node?.children.get(String(key));
      // An empty list item has the offset -1.
      offset = Math.max(offset, node?.offset ?? 0);
    }
    lineStarts ??= [0, ...[...text.matchAll(/\n/g)].map(({ index }) => index + 1)];
    return toPosition(lineStarts, Math.max(0, offset));
  };
};

/** Uses a binary search, because a large manifest can have thousands of problems. */
const toPosition = (lineStarts: readonly number[], offset: number) => {
  let low = 0;
  let high = lineStarts.length - 1;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if ((lineStarts[middle] ?? 0) <= offset) low = middle;
    else high = middle - 1;
  }
  return { line: low + 1, column: offset - (lineStarts[low] ?? 0) + 1 };
};

const readOutlines = (text: string, events: readonly Event[]): Outline[] => {
  let next = 0;
  const readNode = (): Outline => {
    const event = events[next++];
    const children = new Map<string, Outline>();
    if (event?.type === EVENT_ID.SCALAR) return { offset: event.valueStart, children };
    if (event?.type === EVENT_ID.ALIAS) return { offset: event.anchorStart, children };
    if (event?.type !== EVENT_ID.MAPPING && event?.type !== EVENT_ID.SEQUENCE) return { offset: 0, children };
    for (let first = events[next]; first !== undefined && first.type !== EVENT_ID.POP; first = events[next]) {
      const node = readNode();
      if (event.type === EVENT_ID.SEQUENCE) children.set(String(children.size), node);
      else {
        const key = first.type === EVENT_ID.SCALAR ? getScalarValue(text, first) : '';
        children.set(key, { offset: node.offset, children: readNode().children });
      }
    }
    next += 1;
    return { offset: event.start, children };
  };
  const documents: Outline[] = [];
  while (next < events.length) if (events[next++]?.type === EVENT_ID.DOCUMENT) documents.push(readNode());
  return documents;
};
