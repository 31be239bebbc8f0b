/**
 * Tickets authenticate WebSocket connections, on which a browser cannot send an Authorization header. A ticket is valid
 * on any replica, once, for one purpose and for 30 seconds. It identifies the session or API token that requested it,
 * so that the connection can be closed when that credential is revoked.
 */
import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import * as z from 'zod';
import type { Actor } from '../../../platform/rpc/actor';
import { type AccessKey, requireKey } from './signed-secrets';

export const TICKET_MS = 30_000;

/** The content of a ticket. `revision` is the revision of the issuing replica's view. */
export type Ticket = Pick<Actor, 'kind' | 'id' | 'sessionId'> & {
  readonly expiresAtMs: number;
  readonly revision: bigint;
};

/**
 * Creates a ticket that is signed for `purpose`.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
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
  return `${payload}.${computeMac(requireKey(key), purpose, payload).toString('base64url')}`;
};

/**
 * Verifies the signature for `purpose` and returns the ticket's content, or null if it is invalid. Does not check the
 * expiry.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const verifyTicket = (key: () => AccessKey | null, purpose: string, text: string): Ticket | null => {
  const [, payload, mac = ''] = /^([\w-]{1,400})\.([\w-]{43})$/.exec(text) ?? [];
  if (payload === undefined) return null;
  if (!timingSafeEqual(Buffer.from(mac, 'base64url'), computeMac(requireKey(key), purpose, payload))) return null;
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

const computeMac = (key: Pick<AccessKey, 'deriveKey'>, purpose: string, payload: string): Buffer =>
  createHmac('sha256', key.deriveKey('ticket')).update(`${payload}.${purpose}`).digest();
