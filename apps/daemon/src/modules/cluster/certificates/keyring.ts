import { readFileSync } from 'node:fs';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import type { ClusterCa } from '@quorate/pki/api';
import type { CaTrust } from '@quorate/pki/ca-trust';
import type { StoredClusterKey } from '@quorate/pki/cluster-key';
import { leafExpiry, leafFiles } from '@quorate/pki/leaf-files';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { ClusterKey } from '@quorate/pki/seal';

/** The CA, the cluster key and the certificates that this replica holds now, and the client that shows them to other replicas. */
export type Keyring = {
  readonly ca: () => ClusterCa;
  /** Whom this run trusts, as it began. */
  readonly trust: CaTrust;
  readonly pkiDir: string;
  /** For sealing and deriving. Null on a learner, and on a voter that has not received it yet: ask each time, never keep it. */
  readonly clusterKey: () => ClusterKey | null;
  /** The line that another voter is given; null until the key was compared with the row in etcd. */
  readonly clusterKeyText: () => string | null;
  /** After it was made or received, written to disk, and compared with the row in etcd. */
  readonly setClusterKey: (next: StoredClusterKey) => void;
  readonly client: () => ReplicaClient;
  readonly certificates: () => readonly { readonly file: string; readonly notAfter: Date }[];
  /** After certificates or CA key changed on disk. */
  readonly reloadPki: (next: ClusterCa) => Promise<void>;
};

type Prepared = {
  readonly ca: ClusterCa;
  readonly trust: CaTrust;
  readonly clusterKey: StoredClusterKey | null;
  readonly pkiDir: string;
};

export const createKeyring = (prepared: Prepared): Keyring => {
  let { ca, clusterKey } = prepared;
  let isSettled = false;
  const { trust, pkiDir } = prepared;
  const open = () => openReplicaClient(pkiDir, { certPem: trust.pem });
  let client = open();
  let certificates: { file: string; notAfter: Date }[] = [];
  return {
    ca: () => ca,
    trust,
    pkiDir,
    clusterKey: () => clusterKey?.key ?? null,
    clusterKeyText: () => (isSettled ? (clusterKey?.text ?? null) : null),
    setClusterKey: (next) => {
      clusterKey = next;
      isSettled = true;
    },
    client: () => client,
    certificates: () => certificates,
    reloadPki: async (next) => {
      ca = next;
      // Certificates are renewed each month: no look at another replica, and no copy, is to fail for it.
      client.close('gently');
      client = open();
      certificates = await leafExpiry(pkiDir);
    },
  };
};

export const openReplicaClient = (pkiDir: string, ca: Pick<ClusterCa, 'certPem'>): ReplicaClient => {
  const { replica } = leafFiles(pkiDir);
  return createReplicaClient({
    ...pinnedTlsOptions(ca.certPem),
    cert: readFileSync(replica.certFile, 'utf8'),
    key: readFileSync(replica.keyFile, 'utf8'),
  });
};
