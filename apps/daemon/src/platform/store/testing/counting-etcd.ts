// Test helpers that measure the cost of range reads and fill etcd with keys.

import type { EtcdClient, Op } from '@quorate/etcd/api';

/** `walked` is the number of keys that etcd scanned in its index. `sent` is the number of keys that it returned. */
export type ReadCost = { reads: number; walked: number; sent: number };

/** Wraps a client to count range reads. `measureCost` runs a function and returns the cost of its reads. */
export const countingEtcd = (client: EtcdClient) => {
  let cost: ReadCost = { reads: 0, walked: 0, sent: 0 };
  const range: EtcdClient['range'] = async (options, call) => {
    const read = await client.range(options, call);
    cost = { reads: cost.reads + 1, walked: cost.walked + Number(read.count), sent: cost.sent + read.kvs.length };
    return read;
  };
  const measureCost = async (work: () => Promise<unknown>): Promise<ReadCost> => {
    cost = { reads: 0, walked: 0, sent: 0 };
    await work();
    return cost;
  };
  return { etcd: { ...client, range }, measureCost };
};

/** Writes many keys in few transactions. */
export const putAll = async (
  client: Pick<EtcdClient, 'txn'>,
  entries: readonly (readonly [key: string, value: unknown])[],
): Promise<void> => {
  const ops = entries.map(([key, value]): Op => ({ kind: 'put', key, value: Buffer.from(JSON.stringify(value)) }));
  for (let offset = 0; offset < ops.length; offset += 500)
    await client.txn({ compares: [], then: ops.slice(offset, offset + 500) }, { timeoutMs: 30_000 });
};
