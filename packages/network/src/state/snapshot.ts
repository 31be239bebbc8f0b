/**
 * The sending side of a network's state: immutable snapshots, their differences, and the pages in which they travel.
 *
 * A snapshot is a hash tree with two levels. The entries are spread over buckets by their keys, so a change copies and
 * hashes only one bucket, and two states can be compared by the digests of their buckets.
 */
import { createHash } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import type { StateResponse } from '@quorate/core/networks/network-calls';
import { BUCKET_COUNT, getEntryKey, type StateEntry, type StateUpdate } from '@quorate/core/networks/network-state';
import { hashText } from '@quorate/core/networks/overlay';
import { memoizeByObject } from '@quorate/kit/memoize';

type Bucket<Entry> = { readonly digest: string; readonly entries: ReadonlyMap<string, Entry> };
/** Equal entries have the same digest on every replica, in whatever order they were added. No bucket is empty. */
export type Snapshot<Entry = StateEntry> = {
  readonly digest: string;
  readonly buckets: ReadonlyMap<number, Bucket<Entry>>;
};
/** New entries by their keys. An undefined entry is removed. */
type Changes<Entry = StateEntry> = Iterable<readonly [key: string, entry: Entry | undefined]>;
export type Page = Pick<StateUpdate, 'put' | 'remove'>;
type Header = Pick<StateUpdate, 'network' | 'sender' | 'version'>;
/** `pages` lead from the state with the digest `base` to `version`. A null base stands for an empty state. */
type Transfer = Header & Pick<StateUpdate, 'base'> & { readonly pages: readonly Page[] };

/** Small pages let the messages of other networks and of HA leases pass in between. */
const PAGE_BYTES = 128 * 1_024;
/** A state with fewer buckets is about as small as the list of its digests. */
const MIN_COMPARED_BUCKETS = 256;
export const EMPTY_SNAPSHOT: Snapshot<never> = { digest: 'empty', buckets: new Map() };

/** Entries are never modified, so each is formatted once. */
export const formatEntry = memoizeByObject<object, string>(canonicalJson);

export const getDigest = (texts: readonly string[]): string =>
  createHash('sha256').update(texts.join('\n')).digest('base64url').slice(0, 22);

/** Returns the digest of each bucket by its index, with an empty string for an empty bucket. */
const listDigests = ({ buckets }: Pick<Snapshot<unknown>, 'buckets'>): string[] => {
  const digests = new Array<string>(BUCKET_COUNT).fill('');
  for (const [index, { digest }] of buckets) digests[index] = digest;
  return digests;
};

/** Returns the indexes of the buckets whose digests differ from `digests`. */
export const findDifferingBuckets = (snapshot: Snapshot, digests: readonly string[]): number[] =>
  listDigests(snapshot).flatMap((digest, index) => (digest === digests[index] ? [] : index));

/** Lists the keys and entries of some buckets, or of all. */
export const listEntries = ({ buckets }: Snapshot, indexes: Iterable<number> = buckets.keys()) =>
  [...new Set(indexes)].flatMap((index) => [...(buckets.get(index)?.entries ?? [])]);

const getBucketIndex = (key: string): number => Number(hashText(key) % BigInt(BUCKET_COUNT));

export const findEntry = ({ buckets }: Snapshot, key: string): StateEntry | undefined =>
  buckets.get(getBucketIndex(key))?.entries.get(key);

/** Returns a new snapshot, which shares the buckets that have no changes. */
export const updateSnapshot = <Entry extends object>(before: Snapshot<Entry>, changes: Changes<Entry>) => {
  const changed = new Map<number, Map<string, Entry>>();
  for (const [key, entry] of changes) {
    const index = getBucketIndex(key);
    const entries = changed.get(index) ?? new Map(before.buckets.get(index)?.entries);
    changed.set(index, entries);
    if (entry === undefined) entries.delete(key);
    else entries.set(key, entry);
  }
  if (changed.size === 0) return before;
  const buckets = new Map(before.buckets);
  for (const [index, entries] of changed) {
    const texts = [...entries].map(([key, entry]) => `${key} ${formatEntry(entry)}`);
    if (entries.size === 0) buckets.delete(index);
    else buckets.set(index, { digest: getDigest(texts.sort()), entries });
  }
  return buckets.size === 0 ? EMPTY_SNAPSHOT : { digest: getDigest(listDigests({ buckets })), buckets };
};

/** Returns a snapshot with these entries in addition to those of `base`. */
export const createSnapshot = (entries: readonly StateEntry[], base: Snapshot = EMPTY_SNAPSHOT): Snapshot =>
  updateSnapshot(
    base,
    entries.map((entry) => [getEntryKey(entry), entry]),
  );

/** Lists the entries that differ between two snapshots. Only the buckets that differ are read. */
export const listChanges = (before: Snapshot, after: Snapshot): Map<string, StateEntry | undefined> => {
  const indexes = findDifferingBuckets(before, listDigests(after));
  const changes = new Map<string, StateEntry | undefined>(listEntries(after, indexes));
  for (const [key, old] of listEntries(before, indexes)) {
    const entry = changes.get(key);
    if (entry !== undefined && formatEntry(entry) === formatEntry(old)) changes.delete(key);
    else changes.set(key, entry);
  }
  return changes;
};

/** Splits changes into at least one page. */
export const toPages = (changes: Changes): Page[] => {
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

/** All nodes of a network share one comparison. */
const getDiffer = memoizeByObject((after: Snapshot) =>
  memoizeByObject((before: Snapshot): readonly Page[] => toPages(listChanges(before, after))),
);

/**
 * Sends the differences between two snapshots, and returns the last response. A receiver that does not have `from` gets
 * the buckets in which its own state differs.
 *
 * @throws The errors of `send`, or Error if the receiver restarts during the transfer.
 */
export const sendSnapshot = async <Response extends Pick<StateResponse, 'isBaseKnown' | 'missingBuckets'>>(
  header: Header,
  { from, to }: { readonly from: Snapshot; readonly to: Snapshot },
  send: (update: StateUpdate) => Promise<Response>,
): Promise<Response> => {
  const sendMissing = async (): Promise<Response> => {
    if (to.buckets.size < MIN_COMPARED_BUCKETS)
      return sendPages({ ...header, base: null, pages: toPages(listEntries(to)) }, send);
    const version = { ...header.version, digest: `${to.digest}/kept` };
    const page = { base: null, put: [], remove: [], isLast: false };
    const { missingBuckets } = await send({ ...header, ...page, version, buckets: listDigests(to) });
    return sendPages({ ...header, base: version.digest, pages: toPages(listEntries(to, missingBuckets)) }, send);
  };
  let response = await sendPages({ ...header, base: from.digest, pages: getDiffer(to)(from) }, send);
  if (!response.isBaseKnown) response = await sendMissing();
  if (!response.isBaseKnown) throw new Error('the node has lost a part of the state');
  return response;
};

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
