/**
 * Signs and verifies access tokens and session transfer codes. Both are short-lived and identify a session. They are
 * signed with a key that every voter derives from the cluster key. A valid signature proves only that a replica issued
 * the secret, so the caller must still check that the session is active.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { formatSignedSecret, parseSignedSecret, type SignedSecretKind } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import * as z from 'zod';

/** The part of the cluster key's interface that the access module uses. */
export type AccessKey = {
  readonly deriveKey: (label: string) => Buffer;
  /** The keys from before a key rotation. Secrets that they signed stay valid until they expire. */
  readonly former?: readonly Pick<AccessKey, 'deriveKey'>[];
  readonly cipher: {
    readonly encrypt: (plaintext: string, context: string) => string;
    readonly decrypt: (ciphertext: string, context: string) => Buffer;
  };
};
/** Returns the cluster key, or null if this replica does not have it. */
export type AccessKeyGetter = () => AccessKey | null;

/** The signed payload. The field names are short, because an access token is sent with every request. */
const PayloadSchema = z.object({
  /** The session ID. `u` is the user ID. */
  s: z.string(),
  u: z.string(),
  /** The expiry time, in Unix seconds. */
  e: z.number().int(),
  /** An etcd revision at which the session existed. A replica that is behind it may not know the session yet. */
  r: z.string().regex(/^[0-9]{1,20}$/),
  /** A nonce that makes every secret unique. */
  n: z.string(),
});
export type SignedPayload = {
  readonly sessionId: string;
  readonly userId: string;
  readonly expiresAtMs: number;
  readonly revision: bigint;
  readonly nonce: string;
};

const KEY_LABELS = { access: 'access-token', handover: 'hand-over-code' } as const satisfies Record<
  SignedSecretKind,
  string
>;

/**
 * Returns the cluster key.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the key yet. Clients then try another replica.
 */
export const requireKey = (key: AccessKeyGetter): AccessKey => {
  const clusterKey = key();
  if (clusterKey === null)
    throw new AppError('LEARNER_READ_ONLY', { message: 'this host does not have the cluster key yet' });
  return clusterKey;
};

/**
 * Creates an access token or a transfer code, signed with HMAC-SHA256.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const signSecret = (
  key: AccessKeyGetter,
  kind: SignedSecretKind,
  content: Omit<SignedPayload, 'nonce'>,
): string => {
  const { sessionId, userId, expiresAtMs, revision } = content;
  const body = {
    s: sessionId,
    u: userId,
    e: Math.floor(expiresAtMs / 1_000),
    r: revision.toString(),
    n: randomHex(12),
  };
  const payload = Buffer.from(JSON.stringify(body)).toString('base64url');
  return formatSignedSecret({ kind, payload, mac: computeMac(requireKey(key), kind, payload).toString('base64url') });
};

/**
 * Verifies the signature and returns the payload, or null if the secret is invalid. Does not check the expiry.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const verifySecret = (key: AccessKeyGetter, kind: SignedSecretKind, text: string): SignedPayload | null => {
  const parsed = parseSignedSecret(text);
  if (parsed === null || parsed.kind !== kind) return null;
  const mac = Buffer.from(parsed.mac, 'base64url');
  const clusterKey = requireKey(key);
  const isValid = [clusterKey, ...(clusterKey.former ?? [])].some((candidateKey) => {
    const expected = computeMac(candidateKey, kind, parsed.payload);
    return mac.length === expected.length && timingSafeEqual(mac, expected);
  });
  if (!isValid) return null;
  const { s, u, e, r, n } = PayloadSchema.parse(JSON.parse(Buffer.from(parsed.payload, 'base64url').toString('utf8')));
  return { sessionId: s, userId: u, expiresAtMs: e * 1_000, revision: BigInt(r), nonce: n };
};

const computeMac = (key: Pick<AccessKey, 'deriveKey'>, kind: SignedSecretKind, payload: string): Buffer =>
  createHmac('sha256', key.deriveKey(KEY_LABELS[kind])).update(payload).digest();
