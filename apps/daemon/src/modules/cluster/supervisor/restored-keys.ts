// Verifies during a restore that the CA and the cluster key on disk match the restored data.

import { AppError } from '@quorate/core/errors/app-error';
import { type CaFiles, readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { listKeyIds, readClusterKey } from '@quorate/pki/cluster-key';
import type { RestoredFacts } from './after-restore';

/** The paths of the CA files and the cluster key file. */
export type KeyFiles = { readonly caFiles: CaFiles; readonly clusterKeyFile: string };
type KeyCheckOptions = {
  readonly files: KeyFiles;
  readonly snapshot: string;
  /** Whether to accept a different cluster key, because the encrypted data will be dropped. */
  readonly dropsEncrypted?: boolean;
};

/**
 * Checks that the CA and the cluster key on disk are those with which the restored data was written. With other keys, a
 * replica could neither serve the data nor decrypt its secrets.
 *
 * @returns The cluster ID.
 * @throws AppError `CONFLICT` if the snapshot does not come from a Quorate cluster.
 * @throws AppError `CA_MISSING`, `CA_DIVERGED`, `CA_KEY_MISSING`, `CLUSTER_KEY_INVALID` or `CLUSTER_KEY_DIVERGED` with
 *   the name of the missing or wrong file.
 */
export const requireMatchingKeys = async (
  facts: Pick<RestoredFacts, 'ca' | 'clusterKeyId'>,
  options: KeyCheckOptions,
): Promise<string> => {
  const { files, snapshot, dropsEncrypted = false } = options;
  if (facts.ca === null)
    throw new AppError('CONFLICT', {
      message: `${snapshot} contains no cluster CA record, so it is not a snapshot of a Quorate cluster`,
      hint: 'You can verify and browse this snapshot, but you cannot restore a replica from it.',
    });
  const { certFile, keyFile } = files.caFiles;
  const ca = await readClusterCa(files.caFiles);
  const hint =
    'Copy cluster-ca.crt, cluster-ca.key and cluster.key from a voter of the original cluster or from its recovery kit, then retry.';
  if (ca === null)
    throw new AppError('CA_MISSING', {
      message: `the backup requires the CA ${facts.ca.fingerprint}, but ${certFile} does not exist`,
      hint,
    });
  // Data that predates a CA rotation also belongs to this cluster.
  if (ca.fingerprint !== facts.ca.fingerprint && !(await readFormerCas(certFile)).includes(facts.ca.fingerprint))
    throw new AppError('CA_DIVERGED', {
      message: `the CA in ${certFile} has fingerprint ${ca.fingerprint}, but the backup requires ${facts.ca.fingerprint}`,
      hint,
      data: { file: certFile, fileFingerprint: ca.fingerprint, rowFingerprint: facts.ca.fingerprint },
    });
  if (ca.keyPem === null)
    throw new AppError('CA_KEY_MISSING', {
      message: `the CA private key ${keyFile} is missing, so the restored cluster could not issue certificates`,
      hint,
    });
  await requireClusterKey(facts.clusterKeyId, { file: files.clusterKeyFile, hint, dropsEncrypted });
  return ca.clusterId;
};

type ClusterKeyCheckOptions = { readonly file: string; readonly hint: string; readonly dropsEncrypted: boolean };

const requireClusterKey = async (
  requiredKeyId: string | null,
  { file, hint, dropsEncrypted }: ClusterKeyCheckOptions,
): Promise<void> => {
  const localKey = await readClusterKey(file);
  // Any key in the file may match, because the record in the restored data determines which key is used.
  if (requiredKeyId === null || (localKey !== null && listKeyIds(localKey).includes(requiredKeyId))) return;
  if (localKey === null)
    throw new AppError('CLUSTER_KEY_INVALID', {
      message: `the secrets in the backup are encrypted with cluster key ${requiredKeyId}, but ${file} does not exist`,
      hint,
    });
  if (dropsEncrypted) return;
  throw new AppError('CLUSTER_KEY_DIVERGED', {
    message: `the cluster key in ${file} has the ID ${localKey.key.keyId}, but the secrets in the backup are encrypted with key ${requiredKeyId}`,
    hint,
    data: { file, fileKeyId: localKey.key.keyId, rowKeyId: requiredKeyId },
  });
};
