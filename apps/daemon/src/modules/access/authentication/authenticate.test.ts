import { randomBytes } from 'node:crypto';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { describe, expect, it } from 'vitest';
import type { SessionRecord } from '../definitions/session';
import { createAuthenticator } from './authenticate';
import { signSecret } from './signed-secrets';

const NOW = 1_750_000_000_000;
const TOKEN_LIFETIME_MS = 600_000;
const formerKey = clusterKeyFromBytes(randomBytes(32));
const clusterKey = clusterKeyFromBytes(randomBytes(32), [formerKey]);
const key = () => clusterKey;
const user = {
  value: {
    v: 1 as const,
    id: 'uabc',
    userName: 'ada',
    displayName: '',
    role: 'admin' as const,
    isDisabled: false,
    oidcSubject: null,
    createdAtMs: 1,
    createdBy: '',
  },
  modRevision: 1n,
  createRevision: 1n,
  lease: 0n,
};

/** Returns a function that presents an access token to a replica whose view is at `revision` and has no sessions. */
const prepareRequest = (
  token: { readonly issuedAtMs: number; readonly revision: bigint; readonly key?: typeof key },
  { revision, dataSinceMs }: { revision: bigint; dataSinceMs?: number },
) => {
  const authenticate = createAuthenticator({
    sessions: { markUsed: async () => true },
    view: {
      groups: () => new Map(),
      isKnown: () => true,
      readCurrent: () => Promise.reject(new Error('etcd must not be read')),
      revision: () => revision,
      version: { get: () => 0, set: () => undefined, watch: () => (async function* () {})() },
      users: () => new Map([['uabc', user]]),
      credentialSummary: () => null,
      sessions: () =>
        new Map<string, { value: SessionRecord; modRevision: bigint; createRevision: bigint; lease: bigint }>(),
      apiTokens: () => new Map(),
    },
    key,
    clock: { now: () => NOW },
    lastUsed: { touchSession: () => undefined, touchToken: () => undefined, getSessionLastUse: () => 0 },
    accessTokenMs: TOKEN_LIFETIME_MS,
    dataSinceMs,
  });
  const secret = signSecret(token.key ?? key, 'access', {
    sessionId: 's1',
    userId: 'uabc',
    expiresAtMs: token.issuedAtMs + TOKEN_LIFETIME_MS,
    revision: token.revision,
  });
  return () => authenticate.byBearer(secret, { from: '192.0.2.7', agent: '' });
};

describe('authenticating an access token whose session is not in the view', () => {
  it("accepts the token if the view is behind the token's revision", () => {
    expect(prepareRequest({ issuedAtMs: NOW - 1_000, revision: 9n }, { revision: 8n })()).toMatchObject({
      name: 'ada',
      sessionId: 's1',
    });
    expect(
      prepareRequest({ issuedAtMs: NOW - 1_000, revision: 9n }, { revision: 8n, dataSinceMs: NOW - 2_000 })(),
    ).toMatchObject({
      name: 'ada',
    });
  });

  it("rejects the token if the view has reached the token's revision", () => {
    expect(prepareRequest({ issuedAtMs: NOW - 1_000, revision: 8n }, { revision: 8n })).toThrow(
      expect.objectContaining({ code: 'SESSION_EXPIRED' }),
    );
  });

  it('treats a token of a former cluster key as expired, so that the client renews it', () => {
    expect(prepareRequest({ issuedAtMs: NOW, revision: 9n, key: () => formerKey }, { revision: 8n })).toThrow(
      expect.objectContaining({ data: { reason: 'access-token-expired' } }),
    );
  });

  it('asks for a retry if the view is still from the cache and the token predates its restore', () => {
    const token = { issuedAtMs: NOW - 2_000, revision: 9n };
    expect(prepareRequest(token, { revision: 0n, dataSinceMs: NOW - 1_000 })).toThrow(
      expect.objectContaining({ code: 'STARTING' }),
    );
  });

  it('rejects a token that was issued before the last restore, regardless of its revision', () => {
    const tokenFromOtherData = { issuedAtMs: NOW - 60_000, revision: 1_000_000_041n };
    expect(prepareRequest(tokenFromOtherData, { revision: 60n, dataSinceMs: NOW - 30_000 })).toThrow(
      expect.objectContaining({ code: 'SESSION_EXPIRED' }),
    );
  });
});
