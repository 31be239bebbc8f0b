/**
 * Tells which parts of a long log need not be read for a search. Records that lie side by side form a block, and each block has a Bloom filter of all runs of four
 * characters in it (Harrison, "Implementation of the substring test by hashing", 1971): a sixteenth of their size. It may name a block in vain, and leaves none out.
 *
 * It is in memory alone, and there only while people search: made behind the first search that gave up, kept true by a watch, forgotten an hour after the last.
 */
import { setImmediate as giveWay } from 'node:timers/promises';
import { firstWhere } from '@quorate/core/api/search';
import { keyAfter } from '@quorate/core/browse/key-order';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { confirmedRead } from './confirmed-read';
import { readingNear } from './near-reads';
import { textIn, wordsAsWritten } from './records';

export type IndexDeps = {
  readonly etcd: Pick<EtcdClient, 'range' | 'status' | 'watch'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Ends it. */
  readonly signal: AbortSignal;
  readonly clock?: Pick<Clock, 'monotonic' | 'sleep'>;
};
type Log = {
  /** One prefix above all of `prefixes`. */
  readonly watched: string;
  readonly prefixes: readonly string[];
  /** Records that are read at once. */
  readonly pageSize: number;
  /** Keys among which is one that the last write below `watched` has changed. */
  readonly newest: { readonly prefix: string; readonly limit?: number };
  /** What a record is found by, in lower case; never more than its readers may see. Default: its value. */
  readonly textOf?: (kv: KeyValue) => string;
};

/** Keys, both included. */
export type Span = { readonly first: string; readonly last: string };
type Texts = readonly (string | undefined)[];

/** `T`: where records lie that may hold each word of the texts. */
export type SearchIndex<T> = {
  /** With all that was acknowledged before the call. Null: anywhere, for there is no index now, or no word is long enough. Throws as `confirmedRead` does. */
  readonly find: (texts: Texts, signal: AbortSignal) => Promise<T | null>;
  /** A search for these has read as much as one call may. */
  readonly want: (texts: Texts) => void;
  /** Whether the index includes every record that existed at this revision, even those that were deleted since. */
  readonly coversRevision: (revision: bigint) => boolean;
};

const GRAM = 4;
const BLOCK_CHARS = 32_768;
/** The size of one block's filter in bits, as a power of two. */
const BLOCK_BITS = 14;
/** The size of the filter for the whole log in bits, as a power of two. It is the best at ruling out rare text. */
const WHOLE_BITS = 21;
/** Behind so many, 32 MiB, the last ones grow instead; an index that has come to twice as many by what is written later is made anew. */
const BLOCKS_MAX = 16_384;
/** Blocks in one span at most: etcd walks the whole of what it is asked for. */
const SPAN_BLOCKS = 8;
/** A log that grows by more while it is read gets no index for now. */
const NEWS_BYTES_MAX = 64 * 2 ** 20;
const KEPT_MS = 3_600_000;
/** How long a search waits for the watch. */
const BEHIND = { ms: 200, stepMs: 2 };

/** `find` gives, for each prefix, spans in the order of keys. */
export const createSearchIndex = (deps: IndexDeps, log: Log): SearchIndex<(prefix: string) => readonly Span[]> => {
  const { etcd, logger, clock = systemClock } = deps;
  /** `revision`: up to which it is whole. */
  let ready: { readonly filters: Filters; revision: bigint } | null = null;
  /** The revision at which the log had been read completely. Nothing is ever removed from the filters. */
  let builtAtRevision = 0n;
  const near = readingNear(etcd);
  let isKept = false;
  let usedAtMs = 0;

  const keep = async (signal: AbortSignal): Promise<void> => {
    const filters = createFilters(log);
    const index = {
      filters,
      revision: (await etcd.range({ prefix: log.newest.prefix, limit: 1, keysOnly: true }, { signal })).revision,
    };
    /** What is written while the log is read. It is watched from the beginning: for a watch that begins in the past etcd reads all its history since. */
    let news: (readonly KeyValue[])[] | null = [];
    let newsBytes = 0;
    const addAll = async (written: readonly KeyValue[]): Promise<void> => {
      for (const kv of written) if (filters.add(kv, Number.POSITIVE_INFINITY)) await giveWay();
    };
    const read = async (): Promise<void> => {
      for await (const kv of readLog(etcd, log, signal)) if (filters.add(kv, BLOCKS_MAX)) await giveWay();
      builtAtRevision = (
        await etcd.range({ prefix: log.newest.prefix, limit: 1, keysOnly: true, serializable: true }, { signal })
      ).revision;
      for (const written of news ?? []) await addAll(written);
      signal.throwIfAborted();
      news = null;
      ready = index;
    };
    const follow = async (): Promise<void> => {
      for await (const { events } of etcd.watch({ prefix: log.watched, fromRevision: index.revision + 1n, signal })) {
        const written = events.flatMap(({ kind, kv }) => (kind === 'put' && filters.takes(kv) ? [kv] : []));
        newsBytes = news === null ? 0 : written.reduce((sum, { value }) => sum + value.length, newsBytes);
        if (news === null) await addAll(written);
        else news.push(written);
        index.revision = events.at(-1)?.kv.modRevision ?? index.revision;
        if (filters.blocks() > 2 * BLOCKS_MAX || newsBytes > NEWS_BYTES_MAX) return;
      }
    };
    const following = follow();
    await Promise.race([following, read().then(() => following)]);
  };
  const untilUnused = async (signal: AbortSignal): Promise<void> => {
    while (clock.monotonic() < usedAtMs + KEPT_MS) await clock.sleep(usedAtMs + KEPT_MS - clock.monotonic(), signal);
  };
  const live = async (): Promise<void> => {
    const over = new AbortController();
    const signal = AbortSignal.any([deps.signal, over.signal]);
    await Promise.race([keep(signal), untilUnused(signal)]).catch((err: unknown) => {
      if (!signal.aborted)
        logger.warn({ err, prefix: log.watched }, 'failed to update the search index; discarding it');
    });
    over.abort();
    ready = null;
    isKept = false;
  };

  return {
    find: async (texts, signal) => {
      const index = ready;
      const grams = gramsOf(texts);
      if (index === null || grams.length === 0) return null;
      usedAtMs = clock.monotonic();
      const { kvs } = await confirmedRead(etcd, () => near.range({ ...log.newest, keysOnly: true }, { signal }));
      for (let waitedMs = 0; kvs.some(({ modRevision }) => modRevision > index.revision); waitedMs += BEHIND.stepMs) {
        if (waitedMs >= BEHIND.ms) return null;
        await systemClock.sleep(BEHIND.stepMs, signal);
      }
      return (prefix) => index.filters.spansOf(prefix, grams);
    },
    coversRevision: (revision) => ready !== null && builtAtRevision <= revision,
    want: (texts) => {
      if (gramsOf(texts).length === 0) return;
      usedAtMs = clock.monotonic();
      if (isKept) return;
      isKept = true;
      void live();
    },
  };
};

/** Each page as it is when it is read: what is written meanwhile, the watch tells. */
async function* readLog(
  etcd: IndexDeps['etcd'],
  { prefixes, pageSize: limit }: Log,
  signal: AbortSignal,
): AsyncGenerator<KeyValue> {
  const near = readingNear(etcd);
  for (const prefix of prefixes)
    for (let from: string | null = prefix; from !== null; ) {
      // This member has reached the revision that the watch begins behind.
      const { kvs, more }: { kvs: readonly KeyValue[]; more: boolean } = await near.range(
        { prefix, from, limit, serializable: true },
        { signal },
      );
      yield* kvs;
      from = more ? keyAfter(kvs.at(-1)?.key ?? from) : null;
    }
}

type Block = { first: string; last: string; chars: number; readonly bits: Uint8Array };
type Filters = ReturnType<typeof createFilters>;

const createFilters = ({ prefixes, textOf = textIn }: Log) => {
  const whole = new Uint8Array(2 ** WHOLE_BITS / 8);
  const below = new Map(prefixes.map((prefix) => [prefix, [] as Block[]]));
  let count = 0;

  /** The one that the key lies in; else one beside it that has room; else a new one between. */
  const blockFor = (blocks: Block[], key: string, most: number): Block => {
    const at = firstWhere(blocks, ({ last }) => last >= key);
    const before = blocks[at - 1];
    const behind = blocks[at];
    if (behind !== undefined && behind.first <= key) return behind;
    const beside = [before, behind].find((one) => one !== undefined && (one.chars < BLOCK_CHARS || count >= most));
    if (beside !== undefined) return Object.assign(beside, beside === before ? { last: key } : { first: key });
    const block = { first: key, last: key, chars: 0, bits: new Uint8Array(2 ** BLOCK_BITS / 8) };
    blocks.splice(at, 0, block);
    count += 1;
    return block;
  };

  let chars = 0;
  return {
    blocks: () => count,
    takes: ({ key }: KeyValue): boolean => prefixes.some((prefix) => key.startsWith(prefix)),
    /** True now and then, when others should have a turn. `most`: blocks in all. */
    add: (kv: KeyValue, most: number): boolean => {
      const blocks = below.get(prefixes.find((prefix) => kv.key.startsWith(prefix)) ?? '');
      if (blocks === undefined) return false;
      const block = blockFor(blocks, kv.key, most);
      const text = textOf(kv);
      mark(text, block.bits, whole);
      block.chars += text.length;
      chars = (chars < BLOCK_CHARS ? chars : 0) + text.length;
      return chars >= BLOCK_CHARS;
    },
    spansOf: (prefix: string, grams: readonly number[]): readonly Span[] => {
      if (!hasAll(whole, WHOLE_BITS, grams)) return [];
      const spans: { first: string; last: string }[] = [];
      let inSpan = 0;
      for (const { first, last, bits } of below.get(prefix) ?? []) {
        inSpan = hasAll(bits, BLOCK_BITS, grams) ? (inSpan % SPAN_BLOCKS) + 1 : 0;
        if (inSpan === 1) spans.push({ first, last });
        else if (inSpan > 1) Object.assign(spans.at(-1) ?? {}, { last });
      }
      return spans;
    },
  };
};

/** Knuth's multiplicative hash: its highest bits are the best. */
const GOLDEN = 0x9e3779b1;

/** Returns the position of a 32-bit hash in a filter of 2^`bits` bits. */
const bitIndexOf = (hash: number, bits: number): number => hash >>> (32 - bits);

const setBit = (filter: Uint8Array, index: number): void => {
  filter[index >> 3] = (filter[index >> 3] as number) | (1 << (index & 7));
};

const isBitSet = (filter: Uint8Array, index: number): boolean =>
  ((filter[index >> 3] as number) & (1 << (index & 7))) !== 0;

/** Runs for every character of the log. */
const mark = (text: string, block: Uint8Array, whole: Uint8Array): void => {
  let run = 0;
  for (let at = 0; at < text.length; at += 1) {
    run = (run << 8) | (text.charCodeAt(at) & 0xff);
    const hash = Math.imul(run, GOLDEN);
    setBit(block, bitIndexOf(hash, BLOCK_BITS));
    setBit(whole, bitIndexOf(hash, WHOLE_BITS));
  }
};

/** Hashes, as `mark` makes them. */
const gramsOf = (texts: Texts): readonly number[] =>
  wordsAsWritten(texts).flatMap((word) =>
    Array.from({ length: Math.max(0, word.length - GRAM + 1) }, (_, at) =>
      Math.imul(Buffer.from(word, 'latin1').readInt32BE(at), GOLDEN),
    ),
  );

const hasAll = (filter: Uint8Array, bits: number, hashes: readonly number[]): boolean =>
  hashes.every((hash) => isBitSet(filter, bitIndexOf(hash, bits)));
