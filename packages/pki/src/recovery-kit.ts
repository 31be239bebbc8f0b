/**
 * Seals and opens recovery kits: a key by scrypt from the passphrase (N=2^17, r=8: 128 MiB and about half a second for each guess), AES-256-GCM with
 * all that stands openly in the file authenticated. A wrong passphrase and a changed file cannot be told apart, and are not.
 */
import {
  createCipheriv,
  createDecipheriv,
  randomBytes,
  type ScryptOptions,
  scrypt,
  X509Certificate,
} from 'node:crypto';
import { normalisePassword } from '@quorate/core/access/password';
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

type KitHead = Pick<RecoveryKit, 'caFingerprint' | 'createdAt' | 'createdBy'>;
type Kdf = RecoveryKit['kdf'];

const CIPHER = 'aes-256-gcm';
const COST = { ln: 17, r: 8, p: 1 } as const;
const SALT_BYTES = 32;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const KEY_BYTES = 32;

/** `cost`: tests seal with less work. */
export const sealKit = async (
  content: RecoveryKitContent,
  head: KitHead,
  { passphrase, cost = COST }: { readonly passphrase: string; readonly cost?: Omit<Kdf, 'name' | 'salt'> },
): Promise<RecoveryKit> => {
  const nonce = randomBytes(NONCE_BYTES);
  const open: Omit<RecoveryKit, 'sealed'> = {
    format: 'quorate-recovery-kit',
    v: 1,
    clusterId: content.clusterId,
    caFingerprint: head.caFingerprint,
    generation: content.generation,
    createdAt: head.createdAt,
    createdBy: head.createdBy,
    kdf: { name: 'scrypt', ...cost, salt: randomBytes(SALT_BYTES).toString('base64') },
    cipher: { name: CIPHER, nonce: nonce.toString('base64') },
  };
  const cipher = createCipheriv(CIPHER, await deriveKey(passphrase, open.kdf), nonce, {
    authTagLength: TAG_BYTES,
  }).setAAD(openPartOf(open));
  const sealed = Buffer.concat([cipher.update(JSON.stringify(content)), cipher.final(), cipher.getAuthTag()]);
  return { ...open, sealed: sealed.toString('base64') };
};

/** Reads the text of a kit file without opening it. `source` is told in the error. Throws RECOVERY_KIT_UNREADABLE. */
export const parseKit = (text: string, source: string): RecoveryKit => {
  const json = text.length > KIT_LIMIT_BYTES ? null : parseJson(text);
  const kit = RecoveryKitSchema.safeParse(json);
  if (kit.success) return kit.data;
  const { v } = typeof json === 'object' && json !== null && 'v' in json ? json : { v: null };
  const why =
    typeof v === 'number' && v > 1
      ? `uses format version ${v}, which requires a newer Quorate release`
      : 'is not a recovery kit, or is corrupt';
  throw new AppError('RECOVERY_KIT_UNREADABLE', { message: `${source} ${why}`, data: { source } });
};

/** What is in the kit. Throws RECOVERY_KIT_REFUSED for a wrong passphrase and for a file that was changed: the two are one. */
export const openKit = async (kit: RecoveryKit, passphrase: string): Promise<RecoveryKitContent> => {
  const { sealed, ...open } = kit;
  const body = Buffer.from(sealed, 'base64');
  const key = await deriveKey(passphrase, kit.kdf);
  try {
    const decipher = createDecipheriv(CIPHER, key, Buffer.from(kit.cipher.nonce, 'base64'), {
      authTagLength: TAG_BYTES,
    }).setAAD(openPartOf(open));
    decipher.setAuthTag(body.subarray(-TAG_BYTES));
    const text = Buffer.concat([decipher.update(body.subarray(0, -TAG_BYTES)), decipher.final()]).toString('utf8');
    return RecoveryKitContentSchema.parse(JSON.parse(text));
  } catch {
    return refuse();
  }
};

/** Without a cause: what exactly failed would tell a guesser apart from a damaged file. */
const refuse = (): never => {
  throw new AppError('RECOVERY_KIT_REFUSED', { message: 'the passphrase is wrong, or the recovery kit was modified' });
};

/** That what is in it can be used: the key belongs to the CA, the cluster key is whole. Throws CERT_INVALID, CLUSTER_KEY_INVALID. */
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

/** In one order, whatever the order in the file: editors and tools may change that. */
const openPartOf = ({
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
    scrypt(normalisePassword(passphrase), Buffer.from(salt, 'base64'), KEY_BYTES, options, (error, key) =>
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
