import type { AddressSnapshot, HostAddress } from '@quorate/host/addresses';
import { describe, expect, it } from 'vitest';
import { decideAddress, describeAddress, type LocalAddressState } from './local-address';

const hostAddress = (address: string, prefix = address.includes(':') ? 64 : 24): HostAddress => ({
  address,
  prefix,
  family: address.includes(':') ? 6 : 4,
  interfaceName: 'eth0',
});
const snapshotWith = (...addresses: (string | HostAddress)[]): AddressSnapshot => ({
  addresses: addresses.map((entry) => (typeof entry === 'string' ? hostAddress(entry) : entry)),
  sources: { 4: null, 6: null },
});
const initialState = (address: string | null): LocalAddressState => ({ address, goneSinceMs: null, former: null });

/** Feeds in address snapshots, each at a time in seconds, and returns the advertised address after each snapshot. */
const simulate = (
  from: string | null,
  snapshots: readonly (readonly [number, AddressSnapshot])[],
): (string | null)[] => {
  let state = initialState(from);
  return snapshots.map(([seconds, snapshot]) => {
    state = decideAddress(state, snapshot, seconds * 1_000);
    return state.goneSinceMs === null ? state.address : null;
  });
};

describe('decideAddress', () => {
  it('takes the first available address if the host never had one', () => {
    expect(
      simulate(null, [
        [0, snapshotWith()],
        [900, snapshotWith('10.0.0.1')],
      ]),
    ).toEqual([null, '10.0.0.1']);
  });

  it('keeps the current address when the interface gets another one', () => {
    const both = snapshotWith('10.0.0.200', '10.0.0.1');
    expect(
      simulate('10.0.0.1', [
        [0, both],
        [600, both],
      ]),
    ).toEqual(['10.0.0.1', '10.0.0.1']);
  });

  it('waits indefinitely while the host has no address', () => {
    expect(
      simulate('10.0.0.1', [
        [0, snapshotWith()],
        [90_000, snapshotWith()],
        [90_001, snapshotWith('10.0.0.1')],
      ]),
    ).toEqual([null, null, '10.0.0.1']);
  });

  it('switches to a new DHCP address a few seconds after the old one disappeared', () => {
    const next = snapshotWith('10.0.0.7');
    expect(
      simulate('10.0.0.1', [
        [0, next],
        [3, next],
        [6, next],
      ]),
    ).toEqual([null, null, '10.0.0.7']);
  });

  it('does not switch to a virtual IP or an IPv6 address that appears before DHCP responds', () => {
    const early = snapshotWith(hostAddress('10.0.0.200', 32), '2001:db8::1');
    expect(
      simulate('10.0.0.1', [
        [0, early],
        [15, early],
        [16, snapshotWith(hostAddress('10.0.0.200', 32), '10.0.0.1')],
      ]),
    ).toEqual([null, null, '10.0.0.1']);
  });

  it('switches back if the previous address returns soon after a switch', () => {
    const other = snapshotWith('10.0.0.200');
    expect(
      simulate('10.0.0.1', [
        [0, other],
        [6, other],
        [20, snapshotWith('10.0.0.200', '10.0.0.1')],
      ]),
    ).toEqual([null, '10.0.0.200', '10.0.0.1']);
  });
});

it('describeAddress explains a missing address and an ambiguous choice', () => {
  const twoInterfaces: AddressSnapshot = {
    addresses: [hostAddress('10.0.0.1'), { ...hostAddress('10.0.1.1'), interfaceName: 'eth1' }],
    sources: { 4: null, 6: null },
  };
  expect(describeAddress(initialState('10.0.0.1'), snapshotWith('10.0.0.1'))).toBeNull();
  expect(
    describeAddress(initialState('10.0.0.1'), { ...twoInterfaces, sources: { 4: '10.0.0.1', 6: null } }),
  ).toBeNull();
  expect(describeAddress(initialState('10.0.0.1'), twoInterfaces)).toContain('etcd.peer_url');
  expect(describeAddress(initialState(null), snapshotWith())).toContain('127.0.0.1');
  expect(describeAddress({ ...initialState('10.0.0.1'), goneSinceMs: 1 }, snapshotWith())).toContain(
    'waiting for an IP address',
  );
});
