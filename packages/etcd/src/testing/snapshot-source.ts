import { readFileSync } from 'node:fs';
import type { EtcdFlags } from '../api';
import type { SnapshotSource } from '../snapshot-stream';

/**
 * Builds the `SnapshotSource` of a test member. The member's server certificate is also used as the client certificate.
 */
export const toSnapshotSource = ({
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
