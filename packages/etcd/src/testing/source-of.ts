import { readFileSync } from 'node:fs';
import type { EtcdFlags } from '../api';
import type { SnapshotSource } from '../snapshot-stream';

/** How a member of a test is reached, and where its data lie: its certificate is server and client. */
export const sourceOf = ({
  clientUrl,
  client,
  dataDir,
}: Pick<EtcdFlags, 'clientUrl' | 'client' | 'dataDir'>): SnapshotSource => ({
  member: {
    url: clientUrl,
    caPem: readFileSync(client.caFile, 'utf8'),
    certPem: readFileSync(client.certFile, 'utf8'),
    keyPem: readFileSync(client.keyFile, 'utf8'),
  },
  etcdDir: dataDir,
});
