import { randomBytes } from 'node:crypto';
import { createFeed } from '@quorate/kit/feed';
import { openClusterKey } from '@quorate/pki/seal';
import { describe, expect, it } from 'vitest';
import { type Actor, LOCAL_ADMINISTRATOR } from '../../../platform/rpc/actor';
import { ACCESS_TOKEN_MS, type AuthenticateDeps, createAuthenticate } from '../authentication/authenticate';
import { TICKET_MS, ticketId } from './tickets';

const ORIGIN = { from: '192.0.2.7', agent: '' };
const PURPOSE = 'console web serial';
const SESSION: Actor = { ...LOCAL_ADMINISTRATOR, kind: 'session', id: 'u1', sessionId: 's1' };
const TOKEN: Actor = { ...LOCAL_ADMINISTRATOR, kind: 'api-token', id: 't1' };

/** A replica that knows one user with one session and one token. */
const replica = (clusterKey = openClusterKey(randomBytes(32))) => {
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
    marks: () => ({ epoch: 1 }),
    sessions: () => sessions,
    apiTokens: () => new Map([['t1', { value: token }]]),
  } as unknown as AuthenticateDeps['view'];
  const lastUsed = { touchSession: () => undefined, touchToken: () => undefined, ofSession: () => now.ms };
  const { giveTicket, byTicket } = createAuthenticate({
    view,
    key: () => clusterKey,
    clock: { now: () => now.ms },
    lastUsed,
    sessions: { spend: async () => true },
  });
  return {
    now,
    user,
    token,
    sessions,
    clusterKey,
    give: (actor: Actor) => giveTicket(actor, PURPOSE).ticket,
    show: (ticket: string, purpose = PURPOSE) => byTicket(ticket, purpose, ORIGIN),
  };
};

describe('a ticket', () => {
  it('is good at every replica of its cluster, for its purpose, for half a minute', () => {
    const one = replica();
    const other = replica(one.clusterKey);
    const ticket = one.give(SESSION);
    expect(other.show(ticket)?.()).toMatchObject({ name: 'ada', role: 'operator' });
    expect(other.show(ticket, 'console web screen')).toBeNull();
    expect(replica().show(ticket)).toBeNull();
    expect(other.show(`${one.give(LOCAL_ADMINISTRATOR).split('.')[0]}.${ticket.split('.')[1]}`)).toBeNull();
    other.now.ms += TICKET_MS;
    expect(other.show(ticket)).toBeNull();
  });

  it('has an ID of its own, which does not depend on the spelling of its signature', () => {
    const { give } = replica();
    const ticket = give(SESSION);
    expect(ticketId(give(SESSION))).not.toBe(ticketId(ticket));
    expect(ticketId(`${ticket.split('.')[0]}.other`)).toBe(ticketId(ticket));
  });

  it('follows its session beyond the life of an access token, through a change of role, to its end', () => {
    const { give, show, now, user, sessions } = replica();
    const holder = show(give(SESSION));
    now.ms += 2 * ACCESS_TOKEN_MS;
    user.role = 'viewer';
    expect(holder?.()?.role).toBe('viewer');
    sessions.clear();
    expect(holder?.()).toBeNull();
  });

  it('ends with the token that asked for it', () => {
    const { give, show, token } = replica();
    const holder = show(give(TOKEN));
    expect(holder?.()?.name).toBe('ci');
    token.revokedAtMs = 1;
    expect(holder?.()).toBeNull();
  });

  it('is believed by a replica that has not heard of its session yet, until that has caught up', () => {
    const one = replica();
    const behind = replica(one.clusterKey);
    behind.sessions.clear();
    behind.now.revision = 4n;
    const holder = behind.show(one.give(SESSION));
    expect(holder?.()?.name).toBe('ada');
    behind.now.revision = 5n;
    expect(holder?.()).toBeNull();
  });
});
