import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { createAddressBook } from './address-book';
import { startAddressesService } from './service';

const toAddresses = (id: string, host: string) => ({
  id,
  name: `quorate-${id}`,
  peerUrl: `https://${host}:2380`,
  replicaUrl: `https://${host}:8443`,
  publicUrl: `https://${host}:8080`,
});

it('corrects the member list if two replicas have swapped their addresses and etcd already has a leader', async () => {
  const self = toAddresses('1', '192.0.2.2');
  const other = toAddresses('2', '192.0.2.1');
  const listed = new Map([
    [self.id, other.peerUrl],
    [other.id, self.peerUrl],
  ]);
  const listMembers = () => [self, other].map((member) => ({ ...member, peerUrls: [listed.get(member.id)] }));
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const context = {
    addressBook: createAddressBook(),
    addressTracker: {
      urls: () => ({ peer: self.peerUrl }),
      hasAddress: () => true,
      address: () => null,
      describeChoice: () => null,
      refresh: async () => false,
    },
    client: () => ({ call: async () => ({ self: other, replicaUrls: [], isListed: false }) }),
    etcd: {
      memberList: async () => listMembers().map((member) => ({ ...member, id: BigInt(member.id) })),
      memberUpdate: async (id: bigint, peerUrl: string) => void listed.set(String(id), peerUrl),
    },
    observer: {
      members: listMembers,
      etcdStatus: () => ({ leaderId: 3n, isLearner: false }),
      getPeerReport: () => ({ isFresh: true }),
    },
    self: () => ({ ...self, memberId: self.id }),
    onChange: () => undefined,
    reportHealth: () => undefined,
    logger: silentLogger,
    signal: stop.signal,
  };
  startAddressesService(context as unknown as Parameters<typeof startAddressesService>[0]);
  await expect.poll(() => listed.get(self.id), { timeout: 20_000 }).toBe(self.peerUrl);
}, 30_000);
