// Tests rejoin requests and policies with records in a real etcd. Events and join tickets are faked.

import type { QuorateEvent } from '@quorate/core/events/event';
import { AUTOMATIC_WITHIN_MS } from '@quorate/core/join/rejoin';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { silentLogger } from '@quorate/kit/logger';
import type { PeerIdentity } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createRejoins, type RejoinsDeps } from './rejoins';
import { createRejoinsStore } from './rejoins-store';

const NEVER = new AbortController().signal;
const ticket = { token: 'qrt_x', tokenId: 'x', cpUrls: ['https://a:8443'], caFingerprint: 'sha256:aa' };
const NOW = Date.parse('2026-11-21T03:00:00.000Z');

let server: ServiceEtcd;
let existingMemberName: string;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.107.33' });
  existingMemberName = (await server.client.memberList())[0]?.name ?? '';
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
      subjectId: null,
      project: null,
      at: new Date(NOW - 60_000).toISOString(),
      subject: name,
      detail: '',
    },
  ];
});

const rejoins = (overrides: Partial<RejoinsDeps> = {}) =>
  createRejoins({
    store: createRejoinsStore(server.client),
    etcd: server.client,
    clock: { now: () => NOW },
    logger: silentLogger,
    policy: 'approval',
    gate: { isOpen: () => true },
    events: async (subject) => events.filter((event) => subject === null || event.subject === subject),
    isInContact: () => false,
    removeMember: async () => undefined,
    createTicket: async ({ name: replicaName }) => {
      tickets.push(replicaName);
      return ticket;
    },
    ...overrides,
  });
const peer = (overrides: Partial<PeerIdentity> = {}): PeerIdentity => ({
  kind: 'replica',
  clusterId: '0123456789abcdef',
  generation: 1,
  memberName: name,
  publicKeySha256: 'aa',
  ...overrides,
});
const requestRejoin = (service = rejoins(), identity = peer(), reason: 'removed' | 'fenced' = 'removed') =>
  service.handleRequest({ reason }, identity, NEVER);
const decide = (state: 'approved' | 'refused') => rejoins().decide(name, { state, by: 'ada' }, NEVER);

describe('a rejoin request', () => {
  it('waits until it is approved on any replica, and then returns a ticket', async () => {
    expect([await requestRejoin(), await requestRejoin()]).toEqual([{ verdict: 'waiting' }, { verdict: 'waiting' }]);
    expect(await rejoins().list(NEVER)).toContainEqual({
      name,
      reason: 'removed',
      generation: 1,
      state: 'waiting',
      requestedAt: new Date(NOW).toISOString(),
      by: null,
    });
    expect(await decide('approved')).toMatchObject({ name, state: 'approved', by: 'ada' });
    expect(await requestRejoin()).toEqual({ verdict: 'admitted', ticket });
    expect(tickets).toEqual([name]);
  });

  it('stays denied until it is approved, even under the automatic policy', async () => {
    await requestRejoin();
    await decide('refused');
    expect(await requestRejoin(rejoins({ policy: 'automatic' }))).toEqual({
      verdict: 'refused',
      reason: 'denied by ada',
    });
    await decide('approved');
    expect((await requestRejoin()).verdict).toBe('admitted');
  });

  it('does not use the approval of another host with the same name', async () => {
    await requestRejoin();
    await decide('approved');
    expect(await requestRejoin(rejoins(), peer({ publicKeySha256: 'bb' }))).toEqual({ verdict: 'waiting' });
    expect((await rejoins().list(NEVER)).find((rejoin) => rejoin.name === name)?.state).toBe('waiting');
  });

  it('cannot replace a member that has another key, even with corrupt data', async () => {
    const service = rejoins({ policy: 'automatic', isInContact: () => false, hasOtherKey: async () => true });
    expect(await service.handleRequest({ reason: 'corrupt' }, peer({ memberName: existingMemberName }), NEVER)).toEqual(
      {
        verdict: 'refused',
        reason: `another host is now the member ${existingMemberName}`,
      },
    );
  });

  it('is rejected while a member has the same name', async () => {
    expect(
      await requestRejoin(rejoins({ policy: 'automatic' }), peer({ memberName: existingMemberName })),
    ).toMatchObject({
      verdict: 'refused',
      reason: expect.stringContaining('must be removed first'),
    });
    expect(tickets).toEqual([]);
  });
});

describe('rejoin policy', () => {
  it('automatic admits a replica within a day of its removal, and waits if the removal is older or unknown', async () => {
    const automatic = rejoins({ policy: 'automatic' });
    expect((await requestRejoin(automatic)).verdict).toBe('admitted');
    events = events.map((event) => ({ ...event, at: new Date(NOW - AUTOMATIC_WITHIN_MS - 1).toISOString() }));
    expect((await requestRejoin(automatic)).verdict).toBe('waiting');
    events = [];
    expect((await requestRejoin(automatic, peer({ memberName: `${name}x` }))).verdict).toBe('waiting');
  });

  it('automatic waits for an approval while the cluster is suspended', async () => {
    const suspended = rejoins({ policy: 'automatic', gate: { isOpen: () => false } });
    expect((await requestRejoin(suspended)).verdict).toBe('waiting');
  });

  it('automatic measures the time from the recovery or restore for a fenced replica', async () => {
    const automatic = rejoins({ policy: 'automatic' });
    expect((await requestRejoin(automatic, peer(), 'fenced')).verdict).toBe('waiting');
    events = [
      {
        v: 1,
        id: '2',
        type: 'cluster.recovered',
        event_src_id: 'n0',
        subjectId: null,
        project: null,
        at: new Date(NOW - 1).toISOString(),
        subject: 'n0',
        detail: '',
      },
    ];
    expect((await requestRejoin(automatic, peer(), 'fenced')).verdict).toBe('admitted');
  });

  it('never rejects the request and stores no record', async () => {
    expect((await requestRejoin(rejoins({ policy: 'never' }))).verdict).toBe('refused');
    expect((await rejoins().list(NEVER)).map((rejoin) => rejoin.name)).not.toContain(name);
    await expect(decide('approved')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
