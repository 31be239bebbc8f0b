import { AppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { Session } from '../session';
import { shellWord } from '../view/browse';
import { show } from './command';
import { tellAge } from './local';
import { watchPoll } from './watch';

/** The options of every list that comes in pages. */
export type ListOptions = {
  readonly limit: string;
  readonly cursor?: string;
  readonly all?: boolean;
  readonly watch?: boolean;
  readonly search?: string;
};
type PageInput = { readonly limit: number; readonly cursor?: string; readonly search?: string };
type Page = {
  readonly nextCursor: string | null;
  readonly total?: number | undefined;
  readonly count?: number;
  readonly maxAgeMs?: number | null | undefined;
};

/** The largest page that the API gives. */
export const MAX_PAGE = 200;

/** Adds them. */
export const withPaging = (command: Command): Command =>
  command
    .option('--limit <n>', `maximum number of results, from 1 to ${MAX_PAGE}`, '50')
    .option('--cursor <cursor>', 'show the next page, using the cursor printed at the end of the previous page')
    .option('--all', 'show all results instead of one page')
    .option('--watch', 'keep the list up to date until you press Ctrl-C');

/** The same for a list that the replica searches; `where`: "name or role". */
export const withSearch = (where: string, command: Command): Command => withSearchAlone(where, withPaging(command));

/** For one that comes whole. */
export const withSearchAlone = (where: string, command: Command): Command =>
  command.option('--search <text>', `show only results that contain every word of the text (searches ${where})`);

/** What is shown of such a list, of which `total` fit. */
export const foundView = (text: string, total: number, search: string | undefined): string =>
  search ? searchView(text, { total, nextCursor: null }, search) : text;

/** Shows a list as its options say. `join` puts the entries of the next page behind those before. */
export const showPages = async <P extends Page>(
  session: Session,
  options: ListOptions,
  list: {
    readonly read: (input: PageInput) => Promise<P>;
    readonly join: (before: P, next: P) => P;
    readonly view: (page: P) => string;
  },
): Promise<void> => {
  const { cursor, search } = options;
  const input: PageInput = {
    limit: options.all === true ? MAX_PAGE : parseLimit(options.limit),
    ...(cursor === undefined ? {} : { cursor }),
    ...(search ? { search } : {}),
  };
  const read = async (): Promise<P> => {
    let page = await list.read(input);
    while (options.all === true && page.nextCursor !== null)
      page = list.join(page, await list.read({ ...input, cursor: page.nextCursor }));
    return page;
  };
  const view = (page: P): string => (search ? searchView(list.view(page), page, search) : list.view(page));
  if (options.watch === true) return watchPoll(session, read, view);
  const page = await read();
  tellAge(session, page);
  return show(session, page, () => view(page));
};

const CURSOR_OPTION_IN_LAST_LINE = / --cursor (?=.*\n$)/;

/** An empty list would say that there are none at all, and the command that goes on would lose the search. */
const searchView = (text: string, { count, total = count, nextCursor }: Page, search: string): string => {
  if (total === 0) return `No results match ${shellWord(search)}.\n`;
  const list =
    nextCursor === null
      ? text
      : text.replace(CURSOR_OPTION_IN_LAST_LINE, () => ` --search ${shellWord(search)} --cursor `);
  return total === undefined ? list : `${list}${total} ${total === 1 ? 'result' : 'results'} found.\n`;
};

/** A number of entries. Throws INVALID_INPUT. */
export const parseLimit = (text: string, option = '--limit'): number => {
  if (/^[1-9]\d{0,2}$/.test(text) && Number(text) <= MAX_PAGE) return Number(text);
  throw new AppError('INVALID_INPUT', {
    message: `${option} must be a whole number from 1 to ${MAX_PAGE}, but is ${JSON.stringify(text)}`,
  });
};
