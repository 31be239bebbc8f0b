/**
 * Prepares the files that an etcd member needs before it starts (CA, cluster key, certificates and identity), and
 * computes its command-line flags.
 */

import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdFlags } from '@quorate/etcd/api';
import { resolveHttpSocket } from '@quorate/etcd/arguments';
import { loadOrCreateClusterCa, readClusterCa } from '@quorate/pki/ca-files';
import { type CaTrust, readTrust } from '@quorate/pki/ca-trust';
import { ensureClientPki } from '@quorate/pki/client-files';
import { loadOrCreateClusterKey, readClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import { peerCommonName } from '@quorate/pki/names';
import { loadRevocationList, revocationFile, type SavedRevocationList } from '@quorate/pki/revocation-list';
import type { ClusterCa } from '@quorate/pki/types';
import type { BootPlan } from './boot-plan';
import { type Identity, readIdentity, writeIdentity } from './identity';
import type { ReplicaUrls } from './urls';

/** The configuration of the local etcd member. */
export type MemberSettings = {
  readonly dataDir: string;
  readonly etcdDir: string;
  readonly caFiles: { readonly certFile: string; readonly keyFile: string };
  readonly clusterKeyFile: string;
  readonly name: string;
  readonly clusterToken: string;
  /** The full member list in bootstrap mode, or null in other modes. */
  readonly initialCluster: string | null;
  readonly binary: string;
  readonly etcdVersion: string;
  readonly timers: { readonly heartbeatMs: number; readonly electionMs: number };
  readonly quotaBackendBytes: number;
  readonly urls: ReplicaUrls;
  /** The Unix socket on which etcd serves its metrics, if the etcd version supports that. */
  readonly httpSocket?: string;
  /** The peer URL that the other members use for this replica until they learn its new address. */
  readonly listedPeerUrl?: string | null;
};

/** The identity, the credentials and the etcd flags of a member that is ready to start. */
export type PreparedMember = {
  readonly identity: Identity;
  readonly ca: ClusterCa;
  /** The CAs that this run trusts. There are two during a CA rotation. */
  readonly trust: CaTrust;
  /** The cluster key. It is null on a learner, and on a voter of a cluster that was created without one. */
  readonly clusterKey: StoredClusterKey | null;
  readonly pkiDir: string;
  /** The certificate revocation list from this host's disk. */
  readonly revocations: { readonly saved: SavedRevocationList; readonly isLost: boolean };
  readonly flags: EtcdFlags;
  /** The URL and the TLS credentials for the daemon's connection to its local etcd. */
  readonly client: { readonly url: string; readonly caPem: string; readonly certPem: string; readonly keyPem: string };
};

/** Returns the directory that contains the replica's certificates and their keys. */
export const getPkiDir = (dataDir: string): string => join(dataDir, 'pki');

/**
 * Prepares the files for the given boot plan. For a join, call it after the cluster's response has been installed.
 *
 * @param joinedCluster - The member list of the cluster that is being joined, or null.
 * @throws AppError `CA_MISSING`, `CA_DIVERGED`, `CERT_INVALID` or `CLUSTER_KEY_INVALID` if a file is missing or
 *   invalid.
 */
export const prepareMember = async (
  settings: MemberSettings,
  plan: BootPlan,
  joinedCluster: string | null,
): Promise<PreparedMember> => {
  const ca = await loadCa(settings, plan);
  const trust = await readTrust(settings.caFiles.certFile, ca);
  const clusterKey = await loadLocalClusterKey(settings, plan);
  const existing = await readIdentity(settings.dataDir);
  const identity: Identity = {
    v: 1,
    clusterId: ca.clusterId,
    memberName: settings.name,
    generation: existing?.generation ?? 1,
    generationSinceMs: existing?.generationSinceMs ?? null,
    peerUrl: settings.urls.peer,
    joinId: existing?.joinId ?? null,
    hasServed: existing?.hasServed ?? false,
    servedBy: existing?.servedBy ?? null,
  };
  if (existing !== null && existing.clusterId !== ca.clusterId)
    throw new AppError('CA_DIVERGED', {
      message: `identity.json in ${settings.dataDir} belongs to cluster ${existing.clusterId}, but the CA in ${settings.caFiles.certFile} belongs to cluster ${ca.clusterId}`,
    });
  const pkiDir = getPkiDir(settings.dataDir);
  const { urls } = settings;
  const hosts = leafHosts([urls.peer, urls.replica, urls.public, ...urls.virtual, settings.listedPeerUrl ?? null]);
  const subject = { clusterId: ca.clusterId, generation: identity.generation, memberName: settings.name, hosts };
  const leaves = await ensureLeaves({ dir: pkiDir, ca, ...subject });
  const revocations = await loadRevocationList(ca, pkiDir);
  // The client sends `localhost` as the TLS server name, because Node.js warns about IP addresses as server names.
  const client = await ensureClientPki({ dir: pkiDir, hosts: [...leafHosts([urls.client]), 'localhost'] });
  await mkdir(dirname(settings.etcdDir), { recursive: true, mode: 0o700 });
  await writeIdentity(settings.dataDir, identity);
  const [caPem, certPem, keyPem] = await Promise.all([
    readFile(client.caFile, 'utf8'),
    readFile(client.client.certFile, 'utf8'),
    readFile(client.client.keyFile, 'utf8'),
  ]);
  return {
    identity,
    ca,
    trust,
    clusterKey,
    pkiDir,
    revocations,
    flags: {
      binary: settings.binary,
      version: settings.etcdVersion,
      name: settings.name,
      dataDir: settings.etcdDir,
      peerUrl: urls.peer,
      listenPeerUrl: urls.listenPeer,
      clientUrl: urls.client,
      // This is resolved once per run, so that a newer etcd that is installed during the run serves its metrics where
      // the daemon expects them.
      httpSocket: resolveHttpSocket({ httpSocket: settings.httpSocket, version: settings.etcdVersion }) ?? undefined,
      initialCluster: formatInitialCluster(settings, plan, joinedCluster),
      initialClusterState: plan.kind === 'join' ? 'existing' : 'new',
      clusterToken: settings.clusterToken,
      heartbeatMs: settings.timers.heartbeatMs,
      electionMs: settings.timers.electionMs,
      quotaBackendBytes: settings.quotaBackendBytes,
      peer: {
        certFile: leaves.peer.certFile,
        keyFile: leaves.peer.keyFile,
        caFile: trust.file,
        allowedCn: peerCommonName(ca.clusterId, identity.generation),
        crlFile: revocationFile(pkiDir),
      },
      client: { certFile: client.server.certFile, keyFile: client.server.keyFile, caFile: client.caFile },
    },
    client: { url: urls.client, caPem, certPem, keyPem },
  };
};

/** Loads the CA. Only the first member of a cluster may create one. */
const loadCa = async (settings: MemberSettings, plan: BootPlan): Promise<ClusterCa> => {
  if (plan.kind === 'new-single') return loadOrCreateClusterCa(settings.caFiles);
  const ca = await readClusterCa(settings.caFiles);
  if (ca) return ca;
  throw new AppError('CA_MISSING', {
    message: `the cluster CA certificate ${settings.caFiles.certFile} is missing`,
    hint: "Copy this cluster's CA files from any voter, or join this replica again.",
  });
};

/**
 * Loads the cluster key, which is created together with the CA. A member without one gets it after its etcd has started
 * (see `reconcile-cluster-key.ts`).
 */
const loadLocalClusterKey = ({ clusterKeyFile }: MemberSettings, plan: BootPlan): Promise<StoredClusterKey | null> =>
  plan.kind === 'new-single' ? loadOrCreateClusterKey(clusterKeyFile) : readClusterKey(clusterKeyFile);

/**
 * Returns the value of `--initial-cluster`. A member with data reads the member list from its write-ahead log, but the
 * flag must still name the member itself.
 */
const formatInitialCluster = (settings: MemberSettings, plan: BootPlan, joinedCluster: string | null): string => {
  if (plan.kind === 'new-bootstrap' && settings.initialCluster !== null) return settings.initialCluster;
  return joinedCluster ?? `${settings.name}=${settings.urls.peer}`;
};
