import { randomBytes } from 'node:crypto';
import { createFeed } from '@quorate/kit/feed';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { describe, expect, it } from 'vitest';
import { type Actor, LOCAL_ADMINISTRATOR } from '../../../platform/rpc/actor';
import { ACCESS_TOKEN_MS, type AuthenticatorDeps, createAuthenticator } from './authenticate';
import { TICKET_MS, ticketId } from './tickets';

const ORIGIN = { from: '192.0.2.7', agent: '' };
const PURPOSE = 'console web serial';
const SESSION: Actor = { ...LOCAL_ADMINISTRATOR, kind: 'session', id: 'u1', sessionId: 's1' };
const TOKEN: Actor = { ...LOCAL_ADMINISTRATOR, kind: 'api-token', id: 't1' };

/** Creates a fake replica whose view contains one user with one session and one API token. */
const createFakeReplica = (clusterKey = clusterKeyFromBytes(randomBytes(32))) => {
  const now = { ms: 1_750_000_000_000, revision: 5n };
  const user = { id: 'u1', userName: 'ada', role: 'operator', isDisabled: false };
  const token = {
    id: 't1',
    name: 'ci',
    role: 'operator',
    scopes: null,
    ownerId: 'u1',
    revokedAtMs: null as number | null,
    expiresAtMs: null,
  };
  const sessions = new Map([
    ['s1', { value: { id: 's1', userId: 'u1', epoch: 1, expiresAtMs: now.ms + 10 * ACCESS_TOKEN_MS } }],
  ]);
  const view = {
    isKnown: () => true,
    revision: () => now.revision,
    version: createFeed(0),
    users: () => new Map([['u1', { value: user }]]),
    credentialSummary: () => ({ epoch: 1 }),
    sessions: () => sessions,
    apiTokens: () => new Map([['t1', { value: token }]]),
  } as unknown as AuthenticatorDeps['view'];
  const lastUsed = { touchSession: () => undefined, touchToken: () => undefined, getSessionLastUse: () => now.ms };
  const { issueTicket, byTicket } = createAuthenticator({
    view,
    key: () => clusterKey,
    clock: { now: () => now.ms },
    lastUsed,
    sessions: { markUsed: async () => true },
  });
  return {
    now,
    user,
    token,
    sessions,
    clusterKey,
    issue: (actor: Actor) => issueTicket(actor, PURPOSE).ticket,
    present: (ticket: string, purpose = PURPOSE) => byTicket(ticket, purpose, ORIGIN),
  };
};

describe('WebSocket tickets', () => {
  it('accepts a ticket on every replica of the cluster, only for its purpose and only for 30 seconds', () => {
    const issuer = createFakeReplica();
    const other = createFakeReplica(issuer.clusterKey);
    const ticket = issuer.issue(SESSION);
    expect(other.present(ticket)?.()).toMatchObject({ name: 'ada', role: 'operator' });
    expect(other.present(ticket, 'console web screen')).toBeNull();
    expect(createFakeReplica().present(ticket)).toBeNull();
    expect(other.present(`${issuer.issue(LOCAL_ADMINISTRATOR).split('.')[0]}.${ticket.split('.')[1]}`)).toBeNull();
    other.now.ms += TICKET_MS;
    expect(other.present(ticket)).toBeNull();
  });

  it('gives each ticket a unique ID that does not depend on the signature', () => {
    const { issue } = createFakeReplica();
    const ticket = issue(SESSION);
    expect(ticketId(issue(SESSION))).not.toBe(ticketId(ticket));
    expect(ticketId(`${ticket.split('.')[0]}.other`)).toBe(ticketId(ticket));
  });

  it('tracks the role and the revocation of the session beyond the lifetime of an access token', () => {
    const { issue, present, now, user, sessions } = createFakeReplica();
    const getHolder = present(issue(SESSION));
    now.ms += 2 * ACCESS_TOKEN_MS;
    user.role = 'viewer';
    expect(getHolder?.()?.role).toBe('viewer');
    sessions.clear();
    expect(getHolder?.()).toBeNull();
  });

  it('reports no holder after the API token is revoked', () => {
    const { issue, present, token } = createFakeReplica();
    const getHolder = present(issue(TOKEN));
    expect(getHolder?.()?.name).toBe('ci');
    token.revokedAtMs = 1;
    expect(getHolder?.()).toBeNull();
  });

  it("trusts the ticket of an unknown session only while the replica's view is behind", () => {
    const issuer = createFakeReplica();
    const lagging = createFakeReplica(issuer.clusterKey);
    lagging.sessions.clear();
    lagging.now.revision = 4n;
    const getHolder = lagging.present(issuer.issue(SESSION));
    expect(getHolder?.()?.name).toBe('ada');
    lagging.now.revision = 5n;
    expect(getHolder?.()).toBeNull();
  });
});
