/**
 * An in-memory index that lets a text search skip most of a long log in etcd.
 *
 * Adjacent records form a block. Each block has a Bloom filter of all its four-character substrings, which takes one
 * sixteenth of the block's size (Harrison, "Implementation of the substring test by hashing", 1971). The index can
 * return blocks without a match, but never omits a block with a match.
 *
 * The index exists only while users search. It is built after the first search that reaches its read limit, is kept
 * current by a watch, and is discarded an hour after the last search.
 */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { partitionPoint } from '@quorate/core/api/search';
import { keyAfter } from '@quorate/core/browse/key-order';
import type { EtcdClient, KeyValue } from '@quorate/etcd/api';
import { type Clock, systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { withBoundedRanges } from './bounded-ranges';
import { confirmedRead } from './confirmed-read';
import { toSearchTerms, toSearchText } from './records';

export type IndexDeps = {
  readonly etcd: Pick<EtcdClient, 'range' | 'status' | 'watch'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Stops and discards the index. */
  readonly signal: AbortSignal;
  readonly clock?: Pick<Clock, 'monotonic' | 'sleep'>;
};
type LogLayout = {
  /** A prefix that covers all of `prefixes`. */
  readonly watched: string;
  readonly prefixes: readonly string[];
  /** The number of records per range request. */
  readonly pageSize: number;
  /** A key range that includes a key changed by the latest write under `watched`. */
  readonly newest: { readonly prefix: string; readonly limit?: number };
  /**
   * Returns a record's searchable text in lower case. It must include only what readers may see. The default is the
   * stored value.
   */
  readonly getText?: (kv: KeyValue) => string;
};

/** An inclusive range of keys. */
export type Span = { readonly first: string; readonly last: string };
type Texts = readonly (string | undefined)[];

/** A search index. `T` describes where the records are that may contain every search term. */
export type SearchIndex<T> = {
  /**
   * Returns the candidate locations, covering every write that was acknowledged before the call. Returns null if the
   * whole log must be searched, because the index is missing or behind, or no term is long enough. Throws the same
   * errors as `confirmedRead`.
   */
  readonly find: (texts: Texts, signal: AbortSignal) => Promise<T | null>;
  /** Reports that a search for these texts reached its read limit. This builds the index if there is none. */
  readonly requestBuild: (texts: Texts) => void;
  /** Whether the index includes every record that existed at this revision, even those that were deleted since. */
  readonly coversRevision: (revision: bigint) => boolean;
};

const GRAM_LENGTH = 4;
const BLOCK_CHARS = 32_768;
/** The size of one block's filter in bits, as a power of two. */
const BLOCK_BITS = 14;
/** The size of the filter for the whole log in bits, as a power of two. It is the best at ruling out rare text. */
const GLOBAL_BITS = 21;
/**
 * At this many blocks (32 MiB of filters), the initial build grows existing blocks instead of adding more. If later
 * writes double the number of blocks, the index is discarded and must be rebuilt.
 */
const BLOCKS_MAX = 16_384;
/** The maximum number of blocks in a span, because etcd scans the whole of each requested range. */
const SPAN_BLOCKS = 8;
/** The build is abandoned if the log grows by more than this while it is being read. */
const BACKLOG_BYTES_MAX = 64 * 2 ** 20;
const IDLE_TIMEOUT_MS = 3_600_000;
/** How long a search waits for the watch to catch up, and how often it checks. */
const WATCH_WAIT = { ms: 200, stepMs: 2 };

/** Creates an index for one log. `find` returns a function that lists the candidate spans of a prefix in key order. */
export const createSearchIndex = (
  deps: IndexDeps,
  log: LogLayout,
): SearchIndex<(prefix: string) => readonly Span[]> => {
  const { etcd, logger, clock = systemClock } = deps;
  /** The finished index. It is complete up to `revision`. */
  let ready: { readonly filters: Filters; revision: bigint } | null = null;
  /** The revision at which the log had been read completely. Nothing is ever removed from the filters. */
  let builtAtRevision = 0n;
  const bounded = withBoundedRanges(etcd);
  let isRunning = false;
  let usedAtMs = 0;

  const buildAndFollow = async (signal: AbortSignal): Promise<void> => {
    const filters = createFilters(log);
    const index = {
      filters,
      revision: (await etcd.range({ prefix: log.newest.prefix, limit: 1, keysOnly: true }, { signal })).revision,
    };
    /**
     * Writes that arrive during the build, or null after the build. The watch starts before the build, because etcd
     * must read all history for a watch that starts in the past.
     */
    let backlog: (readonly KeyValue[])[] | null = [];
    let backlogBytes = 0;
    const addAll = async (written: readonly KeyValue[]): Promise<void> => {
      for (const kv of written) if (filters.add(kv, Number.POSITIVE_INFINITY)) await yieldToEventLoop();
    };
    const build = async (): Promise<void> => {
      for await (const kv of readLog(etcd, log, signal)) if (filters.add(kv, BLOCKS_MAX)) await yieldToEventLoop();
      builtAtRevision = (
        await etcd.range({ prefix: log.newest.prefix, limit: 1, keysOnly: true, serializable: true }, { signal })
      ).revision;
      for (const written of backlog ?? []) await addAll(written);
      signal.throwIfAborted();
      backlog = null;
      ready = index;
    };
    const follow = async (): Promise<void> => {
      for await (const { events } of etcd.watch({ prefix: log.watched, fromRevision: index.revision + 1n, signal })) {
        const written = events.flatMap(({ kind, kv }) => (kind === 'put' && filters.covers(kv) ? [kv] : []));
        backlogBytes = backlog === null ? 0 : written.reduce((sum, { value }) => sum + value.length, backlogBytes);
        if (backlog === null) await addAll(written);
        else backlog.push(written);
        index.revision = events.at(-1)?.kv.modRevision ?? index.revision;
        if (filters.blocks() > 2 * BLOCKS_MAX || backlogBytes > BACKLOG_BYTES_MAX) return;
      }
    };
    const following = follow();
    await Promise.race([following, build().then(() => following)]);
  };
  const untilUnused = async (signal: AbortSignal): Promise<void> => {
    while (clock.monotonic() < usedAtMs + IDLE_TIMEOUT_MS)
      await clock.sleep(usedAtMs + IDLE_TIMEOUT_MS - clock.monotonic(), signal);
  };
  const run = async (): Promise<void> => {
    const stop = new AbortController();
    const signal = AbortSignal.any([deps.signal, stop.signal]);
    await Promise.race([buildAndFollow(signal), untilUnused(signal)]).catch((err: unknown) => {
      if (!signal.aborted)
        logger.warn({ err, prefix: log.watched }, 'failed to update the search index; discarding it');
    });
    stop.abort();
    ready = null;
    isRunning = false;
  };

  return {
    find: async (texts, signal) => {
      const index = ready;
      const grams = hashGrams(texts);
      if (index === null || grams.length === 0) return null;
      usedAtMs = clock.monotonic();
      const { kvs } = await confirmedRead(etcd, () => bounded.range({ ...log.newest, keysOnly: true }, { signal }));
      for (
        let waitedMs = 0;
        kvs.some(({ modRevision }) => modRevision > index.revision);
        waitedMs += WATCH_WAIT.stepMs
      ) {
        if (waitedMs >= WATCH_WAIT.ms) return null;
        await systemClock.sleep(WATCH_WAIT.stepMs, signal);
      }
      return (prefix) => index.filters.findSpans(prefix, grams);
    },
    coversRevision: (revision) => ready !== null && builtAtRevision <= revision,
    requestBuild: (texts) => {
      if (hashGrams(texts).length === 0) return;
      usedAtMs = clock.monotonic();
      if (isRunning) return;
      isRunning = true;
      void run();
    },
  };
};

/** Yields all records of the log. The pages are not read at one revision; the watch delivers concurrent writes. */
async function* readLog(
  etcd: IndexDeps['etcd'],
  { prefixes, pageSize: limit }: LogLayout,
  signal: AbortSignal,
): AsyncGenerator<KeyValue> {
  const bounded = withBoundedRanges(etcd);
  for (const prefix of prefixes)
    for (let from: string | null = prefix; from !== null; ) {
      // A serializable read is enough, because the local member has reached the revision at which the watch starts.
      const { kvs, more }: { kvs: readonly KeyValue[]; more: boolean } = await bounded.range(
        { prefix, from, limit, serializable: true },
        { signal },
      );
      yield* kvs;
      from = more ? keyAfter(kvs.at(-1)?.key ?? from) : null;
    }
}

type Block = { first: string; last: string; chars: number; readonly bits: Uint8Array };
type Filters = ReturnType<typeof createFilters>;

const createFilters = ({ prefixes, getText = toSearchText }: LogLayout) => {
  const globalFilter = new Uint8Array(2 ** GLOBAL_BITS / 8);
  const blocksByPrefix = new Map(prefixes.map((prefix) => [prefix, [] as Block[]]));
  let count = 0;

  /** Returns the block that covers the key. Otherwise, extends a neighbor with space, or inserts a new block. */
  const findOrCreateBlock = (blocks: Block[], key: string, maxBlocks: number): Block => {
    const position = partitionPoint(blocks, ({ last }) => last >= key);
    const before = blocks[position - 1];
    const after = blocks[position];
    if (after !== undefined && after.first <= key) return after;
    const neighbor = [before, after].find(
      (candidate) => candidate !== undefined && (candidate.chars < BLOCK_CHARS || count >= maxBlocks),
    );
    if (neighbor !== undefined) return Object.assign(neighbor, neighbor === before ? { last: key } : { first: key });
    const block = { first: key, last: key, chars: 0, bits: new Uint8Array(2 ** BLOCK_BITS / 8) };
    blocks.splice(position, 0, block);
    count += 1;
    return block;
  };

  let chars = 0;
  return {
    blocks: () => count,
    covers: ({ key }: KeyValue): boolean => prefixes.some((prefix) => key.startsWith(prefix)),
    /** Indexes a record. Returns true after about one block of text, when the caller should yield to the event loop. */
    add: (kv: KeyValue, maxBlocks: number): boolean => {
      const blocks = blocksByPrefix.get(prefixes.find((prefix) => kv.key.startsWith(prefix)) ?? '');
      if (blocks === undefined) return false;
      const block = findOrCreateBlock(blocks, kv.key, maxBlocks);
      const text = getText(kv);
      addToFilters(text, block.bits, globalFilter);
      block.chars += text.length;
      chars = (chars < BLOCK_CHARS ? chars : 0) + text.length;
      return chars >= BLOCK_CHARS;
    },
    findSpans: (prefix: string, grams: readonly number[]): readonly Span[] => {
      if (!hasAll(globalFilter, GLOBAL_BITS, grams)) return [];
      const spans: { first: string; last: string }[] = [];
      let blocksInSpan = 0;
      for (const { first, last, bits } of blocksByPrefix.get(prefix) ?? []) {
        blocksInSpan = hasAll(bits, BLOCK_BITS, grams) ? (blocksInSpan % SPAN_BLOCKS) + 1 : 0;
        if (blocksInSpan === 1) spans.push({ first, last });
        else if (blocksInSpan > 1) Object.assign(spans.at(-1) ?? {}, { last });
      }
      return spans;
    },
  };
};

/** The constant of Knuth's multiplicative hash. The high bits of the product are the best distributed. */
const GOLDEN = 0x9e3779b1;

/** Returns the position of a 32-bit hash in a filter of 2^`bits` bits. */
const toBitIndex = (hash: number, bits: number): number => hash >>> (32 - bits);

const setBit = (filter: Uint8Array, index: number): void => {
  filter[index >> 3] = (filter[index >> 3] as number) | (1 << (index & 7));
};

const isBitSet = (filter: Uint8Array, index: number): boolean =>
  ((filter[index >> 3] as number) & (1 << (index & 7))) !== 0;

/** Adds every four-character substring of `text` to both filters. This loop runs for every character of the log. */
const addToFilters = (text: string, block: Uint8Array, globalFilter: Uint8Array): void => {
  let gram = 0;
  for (let position = 0; position < text.length; position += 1) {
    gram = (gram << 8) | (text.charCodeAt(position) & 0xff);
    const hash = Math.imul(gram, GOLDEN);
    setBit(block, toBitIndex(hash, BLOCK_BITS));
    setBit(globalFilter, toBitIndex(hash, GLOBAL_BITS));
  }
};

/** Returns the hashes of all four-character substrings of the search terms, computed as in `addToFilters`. */
const hashGrams = (texts: Texts): readonly number[] =>
  toSearchTerms(texts).flatMap((term) =>
    Array.from({ length: Math.max(0, term.length - GRAM_LENGTH + 1) }, (_, position) =>
      Math.imul(Buffer.from(term, 'latin1').readInt32BE(position), GOLDEN),
    ),
  );

const hasAll = (filter: Uint8Array, bits: number, hashes: readonly number[]): boolean =>
  hashes.every((hash) => isBitSet(filter, toBitIndex(hash, bits)));
