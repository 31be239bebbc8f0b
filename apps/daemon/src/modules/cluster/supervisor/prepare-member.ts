/** Makes sure that a member can start: CA, certificates, identity. Everything is on disk before etcd runs. */

import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdFlags } from '@quorate/etcd/api';
import { httpSocketOf } from '@quorate/etcd/arguments';
import type { ClusterCa } from '@quorate/pki/api';
import { loadOrCreateClusterCa, readClusterCa } from '@quorate/pki/ca-files';
import { type CaTrust, readTrust } from '@quorate/pki/ca-trust';
import { ensureClientPki } from '@quorate/pki/client-files';
import { loadOrCreateClusterKey, readClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { ensureLeaves } from '@quorate/pki/leaf-files';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import { peerCommonName } from '@quorate/pki/names';
import { openRevocationList, revocationFile, type SavedList } from '@quorate/pki/revocation-list';
import type { BootPlan } from './boot-plan';
import { type Identity, readIdentity, writeIdentity } from './identity';
import type { ReplicaUrls } from './urls';

export type MemberSettings = {
  readonly dataDir: string;
  readonly etcdDir: string;
  readonly caFiles: { readonly certFile: string; readonly keyFile: string };
  readonly clusterKeyFile: string;
  readonly name: string;
  readonly clusterToken: string;
  /** Mode bootstrap: the full list. */
  readonly initialCluster: string | null;
  readonly binary: string;
  readonly etcdVersion: string;
  readonly timers: { readonly heartbeatMs: number; readonly electionMs: number };
  readonly quotaBackendBytes: number;
  readonly urls: ReplicaUrls;
  /** Where etcd is to serve its metrics, if it can. */
  readonly httpSocket?: string;
  /** Where the others look for this replica until they know better. */
  readonly listedPeerUrl?: string | null;
};

export type PreparedMember = {
  readonly identity: Identity;
  readonly ca: ClusterCa;
  /** The CAs that this start trusts: two while one replaces the other. */
  readonly trust: CaTrust;
  /** Null on a learner, and on a voter of a cluster that began without one. */
  readonly clusterKey: StoredClusterKey | null;
  readonly pkiDir: string;
  /** Certificates that ended before their time, as far as this disk knows. */
  readonly ended: { readonly saved: SavedList; readonly isLost: boolean };
  readonly flags: EtcdFlags;
  /** For the daemon's own connection to its etcd. */
  readonly client: { readonly url: string; readonly caPem: string; readonly certPem: string; readonly keyPem: string };
};

export const pkiDirOf = (dataDir: string): string => join(dataDir, 'pki');

/** Prepares the start that was planned; `join` comes here after its answer is installed. Throws CA_MISSING, CERT_INVALID, CLUSTER_KEY_INVALID. */
export const prepareMember = async (
  settings: MemberSettings,
  plan: BootPlan,
  joinedCluster: string | null,
): Promise<PreparedMember> => {
  const ca = await loadCa(settings, plan);
  const trust = await readTrust(settings.caFiles.certFile, ca);
  const clusterKey = await loadClusterKey(settings, plan);
  const found = await readIdentity(settings.dataDir);
  const identity: Identity = {
    v: 1,
    clusterId: ca.clusterId,
    memberName: settings.name,
    generation: found?.generation ?? 1,
    generationSinceMs: found?.generationSinceMs ?? null,
    peerUrl: settings.urls.peer,
    joinId: found?.joinId ?? null,
    hasServed: found?.hasServed ?? false,
    servedBy: found?.servedBy ?? null,
    quorateVersion: found?.quorateVersion,
  };
  if (found !== null && found.clusterId !== ca.clusterId)
    throw new AppError('CA_DIVERGED', {
      message: `identity.json in ${settings.dataDir} belongs to cluster ${found.clusterId}, but the CA in ${settings.caFiles.certFile} belongs to cluster ${ca.clusterId}`,
    });
  const pkiDir = pkiDirOf(settings.dataDir);
  const { urls } = settings;
  const hosts = leafHosts([urls.peer, urls.replica, urls.public, ...urls.virtual, settings.listedPeerUrl ?? null]);
  const subject = { clusterId: ca.clusterId, generation: identity.generation, memberName: settings.name, hosts };
  const leaves = await ensureLeaves({ dir: pkiDir, ca, ...subject, replaceKeys: true });
  const ended = await openRevocationList(ca, pkiDir);
  // TLS to an address is asked for by the name localhost (Node warns about addresses as server names).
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
    ended,
    flags: {
      binary: settings.binary,
      version: settings.etcdVersion,
      name: settings.name,
      dataDir: settings.etcdDir,
      peerUrl: urls.peer,
      listenPeerUrl: urls.listenPeer,
      clientUrl: urls.client,
      // Once for a run: a newer etcd that is installed meanwhile serves them where they are looked for.
      httpSocket: httpSocketOf({ httpSocket: settings.httpSocket, version: settings.etcdVersion }) ?? undefined,
      initialCluster: initialClusterOf(settings, plan, joinedCluster),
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

/** Only the first member of a cluster makes a CA; everybody else must find one. */
const loadCa = async (settings: MemberSettings, plan: BootPlan): Promise<ClusterCa> => {
  if (plan.kind === 'new-single') return loadOrCreateClusterCa(settings.caFiles);
  const ca = await readClusterCa(settings.caFiles);
  if (ca) return ca;
  throw new AppError('CA_MISSING', {
    message: `the cluster CA certificate ${settings.caFiles.certFile} is missing`,
    hint: "Copy this cluster's CA files from any voter, or join this replica again.",
  });
};

/** Made together with the CA. A member that began without one gets it once its etcd runs (`cluster-key-row.ts`). */
const loadClusterKey = ({ clusterKeyFile }: MemberSettings, plan: BootPlan): Promise<StoredClusterKey | null> =>
  plan.kind === 'new-single' ? loadOrCreateClusterKey(clusterKeyFile) : readClusterKey(clusterKeyFile);

/** A member with data reads its members from the write-ahead log; the flag still has to name itself. */
const initialClusterOf = (settings: MemberSettings, plan: BootPlan, joinedCluster: string | null): string => {
  if (plan.kind === 'new-bootstrap' && settings.initialCluster !== null) return settings.initialCluster;
  return joinedCluster ?? `${settings.name}=${settings.urls.peer}`;
};
