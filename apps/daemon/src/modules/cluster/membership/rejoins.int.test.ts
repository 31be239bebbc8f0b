import type { QuorateEvent } from '@quorate/core/events/event';
import { AUTOMATIC_WITHIN_MS } from '@quorate/core/join/rejoin';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { silentLogger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/api';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createRejoins, type RejoinsDeps } from './rejoins';
import { createRejoinsStore } from './rejoins-store';

const NEVER = new AbortController().signal;
const ticket = { token: 'qrt_x', tokenId: 'x', cpUrls: ['https://a:8443'], caFingerprint: 'sha256:aa' };
const NOW = Date.parse('2026-11-21T03:00:00.000Z');

let server: TestEtcd;
let member: string;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.107.33' });
  member = (await server.client.memberList())[0]?.name ?? '';
});
afterAll(() => server?.stop());

let count = 0;
let name: string;
let events: QuorateEvent[];
let tickets: string[];
beforeEach(() => {
  count += 1;
  name = `n${count}`;
  tickets = [];
  events = [
    {
      v: 1,
      id: '1',
      type: 'member.removed',
      event_src_id: 'n0',
      at: new Date(NOW - 60_000).toISOString(),
      subject: name,
      detail: '',
    },
  ];
});

const rejoins = (part: Partial<RejoinsDeps> = {}) =>
  createRejoins({
    store: createRejoinsStore(server.client),
    etcd: server.client,
    clock: { now: () => NOW },
    logger: silentLogger,
    policy: 'approval',
    events: async (subject) => events.filter((event) => subject === null || event.subject === subject),
    isInContact: () => false,
    removeMember: async () => undefined,
    makeTicket: async ({ name: who }) => {
      tickets.push(who);
      return ticket;
    },
    ...part,
  });
const peer = (part: Partial<PeerIdentity> = {}): PeerIdentity => ({
  kind: 'replica',
  clusterId: '0123456789abcdef',
  generation: 1,
  memberName: name,
  publicKeySha256: 'aa',
  ...part,
});
const ask = (from = rejoins(), who = peer(), reason: 'removed' | 'fenced' = 'removed') =>
  from.ask({ reason }, who, NEVER);
const decide = (state: 'approved' | 'refused') => rejoins().decide(name, { state, by: 'ada' }, NEVER);

describe('a replica that asks to come back', () => {
  it('waits until somebody approves it on any replica, and then gets a ticket', async () => {
    expect([await ask(), await ask()]).toEqual([{ verdict: 'waiting' }, { verdict: 'waiting' }]);
    expect(await rejoins().list(NEVER)).toContainEqual({
      name,
      reason: 'removed',
      generation: 1,
      state: 'waiting',
      askedAt: new Date(NOW).toISOString(),
      by: null,
    });
    expect(await decide('approved')).toMatchObject({ name, state: 'approved', by: 'ada' });
    expect(await ask()).toEqual({ verdict: 'admitted', ticket });
    expect(tickets).toEqual([name]);
  });

  it('is refused when somebody says so, also by a policy that would let it in; until it is approved', async () => {
    await ask();
    await decide('refused');
    expect(await ask(rejoins({ policy: 'automatic' }))).toEqual({ verdict: 'refused', why: 'denied by ada' });
    await decide('approved');
    expect((await ask()).verdict).toBe('admitted');
  });

  it('gets nothing from what was decided about another host of the same name', async () => {
    await ask();
    await decide('approved');
    expect(await ask(rejoins(), peer({ publicKeySha256: 'bb' }))).toEqual({ verdict: 'waiting' });
    expect((await rejoins().list(NEVER)).find((one) => one.name === name)?.state).toBe('waiting');
  });

  it('never takes the place of a member', async () => {
    expect(await ask(rejoins({ policy: 'automatic' }), peer({ memberName: member }))).toMatchObject({
      verdict: 'refused',
      why: expect.stringContaining('must be removed first'),
    });
    expect(tickets).toEqual([]);
  });
});

describe('the policy', () => {
  it('automatic lets it in within a day of its removal, and has it wait later or when nobody knows', async () => {
    const automatic = rejoins({ policy: 'automatic' });
    expect((await ask(automatic)).verdict).toBe('admitted');
    events = events.map((event) => ({ ...event, at: new Date(NOW - AUTOMATIC_WITHIN_MS - 1).toISOString() }));
    expect((await ask(automatic)).verdict).toBe('waiting');
    events = [];
    expect((await ask(automatic, peer({ memberName: `${name}x` }))).verdict).toBe('waiting');
  });

  it('automatic counts from the recovery or the restore that left it behind', async () => {
    const automatic = rejoins({ policy: 'automatic' });
    expect((await ask(automatic, peer(), 'fenced')).verdict).toBe('waiting');
    events = [
      {
        v: 1,
        id: '2',
        type: 'cluster.recovered',
        event_src_id: 'n0',
        at: new Date(NOW - 1).toISOString(),
        subject: 'n0',
        detail: '',
      },
    ];
    expect((await ask(automatic, peer(), 'fenced')).verdict).toBe('admitted');
  });

  it('never says no, and writes nothing down', async () => {
    expect((await ask(rejoins({ policy: 'never' }))).verdict).toBe('refused');
    expect((await rejoins().list(NEVER)).map((one) => one.name)).not.toContain(name);
    await expect(decide('approved')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
