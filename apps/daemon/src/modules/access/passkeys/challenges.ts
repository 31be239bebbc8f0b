/**
 * Creates and checks WebAuthn challenges. The expected values are encrypted into a ticket that the browser returns with
 * its response, so any replica can verify the response. Replicas store nothing until the challenge is used.
 */
import { randomBytes } from 'node:crypto';
import { getPasskeyUnsupportedReason, getRelyingPartyId } from '@quorate/core/access/passkey-site';
import type { PasskeyChallenge } from '@quorate/core/api/passkeys';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { type AccessKeyGetter, decryptWithCurrentKey, requireKey } from '../authentication/signed-secrets';
import type { SessionsStore } from '../definitions/session';

export type ChallengeDeps = {
  readonly key: AccessKeyGetter;
  readonly clock: Pick<Clock, 'now'>;
  readonly store: Pick<SessionsStore, 'markUsed'>;
  /** Returns the value of `access.passkey_domain`. */
  readonly domain: () => string | undefined;
};
/** The content of a ticket. It is trusted after decryption, because only replicas have the cluster key. */
export type ChallengeTicket = {
  readonly challenge: string;
  readonly origin: string;
  readonly rpId: string;
  readonly expiresAtMs: number;
};

const TICKET_MS = 5 * 60_000;

/**
 * Creates a challenge whose ticket can be decrypted only with the same `purpose`.
 *
 * @throws AppError `INVALID_INPUT` if browsers do not support passkeys at `pageOrigin`, or `LEARNER_READ_ONLY`.
 */
export const createChallenge = (deps: ChallengeDeps, purpose: string, pageOrigin = ''): PasskeyChallenge => {
  const unsupportedReason = getPasskeyUnsupportedReason(pageOrigin);
  if (unsupportedReason !== null)
    throw new AppError('INVALID_INPUT', {
      message: unsupportedReason,
      hint: 'Open the dashboard by its host name, using a TLS certificate that the browser trusts.',
    });
  const origin = new URL(pageOrigin).origin;
  const challenge = randomBytes(32).toString('base64url');
  const rpId = getRelyingPartyId(origin, deps.domain());
  const ticket: ChallengeTicket = { challenge, origin, rpId, expiresAtMs: deps.clock.now() + TICKET_MS };
  return { challenge, rpId, ticket: requireKey(deps.key).cipher.encrypt(JSON.stringify(ticket), `passkey/${purpose}`) };
};

/**
 * Decrypts a ticket. Returns null if it has expired, is from another cluster, or has another purpose.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const decryptChallenge = (
  deps: ChallengeDeps,
  purpose: string,
  encryptedTicket: string,
): ChallengeTicket | null => {
  try {
    const ticket = JSON.parse(
      decryptWithCurrentKey(deps.key, encryptedTicket, `passkey/${purpose}`),
    ) as ChallengeTicket;
    return ticket.expiresAtMs > deps.clock.now() ? ticket : null;
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

/**
 * Marks a challenge as used in the whole cluster. Returns true only for the first request (identified by `by`) and its
 * retries. The marker lasts twice as long as a ticket, to allow for clock skew.
 */
export const markChallengeUsed = (
  deps: ChallengeDeps,
  { challenge }: ChallengeTicket,
  { by = randomHex(16), signal }: { by?: string; signal: AbortSignal },
): Promise<boolean> =>
  deps.store.markUsed(
    { id: `passkey-${Buffer.from(challenge, 'base64url').toString('hex')}`, by, ttlSeconds: (2 * TICKET_MS) / 1_000 },
    { signal },
  );
