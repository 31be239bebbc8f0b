/**
 * What a sign-in at the identity provider, or a link to it, needs to be finished, on whichever replica: sealed with the cluster key and kept by the browser
 * that began it. No replica remembers anything until the ticket is used.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import { z } from 'zod';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import { logRejection } from './diagnosis';

/** People type a password and look for a telephone. */
export const TICKET_MS = 10 * 60_000;

const TicketSchema = z.object({
  /** Travels through the provider and comes back; also names the ticket once it is used. */
  state: z.string(),
  /** Comes back within the ID token. */
  nonce: z.string(),
  /** PKCE: proves to the provider that whoever began redeems. */
  verifier: z.string(),
  /** The address that the provider sends the browser to, as it was named when the sign-in began. */
  redirectUri: z.string(),
  returnTo: z.string(),
  /** Id of the session whose user gets linked to whoever comes back; null: somebody signs in. */
  linksFor: z.string().nullable().default(null),
  expiresAtMs: z.number().int(),
});
export type Ticket = z.infer<typeof TicketSchema>;

/** Throws LEARNER_READ_ONLY. `provider`: issuer and client; another one cannot open it. */
export const sealTicket = (key: AccessKeyPort, provider: string, ticket: Ticket): string =>
  requireKey(key).sealer.seal(JSON.stringify(ticket), contextOf(provider));

/** The content of a ticket that this cluster gave out and that is still good. Throws OIDC_REFUSED, LEARNER_READ_ONLY. */
export const openTicket = (
  { key, logger }: { readonly key: AccessKeyPort; readonly logger: Pick<Logger, 'warn'> },
  given: { provider: string; ticket: string; nowMs: number },
): Ticket => {
  const { sealer } = requireKey(key);
  try {
    const ticket = TicketSchema.parse(
      JSON.parse(sealer.open(given.ticket, contextOf(given.provider)).toString('utf8')),
    );
    if (ticket.expiresAtMs > given.nowMs) return ticket;
    logRejection(logger, {
      reason: 'the sign-in expired',
      received: { ageSeconds: Math.round((given.nowMs - ticket.expiresAtMs + TICKET_MS) / 1_000) },
      expected: { maxAgeSeconds: TICKET_MS / 1_000 },
      hint: 'Sign in again.',
    });
  } catch (cause) {
    if (!isAppError(cause, 'DECRYPTION_FAILED')) throw cause;
    logRejection(logger, {
      reason: 'the browser sent no valid ticket for this provider and client',
      // The dashboard sends "none" when its session storage has no ticket.
      received: { hasTicket: given.ticket !== 'none' },
      expected: { issuerAndClientId: given.provider },
      hint: 'A sign-in must start and finish in the same browser tab, and access.oidc must be the same on all replicas.',
    });
    throw new AppError('OIDC_REFUSED', { message: 'this sign-in was not started in this browser tab', cause });
  }
  throw new AppError('OIDC_REFUSED', { message: 'the sign-in expired because it took longer than 10 minutes' });
};

const contextOf = (provider: string): string => `oidc-ticket/${provider}`;
