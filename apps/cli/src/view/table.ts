import { paint, type Terminal } from '../terminal';

export type Column<T> = {
  readonly title: string;
  readonly cell: (row: T) => string;
  readonly align?: 'left' | 'right';
  /** Left out where the terminal is too narrow for all; the highest number first. */
  readonly extra?: number;
  /** Shown only with `--output wide`. */
  readonly isWideOnly?: true;
  /** Underlines what the word says. */
  readonly style?: (row: T) => Parameters<typeof paint>[1] | null;
};

/** Who reads a table, where that matters to it. */
export type Reader = Pick<Terminal, 'hasColor' | 'columns' | 'isWide'>;
const ANYBODY: Reader = { hasColor: false, columns: null };
const GAP = 2;

/** Rows below titles, aligned, two spaces apart; a column that is empty in every row is left out. */
export const table = <T>(columns: readonly Column<T>[], rows: readonly T[], reader: Reader = ANYBODY): string => {
  const filled = columns
    .filter(({ isWideOnly }) => reader.isWide || !isWideOnly)
    .map((column) => {
      const cells = rows.map((row) => oneLine(column.cell(row)));
      return { column, cells, width: Math.max(column.title.length, ...cells.map((cell) => cell.length)) };
    })
    .filter(({ cells }) => cells.some((cell) => cell !== ''));
  const fitting = [...filled];
  const overflows = () =>
    !reader.isWide &&
    reader.columns !== null &&
    fitting.reduce((sum, { width }) => sum + width + GAP, -GAP) > reader.columns;
  for (const one of [...filled].sort((a, b) => (b.column.extra ?? 0) - (a.column.extra ?? 0)))
    if (one.column.extra !== undefined && overflows()) fitting.splice(fitting.indexOf(one), 1);
  const line = (textOf: (one: (typeof filled)[number]) => string, row?: T) =>
    fitting
      .map((one, at) => {
        const text =
          one.column.align === 'right'
            ? textOf(one).padStart(one.width)
            : textOf(one).padEnd(at === fitting.length - 1 ? 0 : one.width);
        const style = row === undefined ? null : (one.column.style?.(row) ?? null);
        return style === null ? text : paint(reader, style, text);
      })
      .join(' '.repeat(GAP))
      .trimEnd();
  return `${[line(({ column }) => column.title), ...rows.map((row, at) => line(({ cells }) => cells[at] ?? '', row))].join('\n')}\n`;
};

/** Names before values, aligned. Pairs without a value are left out. */
export const pairs = (lines: readonly (readonly [string, string | null])[]): string => {
  const shown = lines.filter(([, value]) => value !== null);
  const width = Math.max(0, ...shown.map(([name]) => name.length));
  return shown.map(([name, value]) => `${name.padEnd(width)}  ${oneLine(value ?? '')}\n`).join('');
};

/** Names and details come from other hosts: no control character of theirs reaches the terminal. */
export const oneLine = (text: string): string => text.replaceAll(/[\p{Cc}\p{Cf}]/gu, ' ');

/** How to see what comes after a page; nothing on the last one. */
export const olderLine = (command: string, nextCursor: string | null): string =>
  nextCursor === null ? '' : `\nNext page: quorate ${command} --cursor ${oneLine(nextCursor)}\n`;
