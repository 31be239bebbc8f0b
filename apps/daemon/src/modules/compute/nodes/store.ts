/** Records of nodes, by name, and beside each a key that lives as long as its heartbeats come: they renew its lease, which writes nothing. */
import { randomUUID } from 'node:crypto';
import { NodeFactsSchema } from '@quorate/core/compute/node';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keysIn } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd, readable, type Stored } from '../../../platform/store/records';
import { grantLease, type Txn } from '../../../platform/store/txn';

const NODES = keysIn('compute/nodes');
const ALIVE = keysIn('compute/nodes-alive');
/** Of both kinds. */
const BOTH = NODES.prefix.slice(0, -1);

const RowSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** Whoever holds its private key is this node. Null: the replica of this name is. */
  publicKeyPem: z.string().nullable(),
  facts: NodeFactsSchema,
  /** As it was told last; it follows the other key. */
  isAlive: z.boolean(),
  sinceMs: z.number().int(),
  isDrained: z.boolean(),
  /** No new VMs are placed on the node. Absent in records of 0.3.2. */
  isCordoned: z.boolean().optional(),
  joinedAtMs: z.number().int(),
});
export type NodeRow = z.infer<typeof RowSchema>;
export type NodeRecord = Pick<Stored<NodeRow>, 'value' | 'modRevision'>;
export const nodeCodec = createCodec(RowSchema);

/** `leases`: of those whose heartbeats come. */
export type KnownNodes = {
  readonly records: ReadonlyMap<string, NodeRecord>;
  readonly leases: ReadonlyMap<string, bigint>;
};

export const createNodesStore = (
  etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'leaseKeepAliveOnce' | 'watch'>,
) => {
  const rows = createRecords(etcd, { schema: RowSchema, ...NODES });
  const absent = (key: string): Compare => ({ kind: 'create-revision', key, equals: 0n });
  return {
    /** Throws RECORD_UNREADABLE. */
    get: (name: string, signal: AbortSignal): Promise<NodeRecord | null> => rows.get(name, { signal }),
    list: async (signal: AbortSignal): Promise<readonly NodeRow[]> =>
      (await rows.list({ signal })).records.map(({ value }) => value),
    /** All as this member has them, and again after each change. */
    follow: async function* (signal: AbortSignal): AsyncGenerator<KnownNodes> {
      const known = { records: new Map<string, NodeRecord>(), leases: new Map<string, bigint>() };
      const take = (kv: KeyValue, isThere: boolean): void => {
        const name = kv.key.slice(kv.key.lastIndexOf('/') + 1);
        if (kv.key.startsWith(ALIVE.prefix))
          return void (isThere ? known.leases.set(name, kv.lease) : known.leases.delete(name));
        const value = isThere ? readable(nodeCodec, kv) : null;
        if (value === null) known.records.delete(name);
        else known.records.set(name, { value, modRevision: kv.modRevision });
      };
      const { kvs, revision } = await etcd.range({ prefix: BOTH, serializable: true }, { signal });
      for (const kv of kvs) take(kv, true);
      yield known;
      for await (const { events } of etcd.watch({ prefix: BOTH, fromRevision: revision + 1n, signal })) {
        for (const { kind, kv } of events) take(kv, kind === 'put');
        yield known;
      }
    },
    /** False: it has ended. */
    keepAlive: async (lease: bigint, signal: AbortSignal): Promise<boolean> =>
      (await etcd.leaseKeepAliveOnce(lease, { signal })).ttlSeconds > 0,

    /** Parts of transactions. 0: there is none. */
    unchanged: (name: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: NODES.keyOf(name), equals }),
    silent: (name: string): Compare => absent(ALIVE.keyOf(name)),
    notEnded: (serial: string): Compare => absent(keysIn('ended-certificates').keyOf(serial)),
    put: (row: NodeRow): Op => ({ kind: 'put', key: NODES.keyOf(row.name), value: nodeCodec.encode(row) }),
    remove: (name: string): readonly Op[] => [NODES, ALIVE].map(({ keyOf }) => ({ kind: 'delete', key: keyOf(name) })),
    /** Under a new lease. */
    alive: async (name: string, ttlSeconds: number, signal: AbortSignal): Promise<Txn> => {
      const key = ALIVE.keyOf(name);
      const before = await confirmedRead(etcd, () => etcd.get(key, { signal }));
      const lease = await grantLease({ etcd }, ttlSeconds, { signal });
      const value = Buffer.from(JSON.stringify({ v: 1, by: randomUUID() }));
      return {
        compares: [{ kind: 'mod-revision', key, equals: before?.modRevision ?? 0n }],
        then: [{ kind: 'put', key, value, lease }],
      };
    },
  };
};
export type NodesStore = ReturnType<typeof createNodesStore>;
