/**
 * Handles the CA and the cluster key from a recovery kit during a restore. The keys are staged next to the new data,
 * and are installed at the configured paths only after the restore has passed its commit point. A failed or killed
 * restore therefore never leaves a CA on a host without data, where the next start would create an empty cluster with
 * it.
 */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { addFormerCas, readFormerCas } from '@quorate/pki/ca-trust';
import type { KeyFiles } from './restored-keys';

/** The keys from a decrypted recovery kit. */
export type KitKeys = Pick<RecoveryKitContent, 'caCert' | 'caKey' | 'clusterKey' | 'formerCas'> & {
  /** The creation time of the kit, in ISO 8601 format. */
  readonly createdAt: string;
};

/** Returns the paths of the key files in a staging directory. */
export const stagedKeyFiles = (directory: string): KeyFiles => ({
  caFiles: { certFile: join(directory, 'cluster-ca.crt'), keyFile: join(directory, 'cluster-ca.key') },
  clusterKeyFile: join(directory, 'cluster.key'),
});

/** Writes the keys from a recovery kit to a staging directory and returns their paths. */
export const stageKeys = async (directory: string, keys: KitKeys): Promise<KeyFiles> => {
  const staged = stagedKeyFiles(directory);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const { file, text } of pairFilesWithContents(staged, keys)) await writeFileAtomic(file, text);
  await addFormerCas(staged.caFiles.certFile, keys.formerCas);
  return staged;
};

/** Returns the existing key files whose contents differ from the recovery kit. */
export const findDifferingKeyFiles = async (keyFiles: KeyFiles, keys: KitKeys): Promise<readonly string[]> => {
  const differing: string[] = [];
  for (const { file, text } of pairFilesWithContents(keyFiles, keys)) {
    const existing = await readFileIfExists(file);
    if (existing !== null && existing.trim() !== text.trim()) differing.push(file);
  }
  return differing;
};

/**
 * Checks that the key files on this host are either missing or identical to those in the kit.
 *
 * @throws AppError `CONFLICT` if a file differs.
 */
export const requireNoOtherKeys = async (keyFiles: KeyFiles, keys: KitKeys): Promise<void> => {
  const [file] = await findDifferingKeyFiles(keyFiles, keys);
  if (file === undefined) return;
  throw new AppError('CONFLICT', {
    message: `${file} already exists and differs from the file in the recovery kit`,
    hint: "To restore the recovery kit's cluster on this host, use --force. This moves the existing CA, cluster key and all other data to set-aside/.",
    data: { file },
  });
};

/** Copies the staged keys to their configured paths. The function is idempotent and skips missing staged files. */
export const installStagedKeys = async (directory: string, keyFiles: KeyFiles): Promise<void> => {
  const staged = stagedKeyFiles(directory);
  for (const [from, to] of zip(listKeyFiles(staged), listKeyFiles(keyFiles))) {
    const text = await readFileIfExists(from);
    if (text === null) continue;
    await mkdir(dirname(to), { recursive: true, mode: 0o700 });
    await writeFileAtomic(to, text);
    await syncDirectory(dirname(to));
  }
  await addFormerCas(keyFiles.caFiles.certFile, await readFormerCas(staged.caFiles.certFile));
};

/**
 * Rewrites a key mismatch error so that it refers to the recovery kit, because the staged files that it names are
 * deleted by the time a user sees it. Other errors are returned unchanged. `takenAt` is the time of the snapshot, or
 * null if it is unknown.
 */
export const toKitError = (
  error: unknown,
  { createdAt, takenAt }: { readonly createdAt: string; readonly takenAt: string | null },
): unknown => {
  if (!isAppError(error, 'CA_DIVERGED') && !isAppError(error, 'CLUSTER_KEY_DIVERGED')) return error;
  const { rowFingerprint, fileFingerprint, rowKeyId, fileKeyId } = error.data;
  const isCa = error.code === 'CA_DIVERGED';
  const kit = isCa
    ? { kind: 'CA' as const, has: String(fileFingerprint), needs: String(rowFingerprint) }
    : { kind: 'cluster key' as const, has: String(fileKeyId), needs: String(rowKeyId) };
  return kitMismatchError(
    isCa ? 'CA_DIVERGED' : 'CLUSTER_KEY_DIVERGED',
    { ...kit, createdAt, takenAt, canDrop: !isCa },
    error,
  );
};

type KitMismatch = {
  readonly kind: 'CA' | 'cluster key';
  readonly has: string;
  readonly needs: string;
  readonly createdAt: string;
  readonly takenAt: string | null;
  /** Whether the backup can be restored without the required key, by dropping the encrypted data. */
  readonly canDrop: boolean;
};

/**
 * Creates the error for a recovery kit that does not contain the key that a backup requires. The backup itself is
 * intact. A newer kit also contains the older keys.
 */
export const kitMismatchError = (
  code: 'CA_DIVERGED' | 'CLUSTER_KEY_DIVERGED',
  { kind, has, needs, createdAt, takenAt, canDrop }: KitMismatch,
  cause?: unknown,
): AppError =>
  new AppError(code, {
    message: `this recovery kit (created ${formatTime(createdAt)}) contains the ${kind} ${has}, but the backup requires the ${kind} ${needs}`,
    hint: [
      `The backup is intact. Use a recovery kit created ${takenAt === null ? 'later' : `after ${formatTime(takenAt)}`}, or a backup from the time of this kit. "quorated recovery-kit open FILE" shows the contents of a kit.`,
      ...(canDrop
        ? [
            'If you have no matching kit, use --drop-encrypted to restore without the encrypted data. This disables two-factor authentication, so users sign in with only their password.',
          ]
        : []),
    ].join(' '),
    ...(cause === undefined ? {} : { cause }),
    data: { has, needs, createdAt, takenAt },
  });

/** Lists the paths of the CA certificate, the CA key and the cluster key, in that order. */
export const listKeyFiles = ({ caFiles, clusterKeyFile }: KeyFiles): readonly string[] => [
  caFiles.certFile,
  caFiles.keyFile,
  clusterKeyFile,
];

const pairFilesWithContents = (
  files: KeyFiles,
  { caCert, caKey, clusterKey }: KitKeys,
): readonly { file: string; text: string }[] =>
  zip(listKeyFiles(files), [caCert, caKey, `${clusterKey.trim()}\n`]).map(([file, text]) => ({ file, text }));

const zip = (left: readonly string[], right: readonly string[]): readonly (readonly [string, string])[] =>
  left.map((item, index) => [item, right[index] ?? '']);
