import type { EtcdClient, Op } from '@quorate/etcd/api';

/** `walked`: keys that etcd went through in its index. `sent`: those that it answered with. */
export type ReadCost = { reads: number; walked: number; sent: number };

/** The same client; `costOf` tells what the range reads of a piece of work came to. */
export const countingEtcd = (client: EtcdClient) => {
  let cost: ReadCost = { reads: 0, walked: 0, sent: 0 };
  const range: EtcdClient['range'] = async (options, call) => {
    const read = await client.range(options, call);
    cost = { reads: cost.reads + 1, walked: cost.walked + Number(read.count), sent: cost.sent + read.kvs.length };
    return read;
  };
  const costOf = async (work: () => Promise<unknown>): Promise<ReadCost> => {
    cost = { reads: 0, walked: 0, sent: 0 };
    await work();
    return cost;
  };
  return { etcd: { ...client, range }, costOf };
};

/** Writes many keys in few transactions. */
export const putAll = async (
  client: Pick<EtcdClient, 'txn'>,
  rows: readonly (readonly [key: string, value: unknown])[],
): Promise<void> => {
  const ops = rows.map(([key, value]): Op => ({ kind: 'put', key, value: Buffer.from(JSON.stringify(value)) }));
  for (let at = 0; at < ops.length; at += 500)
    await client.txn({ compares: [], then: ops.slice(at, at + 500) }, { timeoutMs: 30_000 });
};
