import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterCa } from '@quorate/pki/api';
import type { CaStore } from '../certificates/ca-store';

export type LocalCa = {
  readonly ca: ClusterCa;
  readonly certFile: string;
  /** Fingerprints of the CAs that this run trusts: two while one replaces the other. */
  readonly trusted?: readonly string[];
  /** Of those that this cluster had before, as this host knows. */
  readonly former?: readonly string[];
};

/**
 * Compares the CA on disk with the CA row in etcd; the first member of a new cluster writes the row. Throws CA_DIVERGED naming both sides:
 * a replica that trusts another CA than its cluster must not serve. While a CA is replaced the row may name either of both; and in data of the
 * time before, where it names a former one, the present one takes its place. Resolves to whether the cluster is new, and to the former CAs that
 * the row knows of.
 */
export const reconcileCa = async (
  store: CaStore,
  local: LocalCa,
  signal: AbortSignal,
): Promise<{ isNew: boolean; former: readonly string[] }> => {
  const { ca, trusted = [], former = [] } = local;
  const found = await store.get({ signal });
  const own = { v: 1 as const, certPem: ca.certPem, fingerprint: ca.fingerprint, clusterId: ca.clusterId };
  const isNew = found === null && (await store.create(own, { signal }));
  const row = found ?? (await store.get({ signal }));
  if (row !== null && (row.fingerprint === ca.fingerprint || trusted.includes(row.fingerprint)))
    return { isNew, former: row.former ?? [] };
  if (row !== null && former.includes(row.fingerprint)) {
    // Whoever is first does it for all.
    await store.supersede({ ...own, former: [...former] }, { signal });
    return { isNew: false, former };
  }
  throw new AppError('CA_DIVERGED', {
    message: `the CA file ${local.certFile} has fingerprint ${ca.fingerprint}, but the CA recorded in etcd is ${row?.fingerprint ?? 'missing'}`,
    hint: `Copy the matching CA certificate from any voter to ${local.certFile}, or restore a cluster backup that belongs to this CA.`,
    data: { file: local.certFile, fileFingerprint: ca.fingerprint, rowFingerprint: row?.fingerprint ?? null },
  });
};
