/**
 * The sending side of a network's state: immutable snapshots, their differences, and the pages in which they travel.
 */
import { createHash } from 'node:crypto';
import { getEntryKey, type StateEntry, type StateUpdate } from '@quorate/core/networks/network-state';
import { memoizeByObject } from '@quorate/kit/memoize';

export type Snapshot = { readonly digest: string; readonly entries: ReadonlyMap<string, StateEntry> };
export type Page = Pick<StateUpdate, 'put' | 'remove'>;
/** `pages` lead from the state with the digest `base` to `version`. A null base stands for an empty state. */
type Transfer = Pick<StateUpdate, 'network' | 'sender' | 'base' | 'version'> & { readonly pages: readonly Page[] };

/** Small pages let the messages of other networks and of HA leases pass in between. */
const PAGE_BYTES = 128 * 1_024;

/** Entries are never modified, so each is formatted once. */
export const formatEntry = memoizeByObject((entry: StateEntry) => JSON.stringify(entry));
const getKey = memoizeByObject(getEntryKey);

export const getDigest = (texts: readonly string[]): string =>
  createHash('sha256').update(texts.join('\n')).digest('base64url').slice(0, 22);

/** Every replica must pass the entries in the same order, so that equal states have the same digest. */
export const createSnapshot = (entries: readonly StateEntry[]): Snapshot => ({
  digest: getDigest(entries.map(formatEntry)),
  entries: new Map(entries.map((entry) => [getKey(entry), entry])),
});

/** Splits changes into at least one page. An undefined entry is removed. */
export const toPages = (changes: Iterable<readonly [key: string, entry: StateEntry | undefined]>): Page[] => {
  let page: Page = { put: [], remove: [] };
  let bytes = 0;
  const pages = [page];
  for (const [key, entry] of changes) {
    if (bytes > PAGE_BYTES) {
      page = { put: [], remove: [] };
      bytes = 0;
      pages.push(page);
    }
    if (entry === undefined) page.remove.push(key);
    else page.put.push(entry);
    bytes += (entry === undefined ? key : formatEntry(entry)).length;
  }
  return pages;
};

const getDiffer = memoizeByObject(({ entries }: Snapshot) =>
  memoizeByObject(({ entries: before }: Snapshot): readonly Page[] => {
    const changes = new Map<string, StateEntry | undefined>();
    for (const key of before.keys()) if (!entries.has(key)) changes.set(key, undefined);
    for (const [key, entry] of entries) {
      const old = before.get(key);
      if (old !== entry && (old === undefined || formatEntry(old) !== formatEntry(entry))) changes.set(key, entry);
    }
    return toPages(changes);
  }),
);

/** Returns the pages that lead from one snapshot to another. All nodes of a network share one comparison. */
export const diffSnapshots = (before: Snapshot, after: Snapshot): readonly Page[] =>
  before.digest === after.digest ? toPages([]) : getDiffer(after)(before);

/** Sends the pages in order, and returns the last response. It stops if the receiver does not have the base. */
export const sendPages = <Response extends { readonly isBaseKnown: boolean }>(
  { pages, version, ...header }: Transfer,
  send: (update: StateUpdate) => Promise<Response>,
): Promise<Response> => {
  const sendFrom = async (index: number, base: string | null): Promise<Response> => {
    const isLast = index >= pages.length - 1;
    const digest = isLast ? version.digest : `${version.digest}/${index}`;
    const { put = [], remove = [] } = pages[index] ?? {};
    const response = await send({ ...header, base, version: { ...version, digest }, put, remove, isLast });
    return isLast || !response.isBaseKnown ? response : sendFrom(index + 1, digest);
  };
  return sendFrom(0, header.base);
};
