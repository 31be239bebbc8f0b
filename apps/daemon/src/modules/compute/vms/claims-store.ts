/** Claims of machines, by their id, each under a lease of its own. */
import { randomUUID } from 'node:crypto';
import type { Compare, EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysIn } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd, readable } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';
import { vmCodec } from './store';

const CLAIMS = keysIn('compute/claims');
const OPEN = keysIn('compute/claims-open');
const CLOSED = keysIn('compute/claims-closed').keyOf('all');
const VMS = keysIn('compute/vms');
const COMPUTE = VMS.prefix.replace(/vms\/$/, '');

/** `by` tells one try from another. */
const RowSchema = z.object({ v: z.literal(1), node: z.string(), run: z.string(), by: z.string() });
type Wish = {
  readonly id: string;
  readonly node: string;
  readonly run: string;
  readonly ttlSeconds: number;
  readonly given: Compare;
};

export const createClaimsStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'leaseKeepAliveOnce' | 'leaseRevoke' | 'watch'>,
) => {
  const rows = createRecords(etcd, { schema: RowSchema, ...CLAIMS });
  const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
  return {
    /** As a majority confirms it. */
    get: (id: string, signal: AbortSignal) => rows.get(id, { signal }),
    /** Ids of the machines that have one. */
    claimed: async (signal: AbortSignal): Promise<ReadonlySet<string>> => {
      const { kvs } = await confirmedRead(etcd, () =>
        etcd.range({ prefix: CLAIMS.prefix, keysOnly: true }, { signal }),
      );
      return new Set(kvs.map(({ key }) => key.slice(CLAIMS.prefix.length)));
    },
    /** False: there is one, or `given` does not hold. */
    take: async ({ id, node, run, ttlSeconds, given }: Wish, signal: AbortSignal): Promise<boolean> => {
      const key = CLAIMS.keyOf(id);
      const value = rows.codec.encode({ v: 1, node, run, by: randomUUID() });
      const lease = await grantLease({ etcd }, ttlSeconds, { signal });
      return (
        await commit(
          { etcd },
          { compares: [absent(key), given], then: [{ kind: 'put', key, value, lease }] },
          { signal },
        )
      ).ok;
    },
    /** The seconds that it has from now; 0: it is over. */
    renew: async (lease: bigint, signal: AbortSignal): Promise<number> =>
      (await etcd.leaseKeepAliveOnce(lease, { signal })).ttlSeconds,
    release: (lease: bigint, signal: AbortSignal): Promise<void> => etcd.leaseRevoke(lease, { signal }),
    /** Part of a transaction. */
    unclaimed: (id: string): Compare => absent(CLAIMS.keyOf(id)),

    /** Whether the claims of all earlier generations are known to have run out. */
    isOpen: async (generation: number, signal: AbortSignal): Promise<boolean> =>
      (await confirmedRead(etcd, () => etcd.get(OPEN.keyOf(String(generation)), { signal }))) !== null,
    open: async (generation: number, signal: AbortSignal): Promise<void> => {
      const key = OPEN.keyOf(String(generation));
      await commit(
        { etcd },
        { compares: [absent(key)], then: [{ kind: 'put', key, value: Buffer.from('{"v":1}') }] },
        { signal },
      );
    },

    /** Keeps new processes from getting a claim for this many seconds. */
    close: async (seconds: number, signal: AbortSignal): Promise<void> => {
      const lease = await grantLease({ etcd }, seconds, { signal });
      const value = Buffer.from(JSON.stringify({ v: 1, by: randomUUID() }));
      await commit(
        { etcd },
        { compares: [absent(CLOSED)], then: [{ kind: 'put', key: CLOSED, value, lease }] },
        { signal },
      );
    },
    isClosed: async (signal: AbortSignal): Promise<boolean> =>
      (await confirmedRead(etcd, () => etcd.get(CLOSED, { signal }))) !== null,

    /** An item at once, and whenever a claim goes or the record of a machine with `ha` changes. */
    changes: async function* (signal: AbortSignal): AsyncGenerator<void> {
      const { revision } = await etcd.range({ prefix: OPEN.prefix, limit: 1, serializable: true }, { signal });
      yield;
      for await (const { events } of etcd.watch({ prefix: COMPUTE, fromRevision: revision + 1n, signal })) {
        const matters = ({ kind, kv }: (typeof events)[number]): boolean =>
          kind === 'delete'
            ? kv.key.startsWith(CLAIMS.prefix)
            : kv.key.startsWith(VMS.prefix) && readable(vmCodec, kv)?.spec.ha === true;
        if (events.some(matters)) yield;
      }
    },
  };
};
