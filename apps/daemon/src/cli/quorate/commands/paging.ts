import { AppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { Session } from '../session';
import { show } from './command';
import { tellAge } from './local';
import { watchPoll } from './watch';

/** The options of every list that comes in pages. */
export type ListOptions = { readonly limit: string; readonly cursor?: string; readonly all?: boolean; readonly watch?: boolean };
type PageInput = { readonly limit: number; readonly cursor?: string };
type Page = { readonly nextCursor: string | null; readonly maxAgeMs?: number | null | undefined };

/** The largest page that the API gives. */
const MAX_PAGE = 200;

/** Adds them. */
export const withPaging = (command: Command): Command =>
  command
    .option('--limit <n>', `how many, 1 to ${MAX_PAGE}`, '50')
    .option('--cursor <cursor>', 'go on after this, as the end of the former list says')
    .option('--all', 'all of them, however many pages there are')
    .option('--watch', 'go on showing them until interrupted');

/** Shows a list as its options say. `join` puts the entries of the next page behind those before. */
export const showPages = async <P extends Page>(
  session: Session,
  options: ListOptions,
  list: { readonly read: (input: PageInput) => Promise<P>; readonly join: (before: P, next: P) => P; readonly view: (page: P) => string },
): Promise<void> => {
  const { cursor } = options;
  const input: PageInput = { limit: options.all === true ? MAX_PAGE : parseLimit(options.limit), ...(cursor === undefined ? {} : { cursor }) };
  const read = async (): Promise<P> => {
    let page = await list.read(input);
    while (options.all === true && page.nextCursor !== null) page = list.join(page, await list.read({ ...input, cursor: page.nextCursor }));
    return page;
  };
  if (options.watch === true) return watchPoll(session, read, list.view);
  const page = await read();
  tellAge(session, page);
  return show(session, page, () => list.view(page));
};

/** A number of entries. Throws INVALID_INPUT. */
export const parseLimit = (text: string, option = '--limit'): number => {
  if (/^[1-9]\d{0,2}$/.test(text) && Number(text) <= MAX_PAGE) return Number(text);
  throw new AppError('INVALID_INPUT', { message: `${option} ${JSON.stringify(text)} is not a whole number from 1 to ${MAX_PAGE}` });
};
