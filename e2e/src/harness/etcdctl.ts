import path from 'node:path';
import type { Replica } from './replica';

/** Returns the etcdctl flags (endpoint and client certificate) for connecting to a replica's etcd member. */
export const etcdctlFlags = (replica: Replica): readonly string[] => {
  const pki = path.join(replica.dataDir, 'pki');
  return [
    `--endpoints=https://${replica.address.clientHost}:${replica.address.clientPort}`,
    `--cacert=${path.join(pki, 'client-ca.crt')}`,
    `--cert=${path.join(pki, 'client.crt')}`,
    `--key=${path.join(pki, 'client.key')}`,
  ];
};
