import { expect, it } from 'vitest';
import { createAddressBook } from './address-book';

const told = (host: string) => ({
  id: 'b',
  name: 'n-b',
  peerUrl: `https://${host}:2380`,
  replicaUrl: `https://${host}:8443`,
  publicUrl: null,
});
/** What etcd lists: the peer URL in its member list, the listener in the replica's own row. */
const row = (peer: string, replica = peer) => ({
  peerUrls: [`https://${peer}:2380`],
  replicaUrl: `https://${replica}:8443`,
  publicUrl: null,
});
const at = (host: string) => ({ replicaUrl: `https://${host}:8443` });

it('believes a replica before lists that are older', () => {
  const book = createAddressBook();
  expect(book.listenersOf('b', row('old'))).toMatchObject(at('old'));
  book.learn(told('new'));
  for (const listed of [row('old'), row('new', 'old'), row('new')])
    expect(book.listenersOf('b', listed)).toMatchObject(at('new'));
});

it.each([row('newest', 'new'), row('new', 'newest'), row('newest')])(
  'believes a list that has changed since it said the same: %j',
  (newer) => {
    const book = createAddressBook();
    book.learn(told('new'));
    book.listenersOf('b', row('old'));
    book.listenersOf('b', row('new'));
    expect(book.listenersOf('b', newer)).toEqual(newer);
    expect(book.find('b')).toBeUndefined();
  },
);

it('learns nothing of a replica that waits for an address', () => {
  const book = createAddressBook();
  book.learn({ ...told('old'), peerUrl: null });
  expect(book.find('b')).toBeUndefined();
});
