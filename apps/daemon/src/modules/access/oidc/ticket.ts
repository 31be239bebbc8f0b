/**
 * An OIDC ticket holds the state that is needed to complete a sign-in or an account link. It is encrypted with the
 * cluster key and kept by the browser that started the flow, so any replica can complete the flow. Replicas store
 * nothing until the ticket is used.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';
import { type AccessKeyGetter, decryptWithCurrentKey, requireKey } from '../authentication/signed-secrets';
import { logRejection } from './diagnosis';

/** The lifetime of a ticket. It gives the user time to enter a password and a second factor at the provider. */
export const TICKET_MS = 10 * 60_000;

const OidcTicketSchema = z.object({
  /** The OAuth `state` parameter. It also identifies the ticket in the record of used tickets. */
  state: z.string(),
  /** The nonce that the provider must return in the ID token. */
  nonce: z.string(),
  /** The PKCE code verifier, which proves that the client that redeems the code also started the flow. */
  verifier: z.string(),
  /** The redirect URI that was sent in the authorization request. */
  redirectUri: z.string(),
  returnTo: z.string(),
  /** The ID of the session whose user is being linked to the identity, or null for a sign-in. */
  linksFor: z.string().nullable().default(null),
  expiresAtMs: z.number().int(),
});
export type OidcTicket = z.infer<typeof OidcTicketSchema>;

/**
 * Encrypts a ticket. `provider` is the issuer and the client ID, which must be the same for decryption.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const encryptTicket = (key: AccessKeyGetter, provider: string, ticket: OidcTicket): string =>
  requireKey(key).cipher.encrypt(JSON.stringify(ticket), encryptionContext(provider));

/**
 * Decrypts a ticket and checks its expiry.
 *
 * @throws AppError `OIDC_REFUSED` if the ticket is invalid or expired, or `LEARNER_READ_ONLY`.
 */
export const decryptTicket = (
  { key, logger }: { readonly key: AccessKeyGetter; readonly logger: Pick<Logger, 'warn'> },
  input: { provider: string; ticket: string; nowMs: number },
): OidcTicket => {
  try {
    const ticket = OidcTicketSchema.parse(
      JSON.parse(decryptWithCurrentKey(key, input.ticket, encryptionContext(input.provider))),
    );
    if (ticket.expiresAtMs > input.nowMs) return ticket;
    logRejection(logger, {
      reason: 'the sign-in expired',
      received: { ageSeconds: Math.round((input.nowMs - ticket.expiresAtMs + TICKET_MS) / 1_000) },
      expected: { maxAgeSeconds: TICKET_MS / 1_000 },
      hint: 'Sign in again.',
    });
  } catch (cause) {
    if (!isAppError(cause, 'DECRYPTION_FAILED')) throw cause;
    logRejection(logger, {
      reason: 'the browser sent no valid ticket for this provider and client',
      // The dashboard sends "none" when its session storage has no ticket.
      received: { hasTicket: input.ticket !== 'none' },
      expected: { issuerAndClientId: input.provider },
      hint: 'A sign-in must start and finish in the same browser tab, and access.oidc must be the same on all control plane hosts.',
    });
    throw new AppError('OIDC_REFUSED', { message: 'this sign-in was not started in this browser tab', cause });
  }
  throw new AppError('OIDC_REFUSED', { message: 'the sign-in expired because it took longer than 10 minutes' });
};

const encryptionContext = (provider: string): string => `oidc-ticket/${provider}`;
