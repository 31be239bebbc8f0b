/** Challenges for passkeys. What it takes to judge the answer travels sealed with the browser, so any replica may finish; none remembers anything until it is used. */
import { randomBytes } from 'node:crypto';
import { relyingPartyOf, whyNoPasskeys } from '@quorate/core/access/passkey-site';
import type { PasskeyChallenge } from '@quorate/core/api/passkeys';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import type { SessionsStore } from '../sessions/store';

export type ChallengeDeps = {
  readonly key: AccessKeyPort;
  readonly clock: Pick<Clock, 'now'>;
  readonly store: Pick<SessionsStore, 'spend'>;
  /** `access.passkey_domain`. */
  readonly domain: string | undefined;
};
/** What is sealed; nobody but a replica can have written it. */
export type Ticket = {
  readonly challenge: string;
  readonly origin: string;
  readonly rpId: string;
  readonly expiresAtMs: number;
};

const TICKET_MS = 5 * 60_000;

/** A ticket opens only for its `purpose`. Throws INVALID_INPUT where no browser would answer, LEARNER_READ_ONLY. */
export const makeChallenge = (deps: ChallengeDeps, purpose: string, pageOrigin = ''): PasskeyChallenge => {
  const why = whyNoPasskeys(pageOrigin);
  if (why !== null)
    throw new AppError('INVALID_INPUT', {
      message: why,
      hint: 'Open the dashboard by its host name, using a TLS certificate that the browser trusts.',
    });
  const origin = new URL(pageOrigin).origin;
  const challenge = randomBytes(32).toString('base64url');
  const rpId = relyingPartyOf(origin, deps.domain);
  const ticket: Ticket = { challenge, origin, rpId, expiresAtMs: deps.clock.now() + TICKET_MS };
  return { challenge, rpId, ticket: requireKey(deps.key).sealer.seal(JSON.stringify(ticket), `passkey/${purpose}`) };
};

/** Null: it is not of this cluster, for another purpose, or too old. Throws LEARNER_READ_ONLY. */
export const openChallenge = (deps: ChallengeDeps, purpose: string, sealed: string): Ticket | null => {
  try {
    const ticket = JSON.parse(
      requireKey(deps.key).sealer.open(sealed, `passkey/${purpose}`).toString('utf8'),
    ) as Ticket;
    return ticket.expiresAtMs > deps.clock.now() ? ticket : null;
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

/** True for one `by` alone, at whichever replicas they ask. The mark outlives the ticket, also where clocks differ. */
export const spendChallenge = (
  deps: ChallengeDeps,
  { challenge }: Ticket,
  { by = randomHex(16), signal }: { by?: string; signal: AbortSignal },
): Promise<boolean> =>
  deps.store.spend(
    { id: `passkey-${Buffer.from(challenge, 'base64url').toString('hex')}`, by, ttlSeconds: (2 * TICKET_MS) / 1_000 },
    { signal },
  );
