import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { isLocalAddress } from './address-guard';

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const mockHostAddresses = (...addresses: string[]): void => {
  const entries = addresses.map((address) => ({
    address,
    netmask: '',
    family: 'IPv4' as const,
    mac: '',
    internal: false,
    cidr: null,
  }));
  vi.spyOn(os, 'networkInterfaces').mockReturnValue({ eth0: entries });
  syncBuiltinESMExports();
};

describe('isLocalAddress', () => {
  it.each([
    ...[
      '127.0.0.1',
      '127.9.9.9',
      '0.0.0.0',
      '169.254.169.254',
      '100.100.100.200',
      '::1',
      '0:0:0:0:0:0:0:1',
      '::',
      'fe80::1',
      'fe80::1%eth0',
    ],
    ...[
      '::ffff:127.0.0.1',
      '::ffff:7f00:1',
      '::ffff:a9fe:a9fe',
      '::ffff:6464:64c8',
      '::7f00:1',
      '64:ff9b::a9fe:a9fe',
      'FD00:EC2:0::254',
      'not an address',
    ],
  ])('treats %s as local', async (address) => {
    expect(await isLocalAddress(address)).toBe(true);
  });

  it.each([
    '198.51.100.7',
    '::ffff:198.51.100.7',
    '::ffff:c633:6407',
    '0:0:0:0:0:FFFF:C633:6407',
    '64:ff9b::c633:6407',
    '2001:DB8:0:0::0007',
  ])('recognizes an address of this host written as %s', async (address) => {
    mockHostAddresses('198.51.100.7', '2001:db8::7');
    expect(await isLocalAddress(address)).toBe(true);
  });

  it.each(['198.51.100.8', '::ffff:c633:6408', '64:ff9b::c633:6408', '2001:db8::8'])(
    'allows %s, an address of another host',
    async (address) => {
      mockHostAddresses('198.51.100.7', '2001:db8::7');
      expect(await isLocalAddress(address)).toBe(false);
    },
  );

  const assigned = Object.values(os.networkInterfaces()).flatMap((entries = []) =>
    entries.filter(({ family, internal }) => family === 'IPv4' && !internal),
  );
  it.skipIf(assigned.length === 0)('recognizes an address on an interface that Node.js does not list', async () => {
    mockHostAddresses();
    expect(await isLocalAddress(assigned[0]?.address ?? '')).toBe(true);
  });
});
