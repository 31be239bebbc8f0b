// Shared options and output logic for list commands: cursor-based pagination, `--all`, `--watch` and `--search`.

import { AppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { Session } from '../session';
import { shellQuote } from '../view/browse';
import { printResult } from './command';
import { warnIfStale } from './local-read';
import { watchByPolling } from './watch';

/** The options of a paginated list command. */
export type ListOptions = {
  readonly limit: string;
  readonly cursor?: string;
  readonly all?: boolean;
  readonly watch?: boolean;
  readonly search?: string;
};
export type PageInput = { readonly limit: number; readonly cursor?: string; readonly search?: string };
export type Page = {
  readonly nextCursor: string | null;
  readonly total?: number | undefined;
  readonly count?: number;
  readonly maxAgeMs?: number | null | undefined;
};

/** The largest page size that the API accepts. */
export const MAX_PAGE_SIZE = 200;

/** Adds `--limit`, `--cursor`, `--all` and `--watch` to a command. */
export const withPaging = (command: Command): Command =>
  command
    .option('--limit <n>', `maximum number of results, from 1 to ${MAX_PAGE_SIZE}`, '50')
    .option('--cursor <cursor>', 'show the next page, using the cursor printed at the end of the previous page')
    .option('--all', 'show all results instead of one page')
    .option('--watch', 'keep the list up to date until you press Ctrl-C');

/** Adds the pagination options and `--search`. `searchedFields` is shown in the help, for example "name or role". */
export const withPagingAndSearch = (searchedFields: string, command: Command): Command =>
  withSearchOption(searchedFields, withPaging(command));

/** Adds only `--search`, for a list that is not paginated. */
export const withSearchOption = (searchedFields: string, command: Command): Command =>
  command.option(...searchOption(searchedFields));

export const searchOption = (searchedFields: string) =>
  ['--search <text>', `show only results that contain every word of the text (searches ${searchedFields})`] as const;

/** Adds the number of matches to the text of an unpaginated list, if `search` is set. */
export const formatFilteredList = (text: string, total: number, search: string | undefined): string =>
  search ? formatSearchResults(text, { total, nextCursor: null }, search) : text;

/**
 * Fetches and prints a list according to its options. `list.read` fetches one page, `list.merge` appends a page to the
 * previous pages for `--all`, and `list.view` formats the result as text.
 */
export const printPages = async <P extends Page>(
  session: Session,
  options: ListOptions,
  list: {
    readonly read: (input: PageInput) => Promise<P>;
    readonly merge: (before: P, next: P) => P;
    readonly view: (page: P) => string;
  },
): Promise<void> => {
  const { cursor, search } = options;
  const input: PageInput = {
    limit: options.all === true ? MAX_PAGE_SIZE : parseLimit(options.limit),
    ...(cursor === undefined ? {} : { cursor }),
    ...(search ? { search } : {}),
  };
  const read = async (): Promise<P> => {
    let page = await list.read(input);
    while (options.all === true && page.nextCursor !== null)
      page = list.merge(page, await list.read({ ...input, cursor: page.nextCursor }));
    return page;
  };
  const view = (page: P): string => (search ? formatSearchResults(list.view(page), page, search) : list.view(page));
  if (options.watch === true) return watchByPolling(session, read, view);
  const page = await read();
  warnIfStale(session, page);
  return printResult(session, page, () => view(page));
};

const CURSOR_OPTION_IN_LAST_LINE = / --cursor (?=.*\n$)/;

/**
 * Adapts the text of a list to a search. Replaces the text for an empty list, which would claim that no items exist at
 * all, and adds `--search` to the command for the next page.
 */
const formatSearchResults = (text: string, { count, total = count, nextCursor }: Page, search: string): string => {
  if (total === 0) return `No results match ${shellQuote(search)}.\n`;
  const list =
    nextCursor === null
      ? text
      : text.replace(CURSOR_OPTION_IN_LAST_LINE, () => ` --search ${shellQuote(search)} --cursor `);
  return total === undefined ? list : `${list}${total} ${total === 1 ? 'result' : 'results'} found.\n`;
};

/**
 * Parses a page size from 1 to `MAX_PAGE_SIZE`.
 * @throws AppError `INVALID_INPUT` for any other value.
 */
export const parseLimit = (text: string, option = '--limit'): number => {
  if (/^[1-9]\d{0,2}$/.test(text) && Number(text) <= MAX_PAGE_SIZE) return Number(text);
  throw new AppError('INVALID_INPUT', {
    message: `${option} must be a whole number from 1 to ${MAX_PAGE_SIZE}, but is ${JSON.stringify(text)}`,
  });
};
