'use client';

import { useVirtualizer } from '@tanstack/react-virtual';
import { type ReactNode, useEffect, useRef } from 'react';

/** Rows kept in the page above and below what is seen, so that a fast scroll finds them there. */
const OVERSCAN = 4;
/** How many rows before the last one more are asked for. */
const AHEAD = 40;

type VirtualListProps<Item> = {
  /** Name of the list. */
  readonly label: string;
  readonly items: readonly Item[];
  /** Stable for an item, whatever comes before it. */
  readonly keyOf: (item: Item) => string;
  /** Pixels, before a row has been measured. */
  readonly estimateHeight: number;
  readonly renderItem: (item: Item) => ReactNode;
  /** The end comes near: called anew after each change for as long as it is near. */
  readonly onEndNear: () => void;
  /** Whether the reader is at the top, where new rows appear. */
  readonly onTopChange?: (isAtTop: boolean) => void;
  /** What stands below the last row. */
  readonly footer?: ReactNode;
};

/**
 * A long list in a box that scrolls: only the rows in sight are in the page, so ten thousand cost as much as thirty. Places are written through the
 * CSSOM by the library, which the page's policy allows. The box is focusable, so that the keyboard scrolls it; positions are told to screen readers.
 */
export const VirtualList = <Item,>({
  label,
  items,
  keyOf,
  estimateHeight,
  renderItem,
  onEndNear,
  onTopChange,
  footer,
}: VirtualListProps<Item>) => {
  const box = useRef<HTMLElement>(null);
  const virtualizer = useVirtualizer({
    count: items.length,
    getScrollElement: () => box.current,
    estimateSize: () => estimateHeight,
    getItemKey: (index) => (items[index] === undefined ? index : keyOf(items[index])),
    overscan: OVERSCAN,
    directDomUpdates: true,
    directDomUpdatesMode: 'position',
  });
  const rows = virtualizer.getVirtualItems();
  const lastIndex = rows.at(-1)?.index ?? 0;
  const isNear = lastIndex + AHEAD >= items.length;
  useEffect(() => {
    if (isNear) onEndNear();
  });
  const isAtTop = (virtualizer.scrollOffset ?? 0) < estimateHeight;
  useEffect(() => onTopChange?.(isAtTop), [isAtTop, onTopChange]);
  return (
    <section
      ref={box}
      aria-label={`${label}, scrollable`}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard
      tabIndex={0}
      className="relative max-h-[70dvh] overflow-y-auto rounded-b-xl focus-visible:-outline-offset-2"
    >
      <ol ref={virtualizer.containerRef} aria-label={label} className="relative w-full">
        {rows.map((row) => {
          const item = items[row.index];
          if (item === undefined) return null;
          return (
            <li
              key={row.key}
              ref={virtualizer.measureElement}
              data-index={row.index}
              aria-setsize={items.length}
              aria-posinset={row.index + 1}
              className="absolute left-0 w-full border-b border-line contain-content"
            >
              {renderItem(item)}
            </li>
          );
        })}
      </ol>
      {footer && <div className="px-4 py-3 text-xs text-faint">{footer}</div>}
    </section>
  );
};
