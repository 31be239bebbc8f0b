import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { describe, expect, it } from 'vitest';
import { describeRoles, describeState, isHostDown, joinHosts } from './join-hosts';

const member = (name: string) => ({ id: `0a${name.length}`, name, quorateVersion: null }) as Member;
const node = (name: string) => ({ metadata: { name }, status: { quorateVersion: '1.0.0' } }) as Node;

describe('the list of hosts', () => {
  it('has one entry for a replica and its node, and lists an unnamed replica last', () => {
    const hosts = joinHosts([member(''), member('h10'), member('h2')], [node('h3'), node('h2')]);
    expect(hosts.map((host) => `${host.name}: ${describeRoles(host)}`)).toEqual([
      'h2: Control plane, VMs',
      'h3: VMs',
      'h10: Control plane',
      '0a0: Control plane',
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

  it.each([
    ['ready', { isAlive: true, state: 'ready' }, 'Online'],
    ['ready', { isAlive: true, state: 'maintenance' }, 'Maintenance'],
    ['ready', { isAlive: false, state: 'not-ready' }, 'VM agent down'],
    ['unreachable', { isAlive: true, state: 'ready' }, 'Control plane down'],
    ['unreachable', { isAlive: false, state: 'not-ready' }, 'Down'],
  ])('has one state for a replica that is %s and a node with %o', (phase, status, label) => {
    const host = { name: 'h1', member: { ...member('h1'), phase } as Member, node: { status } as Node };
    expect(describeState(host).label).toBe(label);
  });
});
