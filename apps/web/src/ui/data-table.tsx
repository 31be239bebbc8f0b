// The table that all lists of the dashboard use. TanStack Table sorts the rows and tracks the visible columns.

import {
  type ColumnDef,
  columnVisibilityFeature,
  createSortedRowModel,
  functionalUpdate,
  rowSortingFeature,
  type SortFn,
  type Column as TableColumn,
  tableFeatures,
  useTable,
} from '@tanstack/react-table';
import { ArrowDown, ArrowUp, ChevronsUpDown } from 'lucide-react';
import { type ComponentProps, type ReactNode, useMemo } from 'react';
import { ColumnChooser, useColumnChoice } from './column-chooser';
import { type Sort, useTableSort } from './table-sort';

export type Column<Row> = {
  /** Identifies the column in a `Sort` and in the stored column choice. Defaults to `header`. */
  readonly id?: string;
  readonly header: string;
  /** Called as a plain function, so it cannot use hooks. Return a component if the cell needs state. */
  readonly cell: (row: Row) => ReactNode;
  /** Makes the column sortable. Text is sorted naturally ("vm2" before "vm10"). Missing values always come last. */
  readonly sortValue?: (row: Row) => string | number | boolean | null | undefined;
  /** Sorts in descending order on the first click, which suits sizes, usage and times. */
  readonly isDescendingFirst?: boolean;
  /** Right-aligned cells are styled for numbers. */
  readonly align?: 'left' | 'right';
  /** Keeps the cell on one line, and cuts it off at 8, 14 or 28 rem. A cell that is a string gets a tooltip. */
  readonly truncate?: keyof typeof MAX_WIDTHS;
  /** Hides the column until the user chooses it. Requires `columnChoiceId`. */
  readonly isHiddenByDefault?: boolean;
};

type DataTableProps<Row> = {
  /**
   * The table's accessible name. The scrollable region around it is named "LABEL table". The label also identifies the
   * table's order in the URL, so it must be unique on the page.
   */
  readonly label: string;
  /** The rows in their default order. */
  readonly rows: readonly Row[];
  readonly getRowId: (row: Row, index: number) => string;
  /** The first column holds the row headings and cannot be hidden. `false` omits a column. */
  readonly columns: readonly (Column<Row> | false)[];
  /** At most one button and one `ActionMenu`. On a phone, a table with actions shows its rows as cards. */
  readonly actions?: ((row: Row) => ReactNode) | undefined;
  /** Shows the rows as cards on a phone even without `actions`, because the columns do not fit. */
  readonly isWide?: boolean;
  /** A selection checkbox in front of the row heading. */
  readonly checkbox?: ((row: Row) => ReactNode) | undefined;
  /** The checkbox in the heading row that selects all rows. */
  readonly checkboxForAll?: ReactNode;
  /** Attributes of the `<tr>`, such as `aria-label` or a background class. */
  readonly rowProps?: (row: Row) => ComponentProps<'tr'>;
  /** Adds a column chooser. The choice is stored in the browser under this ID. */
  readonly columnChoiceId?: string;
  /** Shows only this many rows. All rows are sorted first. */
  readonly limit?: number;
  /** Whether the list has rows that are not in `rows`. A sorted table then says that it sorts only the loaded rows. */
  readonly isPartial?: boolean;
  /** For a list that the server sorts. The table then keeps the order of `rows`. Null is the default order. */
  readonly serverSort?: { readonly value: Sort | null; readonly onChange: (sort: Sort | null) => void };
};

const features = tableFeatures({ columnVisibilityFeature, rowSortingFeature, sortedRowModel: createSortedRowModel() });
type Features = typeof features;

/** TanStack Table requires rows to be objects, so each row is wrapped. */
type Entry<Row> = { readonly row: Row };

const collator = new Intl.Collator('en', { numeric: true });
const getColumnId = <Row,>({ id, header }: Column<Row>): string => id ?? header;

const toColumnDef = <Row,>(column: Column<Row>): ColumnDef<Features, Entry<Row>> => {
  const sortFn: SortFn<Features, Entry<Row>> = (first, second, id) => {
    const left = first.getValue(id);
    const right = second.getValue(id);
    if (left === right) return 0;
    return typeof left === 'string' ? collator.compare(left, String(right)) : Number(left) - Number(right);
  };
  return {
    id: getColumnId(column),
    accessorFn: ({ row }) => column.sortValue?.(row) ?? undefined,
    enableSorting: column.sortValue !== undefined,
    sortDescFirst: column.isDescendingFirst ?? false,
    sortUndefined: 'last',
    sortFn,
  };
};

const useDataTable = <Row,>({ label, rows, getRowId, columns, columnChoiceId, serverSort }: DataTableProps<Row>) => {
  const [choice, setChoice] = useColumnChoice(columnChoiceId);
  const [storedSort, setClientSort] = useTableSort(label);
  // A URL can name any column.
  const sortColumn = columns
    .filter((column) => column !== false)
    .find((column) => getColumnId(column) === storedSort?.id);
  const clientSort = sortColumn?.sortValue ? storedSort : null;
  const sort = serverSort ? serverSort.value : clientSort;
  const sortId = sort?.id;
  const desc = sort?.desc ?? false;
  const sorting = useMemo(() => (sortId === undefined ? [] : [{ id: sortId, desc }]), [sortId, desc]);
  // TanStack Table caches sort values for each `data` array, and `sortValue` may depend on more than the row, so the
  // array is also rebuilt when the columns change.
  const model = useMemo(() => {
    const declared = columns.filter((column) => column !== false);
    return { declared, definitions: declared.map(toColumnDef), data: rows.map((row) => ({ row })) };
  }, [columns, rows]);
  const hiddenByDefault = model.declared.filter((column) => column.isHiddenByDefault);
  const defaults = Object.fromEntries(hiddenByDefault.map((column) => [getColumnId(column), false]));
  const table = useTable({
    features,
    data: model.data,
    columns: model.definitions,
    getRowId: ({ row }, index) => getRowId(row, index),
    state: { sorting, columnVisibility: { ...defaults, ...choice } },
    manualSorting: serverSort !== undefined,
    enableSorting: serverSort !== undefined || rows.length > 1,
    enableMultiSort: false,
    onSortingChange: (update) => (serverSort?.onChange ?? setClientSort)(functionalUpdate(update, sorting)[0] ?? null),
  });
  const allColumns = model.declared.flatMap((column) => {
    const state = table.getColumn(getColumnId(column));
    return state ? [{ ...column, id: state.id, state, isShown: state.getIsVisible() }] : [];
  });
  return { sortedRows: table.getRowModel().rows, allColumns, choice, setChoice, isSortedHere: clientSort !== null };
};

const SPACING = 'px-2.5 py-1.5 first:pl-4 last:pr-4';
const MAX_WIDTHS = { narrow: 'max-w-32', normal: 'max-w-56', wide: 'max-w-md' } as const;

const renderCell = <Row,>({ cell, truncate }: Column<Row>, row: Row): ReactNode => {
  const content = cell(row);
  if (truncate === undefined) return content;
  return (
    <div title={typeof content === 'string' ? content : undefined} className={`truncate ${MAX_WIDTHS[truncate]}`}>
      {content}
    </div>
  );
};

/**
 * A table with sortable columns. It scrolls horizontally if the page is too narrow, and the region is focusable so that
 * the keyboard can scroll it. Clicks on a column heading sort in one direction, then in the other, and then restore the
 * default order. The card layout for phones is in globals.css.
 */
export const DataTable = <Row,>(props: DataTableProps<Row>) => {
  const { label, rows, actions, checkbox, rowProps, columnChoiceId, isPartial = false } = props;
  const { sortedRows, allColumns, choice, setChoice, isSortedHere } = useDataTable(props);
  const columns = allColumns.filter(({ isShown }) => isShown);
  const hasLastColumn = actions !== undefined || columnChoiceId !== undefined;
  return (
    <section
      aria-label={`${label} table`}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard
      tabIndex={0}
      className="relative min-w-0 overflow-x-auto rounded-b-xl focus-visible:-outline-offset-2"
    >
      {isPartial && isSortedHere && (
        <p role="status" className="border-b border-line px-4 py-2 text-xs text-soft">
          Only the {rows.length} loaded rows are sorted. The list has more rows.
        </p>
      )}
      <table aria-label={label} data-cards={actions || props.isWide ? '' : undefined} className="w-full text-left">
        <thead className="text-xs text-faint">
          <tr className="border-b border-line">
            {columns.map(({ id, header, align, state }, index) => (
              <ColumnHeading
                key={id}
                header={header}
                isRight={align === 'right'}
                state={state}
                checkbox={index === 0 && props.checkboxForAll}
              />
            ))}
            {hasLastColumn && (
              <th scope="col" aria-label={actions ? 'Actions' : 'Columns'} className={`w-0 ${SPACING}`}>
                <span className="sr-only">{actions ? 'Actions' : 'Columns'}</span>
                {columnChoiceId !== undefined && (
                  <ColumnChooser
                    columns={allColumns.slice(1)}
                    onChange={(id, isShown) => setChoice({ ...choice, [id]: isShown })}
                    onReset={() => setChoice({})}
                  />
                )}
              </th>
            )}
          </tr>
        </thead>
        <tbody className="divide-y divide-line">
          {sortedRows.slice(0, props.limit).map(({ id, original: { row } }) => (
            <tr key={id} {...rowProps?.(row)}>
              {columns.map((column, index) =>
                index === 0 ? (
                  <RowHeading key={column.id} checkbox={checkbox?.(row)} content={renderCell(column, row)} />
                ) : (
                  <DataCell key={column.id} column={column} row={row} />
                ),
              )}
              {hasLastColumn && (
                <td data-actions className={`w-0 align-top ${SPACING}`}>
                  <span className="-my-1 flex items-center justify-end gap-1">{actions?.(row)}</span>
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
};

type ColumnHeadingProps<Row> = {
  readonly header: string;
  readonly isRight: boolean;
  readonly checkbox: ReactNode;
  readonly state: TableColumn<Features, Entry<Row>>;
};

const SORT_STYLES = {
  asc: { ariaSort: 'ascending', Icon: ArrowUp },
  desc: { ariaSort: 'descending', Icon: ArrowDown },
  none: { ariaSort: undefined, Icon: ChevronsUpDown },
} as const;

const ColumnHeading = <Row,>({ header, isRight, checkbox, state }: ColumnHeadingProps<Row>) => {
  const direction = state.getIsSorted();
  const { ariaSort, Icon } = SORT_STYLES[direction || 'none'];
  return (
    <th
      scope="col"
      aria-sort={ariaSort}
      className={`font-medium whitespace-nowrap ${SPACING} ${isRight ? 'text-right' : ''}`}
    >
      {checkbox && <span className="mr-3 inline-flex w-4 align-top">{checkbox}</span>}
      {state.getCanSort() ? (
        <button
          type="button"
          onClick={() => state.toggleSorting()}
          className={`-my-1 inline-flex items-center gap-0.5 rounded-sm py-1 hover:text-ink ${direction ? 'text-ink' : ''}`}
        >
          {header}
          <Icon aria-hidden className={`size-3 shrink-0 ${direction ? '' : 'opacity-50'}`} />
        </button>
      ) : (
        header
      )}
    </th>
  );
};

const RowHeading = ({ checkbox, content }: { readonly checkbox: ReactNode; readonly content: ReactNode }) => (
  <th scope="row" className={`text-left align-top font-normal ${SPACING}`}>
    {checkbox === undefined ? (
      content
    ) : (
      <div className="flex items-start gap-3">
        <span className="flex h-5 w-4 shrink-0 items-center">{checkbox}</span>
        <div className="min-w-0">{content}</div>
      </div>
    )}
  </th>
);

const DataCell = <Row,>({ column, row }: { readonly column: Column<Row>; readonly row: Row }) => (
  <td
    data-label={column.header}
    className={`align-top ${SPACING} ${column.align === 'right' ? 'text-right whitespace-nowrap tabular-nums' : ''}`}
  >
    {renderCell(column, row)}
  </td>
);
