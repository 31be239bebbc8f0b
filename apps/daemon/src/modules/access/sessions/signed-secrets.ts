/**
 * Access tokens and hand-over codes: short-lived texts that name a session, signed with a key that every voter derives from the cluster key.
 * They prove that a replica of this cluster wrote them; whether the session still lives is for the reader to look up.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { formatSignedSecret, parseSignedSecret, type SignedSecretKind } from '@quorate/core/access/secret';
import { AppError } from '@quorate/core/errors/app-error';
import { randomHex } from '@quorate/kit/ids';
import { z } from 'zod';

/** The part of the cluster key that this room uses. */
export type AccessKey = {
  readonly deriveKey: (label: string) => Buffer;
  /** Keys of before: what they signed is good until it ends. */
  readonly former?: readonly Pick<AccessKey, 'deriveKey'>[];
  readonly sealer: {
    readonly seal: (plaintext: string, context: string) => string;
    readonly open: (sealed: string, context: string) => Buffer;
  };
};
export type AccessKeyPort = () => AccessKey | null;

/** Short names, since it travels with every request. */
const PayloadSchema = z.object({
  /** Session and user. */
  s: z.string(),
  u: z.string(),
  /** Expiry, wall-clock seconds. */
  e: z.number().int(),
  /** Revision of the store at which the session existed: a replica that is behind it may not know the session yet. */
  r: z.string().regex(/^[0-9]{1,20}$/),
  /** Makes every text its own. */
  n: z.string(),
});
export type SignedPayload = {
  readonly sessionId: string;
  readonly userId: string;
  readonly expiresAtMs: number;
  readonly revision: bigint;
  readonly nonce: string;
};

const LABELS = { access: 'access-token', handover: 'hand-over-code' } as const satisfies Record<
  SignedSecretKind,
  string
>;

/** Throws LEARNER_READ_ONLY on a replica that does not hold the cluster key (yet): another one does. */
export const requireKey = (key: AccessKeyPort): AccessKey => {
  const held = key();
  if (held === null)
    throw new AppError('LEARNER_READ_ONLY', { message: 'this replica does not have the cluster key yet' });
  return held;
};

/** Throws LEARNER_READ_ONLY. */
export const signSecret = (
  key: AccessKeyPort,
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
  return formatSignedSecret({ kind, payload, mac: macOf(requireKey(key), kind, payload).toString('base64url') });
};

/** The content of a text of this kind that this cluster signed, expired or not; null when it did not. Throws LEARNER_READ_ONLY. */
export const openSecret = (key: AccessKeyPort, kind: SignedSecretKind, text: string): SignedPayload | null => {
  const parsed = parseSignedSecret(text);
  if (parsed === null || parsed.kind !== kind) return null;
  const mac = Buffer.from(parsed.mac, 'base64url');
  const held = requireKey(key);
  const isOurs = [held, ...(held.former ?? [])].some((one) => {
    const expected = macOf(one, kind, parsed.payload);
    return mac.length === expected.length && timingSafeEqual(mac, expected);
  });
  if (!isOurs) return null;
  const { s, u, e, r, n } = PayloadSchema.parse(JSON.parse(Buffer.from(parsed.payload, 'base64url').toString('utf8')));
  return { sessionId: s, userId: u, expiresAtMs: e * 1_000, revision: BigInt(r), nonce: n };
};

const macOf = (key: Pick<AccessKey, 'deriveKey'>, kind: SignedSecretKind, payload: string): Buffer =>
  createHmac('sha256', key.deriveKey(LABELS[kind])).update(payload).digest();
