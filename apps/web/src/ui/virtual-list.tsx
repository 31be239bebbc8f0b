import { useVirtualizer } from '@tanstack/react-virtual';
import { type ReactNode, useEffect, useRef } from 'react';

/** The number of rows rendered above and below the visible area, so that fast scrolling shows no gaps. */
const OVERSCAN = 4;
/** The distance from the end of the list, in rows, at which more items are requested. */
const LOAD_AHEAD_ROWS = 40;

type VirtualListProps<Item> = {
  /** The accessible name of the list. */
  readonly label: string;
  readonly items: readonly Item[];
  /** Returns a key for an item that does not depend on its position. */
  readonly getKey: (item: Item) => string;
  /** The estimated height in pixels of a row that has not been measured yet. */
  readonly estimateHeight: number;
  readonly renderItem: (item: Item) => ReactNode;
  /** Called after every render while the end of the list is near. */
  readonly onEndNear: () => void;
  /** Reports whether the list is scrolled to the top, where new rows appear. */
  readonly onTopChange?: (isAtTop: boolean) => void;
  /** The content below the last row. */
  readonly footer?: ReactNode;
};

/**
 * A scrollable list that renders only the visible rows, so that its cost does not depend on its length.
 *
 * The library positions rows through the CSSOM, which the Content-Security-Policy allows. The container is focusable
 * for keyboard scrolling, and each row exposes its position to screen readers.
 */
export const VirtualList = <Item,>({
  label,
  items,
  getKey,
  estimateHeight,
  renderItem,
  onEndNear,
  onTopChange,
  footer,
}: VirtualListProps<Item>) => {
  const container = useRef<HTMLElement>(null);
  const virtualizer = useVirtualizer({
    count: items.length,
    getScrollElement: () => container.current,
    estimateSize: () => estimateHeight,
    getItemKey: (index) => (items[index] === undefined ? index : getKey(items[index])),
    overscan: OVERSCAN,
    directDomUpdates: true,
    directDomUpdatesMode: 'position',
  });
  const rows = virtualizer.getVirtualItems();
  const lastIndex = rows.at(-1)?.index ?? 0;
  const isNear = lastIndex + LOAD_AHEAD_ROWS >= items.length;
  useEffect(() => {
    if (isNear) onEndNear();
  });
  const isAtTop = (virtualizer.scrollOffset ?? 0) < estimateHeight;
  useEffect(() => onTopChange?.(isAtTop), [isAtTop, onTopChange]);
  return (
    <section
      ref={container}
      aria-label={`${label}, scrollable`}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard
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
