/**
 * Tickets stand in for credentials where a browser can show none: at a WebSocket. One is good for one purpose, once, within half a minute, at any replica. It names
 * the session or token that asked for it, so that what was opened with it can end with that.
 */
import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { Actor } from '../../../platform/rpc/actor';
import { type AccessKey, requireKey } from './signed-secrets';

export const TICKET_MS = 30_000;

export type Ticket = Pick<Actor, 'kind' | 'id' | 'sessionId'> & {
  readonly expiresAtMs: number;
  readonly revision: bigint;
};

/** Throws LEARNER_READ_ONLY. */
export const signTicket = (
  key: () => AccessKey | null,
  purpose: string,
  { kind, id, sessionId, expiresAtMs, revision }: Ticket,
): string => {
  // The nonce makes two tickets from the same millisecond distinct.
  const nonce = randomBytes(12).toString('base64url');
  const payload = Buffer.from(
    JSON.stringify({ kind, id, sessionId, expiresAtMs, revision: String(revision), nonce }),
  ).toString('base64url');
  return `${payload}.${macOf(requireKey(key), purpose, payload).toString('base64url')}`;
};

/** What this cluster signed for this purpose, expired or not; null when it did not. Throws LEARNER_READ_ONLY. */
export const openTicket = (key: () => AccessKey | null, purpose: string, text: string): Ticket | null => {
  const [, payload, mac = ''] = /^([\w-]{1,400})\.([\w-]{43})$/.exec(text) ?? [];
  if (payload === undefined) return null;
  const held = requireKey(key);
  if (
    ![held, ...(held.former ?? [])].some((one) =>
      timingSafeEqual(Buffer.from(mac, 'base64url'), macOf(one, purpose, payload)),
    )
  )
    return null;
  const schema = z.object({
    kind: z.enum(['session', 'api-token', 'admin-socket']),
    id: z.string().nullable(),
    sessionId: z.string().nullable(),
    expiresAtMs: z.number(),
    revision: z.coerce.bigint(),
  });
  return schema.parse(JSON.parse(Buffer.from(payload, 'base64url').toString('utf8')));
};

/**
 * Identifies a valid ticket in the record of used tickets. Only the signed payload is hashed, because base64url has
 * several spellings of the same signature.
 */
export const ticketId = (text: string): string => {
  const [payload = ''] = text.split('.');
  return `ticket-${createHash('sha256').update(payload).digest('hex')}`;
};

const macOf = (key: Pick<AccessKey, 'deriveKey'>, purpose: string, payload: string): Buffer =>
  createHmac('sha256', key.deriveKey('ticket')).update(`${payload}.${purpose}`).digest();
