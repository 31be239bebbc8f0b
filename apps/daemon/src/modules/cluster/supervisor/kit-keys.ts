/**
 * CA and cluster key that come out of a recovery kit: laid beside the new data until the restore is decided, then put where the configuration says. So a
 * restore that fails, or is killed, leaves no CA on a host without data, under which its next start would begin an empty cluster.
 */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { RecoveryKitContent } from '@quorate/core/recovery/kit';
import { formatTime } from '@quorate/core/text/format';
import { readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { addFormerCas, readFormerCas } from '@quorate/pki/ca-trust';
import type { KeyFiles } from './restored-keys';

export type KitKeys = Pick<RecoveryKitContent, 'caCert' | 'caKey' | 'clusterKey' | 'formerCas'> & {
  /** When the kit was made. */
  readonly createdAt: string;
};

/** Where they wait. */
export const stagedKeys = (directory: string): KeyFiles => ({
  caFiles: { certFile: join(directory, 'cluster-ca.crt'), keyFile: join(directory, 'cluster-ca.key') },
  clusterKeyFile: join(directory, 'cluster.key'),
});

export const stageKeys = async (directory: string, keys: KitKeys): Promise<KeyFiles> => {
  const staged = stagedKeys(directory);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const { file, text } of pairsOf(staged, keys)) await writeFileAtomic(file, text);
  await addFormerCas(staged.caFiles.certFile, keys.formerCas);
  return staged;
};

/** The files here that hold something else than the kit. */
export const differingKeys = async (places: KeyFiles, keys: KitKeys): Promise<readonly string[]> => {
  const differing: string[] = [];
  for (const { file, text } of pairsOf(places, keys)) {
    const found = await readFileIfExists(file);
    if (found !== null && found.trim() !== text.trim()) differing.push(file);
  }
  return differing;
};

/** Throws CONFLICT when there are other keys here. */
export const requireNoOtherKeys = async (places: KeyFiles, keys: KitKeys): Promise<void> => {
  const [file] = await differingKeys(places, keys);
  if (file === undefined) return;
  throw new AppError('CONFLICT', {
    message: `${file} already exists and differs from the file in the recovery kit`,
    hint: "To restore the recovery kit's cluster on this host, use --force. This moves the existing CA, cluster key and all other data to set-aside/.",
    data: { file },
  });
};

/** Puts what waits in place. Repeatable; what has gone already is skipped. */
export const installStagedKeys = async (directory: string, places: KeyFiles): Promise<void> => {
  const staged = stagedKeys(directory);
  for (const [from, to] of zip(listOf(staged), listOf(places))) {
    const text = await readFileIfExists(from);
    if (text === null) continue;
    await mkdir(dirname(to), { recursive: true, mode: 0o700 });
    await writeFileAtomic(to, text);
    await syncDirectory(dirname(to));
  }
  await addFormerCas(places.caFiles.certFile, await readFormerCas(staged.caFiles.certFile));
};

/** The same error in words for somebody who brought a kit: the files that it names are gone by now. `takenAt`: of the snapshot; null: not known. */
export const tellOfKit = (
  error: unknown,
  { createdAt, takenAt }: { readonly createdAt: string; readonly takenAt: string | null },
): unknown => {
  if (!isAppError(error, 'CA_DIVERGED') && !isAppError(error, 'CLUSTER_KEY_DIVERGED')) return error;
  const { rowFingerprint, fileFingerprint, rowKeyId, fileKeyId } = error.data;
  const isCa = error.code === 'CA_DIVERGED';
  const kit = isCa
    ? { what: 'CA' as const, has: String(fileFingerprint), needs: String(rowFingerprint) }
    : { what: 'cluster key' as const, has: String(fileKeyId), needs: String(rowKeyId) };
  return otherKit(isCa ? 'CA_DIVERGED' : 'CLUSTER_KEY_DIVERGED', { ...kit, createdAt, takenAt, canDrop: !isCa }, error);
};

type OtherKit = {
  readonly what: 'CA' | 'cluster key';
  readonly has: string;
  readonly needs: string;
  readonly createdAt: string;
  readonly takenAt: string | null;
  /** The data can be read without it. */
  readonly canDrop: boolean;
};

/** Nothing is wrong with the snapshot: the kit is that of another time. A later one holds the keys from before, too. */
export const otherKit = (
  code: 'CA_DIVERGED' | 'CLUSTER_KEY_DIVERGED',
  { what, has, needs, createdAt, takenAt, canDrop }: OtherKit,
  cause?: unknown,
): AppError =>
  new AppError(code, {
    message: `this recovery kit (created ${formatTime(createdAt)}) contains the ${what} ${has}, but the backup requires the ${what} ${needs}`,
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

export const listOf = ({ caFiles, clusterKeyFile }: KeyFiles): readonly string[] => [
  caFiles.certFile,
  caFiles.keyFile,
  clusterKeyFile,
];

const pairsOf = (files: KeyFiles, { caCert, caKey, clusterKey }: KitKeys): readonly { file: string; text: string }[] =>
  zip(listOf(files), [caCert, caKey, `${clusterKey.trim()}\n`]).map(([file, text]) => ({ file, text }));

const zip = (left: readonly string[], right: readonly string[]): readonly (readonly [string, string])[] =>
  left.map((one, at) => [one, right[at] ?? '']);
