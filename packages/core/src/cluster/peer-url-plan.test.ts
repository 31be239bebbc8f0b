import { describe, expect, it } from 'vitest';
import { placeholderPeerUrl, planPeerUrl } from './peer-url-plan';

const X = 'https://10.0.0.1:2380';
const Y = 'https://10.0.0.2:2380';
const Z = 'https://10.0.0.3:2380';
type ListedMember = Parameters<typeof planPeerUrl>[0][number];
const member = (id: string, ...peerUrls: string[]): ListedMember => ({ id, name: `n-${id}`, peerUrls });
const noneRunning = () => false;

/** Applies planned changes until no update remains. */
const applyAll = (
  members: readonly ListedMember[],
  request: Parameters<typeof planPeerUrl>[1],
): readonly ListedMember[] => {
  const change = planPeerUrl(members, request, noneRunning);
  if (change.kind !== 'update') return members;
  return applyAll(
    members.map((entry) => (entry.id === change.id ? { ...entry, peerUrls: [change.peerUrl] } : entry)),
    request,
  );
};

describe('planPeerUrl', () => {
  it.each<[string, readonly ListedMember[], ReturnType<typeof planPeerUrl>]>([
    ['sets the new URL', [member('a', X), member('b', Y)], { kind: 'update', id: 'a', peerUrl: Z }],
    ['changes nothing if an equivalent URL is listed', [member('a', `${Z}/`), member('b', Y)], { kind: 'none' }],
    [
      'first gives the previous owner of the URL a placeholder',
      [member('a', X), member('b', Z)],
      { kind: 'update', id: 'b', peerUrl: placeholderPeerUrl('b') },
    ],
    ['rejects an unknown member', [member('b', Y)], { kind: 'refused', reason: 'member a does not exist' }],
  ])('%s', (_, members, expected) => {
    expect(planPeerUrl(members, { id: 'a', peerUrl: Z }, noneRunning)).toEqual(expected);
  });

  it('does not take the URL of a member that is running at that address', () => {
    const change = planPeerUrl([member('a', X), member('b', Z)], { id: 'a', peerUrl: Z }, (id) => id === 'b');
    expect(change).toMatchObject({ kind: 'refused', reason: expect.stringContaining('n-b') });
  });

  it('rejects a loopback URL unless all other members use loopback too', () => {
    const loopback = { id: 'a', peerUrl: 'https://127.0.0.1:2380' };
    expect(planPeerUrl([member('a', X), member('b', Y)], loopback, noneRunning).kind).toBe('refused');
    expect(planPeerUrl([member('a', X), member('b', 'https://127.0.0.2:2380')], loopback, noneRunning).kind).toBe(
      'update',
    );
    expect(planPeerUrl([member('a', X)], loopback, noneRunning).kind).toBe('update');
  });

  it('resolves an address swap between two members, in either order', () => {
    const members = [member('a', X), member('b', Y), member('c', Z)];
    const a = { id: 'a', peerUrl: Y };
    const b = { id: 'b', peerUrl: X };
    const swapped = [member('a', Y), member('b', X), member('c', Z)];
    expect([applyAll(applyAll(members, a), b), applyAll(applyAll(members, b), a)]).toEqual([swapped, swapped]);
  });
});
