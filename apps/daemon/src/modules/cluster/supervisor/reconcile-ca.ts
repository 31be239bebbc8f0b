// Verifies at startup that the CA on this replica's disk is the CA that is recorded in etcd.

import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterCa } from '@quorate/pki/types';
import type { CaStore } from '../../certificates/ca-store';

/** The CA on this host's disk, with the fingerprints of the other CAs that the host knows. */
export type LocalCa = {
  readonly ca: ClusterCa;
  readonly certFile: string;
  /** The fingerprints of the CAs that this run trusts. There are two during a CA rotation. */
  readonly trusted?: readonly string[];
  /** The fingerprints of the cluster's former CAs, as far as this host knows them. */
  readonly former?: readonly string[];
};

/**
 * Compares the CA on disk with the CA record in etcd. The first member of a new cluster creates the record.
 *
 * During a CA rotation, the record may name either trusted CA. If the record names a former CA because the data
 * predates a rotation, the function replaces it with the current CA.
 *
 * @returns Whether the cluster is new, and the fingerprints of the former CAs in the record.
 * @throws AppError `CA_DIVERGED` if the CAs differ, because a replica must not serve with another CA than its cluster.
 */
export const reconcileCa = async (
  store: CaStore,
  local: LocalCa,
  signal: AbortSignal,
): Promise<{ isNew: boolean; former: readonly string[] }> => {
  const { ca, trusted = [], former = [] } = local;
  const existing = await store.get({ signal });
  const localRecord = { v: 1 as const, certPem: ca.certPem, fingerprint: ca.fingerprint, clusterId: ca.clusterId };
  const isNew = existing === null && (await store.create(localRecord, { signal }));
  const record = existing ?? (await store.get({ signal }));
  if (record !== null && (record.fingerprint === ca.fingerprint || trusted.includes(record.fingerprint)))
    return { isNew, former: record.former ?? [] };
  if (record !== null && former.includes(record.fingerprint)) {
    // The first replica that gets here updates the record for all replicas.
    await store.supersede({ ...localRecord, former: [...former] }, { signal });
    return { isNew: false, former };
  }
  throw new AppError('CA_DIVERGED', {
    message: `the CA file ${local.certFile} has fingerprint ${ca.fingerprint}, but the CA recorded in etcd is ${record?.fingerprint ?? 'missing'}`,
    hint: `Copy the matching CA certificate from any voter to ${local.certFile}, or restore a cluster backup that belongs to this CA.`,
    data: { file: local.certFile, fileFingerprint: ca.fingerprint, rowFingerprint: record?.fingerprint ?? null },
  });
};
