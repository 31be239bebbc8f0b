/** Orders, counts and pages the changes of a restore. A plan and a stored review use the same keys as cursors. */
import { hash } from 'node:crypto';
import type { RestoreChangesPage, RestoreChangesQuery } from '@quorate/core/api/restore';
import { getKindTraits } from '@quorate/core/browse/kinds';
import type { ChangeSummary, RestoreChange } from '@quorate/core/cluster-restore/restore/review';

/** A change, with the etcd key of the record that it describes. */
export type RecordChange = RestoreChange & { readonly key: string };
/** A change with its position in the list. */
export type ListedChange = { readonly sortKey: string; readonly change: RestoreChange };
export type PageOptions = Pick<RestoreChangesQuery, 'kind' | 'limit' | 'cursor'> & {
  /** False for a caller who may not list users and tokens. Such a caller gets no details either. */
  readonly showsCredentials: boolean;
};

/** These limits leave space for every rule of a security group, and keep a change below 100 KB. */
const MAX_DETAILS = 280;
const MAX_TEXT_LENGTH = 320;
const MAX_PAGE_CHARACTERS = 500_000;

/** Users choose names and labels, so a text must not control the terminal of the administrator who reviews it. */
const toSafeText = (text: string): string =>
  (text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH)}…` : text).replaceAll(/[\p{Cc}\p{Cf}]/gu, ' ');

export const toListedChange = ({ key, ...change }: RecordChange): ListedChange => {
  const { kind, name, action, details, rollBackId } = change;
  const omitted = details.length - MAX_DETAILS;
  const shown =
    omitted > 0 ? [...details.slice(0, MAX_DETAILS), `${omitted} more differences are not shown.`] : details;
  return {
    sortKey: [
      `${rollBackId === undefined ? 1 : 0}${kind.replaceAll('/', '.')}`,
      name.slice(0, 130).replaceAll(/[^\w.-]/g, '_'),
      hash('sha256', `${key} ${action}`).slice(0, 16),
    ].join('+'),
    change: { ...change, name: toSafeText(name), details: shown.map(toSafeText) },
  };
};

/** Returns the action for a record, given whether it exists before and after the restore. */
export const getAction = (existed: boolean, exists: boolean): RestoreChange['action'] => {
  if (existed === exists) return 'changed';
  return exists ? 'added' : 'removed';
};

/** Returns the changes in list order: those that need a decision first, and then by kind and name. */
export const sortChanges = (changes: readonly RecordChange[]): ListedChange[] =>
  changes.map(toListedChange).sort((a, b) => (a.sortKey < b.sortKey ? -1 : 1));

export const countChanges = (changes: readonly RestoreChange[]): ChangeSummary['counts'] => ({
  total: changes.length,
  decisions: changes.filter(({ rollBackId }) => rollBackId !== undefined).length,
  revoked: changes.filter(({ action }) => action === 'revoked').length,
});

/** Returns the page after the cursor. A page with large changes has fewer than `limit` entries. */
export const takePage = async (
  list: Iterable<ListedChange> | AsyncIterable<ListedChange>,
  { kind, limit, cursor = '', showsCredentials }: PageOptions,
): Promise<RestoreChangesPage> => {
  const changes: RestoreChange[] = [];
  let characters = 0;
  let lastKey = cursor;
  for await (const { sortKey, change } of list) {
    if (sortKey <= cursor || (kind ?? change.kind) !== change.kind) continue;
    if (!showsCredentials && getKindTraits(change.kind).restored === 'merged') continue;
    if (changes.length === limit || characters > MAX_PAGE_CHARACTERS) return { changes, nextCursor: lastKey };
    changes.push(showsCredentials ? change : { ...change, details: [] });
    characters += change.details.join('').length;
    lastKey = sortKey;
  }
  return { changes, nextCursor: null };
};
