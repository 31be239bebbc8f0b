/** The ID token that a session began with, kept to tell the provider who signs out there. It opens nothing here, and names people: so it is sealed. */
import { isAppError } from '@quorate/core/errors/app-error';
import { type AccessKeyPort, requireKey } from '../sessions/signed-secrets';
import type { SessionRow } from '../sessions/store';

/** Throws LEARNER_READ_ONLY. */
export const sealIdToken = (key: AccessKeyPort, sessionId: string, idToken: string): string =>
  requireKey(key).sealer.seal(idToken, contextOf(sessionId));

/** Null where there is none, or none that can be opened any more: the provider then asks who it is. */
export const openIdToken = (key: AccessKeyPort, { id, idToken }: Pick<SessionRow, 'id' | 'idToken'>): string | null => {
  const held = key();
  if (idToken === undefined || held === null) return null;
  try {
    return held.sealer.open(idToken, contextOf(id)).toString('utf8');
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

const contextOf = (sessionId: string): string => `id-token/${sessionId}`;
