// Holds the replica's current CA, cluster key and certificates in memory, and reloads them after a renewal or rotation.

import { readFileSync } from 'node:fs';
import { createReplicaClient, type ReplicaClient } from '@quorate/host/replica-client';
import type { CaTrust } from '@quorate/pki/ca-trust';
import type { StoredClusterKey } from '@quorate/pki/cluster-key';
import { leafExpiry, leafFiles } from '@quorate/pki/leaf-files';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import type { ClusterCa } from '@quorate/pki/types';

/** The replica's current credentials, and the client that presents them to other replicas. */
export type Keyring = {
  readonly ca: () => ClusterCa;
  /** The CAs that this run trusts. They are fixed at startup. */
  readonly trust: CaTrust;
  readonly pkiDir: string;
  /**
   * Returns the key for encryption and key derivation, or null on a learner and on a voter that has not received it
   * yet. Call it for each use and do not cache the result.
   */
  readonly clusterKey: () => ClusterKey | null;
  /**
   * Returns the key text to send to another voter, or null until the key has been verified against the record in etcd.
   */
  readonly clusterKeyText: () => string | null;
  /** Sets the cluster key. Call it after the key has been written to disk and verified against the record in etcd. */
  readonly setClusterKey: (next: StoredClusterKey) => void;
  readonly client: () => ReplicaClient;
  readonly certificates: () => readonly { readonly file: string; readonly notAfter: Date }[];
  /** Reloads the client and the expiry dates after the certificates or the CA key changed on disk. */
  readonly reloadPki: (next: ClusterCa) => Promise<void>;
};

type InitialCredentials = {
  readonly ca: ClusterCa;
  readonly trust: CaTrust;
  readonly clusterKey: StoredClusterKey | null;
  readonly pkiDir: string;
};

/** Creates the keyring from the credentials that were loaded at startup. */
export const createKeyring = (initial: InitialCredentials): Keyring => {
  let { ca, clusterKey } = initial;
  let isKeyVerified = false;
  const { trust, pkiDir } = initial;
  const createClient = () => openReplicaClient(pkiDir, { certPem: trust.pem });
  let client = createClient();
  let certificates: { file: string; notAfter: Date }[] = [];
  return {
    ca: () => ca,
    trust,
    pkiDir,
    clusterKey: () => clusterKey?.key ?? null,
    clusterKeyText: () => (isKeyVerified ? (clusterKey?.text ?? null) : null),
    setClusterKey: (next) => {
      clusterKey = next;
      isKeyVerified = true;
    },
    client: () => client,
    certificates: () => certificates,
    reloadPki: async (next) => {
      ca = next;
      // Let pending requests finish, so that the monthly certificate renewal does not fail a poll or a transfer.
      client.close('gently');
      client = createClient();
      certificates = await leafExpiry(pkiDir);
    },
  };
};

/**
 * Creates a mutual TLS client for other replicas that presents this replica's certificate and trusts only the given CA.
 */
export const openReplicaClient = (pkiDir: string, ca: Pick<ClusterCa, 'certPem'>): ReplicaClient => {
  const { replica } = leafFiles(pkiDir);
  return createReplicaClient({
    ...pinnedTlsOptions(ca.certPem),
    cert: readFileSync(replica.certFile, 'utf8'),
    key: readFileSync(replica.keyFile, 'utf8'),
  });
};
