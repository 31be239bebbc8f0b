/**
 * Encrypts and decrypts recovery kits. A kit is JSON in an ASCII-armored age file with a passphrase, so `age --decrypt`
 * opens it. Deriving the key with scrypt costs 128 MiB and about half a second per guess. A wrong passphrase and a
 * modified file give the same error.
 */

import { createCipheriv, createDecipheriv, randomBytes, scrypt, X509Certificate } from 'node:crypto';
import { listMisreadings, openWithSecret } from '@quorate/core/access/existing-secret';
import { normalizePassword } from '@quorate/core/access/password';
import {
  KIT_LIMIT_BYTES,
  type RecoveryKitContent,
  RecoveryKitContentSchema,
} from '@quorate/core/cluster-restore/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import type { Stanza } from 'age-encryption';
import { parseClusterCa } from './ca';
import { parseClusterKey } from './cluster-key';

/** `workFactor` is the base-2 logarithm of scrypt's N. Tests lower it. */
type KitSecret = { readonly passphrase: string; readonly workFactor?: number };

const DEFAULT_WORK_FACTOR = 17;
/** A file chooses its own work factor, and this one requires 1 GiB of memory. */
const MAX_WORK_FACTOR = 20;
const TAG_BYTES = 16;

/** Returns the text of a kit file. */
export const encryptKit = async (content: RecoveryKitContent, secret: KitSecret): Promise<string> => {
  const { Encrypter, armor } = await import('age-encryption');
  const encrypter = new Encrypter();
  encrypter.addRecipient({ wrapFileKey: async (fileKey) => [await createScryptStanza(fileKey, secret)] });
  return armor.encode(await encrypter.encrypt(`${JSON.stringify(content, null, 2)}\n`));
};

/**
 * Converts the text of a kit file to the encrypted bytes, so that a wrong file fails before the passphrase prompt.
 *
 * @param source - Names the file in the error.
 * @throws AppError `RECOVERY_KIT_UNREADABLE` if the text is not an armored age file.
 */
export const parseKit = async (text: string, source: string): Promise<Uint8Array> => {
  const { armor } = await import('age-encryption');
  try {
    // The limit cuts off the last line of an oversized file, which makes the file invalid.
    return armor.decode(text.slice(0, KIT_LIMIT_BYTES));
  } catch (cause) {
    throw new AppError('RECOVERY_KIT_UNREADABLE', {
      message: `${source} is not a recovery kit, or is corrupt`,
      cause,
      data: { source },
    });
  }
};

/**
 * Decrypts the result of `parseKit`. The passphrase also opens a kit that 0.6.0 created from a file with these words.
 *
 * @throws AppError `RECOVERY_KIT_REFUSED` if the passphrase is wrong or the file was modified, or
 *   `RECOVERY_KIT_UNREADABLE` if the file has other content.
 */
export const decryptKit = (encrypted: Uint8Array, passphrase: string): Promise<RecoveryKitContent> => {
  const words = passphrase.replace(/^\uFEFF/, '');
  return openWithSecret({ readings: [words, ...listMisreadings(words)] }, 'RECOVERY_KIT_REFUSED', (reading) =>
    decryptWith(encrypted, reading),
  );
};

const decryptWith = async (encrypted: Uint8Array, passphrase: string): Promise<RecoveryKitContent> => {
  const { Decrypter } = await import('age-encryption');
  const decrypter = new Decrypter();
  decrypter.addIdentity({ unwrapFileKey: (stanzas: Stanza[]) => openScryptStanza(stanzas, passphrase) });
  const text = await decrypter.decrypt(encrypted, 'text').catch(() => {
    // The error has no cause, so that it does not reveal which step of the decryption failed.
    throw new AppError('RECOVERY_KIT_REFUSED', {
      message: 'the passphrase is wrong, or the recovery kit was modified',
    });
  });
  const content = RecoveryKitContentSchema.safeParse(tryParseJson(text));
  if (content.success) return content.data;
  throw new AppError('RECOVERY_KIT_UNREADABLE', {
    message: 'the decrypted file is not a recovery kit, or requires a newer Quorate release',
  });
};

/**
 * Verifies that the CA key matches the CA certificate and that the cluster key is valid.
 *
 * @returns The ID of the cluster key, and the expiry time of the CA (`caUntil`) in ISO 8601.
 * @throws AppError `CERT_INVALID` or `CLUSTER_KEY_INVALID`.
 */
export const checkKit = ({
  caCert,
  caKey,
  clusterKey,
}: RecoveryKitContent): { readonly clusterKeyId: string; readonly caUntil: string } => {
  const ca = parseClusterCa({ certPem: caCert, keyPem: caKey });
  return {
    clusterKeyId: parseClusterKey(clusterKey, 'the recovery kit').key.keyId,
    caUntil: new Date(new X509Certificate(ca.certPem).validTo).toISOString(),
  };
};

/**
 * Wraps the file key as age's scrypt recipient does (https://c2sp.org/age#the-scrypt-recipient-type). The library's own
 * recipient runs scrypt on the main thread, which would stall the replica's heartbeats for seconds.
 */
const createScryptStanza = async (
  fileKey: Uint8Array,
  { passphrase, workFactor = DEFAULT_WORK_FACTOR }: KitSecret,
): Promise<Stanza> => {
  const salt = randomBytes(16);
  const key = await deriveKey(salt, { passphrase, workFactor });
  const cipher = createCipheriv('chacha20-poly1305', key, Buffer.alloc(12), { authTagLength: TAG_BYTES });
  return {
    args: ['scrypt', salt.toString('base64').replaceAll('=', ''), String(workFactor)],
    body: Buffer.concat([cipher.update(fileKey), cipher.final(), cipher.getAuthTag()]),
  };
};

/** Reverses `createScryptStanza`. Returns null for a file with other recipients, and throws for a wrong passphrase. */
const openScryptStanza = async (stanzas: readonly Stanza[], passphrase: string): Promise<Uint8Array | null> => {
  const [stanza, ...others] = stanzas;
  const [type, salt = '', factor] = stanza?.args ?? [];
  const workFactor = Number(factor);
  if (stanza === undefined || others.length > 0 || type !== 'scrypt' || !(workFactor <= MAX_WORK_FACTOR)) return null;
  const key = await deriveKey(Buffer.from(salt, 'base64'), { passphrase, workFactor });
  const decipher = createDecipheriv('chacha20-poly1305', key, Buffer.alloc(12), { authTagLength: TAG_BYTES });
  decipher.setAuthTag(stanza.body.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(stanza.body.subarray(0, -TAG_BYTES)), decipher.final()]);
};

const deriveKey = (salt: Buffer, { passphrase, workFactor }: Required<KitSecret>): Promise<Buffer> => {
  const labeledSalt = Buffer.concat([Buffer.from('age-encryption.org/v1/scrypt'), salt]);
  const cost = { N: 2 ** workFactor, r: 8, p: 1, maxmem: 2 * 1024 * 2 ** workFactor };
  return new Promise<Buffer>((resolve, reject) => {
    scrypt(normalizePassword(passphrase), labeledSalt, 32, cost, (error, derived) =>
      error ? reject(error) : resolve(derived),
    );
  });
};
