import { AppError } from '@quorate/core/errors/app-error';
import { type CaFiles, readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { idsOf, readClusterKey } from '@quorate/pki/cluster-key';
import type { RestoredFacts } from './after-restore';

export type KeyFiles = { readonly caFiles: CaFiles; readonly clusterKeyFile: string };
type Question = {
  readonly files: KeyFiles;
  readonly snapshot: string /** Of another cluster key nothing is asked. */;
  readonly dropsSealed?: boolean;
};

/**
 * CA and cluster key on disk must be those that the restored data were written under: a replica with others could not serve them, and nobody could open
 * what is sealed in them. Resolves to the id of the cluster. Throws an error that names the file that is missing or wrong.
 */
export const requireKeysOf = async (
  facts: Pick<RestoredFacts, 'ca' | 'clusterKeyId'>,
  question: Question,
): Promise<string> => {
  const { files, snapshot, dropsSealed = false } = question;
  if (facts.ca === null)
    throw new AppError('CONFLICT', {
      message: `${snapshot} contains no cluster CA record, so it is not a snapshot of a Quorate cluster`,
      hint: 'You can verify and browse this snapshot, but you cannot restore a replica from it.',
    });
  const { certFile, keyFile } = files.caFiles;
  const ca = await readClusterCa(files.caFiles);
  const both =
    'Copy cluster-ca.crt, cluster-ca.key and cluster.key from a voter of the original cluster or from its recovery kit, then retry.';
  if (ca === null)
    throw new AppError('CA_MISSING', {
      message: `the backup requires the CA ${facts.ca.fingerprint}, but ${certFile} does not exist`,
      hint: both,
    });
  // Data of the time before a CA was replaced are ours as well.
  if (ca.fingerprint !== facts.ca.fingerprint && !(await readFormerCas(certFile)).includes(facts.ca.fingerprint))
    throw new AppError('CA_DIVERGED', {
      message: `the CA in ${certFile} has fingerprint ${ca.fingerprint}, but the backup requires ${facts.ca.fingerprint}`,
      hint: both,
      data: { file: certFile, fileFingerprint: ca.fingerprint, rowFingerprint: facts.ca.fingerprint },
    });
  if (ca.keyPem === null)
    throw new AppError('CA_KEY_MISSING', {
      message: `the CA private key ${keyFile} is missing, so the restored cluster could not issue certificates`,
      hint: both,
    });
  await requireClusterKey(facts.clusterKeyId, { file: files.clusterKeyFile, hint: both, dropsSealed });
  return ca.clusterId;
};

type Wanting = { readonly file: string; readonly hint: string; readonly dropsSealed: boolean };

const requireClusterKey = async (wanted: string | null, { file, hint, dropsSealed }: Wanting): Promise<void> => {
  const found = await readClusterKey(file);
  // One of several is enough: the row of the data says which of them is in use.
  if (wanted === null || (found !== null && idsOf(found).includes(wanted))) return;
  if (found === null)
    throw new AppError('CLUSTER_KEY_INVALID', {
      message: `the secrets in the backup are encrypted with cluster key ${wanted}, but ${file} does not exist`,
      hint,
    });
  if (dropsSealed) return;
  throw new AppError('CLUSTER_KEY_DIVERGED', {
    message: `the cluster key in ${file} has the ID ${found.key.keyId}, but the secrets in the backup are encrypted with key ${wanted}`,
    hint,
    data: { file, fileKeyId: found.key.keyId, rowKeyId: wanted },
  });
};
