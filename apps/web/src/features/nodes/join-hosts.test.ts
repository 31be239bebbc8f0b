import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { describe, expect, it } from 'vitest';
import { describeHost, isHostDown, joinHosts } from './join-hosts';

const member = (name: string) => ({ id: `0a${name.length}`, name, quorateVersion: null }) as Member;
const node = (name: string) => ({ metadata: { name }, status: { quorateVersion: '1.0.0' } }) as Node;

describe('the list of hosts', () => {
  it('has one entry for a replica and its node, and lists an unnamed replica last', () => {
    const hosts = joinHosts([member(''), member('h10'), member('h2')], [node('h3'), node('h2')]);
    expect(hosts.map((host) => `${host.name}: ${describeHost(host, true)}`)).toEqual([
      'h2: replica and node, 1.0.0',
      'h3: node only, 1.0.0',
      'h10: replica only',
      '0a0: replica only',
    ]);
  });

  it('counts a host as down if its replica or its node is not responding', () => {
    const members = [
      { ...member('h1'), phase: 'ready' },
      { ...member('h2'), phase: 'unreachable' },
    ] as Member[];
    const silent = { metadata: { name: 'h3' }, status: { isAlive: false } } as Node;
    expect(joinHosts(members, [silent]).map(isHostDown)).toEqual([false, true, true]);
  });

  it('does not claim that a replica runs no VMs while the nodes cannot be read', () => {
    expect(joinHosts([member('h1')], []).map((host) => describeHost(host, false))).toEqual(['replica']);
  });
});
