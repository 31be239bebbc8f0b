/**
 * Stores the status of resources. A status has its own key, so that a report never conflicts with a change of the spec,
 * and it is written only when it changes.
 */

import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { type Condition, ConditionSchema } from '@quorate/core/resources/metadata';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keysForResource, keysForStatus } from '../store/keys';
import { createCodec, tryDecode } from '../store/records';
import { commit, type Txn } from '../store/txn';
import { createIndexedCopy } from './indexed-copy';

export type ResourceStatus<Report> = {
  /** What was last observed, or null if nothing has been reported. */
  readonly report: Report | null;
  /** When the report last changed, in Unix milliseconds, or null. The store sets this field. */
  readonly reportedAtMs: number | null;
  /** The generation of the spec that the status refers to, or 0. */
  readonly observedGeneration: number;
  readonly conditions: readonly Condition[];
};
const EMPTY_STATUS: ResourceStatus<never> = { report: null, reportedAtMs: null, observedGeneration: 0, conditions: [] };

/** Computes a resource's next status. It runs again after a conflict, so it must have no side effects. */
export type StatusUpdate<T, Report> = (status: ResourceStatus<Report>, resource: T) => ResourceStatus<Report>;

type Revisions = { readonly modRevision: bigint; readonly createRevision: bigint };
type StatusDeps<T> = {
  readonly etcd: Pick<EtcdClient, 'txn' | 'status' | 'get'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly getResource: (name: string) => T | undefined;
  readonly sync: (signal: AbortSignal) => Promise<void>;
  readonly onChange: (name: string) => void;
};

/** Each kind adds the field `report`. */
// @stored etcd/compute/status
export const StoredStatusSchema = z.object({
  v: z.literal(1),
  reportedAtMs: z.number().nullable(),
  observedGeneration: z.number().int(),
  conditions: z.array(ConditionSchema).max(16),
});

/** Each status needs two comparisons, and etcd allows 128. */
const STATUSES_PER_TRANSACTION = 60;

export const createStatusStore = <T extends Revisions, Report>(
  { plural, reportSchema }: { readonly plural: string; readonly reportSchema: z.ZodType<Report> },
  { etcd, clock, getResource, sync, onChange }: StatusDeps<T>,
) => {
  const { prefix, getKey } = keysForStatus(plural);
  const codec = createCodec(StoredStatusSchema.extend({ report: reportSchema.nullable() }));
  const copy = createIndexedCopy({
    prefix,
    // An unreadable status counts as empty, so the next report replaces it.
    decode: (kv, name) => ({ name, modRevision: kv.modRevision, status: tryDecode(codec, kv) ?? EMPTY_STATUS }),
    indexes: {},
    onChange: ({ name }) => onChange(name),
  });
  /** A status that is older than its resource belongs to an earlier resource of the same name, and is ignored. */
  const get = (name: string): ResourceStatus<Report> => {
    const stored = copy.get(name);
    const resource = getResource(name);
    return stored && resource && stored.modRevision >= resource.createRevision ? stored.status : EMPTY_STATUS;
  };

  const plan = (name: string, update: StatusUpdate<T, Report>): { compares: Compare[]; put: Op } | null => {
    const resource = getResource(name);
    if (resource === undefined) return null;
    const current = get(name);
    const next = { ...current, ...update(current, resource), reportedAtMs: current.reportedAtMs };
    if (canonicalJson(next) === canonicalJson(current)) return null;
    const reportedAtMs = canonicalJson(next.report) === canonicalJson(current.report) ? next.reportedAtMs : clock.now();
    return {
      compares: [
        { kind: 'mod-revision', key: getKey(name), equals: copy.get(name)?.modRevision ?? 0n },
        { kind: 'mod-revision', key: keysForResource(plural).getKey(name), equals: resource.modRevision },
      ],
      put: {
        kind: 'put',
        key: getKey(name),
        value: codec.encode({ ...next, v: 1, reportedAtMs, conditions: [...next.conditions] }),
      },
    };
  };

  return {
    source: copy.source,
    get,
    remove: (name: string): Op => ({ kind: 'delete', key: getKey(name) }),
    /** Builds the part of a rename that copies the status, and that fails if a report arrives in the meantime. */
    planCopy: async (from: T & { readonly name: string }, newName: string, signal: AbortSignal): Promise<Txn> => {
      const key = getKey(from.name);
      const kv = await confirmedRead(etcd, () => etcd.get(key, { signal }));
      const isCurrent = kv !== null && kv.modRevision >= from.createRevision;
      return {
        compares: [{ kind: 'mod-revision', key, equals: kv?.modRevision ?? 0n }],
        then: isCurrent ? [{ kind: 'put', key: getKey(newName), value: kv.value }] : [],
      };
    },
    /**
     * Updates the statuses of resources, by name, in as few transactions as possible. Nothing is written for a status
     * that stays the same or for a resource that does not exist. Throws on etcd errors.
     */
    update: async (updates: ReadonlyMap<string, StatusUpdate<T, Report>>, signal: AbortSignal): Promise<void> => {
      const entries = [...updates];
      for (let offset = 0; offset < entries.length;) {
        await sync(signal);
        const batch = entries.slice(offset, offset + STATUSES_PER_TRANSACTION);
        const writes = batch.flatMap(([name, update]) => plan(name, update) ?? []);
        const txn = { compares: writes.flatMap(({ compares }) => compares), then: writes.map(({ put }) => put) };
        if (writes.length === 0 || (await commit({ etcd }, txn, { signal })).ok) offset += batch.length;
      }
    },
  };
};
