import { describe, expect, it } from 'vitest';
import type { CephMembership } from './ceph';
import { type AddressedHost, chooseCephAddress, needsNewMonitorMap, planMonitorMap } from './moves';

const ip = (number: number): string => `10.0.0.${number}`;

describe('chooseCephAddress', () => {
  it.each<[string, string[], string | null, string]>([
    ['keeps an address that the host still has', ['10.0.0.1/24', '10.5.0.1/24'], null, '10.0.0.1'],
    ['follows the cluster address', ['172.17.0.1/16', '10.5.0.1/24'], null, '10.5.0.1'],
    ['waits until the host reports its cluster address', ['172.17.0.1/16'], null, '10.0.0.1'],
    ['follows within a storage network', ['10.5.0.1/24', '10.0.0.8/32', '10.0.0.9/24'], '10.0.0.0/24', '10.0.0.9'],
    ['never leaves a storage network', ['10.5.0.1/24'], '10.0.0.0/24', '10.0.0.1'],
  ])('%s', (_, reported, network, expected) => {
    expect(chooseCephAddress({ current: '10.0.0.1', reported, clusterAddress: '10.5.0.1', network })).toBe(expected);
  });
});

describe('needsNewMonitorMap', () => {
  const host = (from: number, to: number, known = [1, 2, 3], move?: CephMembership['move']): AddressedHost => ({
    name: `n${from}`,
    address: ip(to),
    membership: { address: ip(from), monitors: known.map(ip), move } as CephMembership,
  });
  it.each<[string, AddressedHost[], boolean]>([
    ['no address has changed', [host(1, 1), host(2, 2), host(3, 3)], false],
    ['a majority has kept its addresses', [host(1, 11), host(2, 2), host(3, 3)], false],
    ['only a minority responds', [host(1, 11)], false],
    ['all addresses have changed', [host(1, 11), host(2, 12), host(3, 13)], true],
    ['one has changed, and another host is offline', [host(1, 11), host(2, 2)], true],
    ['one host has the new map', [host(11, 11, [11, 2, 3], 'injected'), host(2, 2)], true],
    ['an injection was interrupted', [host(11, 11, [11, 2, 3], 'started'), host(2, 2, [11, 2, 3], 'injected')], true],
    ['both have the new map', [host(11, 11, [11, 2, 3], 'injected'), host(2, 2, [11, 2, 3], 'injected')], false],
  ])('%s', (_, hosts, expected) => {
    expect(needsNewMonitorMap(hosts)).toBe(expected);
  });
});

describe('planMonitorMap', () => {
  const createMap = (epoch: number, numbers: number[]) => ({
    epoch,
    monitors: numbers.map((number) => ({ name: `n${number}`, address: ip(number) })),
  });
  const older = createMap(3, [1, 2, 3]);
  const newer = createMap(5, [4, 2, 1]);
  const host = (from: number, to: number, stored = newer) => ({ name: `n${from}`, address: ip(to), stored });

  it('keeps the names and the ranks of the newest map, including an offline monitor', () => {
    expect(planMonitorMap([host(1, 11, older), host(2, 12), host(3, 13, older)])).toEqual({
      epoch: 6,
      monitors: [
        { name: 'n4', address: ip(4) },
        { name: 'n2', address: ip(12) },
        { name: 'n1', address: ip(11) },
      ],
    });
  });

  it('does not count a removed monitor toward the majority', () => {
    expect(planMonitorMap([host(2, 12), host(3, 13, older)])).toBeNull();
  });

  it('never lists an address twice', () => {
    expect(planMonitorMap([host(1, 4), host(2, 1)])?.monitors[0]).toEqual({ name: 'n4', address: '192.0.2.1' });
    expect(planMonitorMap([host(1, 11), host(2, 11)])).toBeNull();
  });
});
