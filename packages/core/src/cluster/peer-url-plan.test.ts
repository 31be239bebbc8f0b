import { describe, expect, it } from 'vitest';
import { placeholderFor, planPeerUrl } from './peer-url-plan';

const X = 'https://10.0.0.1:2380';
const Y = 'https://10.0.0.2:2380';
const Z = 'https://10.0.0.3:2380';
type Row = Parameters<typeof planPeerUrl>[0][number];
const row = (id: string, ...peerUrls: string[]): Row => ({ id, name: `n-${id}`, peerUrls });
const nobody = () => false;

/** Applies changes until there is nothing left to do. */
const settle = (rows: readonly Row[], wish: Parameters<typeof planPeerUrl>[1]): readonly Row[] => {
  const change = planPeerUrl(rows, wish, nobody);
  if (change.kind !== 'update') return rows;
  return settle(
    rows.map((one) => (one.id === change.id ? { ...one, peerUrls: [change.peerUrl] } : one)),
    wish,
  );
};

describe('the next change of the member list', () => {
  it.each<[string, readonly Row[], ReturnType<typeof planPeerUrl>]>([
    ['is the new URL', [row('a', X), row('b', Y)], { kind: 'update', id: 'a', peerUrl: Z }],
    ['is none when the list says so, however it is spelled', [row('a', `${Z}/`), row('b', Y)], { kind: 'none' }],
    [
      'takes the URL from who had it before',
      [row('a', X), row('b', Z)],
      { kind: 'update', id: 'b', peerUrl: placeholderFor('b') },
    ],
    ['is refused for somebody who is no member', [row('b', Y)], { kind: 'refused', why: 'member a does not exist' }],
  ])('%s', (_, rows, expected) => {
    expect(planPeerUrl(rows, { id: 'a', peerUrl: Z }, nobody)).toEqual(expected);
  });

  it('takes nothing from a member that is there', () => {
    const change = planPeerUrl([row('a', X), row('b', Z)], { id: 'a', peerUrl: Z }, (id) => id === 'b');
    expect(change).toMatchObject({ kind: 'refused', why: expect.stringContaining('n-b') });
  });

  it('never tells others to look for a member on their own loopback, unless all are there', () => {
    const loopback = { id: 'a', peerUrl: 'https://127.0.0.1:2380' };
    expect(planPeerUrl([row('a', X), row('b', Y)], loopback, nobody).kind).toBe('refused');
    expect(planPeerUrl([row('a', X), row('b', 'https://127.0.0.2:2380')], loopback, nobody).kind).toBe('update');
    expect(planPeerUrl([row('a', X)], loopback, nobody).kind).toBe('update');
  });

  it('leads two that have swapped their addresses to a right list, whoever tells first', () => {
    const rows = [row('a', X), row('b', Y), row('c', Z)];
    const a = { id: 'a', peerUrl: Y };
    const b = { id: 'b', peerUrl: X };
    const right = [row('a', Y), row('b', X), row('c', Z)];
    expect([settle(settle(rows, a), b), settle(settle(rows, b), a)]).toEqual([right, right]);
  });
});
