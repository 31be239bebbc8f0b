/**
 * Encrypts and decrypts recovery kits. The key is derived from the passphrase with scrypt (N=2^17, r=8), which costs
 * 128 MiB and about half a second per guess. The cipher is AES-256-GCM, which also authenticates all plaintext fields
 * of the file. A wrong passphrase and a modified file are indistinguishable and give the same error.
 */
import {
  createCipheriv,
  createDecipheriv,
  randomBytes,
  type ScryptOptions,
  scrypt,
  X509Certificate,
} from 'node:crypto';
import { normalizePassword } from '@quorate/core/access/password';
import { AppError } from '@quorate/core/errors/app-error';
import {
  KIT_LIMIT_BYTES,
  type RecoveryKit,
  type RecoveryKitContent,
  RecoveryKitContentSchema,
  RecoveryKitSchema,
} from '@quorate/core/recovery/kit';
import { parseClusterCa } from './ca';
import { parseClusterKey } from './cluster-key';

type KitMetadata = Pick<RecoveryKit, 'caFingerprint' | 'createdAt' | 'createdBy'>;
type Kdf = RecoveryKit['kdf'];

const CIPHER = 'aes-256-gcm';
const DEFAULT_SCRYPT_COST = { ln: 17, r: 8, p: 1 } as const;
const SALT_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const KEY_BYTES = 32;

/**
 * Encrypts a recovery kit. The `sealed` field of the result holds the ciphertext and the authentication tag. Tests set
 * `cost` to make the key derivation faster.
 */
export const encryptKit = async (
  content: RecoveryKitContent,
  metadata: KitMetadata,
  {
    passphrase,
    cost = DEFAULT_SCRYPT_COST,
  }: { readonly passphrase: string; readonly cost?: Omit<Kdf, 'name' | 'salt'> },
): Promise<RecoveryKit> => {
  const nonce = randomBytes(NONCE_BYTES);
  const header: Omit<RecoveryKit, 'sealed'> = {
    format: 'quorate-recovery-kit',
    v: 1,
    clusterId: content.clusterId,
    caFingerprint: metadata.caFingerprint,
    generation: content.generation,
    createdAt: metadata.createdAt,
    createdBy: metadata.createdBy,
    kdf: { name: 'scrypt', ...cost, salt: randomBytes(SALT_BYTES).toString('base64') },
    cipher: { name: CIPHER, nonce: nonce.toString('base64') },
  };
  const cipher = createCipheriv(CIPHER, await deriveKey(passphrase, header.kdf), nonce, {
    authTagLength: TAG_BYTES,
  }).setAAD(toAuthenticatedData(header));
  const ciphertext = Buffer.concat([cipher.update(JSON.stringify(content)), cipher.final(), cipher.getAuthTag()]);
  return { ...header, sealed: ciphertext.toString('base64') };
};

/**
 * Parses the text of a kit file without decrypting it.
 *
 * @param source - Names the file in the error.
 * @throws AppError `RECOVERY_KIT_UNREADABLE` if the text is not a kit of a supported version.
 */
export const parseKit = (text: string, source: string): RecoveryKit => {
  const json = text.length > KIT_LIMIT_BYTES ? null : parseJson(text);
  const kit = RecoveryKitSchema.safeParse(json);
  if (kit.success) return kit.data;
  const { v } = typeof json === 'object' && json !== null && 'v' in json ? json : { v: null };
  const problem =
    typeof v === 'number' && v > 1
      ? `uses format version ${v}, which requires a newer Quorate release`
      : 'is not a recovery kit, or is corrupt';
  throw new AppError('RECOVERY_KIT_UNREADABLE', { message: `${source} ${problem}`, data: { source } });
};

/**
 * Decrypts a recovery kit.
 *
 * @throws AppError `RECOVERY_KIT_REFUSED` if the passphrase is wrong or the file was modified.
 */
export const decryptKit = async (kit: RecoveryKit, passphrase: string): Promise<RecoveryKitContent> => {
  const { sealed: ciphertext, ...header } = kit;
  const body = Buffer.from(ciphertext, 'base64');
  const key = await deriveKey(passphrase, kit.kdf);
  try {
    const decipher = createDecipheriv(CIPHER, key, Buffer.from(kit.cipher.nonce, 'base64'), {
      authTagLength: TAG_BYTES,
    }).setAAD(toAuthenticatedData(header));
    decipher.setAuthTag(body.subarray(-TAG_BYTES));
    const text = Buffer.concat([decipher.update(body.subarray(0, -TAG_BYTES)), decipher.final()]).toString('utf8');
    return RecoveryKitContentSchema.parse(JSON.parse(text));
  } catch {
    return throwDecryptionError();
  }
};

/** The error has no cause, so that it does not reveal which step of the decryption failed. */
const throwDecryptionError = (): never => {
  throw new AppError('RECOVERY_KIT_REFUSED', { message: 'the passphrase is wrong, or the recovery kit was modified' });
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
 * Serializes the plaintext fields as additional authenticated data. The order is fixed, because editors and tools may
 * reorder the fields in the file.
 */
const toAuthenticatedData = ({
  format,
  v,
  clusterId,
  caFingerprint,
  generation,
  createdAt,
  createdBy,
  kdf,
  cipher,
}: Omit<RecoveryKit, 'sealed'>): Buffer =>
  Buffer.from(
    JSON.stringify([
      format,
      v,
      clusterId,
      caFingerprint,
      generation,
      createdAt,
      createdBy,
      kdf.name,
      kdf.ln,
      kdf.r,
      kdf.p,
      kdf.salt,
      cipher.name,
      cipher.nonce,
    ]),
  );

const deriveKey = (passphrase: string, { ln, r, p, salt }: Kdf): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    const options: ScryptOptions = { N: 2 ** ln, r, p, maxmem: 2 * 128 * 2 ** ln * r };
    scrypt(normalizePassword(passphrase), Buffer.from(salt, 'base64'), KEY_BYTES, options, (error, key) =>
      error ? reject(error) : resolve(key),
    );
  });

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
