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
  readonly keyId: string;
  readonly deriveKey: (label: string) => Buffer;
  /** The keys from before a key rotation. They may have leaked, so nothing that they signed is accepted. */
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
  if (!isSignedBy(requireKey(key), parsed)) return null;
  const { s, u, e, r, n } = PayloadSchema.parse(JSON.parse(Buffer.from(parsed.payload, 'base64url').toString('utf8')));
  return { sessionId: s, userId: u, expiresAtMs: e * 1_000, revision: BigInt(r), nonce: n };
};

/** Returns true if a former key has signed the secret. That proves nothing, and only selects the error for the client. */
export const hasFormerSignature = (key: AccessKeyGetter, text: string): boolean => {
  const parsed = parseSignedSecret(text);
  return parsed !== null && (key()?.former ?? []).some((former) => isSignedBy(former, parsed));
};

/**
 * Decrypts a ticket that a client has returned. Unlike a stored secret, a ticket needs the current key.
 *
 * @throws AppError `DECRYPTION_FAILED`, or `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const decryptWithCurrentKey = (key: AccessKeyGetter, ticket: string, context: string): string => {
  const { keyId, cipher } = requireKey(key);
  if (ticket.split('.')[1] !== keyId)
    throw new AppError('DECRYPTION_FAILED', { message: 'the ticket was not encrypted with the current cluster key' });
  return cipher.decrypt(ticket, context).toString('utf8');
};

const isSignedBy = (
  key: Pick<AccessKey, 'deriveKey'>,
  { kind, payload, mac }: NonNullable<ReturnType<typeof parseSignedSecret>>,
): boolean => {
  const actual = Buffer.from(mac, 'base64url');
  const expected = computeMac(key, kind, payload);
  return actual.length === expected.length && timingSafeEqual(actual, expected);
};

const computeMac = (key: Pick<AccessKey, 'deriveKey'>, kind: SignedSecretKind, payload: string): Buffer =>
  createHmac('sha256', key.deriveKey(KEY_LABELS[kind])).update(payload).digest();
