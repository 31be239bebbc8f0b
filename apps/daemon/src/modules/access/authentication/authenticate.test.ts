import { randomBytes } from 'node:crypto';
import { openClusterKey } from '@quorate/pki/seal';
import { describe, expect, it } from 'vitest';
import { signSecret } from '../sessions/signed-secrets';
import type { SessionRow } from '../sessions/store';
import { createAuthenticate } from './authenticate';

const NOW = 1_750_000_000_000;
const LIFE = 600_000;
const clusterKey = openClusterKey(randomBytes(32));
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

/** A replica that knows of no session, up to this revision, and serves its data since this time. */
const ask = (
  token: { readonly issuedAtMs: number; readonly revision: bigint },
  { revision, dataSinceMs }: { revision: bigint; dataSinceMs?: number },
) => {
  const authenticate = createAuthenticate({
    sessions: { spend: async () => true },
    view: {
      isKnown: () => true,
      revision: () => revision,
      version: { get: () => 0, set: () => undefined, watch: () => (async function* () {})() },
      users: () => new Map([['uabc', user]]),
      marks: () => null,
      sessions: () =>
        new Map<string, { value: SessionRow; modRevision: bigint; createRevision: bigint; lease: bigint }>(),
      apiTokens: () => new Map(),
    },
    key,
    clock: { now: () => NOW },
    lastUsed: { touchSession: () => undefined, touchToken: () => undefined, ofSession: () => 0 },
    accessTokenMs: LIFE,
    dataSinceMs,
  });
  const secret = signSecret(key, 'access', {
    sessionId: 's1',
    userId: 'uabc',
    expiresAtMs: token.issuedAtMs + LIFE,
    revision: token.revision,
  });
  return () => authenticate.byBearer(secret, { from: '192.0.2.7', agent: '' });
};

describe('an access token of a session that this replica has not heard of', () => {
  it('is good while the session may be news', () => {
    expect(ask({ issuedAtMs: NOW - 1_000, revision: 9n }, { revision: 8n })()).toMatchObject({
      name: 'ada',
      sessionId: 's1',
    });
    expect(ask({ issuedAtMs: NOW - 1_000, revision: 9n }, { revision: 8n, dataSinceMs: NOW - 2_000 })()).toMatchObject({
      name: 'ada',
    });
  });

  it('is over when this replica would have heard of it', () => {
    expect(ask({ issuedAtMs: NOW - 1_000, revision: 8n }, { revision: 8n })).toThrow(
      expect.objectContaining({ code: 'SESSION_EXPIRED' }),
    );
  });

  it('is over when it is of other data, whatever their revisions: a restore was made, or taken back, since', () => {
    const ofRestored = { issuedAtMs: NOW - 60_000, revision: 1_000_000_041n };
    expect(ask(ofRestored, { revision: 60n, dataSinceMs: NOW - 30_000 })).toThrow(
      expect.objectContaining({ code: 'SESSION_EXPIRED' }),
    );
  });
});
