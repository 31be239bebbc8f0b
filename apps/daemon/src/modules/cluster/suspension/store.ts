/** Whether this cluster acts outside of itself (`core/outward`), and what it knows itself by. */
import { ORIGINAL, type OutwardRow, OutwardRowSchema } from '@quorate/core/outward/lineage';
import type { EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, readable } from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';

const MovedSchema = z.object({ v: z.literal(1), name: z.string(), atMs: z.number() });
const MarksSchema = z.object({ v: z.literal(1), place: z.string(), nonces: z.array(z.string()) });

/** A replica that runs on another machine than before. */
export type Moved = {
  readonly memberId: string;
  readonly name: string;
  readonly atMs: number;
  readonly createRevision: bigint;
};
export type Outward = { readonly row: OutwardRow; readonly moved: readonly Moved[] };
type Etcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>;
type Write = CommitOptions & { readonly signal: AbortSignal };

/** Marks that are known again: several replicas may have written one after the other. */
const MARKS_KEPT = 8;
const ALL = 1_000;

const rows = createCodec(OutwardRowSchema);
const movedRows = createCodec(MovedSchema);
const marks = createCodec(MarksSchema);

/** What cannot be read holds everything: one word mends it. */
const UNREADABLE: OutwardRow = {
  ...ORIGINAL,
  hold: { why: 'restored', what: 'this version of Quorate cannot read the stored suspension state', sinceMs: 0 },
};

export const createOutwardStore = (etcd: Etcd) => ({
  find: async (signal: AbortSignal): Promise<OutwardRow> =>
    rowOf(await confirmedRead(etcd, () => etcd.get(keys.outwardState, { signal }))),
  /** Writes what `edit` makes of it; undefined leaves it. `areAll`: with this, no replica counts as moved any more. Resolves to what stood before. */
  change: async (
    edit: (row: OutwardRow) => OutwardRow | undefined,
    write: Write,
    areAll = false,
  ): Promise<OutwardRow> => {
    for (;;) {
      const found = await confirmedRead(etcd, () => etcd.get(keys.outwardState, { signal: write.signal }));
      const before = rowOf(found);
      const after = edit(before);
      if (after === undefined) return before;
      const then: Op[] = [
        { kind: 'put', key: keys.outwardState, value: rows.encode(after) },
        ...(areAll
          ? [{ kind: 'delete' as const, key: keys.movedReplicas, through: `${keys.movedReplicas}\u{10ffff}` }]
          : []),
      ];
      const unchanged = { kind: 'mod-revision' as const, key: keys.outwardState, equals: found?.modRevision ?? 0n };
      if ((await commit({ etcd }, { compares: [unchanged], then }, write)).ok) return before;
    }
  },
  /** As it is, then after every change. Throws as `watch` does: follow anew. */
  follow: async function* (signal: AbortSignal): AsyncGenerator<Outward> {
    const first = await confirmedRead(etcd, () => etcd.range({ prefix: keys.outward, limit: ALL }, { signal }));
    const found = new Map(first.kvs.map((kv) => [kv.key, kv]));
    yield outwardOf(found);
    for await (const { events } of etcd.watch({ prefix: keys.outward, fromRevision: first.revision + 1n, signal })) {
      for (const { kind, kv } of events) {
        if (kind === 'put') found.set(kv.key, kv);
        else found.delete(kv.key);
      }
      if (events.some(({ kv }) => kv.key !== keys.placeMark)) yield outwardOf(found);
    }
  },

  /** This replica runs on another machine than before; what says so already stands. */
  tellMoved: async ({ memberId, name, atMs }: Omit<Moved, 'createRevision'>, write: Write): Promise<void> => {
    const key = keys.movedReplica(memberId);
    const value = movedRows.encode({ v: 1, name, atMs });
    await commit(
      { etcd },
      { compares: [{ kind: 'mod-revision', key, equals: 0n }], then: [{ kind: 'put', key, value }] },
      write,
    );
  },
  /** A replica that is where it was has been in this cluster since before that one moved: it vouches for it. */
  vouchFor: async ({ memberId, createRevision }: Moved, by: string, write: Write): Promise<void> => {
    const own =
      by === memberId ? null : await confirmedRead(etcd, () => etcd.get(keys.replica(by), { signal: write.signal }));
    if (by !== memberId && (own === null || own.createRevision >= createRevision)) return;
    const key = keys.movedReplica(memberId);
    await commit(
      { etcd },
      { compares: [{ kind: 'mod-revision', key, equals: createRevision }], then: [{ kind: 'delete', key }] },
      write,
    );
  },

  /** What this cluster has written there, newest last; empty: nothing that it knows of. */
  marksAt: async (place: string, signal: AbortSignal): Promise<readonly string[]> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.placeMark, { signal }));
    const known = kv === null ? null : readable(marks, kv);
    return known?.place === place ? known.nonces : [];
  },
  /** Before it is written there. */
  addMark: async (place: string, nonce: string, write: Write): Promise<void> => {
    for (;;) {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.placeMark, { signal: write.signal }));
      const known = kv === null ? null : readable(marks, kv);
      const nonces = [...(known?.place === place ? known.nonces : []), nonce].slice(-MARKS_KEPT);
      const put: Op = { kind: 'put', key: keys.placeMark, value: marks.encode({ v: 1, place, nonces }) };
      const unchanged = { kind: 'mod-revision' as const, key: keys.placeMark, equals: kv?.modRevision ?? 0n };
      if ((await commit({ etcd }, { compares: [unchanged], then: [put] }, write)).ok) return;
    }
  },
});
export type OutwardStore = ReturnType<typeof createOutwardStore>;

const rowOf = (kv: KeyValue | null): OutwardRow => (kv === null ? ORIGINAL : (readable(rows, kv) ?? UNREADABLE));

const outwardOf = (found: ReadonlyMap<string, KeyValue>): Outward => ({
  row: rowOf(found.get(keys.outwardState) ?? null),
  moved: [...found.values()].flatMap((kv): Moved[] => {
    if (!kv.key.startsWith(keys.movedReplicas)) return [];
    const { name = '', atMs = 0 } = readable(movedRows, kv) ?? {};
    return [{ memberId: kv.key.slice(keys.movedReplicas.length), name, atMs, createRevision: kv.createRevision }];
  }),
});
