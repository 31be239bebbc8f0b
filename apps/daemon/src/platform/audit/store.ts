import { hash as hashOf } from 'node:crypto';
import { type AuditEntry, AuditEntrySchema } from '@quorate/core/api/audit';
import { type ChainStart, GENESIS, GENESIS_HASH, sealEntry } from '@quorate/core/audit/chain';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { z } from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import { createCodec, type ReadOptions, type RecordsEtcd, readable, sieveOf } from '../store/records';
import { createLoad } from '../store/shared-commit';
import { type CommitOptions, commit } from '../store/txn';

const HashSchema = z.string().regex(/^[0-9a-f]{64}$/);
const HeadSchema = z.object({ v: z.literal(1), seq: z.number().int().positive(), hash: HashSchema });
/** The first entry that is kept, and the hash of the last one that is not: what the rest is verified against. */
const AnchorSchema = z.object({
  v: z.literal(1),
  firstSeq: z.number().int().positive(),
  prevHash: HashSchema,
  trimmedAtMs: z.number().int(),
  by: z.string(),
});

export type AuditHead = { readonly seq: number; readonly hash: string };
/** What somebody asked for; number, hashes and form are the store's. */
export type AuditDraft = Omit<AuditEntry, 'v' | 'seq' | 'prevHash' | 'hash'>;
/** What else the transaction of an entry compares and writes. `holds` looks at `reads` when a comparison failed: false gives up. */
export type AppendWith = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly reads: readonly string[];
  readonly holds: (reads: readonly (KeyValue | null)[]) => boolean;
};
export type Appended = { readonly ok: true } | { readonly ok: false; readonly reads: readonly (KeyValue | null)[] };
/** Entries in order of their number; `unreadable` is the number of the first that does not have the expected form, where the rest is left out. */
export type AuditRange = { readonly entries: readonly AuditEntry[]; readonly unreadable: number | null };

/** Entries that get their numbers in one transaction: each takes a comparison, a put and a deletion, of which etcd takes 128 of a kind. */
const OWED_BATCH = 50;
/** Entries of different callers in one transaction, each of 40 KB at worst, and what else it may write for them. */
const TOGETHER = { entries: 24, ops: 96, bytes: 400_000 };

/** Replicas append at the same time, and each round has one winner: with five replicas at it this many rounds never lose. */
const APPEND_ROUNDS = 64;

export const sha256Hex = (text: string): string => hashOf('sha256', text);

/** `areOwed`: any replica may be at them too. */
type Drafts = { readonly drafts: readonly AuditDraft[]; readonly areOwed: boolean };
type Append = Drafts & { readonly other: AppendWith; readonly write: CommitOptions };
type Asked = Append & { readonly end: (appended: Promise<Appended>) => void };
type Known = { readonly head: AuditHead | null; readonly compare: Compare };

export const entryCodec = createCodec(AuditEntrySchema.strict());
/** An entry that has no number yet. */
export const owedCodec = createCodec(AuditEntrySchema.omit({ seq: true, prevHash: true, hash: true }).strict());
export const headCodec = createCodec(HeadSchema);
export const anchorCodec = createCodec(AnchorSchema);

const knownFrom = (kv: KeyValue | null): Known =>
  kv === null
    ? { head: null, compare: { kind: 'create-revision', key: keys.auditHead, equals: 0n } }
    : {
        head: headCodec.decode(kv).value,
        compare: { kind: 'mod-revision', key: keys.auditHead, equals: kv.modRevision },
      };

const readHead = (etcd: RecordsEtcd, read: ReadOptions): Promise<KeyValue | null> =>
  confirmedRead(etcd, () => etcd.get(keys.auditHead, read.signal ? { signal: read.signal } : {}));

/** Without `before` etcd walks its index to the end of the log, whatever the limit. */
const readEntries = async (
  etcd: RecordsEtcd,
  { fromSeq, limit, before }: { fromSeq: number; limit: number; before?: number },
  { signal }: ReadOptions,
) => {
  const range = {
    prefix: keys.audit,
    from: keys.auditEntry(fromSeq),
    before: before === undefined ? undefined : keys.auditEntry(before),
    limit,
  };
  return (await confirmedRead(etcd, () => etcd.range(range, signal ? { signal } : {}))).kvs;
};

/** Appends entries one after the other; of several replicas that try, each round has one winner. */
const createAppender = (etcd: RecordsEtcd) => {
  /** The head as it was after this replica's last entry: right unless another replica wrote since, and then the comparison tells. */
  let known: Known | null = null;
  /** Entries of one replica wait for each other instead of losing rounds to each other; those that have waited together are written together. */
  const waiting: Asked[] = [];
  let isAtWork = false;

  const appendNow = async ({ drafts, areOwed, other, write }: Append): Promise<Appended> => {
    for (let round = 0; round < APPEND_ROUNDS; round += 1) {
      write.signal?.throwIfAborted();
      const at: Known = known ?? knownFrom(await readHead(etcd, write));
      const entries = chain(at.head ?? { seq: 0, hash: GENESIS_HASH }, drafts);
      const { seq, hash } = entries.at(-1) ?? { seq: 0, hash: GENESIS_HASH };
      const next = { v: 1 as const, seq, hash };
      const puts = entries.map(
        (entry): Op => ({ kind: 'put', key: keys.auditEntry(entry.seq), value: entryCodec.encode(entry) }),
      );
      const putHead: Op = { kind: 'put', key: keys.auditHead, value: headCodec.encode(next) };
      const result = await commit(
        { etcd },
        {
          compares: [at.compare, ...other.compares],
          then: [
            // First: what tells a lost answer from a lost race. An entry of one's own is nobody else's; those that are owed may have got the same numbers
            // from another replica, with more behind them, and only the head tells.
            ...(areOwed ? [putHead, ...puts] : [...puts, putHead]),
            ...other.then,
          ],
          reads: [keys.auditHead, ...other.reads],
        },
        write,
      );
      if (result.ok) {
        known = { head: next, compare: { kind: 'mod-revision', key: keys.auditHead, equals: result.revision } };
        return { ok: true };
      }
      const [found = null, ...reads] = result.reads;
      known = knownFrom(found);
      if (!other.holds(reads)) return { ok: false, reads };
    }
    known = null;
    throw new AppError('CONFLICT', {
      message: 'failed to write to the audit log because of too many concurrent writes',
    });
  };

  const work = async (): Promise<void> => {
    isAtWork = true;
    for (let [first] = waiting; first !== undefined; [first] = waiting) {
      const turn = waiting.splice(0, countTogether(first, waiting));
      const common = appendNow(joined(first, turn));
      // What does not hold for one of them is nothing to the others.
      const isOfAll =
        (await common.then(
          ({ ok }) => ok,
          () => true,
        )) || turn.length === 1;
      for (const one of turn) {
        const own = isOfAll ? common : appendNow(one);
        one.end(own);
        await own.catch(() => undefined);
      }
    }
    isAtWork = false;
  };

  return (entries: Drafts, other: AppendWith = ALONE, write: CommitOptions = {}): Promise<Appended> =>
    new Promise((end) => {
      waiting.push({ ...entries, other, write, end });
      if (!isAtWork) void work();
    });
};

/** How many from the front go into one transaction: at least the first. */
const countTogether = (first: Append, waiting: readonly Append[]): number => {
  if (first.write.signal?.aborted) return 1;
  const takes = createLoad(TOGETHER);
  const front = waiting.slice(0, TOGETHER.entries);
  const other = front.findIndex(
    ({ areOwed, other, write }) =>
      areOwed || write.totalMs !== first.write.totalMs || write.signal?.aborted || !takes(other),
  );
  return other === -1 ? front.length : Math.max(1, other);
};

/** With the signal of the youngest, which has most time left. */
const joined = (first: Append, all: readonly Append[]): Append => ({
  ...(all.at(-1) ?? first),
  drafts: all.flatMap(({ drafts }) => drafts),
  other: {
    compares: all.flatMap(({ other }) => other.compares),
    then: all.flatMap(({ other }) => other.then),
    reads: all.flatMap(({ other }) => other.reads),
    holds: (reads) => {
      const rest = [...reads];
      return all.every(({ other }) => other.holds(rest.splice(0, other.reads.length)));
    },
  },
});

/** The drafts as entries, each behind the one before. */
const chain = (head: AuditHead, drafts: readonly AuditDraft[]): readonly AuditEntry[] => {
  let before = head;
  return drafts.map((draft) => {
    const entry = sealEntry({ v: 1, ...draft, seq: before.seq + 1, prevHash: before.hash }, sha256Hex);
    before = entry;
    return entry;
  });
};

/** One that cannot be read stays, and never stops the others. */
const readOwed = (
  kv: KeyValue,
): { readonly key: string; readonly modRevision: bigint; readonly draft: AuditDraft }[] => {
  try {
    return [{ key: kv.key, modRevision: kv.modRevision, draft: owedCodec.decode(kv).value }];
  } catch {
    return [];
  }
};

/** Gives the oldest of the entries that are owed their numbers. Resolves to how many there were; 0 also when another replica did it meanwhile. */
const settleBatch = async (
  etcd: RecordsEtcd,
  append: ReturnType<typeof createAppender>,
  write: CommitOptions,
): Promise<{ count: number; more: boolean }> => {
  const { kvs, more } = await confirmedRead(etcd, () =>
    etcd.range({ prefix: keys.auditOwed, limit: OWED_BATCH }, write.signal ? { signal: write.signal } : {}),
  );
  const owed = kvs.flatMap(readOwed);
  if (owed.length === 0) return { count: 0, more: false };
  const other: AppendWith = {
    compares: owed.map(({ key, modRevision }) => ({ kind: 'mod-revision', key, equals: modRevision })),
    then: owed.map(({ key }) => ({ kind: 'delete', key })),
    reads: owed.map(({ key }) => key),
    holds: (reads) => reads.every((found) => found !== null),
  };
  const drafts = owed.map(({ draft }) => draft);
  const { ok } = await append({ drafts, areOwed: true }, other, write);
  return { count: ok ? owed.length : 0, more: more || !ok };
};

/** The audit log: entries by number, the head that the next one compares, the anchor where the kept part begins. */
export const createAuditStore = (etcd: RecordsEtcd) => {
  const anchor = async (read: ReadOptions = {}): Promise<{ start: ChainStart; modRevision: bigint }> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.auditAnchor, read.signal ? { signal: read.signal } : {}));
    if (kv === null) return { start: GENESIS, modRevision: 0n };
    const { firstSeq, prevHash } = anchorCodec.decode(kv).value;
    return { start: { firstSeq, prevHash }, modRevision: kv.modRevision };
  };

  const append = createAppender(etcd);
  /** True while entries of this replica may be without a number. */
  let owes = false;
  let owedCount = 0;
  /** Sorts by time, within a millisecond in the order in which this replica made them. */
  const owedId = (atMs: number): string => {
    owedCount += 1;
    return `${atMs.toString(16).padStart(12, '0')}-${owedCount.toString(16).padStart(8, '0')}-${randomHex(8)}`;
  };
  const settleOwed = async (write: CommitOptions = {}): Promise<number> => {
    owes = false;
    for (let settled = 0; ; ) {
      const { count, more } = await settleBatch(etcd, append, write);
      settled += count;
      if (!more) return settled;
    }
  };
  return {
    /** Writes the next entry together with what else the caller wants to be true at the same moment. Throws as `commit` does. */
    append: async (draft: AuditDraft, other?: AppendWith, write?: CommitOptions): Promise<Appended> => {
      // What this replica did before stands before it. When that cannot be written now, this entry is not held up by it.
      if (owes) await settleOwed(write).catch(() => undefined);
      return append({ drafts: [draft], areOwed: false }, other, write);
    },
    /**
     * An entry as part of the change that it tells of, without waiting for a place in the chain. That change compares what it writes, so the entry is
     * written once; whoever reads the log, or comes by, gives it a number.
     */
    owe: (draft: AuditDraft): Op => {
      owes = true;
      return {
        kind: 'put',
        key: keys.auditOwedEntry(owedId(Date.parse(draft.at))),
        value: owedCodec.encode({ v: 1, ...draft }),
      };
    },
    /** Such an entry is written: an entry that came between has not seen it. */
    noteOwed: (): void => {
      owes = true;
    },
    /** Gives every entry that is owed its number. Resolves to how many there were. */
    settleOwed,
    head: async (read: ReadOptions = {}): Promise<AuditHead | null> => {
      const kv = await readHead(etcd, read);
      return kv && headCodec.decode(kv).value;
    },
    anchor,
    /** Up to `limit` entries from `fromSeq` on. */
    range: async (fromSeq: number, limit: number, read: ReadOptions = {}): Promise<AuditRange> => {
      const near = await readEntries(etcd, { fromSeq, limit, before: fromSeq + limit }, read);
      // Fewer: the log ends here, or goes on behind a gap.
      const kvs = near.length === limit ? near : await readEntries(etcd, { fromSeq, limit }, read);
      const entries: AuditEntry[] = [];
      for (const kv of kvs) {
        try {
          entries.push(entryCodec.decode(kv).value);
        } catch {
          return { entries, unreadable: Number(kv.key.slice(keys.audit.length)) };
        }
      }
      return { entries, unreadable: null };
    },
    /** Of `count` numbers from `fromSeq` on the entries that can be read and may hold each word of `holding`, and the oldest in any case. */
    sift: async (
      fromSeq: number,
      count: number,
      read: ReadOptions & { readonly holding: readonly (string | undefined)[] },
    ): Promise<readonly AuditEntry[]> => {
      const mayFit = sieveOf(read.holding);
      const kvs = await readEntries(etcd, { fromSeq, limit: count, before: fromSeq + count }, read);
      return kvs.flatMap((kv, at) => (at === 0 || mayFit(kv) ? (readable(entryCodec, kv) ?? []) : []));
    },
    /** Forgets entries `from.start.firstSeq` to `to.seq`, and remembers the hash of the last one. False: another replica was faster. */
    trim: async (
      from: { readonly start: ChainStart; readonly modRevision: bigint },
      to: { readonly seq: number; readonly hash: string; readonly nowMs: number; readonly by: string },
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const doomed = Array.from({ length: to.seq - from.start.firstSeq + 1 }, (_, at) =>
        keys.auditEntry(from.start.firstSeq + at),
      );
      const value = anchorCodec.encode({
        v: 1,
        firstSeq: to.seq + 1,
        prevHash: to.hash,
        trimmedAtMs: to.nowMs,
        by: to.by,
      });
      const compare: Compare =
        from.modRevision === 0n
          ? { kind: 'create-revision', key: keys.auditAnchor, equals: 0n }
          : { kind: 'mod-revision', key: keys.auditAnchor, equals: from.modRevision };
      const then: Op[] = [
        { kind: 'put', key: keys.auditAnchor, value },
        ...doomed.map((key): Op => ({ kind: 'delete', key })),
      ];
      return (await commit({ etcd }, { compares: [compare], then }, write)).ok;
    },
  };
};
export type AuditStore = ReturnType<typeof createAuditStore>;

const ALONE: AppendWith = { compares: [], then: [], reads: [], holds: () => true };
