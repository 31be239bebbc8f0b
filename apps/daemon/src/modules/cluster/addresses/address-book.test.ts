import { expect, it } from 'vitest';
import { createAddressBook } from './address-book';

const announcement = (host: string) => ({
  id: 'b',
  name: 'n-b',
  peerUrl: `https://${host}:2380`,
  replicaUrl: `https://${host}:8443`,
  publicUrl: null,
});
/** The addresses that etcd stores: the peer URL in the member list, and the listener URL in the replica's record. */
const storedAddresses = (peer: string, replica = peer) => ({
  peerUrls: [`https://${peer}:2380`],
  replicaUrl: `https://${replica}:8443`,
  publicUrl: null,
});
const listenersAt = (host: string) => ({ replicaUrl: `https://${host}:8443` });

it('prefers the addresses that a replica announced over older stored addresses', () => {
  const book = createAddressBook();
  expect(book.resolveListeners('b', storedAddresses('old'))).toMatchObject(listenersAt('old'));
  book.learn(announcement('new'));
  for (const listed of [storedAddresses('old'), storedAddresses('new', 'old'), storedAddresses('new')])
    expect(book.resolveListeners('b', listed)).toMatchObject(listenersAt('new'));
});

it.each([storedAddresses('newest', 'new'), storedAddresses('new', 'newest'), storedAddresses('newest')])(
  'prefers stored addresses that changed after they matched the announcement: %j',
  (newer) => {
    const book = createAddressBook();
    book.learn(announcement('new'));
    book.resolveListeners('b', storedAddresses('old'));
    book.resolveListeners('b', storedAddresses('new'));
    expect(book.resolveListeners('b', newer)).toEqual(newer);
    expect(book.find('b')).toBeUndefined();
  },
);

it('ignores an announcement from a replica that has no IP address', () => {
  const book = createAddressBook();
  book.learn({ ...announcement('old'), peerUrl: null });
  expect(book.find('b')).toBeUndefined();
});
