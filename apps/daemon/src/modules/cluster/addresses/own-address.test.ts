import type { HostAddress, SeenAddresses } from '@quorate/host/addresses';
import { describe, expect, it } from 'vitest';
import { decideAddress, describeAddress, type OwnAddress } from './own-address';

const at = (address: string, prefix = address.includes(':') ? 64 : 24): HostAddress => ({
  address,
  prefix,
  family: address.includes(':') ? 6 : 4,
  interfaceName: 'eth0',
});
const seeing = (...addresses: (string | HostAddress)[]): SeenAddresses => ({
  addresses: addresses.map((one) => (typeof one === 'string' ? at(one) : one)),
  sources: { 4: null, 6: null },
});
const known = (address: string | null): OwnAddress => ({ address, goneSinceMs: null, former: null });

/** What others are told after each look, at these seconds. */
const follow = (from: string | null, looks: readonly (readonly [number, SeenAddresses])[]): (string | null)[] => {
  let own = known(from);
  return looks.map(([seconds, seen]) => {
    own = decideAddress(own, seen, seconds * 1_000);
    return own.goneSinceMs === null ? own.address : null;
  });
};

describe('the address that others are told', () => {
  it('is the first one there is, when there never was one', () => {
    expect(
      follow(null, [
        [0, seeing()],
        [900, seeing('10.0.0.1')],
      ]),
    ).toEqual([null, '10.0.0.1']);
  });

  it('stays, whatever else comes to the interface', () => {
    const both = seeing('10.0.0.200', '10.0.0.1');
    expect(
      follow('10.0.0.1', [
        [0, both],
        [600, both],
      ]),
    ).toEqual(['10.0.0.1', '10.0.0.1']);
  });

  it('is waited for as long as there is none', () => {
    expect(
      follow('10.0.0.1', [
        [0, seeing()],
        [90_000, seeing()],
        [90_001, seeing('10.0.0.1')],
      ]),
    ).toEqual([null, null, '10.0.0.1']);
  });

  it('changes with a new lease, a few seconds after the old one went', () => {
    const next = seeing('10.0.0.7');
    expect(
      follow('10.0.0.1', [
        [0, next],
        [3, next],
        [6, next],
      ]),
    ).toEqual([null, null, '10.0.0.7']);
  });

  it('does not become a virtual one, or IPv6, because these were there before DHCP answered', () => {
    const early = seeing(at('10.0.0.200', 32), '2001:db8::1');
    expect(
      follow('10.0.0.1', [
        [0, early],
        [15, early],
        [16, seeing(at('10.0.0.200', 32), '10.0.0.1')],
      ]),
    ).toEqual([null, null, '10.0.0.1']);
  });

  it('returns to what it was when that comes late, and something else was taken meanwhile', () => {
    const other = seeing('10.0.0.200');
    expect(
      follow('10.0.0.1', [
        [0, other],
        [6, other],
        [20, seeing('10.0.0.200', '10.0.0.1')],
      ]),
    ).toEqual([null, '10.0.0.200', '10.0.0.1']);
  });
});

it('says what it waits for, and what the choice rests on where that is not plain', () => {
  const two: SeenAddresses = {
    addresses: [at('10.0.0.1'), { ...at('10.0.1.1'), interfaceName: 'eth1' }],
    sources: { 4: null, 6: null },
  };
  expect(describeAddress(known('10.0.0.1'), seeing('10.0.0.1'))).toBeNull();
  expect(describeAddress(known('10.0.0.1'), { ...two, sources: { 4: '10.0.0.1', 6: null } })).toBeNull();
  expect(describeAddress(known('10.0.0.1'), two)).toContain('etcd.peer_url');
  expect(describeAddress(known(null), seeing())).toContain('127.0.0.1');
  expect(describeAddress({ ...known('10.0.0.1'), goneSinceMs: 1 }, seeing())).toContain('waiting for an IP address');
});
