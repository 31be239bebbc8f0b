/**
 * Encodes the side files of a repository: a manifest for each backup, and the repository's password. They are encrypted
 * and authenticated with the cluster key (AES-256-GCM), so the repository's password is not enough to forge them.
 */
import { createHash } from 'node:crypto';
import { isAppError } from '@quorate/core/errors/app-error';
import { repositoryPasswordContext } from '@quorate/core/vm-backups/repository-calls';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import { type Manifest, ManifestSchema } from '../resources/definitions/vm-backup';

export const MANIFEST_PREFIX = 'manifest-';
export const DELETION_PREFIX = 'deleted-';
export const PASSWORD_PREFIX = 'password-';

type ProjectKey = { readonly key: ClusterKey; readonly project: string };

const decryptOrNull = ({ cipher }: ClusterKey, text: string, context: string): string | null => {
  try {
    return cipher.decrypt(text, context).toString();
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

/** Returns the content of a manifest file. Fields that do not belong to a manifest are left out. */
export const encryptManifest = (backup: Manifest, { key, project }: ProjectKey): string =>
  key.cipher.encrypt(JSON.stringify(ManifestSchema.parse(backup)), `vm-backup-manifest/${project}`);

/**
 * Decodes the content of a manifest file.
 *
 * @returns `unsupported` for an authentic manifest in a format that this release cannot read. Null unless the text is a
 *   manifest of this project that the current or a former cluster key encrypted.
 */
export const decryptManifest = (text: string, { key, project }: ProjectKey): Manifest | 'unsupported' | null => {
  const json = decryptOrNull(key, text, `vm-backup-manifest/${project}`);
  if (json === null) return null;
  return ManifestSchema.safeParse(JSON.parse(json)).data ?? 'unsupported';
};

/**
 * Returns the name of a password's side file. Each cluster key has its own file, so that a recovery kit from before a
 * rotation still opens the repository. Each password has its own file, so that a slow job cannot replace a new one.
 */
export const getPasswordFileName = (password: string, { key }: ProjectKey): string =>
  `${PASSWORD_PREFIX}${key.keyId}-${createHash('sha256').update(password).digest('hex').slice(0, 8)}`;

const DeletionSchema = z.object({ id: z.string(), untilMs: z.number() });
/** The content of the side file that marks a backup as deleted. `untilMs` is the end of its recovery period. */
export type Deletion = z.infer<typeof DeletionSchema>;
// @stored vm-backup/deletion
export const DeletionFileSchema = z.object({ v: z.literal(1), deletion: DeletionSchema });

/** Returns the content of a deletion marker. */
export const encryptDeletion = (deletion: Deletion, { key, project }: ProjectKey): string =>
  key.cipher.encrypt(JSON.stringify({ v: 1, deletion }), `vm-backup-deletion/${project}`);

/** Returns null unless the text is a deletion marker that the current or a former cluster key encrypted. */
export const decryptDeletion = (text: string, { key, project }: ProjectKey): Deletion | null =>
  DeletionFileSchema.safeParse(JSON.parse(decryptOrNull(key, text, `vm-backup-deletion/${project}`) ?? 'null')).data
    ?.deletion ?? null;

/** Encrypts a repository's password for its record and its side file. */
export const encryptPassword = (password: string, { key, project }: ProjectKey): string =>
  key.cipher.encrypt(password, repositoryPasswordContext(project));

/** Returns null unless the text is a password of this project that the current or a former cluster key encrypted. */
export const decryptPassword = (text: string, { key, project }: ProjectKey): string | null =>
  decryptOrNull(key, text, repositoryPasswordContext(project));
