'use client';

// The table and cell components that the dashboard's lists use.

import { type ReactNode, useLayoutEffect, useRef } from 'react';

type TableProps = {
  readonly label: string;
  /** The `Head` cells. */
  readonly head: ReactNode;
  readonly children: ReactNode;
};

/**
 * A table that scrolls horizontally if the page is too narrow for it. The region is focusable, so that the keyboard can
 * scroll it. On a phone, a table with an `ActionsCell` shows each row as a card instead (see globals.css), so that the
 * actions stay visible.
 */
export const Table = ({ label, head, children }: TableProps) => {
  const table = useRef<HTMLTableElement>(null);
  useLayoutEffect(() => {
    if (table.current?.querySelector('[data-actions]')) labelCells(table.current);
  });
  return (
    <section
      aria-label={`${label} table`}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard
      tabIndex={0}
      className="relative min-w-0 overflow-x-auto rounded-b-xl focus-visible:-outline-offset-2"
    >
      <table ref={table} aria-label={label} className="w-full text-left">
        <thead className="text-xs text-faint">
          <tr className="border-b border-line">{head}</tr>
        </thead>
        <tbody className="divide-y divide-line">{children}</tbody>
      </table>
    </section>
  );
};

/**
 * Copies each column's heading to the `data-label` attribute of its cells. The card layout shows that label above the
 * value.
 */
const labelCells = (table: HTMLTableElement): void => {
  const headings = table.tHead?.rows[0]?.cells;
  for (const cell of table.querySelectorAll('td'))
    cell.setAttribute('data-label', headings?.[cell.cellIndex]?.textContent ?? '');
};

type CellProps = { readonly align?: 'left' | 'right'; readonly children: ReactNode };
const spacing = 'px-3 py-2 first:pl-4 last:pr-4 2xl:px-4';

export const Head = ({ align = 'left', children }: CellProps) => (
  <th scope="col" className={`font-medium whitespace-nowrap ${spacing} ${align === 'right' ? 'text-right' : ''}`}>
    {children}
  </th>
);

/** The first cell of a row, which acts as the row's heading. */
export const RowHead = ({ children }: Pick<CellProps, 'children'>) => (
  <th scope="row" className={`text-left align-top font-normal ${spacing}`}>
    {children}
  </th>
);

/** A data cell. Right-aligned cells are styled for numbers. */
export const Cell = ({ align = 'left', children }: CellProps) => (
  <td className={`align-top ${spacing} ${align === 'right' ? 'text-right whitespace-nowrap tabular-nums' : ''}`}>
    {children}
  </td>
);

/** The heading of the column of `ActionsCell`s. Only screen readers announce it. */
export const ActionsHead = () => (
  <Head>
    <span className="sr-only">Actions</span>
  </Head>
);

/** The last cell of a row. It holds at most one button and one `ActionMenu`. */
export const ActionsCell = ({ children }: Pick<CellProps, 'children'>) => (
  <td data-actions className={`w-0 align-top ${spacing}`}>
    <span className="-my-1 flex items-center justify-end gap-1">{children}</span>
  </td>
);
