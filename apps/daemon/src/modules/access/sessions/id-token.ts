/**
 * Encrypts the ID token with which an OIDC session started. The token is kept as the `id_token_hint` for signing out at
 * the provider. It grants no access to Quorate, but it contains personal data.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { type AccessKeyGetter, requireKey } from '../authentication/signed-secrets';
import type { SessionRecord } from '../definitions/session';

/**
 * Encrypts an ID token for storage in the given session.
 *
 * @throws AppError `LEARNER_READ_ONLY` if this replica does not have the cluster key.
 */
export const encryptIdToken = (key: AccessKeyGetter, sessionId: string, idToken: string): string =>
  requireKey(key).cipher.encrypt(idToken, encryptionContext(sessionId));

/**
 * Decrypts the ID token of a session. Returns null if there is none or it cannot be decrypted, in which case the
 * sign-out URL has no hint.
 */
export const decryptIdToken = (
  key: AccessKeyGetter,
  { id, idToken }: Pick<SessionRecord, 'id' | 'idToken'>,
): string | null => {
  const clusterKey = key();
  if (idToken === undefined || clusterKey === null) return null;
  try {
    return clusterKey.cipher.decrypt(idToken, encryptionContext(id)).toString('utf8');
  } catch (error) {
    if (isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

const encryptionContext = (sessionId: string): string => `id-token/${sessionId}`;
