/** What a restore does to the restored data before they are served, and what the present data would lose. */
import type { QuorateEvent } from '@quorate/core/events/event';
import { RestoreCountsSchema } from '@quorate/core/restore/counts';
import { RestoreAskerSchema } from '@quorate/core/restore/operation';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { type AuditDraft, createAuditStore } from '../../../platform/audit/store';
import { createEventsStore } from '../../../platform/events/store';
import { countFamilies, familyOf } from '../../../platform/store/key-families';
import { keys } from '../../../platform/store/keys';
import { readingNear } from '../../../platform/store/near-reads';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { takeOut } from '../../cluster/supervisor/after-restore';
import { type Carried, type Carrying, carryTraces } from './carry-traces';

export const RestoredSchema = z.object({
  v: z.literal(1),
  /** Of the operation. */
  id: z.string(),
  /**
   * `asked`, `decided`, `aborted` and `returned` stand in the data that the operation would replace. Of `decided` and `aborted` the first to be written is
   * what becomes of it; `returned`: it was decided, and no majority could serve the other data. `restored` and `undone` stand in those that were put in place.
   */
  outcome: z.enum(['asked', 'decided', 'aborted', 'returned', 'restored', 'undone']).default('restored'),
  /** Empty: an earlier operation is taken back. */
  snapshot: z.string(),
  /** The replica that was asked; empty: an earlier version did not say. */
  coordinator: z.string().default(''),
  by: z.string(),
  asker: RestoreAskerSchema.nullable().default(null),
  /** Why it was given up. */
  reason: z.string().nullable().default(null),
  /** When the operation began. */
  beganAtMs: z.number().default(0),
  atMs: z.number(),
  counts: RestoreCountsSchema.nullable().default(null),
});
export type Restored = z.output<typeof RestoredSchema>;
export type RestoreOutcome = Restored['outcome'];

/** How the end of an operation is told in the data that are served afterwards. */
export type RestoreNews = { readonly audit: AuditDraft; readonly event: QuorateEvent };

/** Of one kind: records now, and of these what was made and what was changed after a revision. */
export type KindSince = { readonly total: number; readonly created: number; readonly changed: number };

const PAGE = 2_000;
const codec = createCodec(RestoredSchema);

/** What must not come back with old data. Data that an undo puts back are of the very replicas that serve them: little goes. */
const DROPPED: Readonly<Partial<Record<RestoreOutcome, readonly Op[]>>> = {
  restored: takeOut('goes', 'ends'),
  undone: takeOut('ends'),
};

/** What may still come of an operation. */
const NEXT: Readonly<Record<RestoreOutcome, readonly RestoreOutcome[]>> = {
  asked: ['decided', 'aborted', 'restored', 'undone'],
  decided: ['returned', 'restored', 'undone'],
  aborted: [],
  returned: [],
  restored: [],
  undone: [],
};

type Etcd = RecordsEtcd & Pick<EtcdClient, 'range' | 'leaseGrant' | 'watch'>;

export const createRestoreStore = (etcd: Etcd) => {
  const audit = createAuditStore(etcd);
  const events = createEventsStore(etcd);
  const find = async (write: CommitOptions): Promise<Found> => {
    const kv = await etcd.get(keys.restored, write.signal ? { signal: write.signal } : {});
    return { row: kv === null ? null : read(kv.value), modRevision: kv?.modRevision ?? 0n };
  };
  const unchanged = ({ modRevision }: Found): Compare => ({
    kind: 'mod-revision',
    key: keys.restored,
    equals: modRevision,
  });
  return {
    /** The newest operation that these data know of. Throws when etcd cannot confirm it. */
    standing: async (write: CommitOptions = {}): Promise<Restored | null> => (await find(write)).row,
    /**
     * Writes that an operation is asked for, unless it is known already, or another one is asked for or decided that is not the one that is `over`: that one
     * is answered. Null: it was written.
     */
    ask: async (
      row: Restored,
      { over = null, ...write }: CommitOptions & { readonly over?: string | null } = {},
    ): Promise<Restored | null> => {
      for (;;) {
        const found = await find(write);
        const standing = found.row;
        if (standing !== null && (standing.id === row.id || (standing.id !== over && isOpen(standing.outcome))))
          return standing;
        const put: Op = { kind: 'put', key: keys.restored, value: codec.encode(row) };
        if ((await commit({ etcd }, { compares: [unchanged(found)], then: [put] }, write)).ok) return null;
      }
    },
    /** Decides that an operation takes place, if it is still asked for. What stands now. Throws as a write does: it may have been decided then. */
    decide: async (id: string, atMs: number, write: CommitOptions = {}): Promise<RestoreOutcome> => {
      for (;;) {
        const found = await find(write);
        if (found.row?.id !== id) return 'aborted';
        if (found.row.outcome !== 'asked') return found.row.outcome;
        const put: Op = {
          kind: 'put',
          key: keys.restored,
          value: codec.encode({ ...found.row, outcome: 'decided', atMs }),
        };
        if ((await commit({ etcd }, { compares: [unchanged(found)], then: [put] }, write)).ok) return 'decided';
      }
    },
    /**
     * Writes the end of an operation, once, whichever replica is first: with its entry in the audit log, its event, and without what must not live
     * again, in one transaction. What stands now; null: a later operation has been told of already. What is decided is not given up any more.
     */
    close: async (row: Restored, news: RestoreNews, write: CommitOptions = {}): Promise<Restored | null> => {
      const isGivenUp = row.outcome === 'aborted' || row.outcome === 'returned';
      for (;;) {
        const found = await find(write);
        const standing = found.row;
        if (standing?.id === row.id && !NEXT[standing.outcome].includes(row.outcome)) return standing;
        if (standing !== null && standing.id !== row.id && standing.beganAtMs > row.beganAtMs && isGivenUp) return null;
        const then: Op[] = [
          { kind: 'put', key: keys.restored, value: codec.encode(row) },
          await events.toPut(news.event, write),
          ...(DROPPED[row.outcome] ?? []),
        ];
        const holds = ([kv = null]: readonly (KeyValue | null)[]): boolean =>
          (kv?.modRevision ?? 0n) === found.modRevision;
        const written = await audit.append(
          news.audit,
          { compares: [unchanged(found)], then, reads: [keys.restored], holds },
          write,
        );
        if (written.ok) return row;
      }
    },
    /** Carries events and audit log over from the data that were served before this operation; to be done before it is closed. Throws as `carryTraces` does. */
    carry: (id: string, read: Carrying['read'], write: CommitOptions = {}): Promise<Carried> => {
      const unused = async (at: CommitOptions): Promise<Compare | null> => {
        const found = await find(at);
        return found.row?.id === id && !isOpen(found.row.outcome) ? null : unchanged(found);
      };
      return carryTraces(etcd, { read, unused }, write);
    },
    /** The newest that this member has. */
    revision: async (signal: AbortSignal): Promise<bigint> => (await etcd.status({ signal })).revision,
    /** By kind, as this member has it now, without reading the records. */
    count: async (signal: AbortSignal): Promise<Readonly<Record<string, number>>> =>
      (await countFamilies(etcd, { signal })).keys,
    /** Of one kind, those that were there at a revision; what was made since is left out. Reads their keys. */
    countUpTo: async (kind: string, revision: bigint, signal: AbortSignal): Promise<number> => {
      const near = readingNear(etcd);
      let count = 0;
      for (let from: string | undefined; ; ) {
        const prefix = `${keys.root}${kind}`;
        const page = await near.range(
          { prefix, limit: PAGE, keysOnly: true, serializable: true, ...(from === undefined ? {} : { from }) },
          { signal },
        );
        count += page.kvs.filter(
          ({ key, createRevision }) => familyOf(key) === kind && createRevision <= revision,
        ).length;
        const last = page.kvs.at(-1);
        if (!page.more || last === undefined) return count;
        from = `${last.key}\0`;
      }
    },
    /** By kind, as this member has it now. Reads every key below the root, no values. */
    kindsSince: (revision: bigint, signal: AbortSignal) => kindsSince(readingNear(etcd), revision, signal),
  };
};
export type RestoreStore = ReturnType<typeof createRestoreStore>;

const kindsSince = async (
  etcd: Pick<EtcdClient, 'range'>,
  revision: bigint,
  signal: AbortSignal,
): Promise<Readonly<Record<string, KindSince>>> => {
  const kinds: Record<string, { total: number; created: number; changed: number }> = {};
  let from: string | undefined;
  let at: bigint | undefined;
  for (;;) {
    const page = await etcd.range(
      {
        prefix: '',
        limit: PAGE,
        keysOnly: true,
        serializable: true,
        ...(from === undefined ? {} : { from }),
        ...(at === undefined ? {} : { revision: at }),
      },
      { signal },
    );
    at ??= page.revision;
    for (const { key, createRevision, modRevision } of page.kvs) {
      const family = familyOf(key);
      const kind = kinds[family] ?? { total: 0, created: 0, changed: 0 };
      kinds[family] = kind;
      kind.total += 1;
      if (createRevision > revision) kind.created += 1;
      else if (modRevision > revision) kind.changed += 1;
    }
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return kinds;
    from = `${last.key}\0`;
  }
};

/** Something may still come of it. */
export const isOpen = (outcome: RestoreOutcome): boolean => NEXT[outcome].length > 0;

type Found = { readonly row: Restored | null; readonly modRevision: bigint };

/** Null: of no form that is known. */
const read = (value: Uint8Array): Restored | null => {
  try {
    return RestoredSchema.parse(JSON.parse(new TextDecoder().decode(value)));
  } catch {
    return null;
  }
};
