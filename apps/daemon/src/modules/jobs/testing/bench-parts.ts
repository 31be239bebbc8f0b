/**
 * The direct etcd connection that `npm run bench:jobs` uses as a baseline. The benchmark loads a bundle of this file.
 * Production code does not import it.
 */
import { createEtcdClient } from '@quorate/etcd/client';

type ConnectOptions = {
  readonly url: string;
  readonly certs: { readonly caPem: string; readonly certPem: string; readonly keyPem: string };
};

/** The key prefix for the raw etcd baseline. It is outside Quorate's keys, so that no daemon watches the writes. */
const RAW_PREFIX = '/bench/raw/';

/** Connects a client that writes directly to etcd, without the job engine. */
export const connectRaw = ({ url, certs }: ConnectOptions) => {
  const client = createEtcdClient({ url, ...certs });
  let count = 0;
  return {
    put: async (value: Uint8Array): Promise<void> => {
      count += 1;
      await client.txn(
        { compares: [], then: [{ kind: 'put', key: `${RAW_PREFIX}${process.pid}-${count}`, value }] },
        { timeoutMs: 30_000 },
      );
    },
    /** Returns the number of Raft entries that the cluster has committed. */
    countCommits: async (): Promise<number> => Number((await client.status()).raftIndex),
    close: async (): Promise<void> => client.close(),
  };
};
