import { isIP } from 'node:net';
import { type Config, ConfigSchema } from '@quorate/core/config/schema';
import { describe, expect, it } from 'vitest';
import { listensOnIpv6, parseListenAddress, resolveUrls } from './urls';

type ConfigOverrides = {
  peer?: string;
  replica?: { address?: string; advertise_url?: string };
  public?: { address?: string; advertise_url?: string; tls?: 'auto' | 'off' };
};
const config = (overrides: ConfigOverrides = {}): Config =>
  ConfigSchema.parse({
    etcd: overrides.peer === undefined ? {} : { peer_url: overrides.peer },
    listeners: { replica: overrides.replica ?? {}, public: overrides.public ?? {} },
  });
const resolve = (overrides: ConfigOverrides = {}, routable = '192.0.2.7', everyAddress = '::') =>
  resolveUrls(config(overrides), {
    routable,
    isIp: (host) => isIP(host) !== 0,
    isLocal: (address) => !address.startsWith('203.0.113.'),
    wildcardAddress: everyAddress,
  });

describe('resolveUrls', () => {
  it('uses the routable address if nothing is configured', () => {
    expect(resolve()).toEqual({
      peer: 'https://192.0.2.7:2380',
      listenPeer: 'https://[::]:2380',
      client: 'https://127.0.0.1:2379',
      replica: 'https://192.0.2.7:8443',
      public: 'https://192.0.2.7:8080',
      virtual: [],
    });
  });

  it('uses the host of the peer URL for a listener on all addresses', () => {
    expect(resolve({ peer: 'https://198.51.100.3:12380' })).toMatchObject({
      replica: 'https://198.51.100.3:8443',
      public: 'https://198.51.100.3:8080',
    });
  });

  it('uses the address of a listener that is bound to a specific address', () => {
    expect(
      resolve({ replica: { address: '198.51.100.4:9443' }, public: { address: '127.0.0.1:9080', tls: 'off' } }),
    ).toMatchObject({
      peer: 'https://192.0.2.7:2380',
      replica: 'https://198.51.100.4:9443',
      public: 'http://127.0.0.1:9080',
    });
  });

  it('uses the advertise URLs if they are configured', () => {
    const replica = 'https://nat.example:18443';
    const publicUrl = 'https://console.example';
    expect(resolve({ replica: { advertise_url: replica }, public: { advertise_url: publicUrl } })).toMatchObject({
      replica,
      public: publicUrl,
    });
  });

  it('makes etcd listen on all addresses if the peer URL has a host name', () => {
    expect(resolve({ peer: 'https://n1.example:12380' })).toMatchObject({
      peer: 'https://n1.example:12380',
      listenPeer: 'https://[::]:12380',
      replica: 'https://n1.example:8443',
    });
    expect(resolve({ peer: 'https://n1.example' }, '192.0.2.7', '0.0.0.0').listenPeer).toBe('https://0.0.0.0:2380');
  });

  it('binds etcd to the peer address only if the host has that address', () => {
    expect(resolve({ peer: 'https://203.0.113.9:2380' })).toMatchObject({
      peer: 'https://203.0.113.9:2380',
      listenPeer: 'https://[::]:2380',
    });
    expect(resolve({ peer: 'https://198.51.100.3:2380' }).listenPeer).toBe('https://198.51.100.3:2380');
  });

  it('reports no IPv6 support if an automatically advertised listener accepts only IPv4', () => {
    const replica = { address: '0.0.0.0:8443' };
    expect(
      [{}, { replica }, { replica: { ...replica, advertise_url: 'https://n1.example:8443' } }].map((overrides) =>
        listensOnIpv6(config(overrides)),
      ),
    ).toEqual([true, false, true]);
  });

  it('supports IPv6 addresses', () => {
    expect(resolve({}, '2001:db8::7')).toMatchObject({
      peer: 'https://[2001:db8::7]:2380',
      replica: 'https://[2001:db8::7]:8443',
    });
    expect(resolve({ peer: 'https://[2001:db8::8]:2380', replica: { address: '[::]:8443' } })).toMatchObject({
      listenPeer: 'https://[2001:db8::8]:2380',
      replica: 'https://[2001:db8::8]:8443',
    });
    expect(resolve({ replica: { address: '[::1]:8443' } }).replica).toBe('https://[::1]:8443');
  });
});

describe('parseListenAddress', () => {
  it.each([
    ['127.0.0.1:80', { host: '127.0.0.1', port: 80 }],
    ['[::1]:8443', { host: '::1', port: 8443 }],
    ['localhost:65535', { host: 'localhost', port: 65_535 }],
  ])('parses %s', (text, parsed) => {
    expect(parseListenAddress(text)).toEqual(parsed);
  });

  it.each(['', ':80', '127.0.0.1', '127.0.0.1:', '127.0.0.1:http', '127.0.0.1:65536'])('rejects "%s"', (text) => {
    expect(() => parseListenAddress(text)).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
  });
});
