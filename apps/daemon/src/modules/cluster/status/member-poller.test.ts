import type { EtcdClient } from '@quorate/etcd/api';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { createClusterClock } from '@quorate/kit/cluster-clock';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import { UNREACHABLE_MS } from './cluster-status';
import { createContacts } from './member-poller';
import { makeMember, makePeerReport } from './testing/fake-facts';

const NEVER = new AbortController().signal;

describe('a replica that has missed one poll', () => {
  it('is reported as slow when its last response becomes too old between two polls', async () => {
    const clock = createFakeClock(0);
    const peer = makeMember('b');
    const responses = [Promise.resolve(makePeerReport(peer.id)[1].status), new Promise(() => undefined)];
    const contacts = createContacts({
      etcd: {} as EtcdClient,
      client: () => ({ call: () => responses.shift() }) as unknown as ReplicaClient,
      clock: createClusterClock(clock),
    });
    for (let polls = 0; polls < 2; polls += 1) {
      await contacts.pollPeer(peer, NEVER);
      contacts.evaluate([peer]);
    }
    expect([...contacts.facts('self').slow]).toEqual([]);

    await clock.advance(UNREACHABLE_MS);
    expect([...contacts.facts('self').slow]).toEqual([peer.id]);
  });
});
