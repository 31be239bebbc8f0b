import { describe, expect, it } from 'vitest';
import { ConfigSchema } from './schema';
import { checkVirtualIp, getVirtualIpAddresses } from './virtual-ip';

const parseConfig = (virtualIp: object, otherSettings: object = {}) =>
  ConfigSchema.parse({ virtual_ip: { address: '10.0.0.100', ...virtualIp }, ...otherSettings });
const WITH_INTERFACE = { interface: 'eth0' };

describe('the virtual_ip settings', () => {
  it('accepts one IPv4 and one IPv6 address with prefix lengths, or a load balancer', () => {
    const config = parseConfig({ ...WITH_INTERFACE, address: '10.0.0.100/24, FD00:0::0100/64' });
    expect([checkVirtualIp(config), getVirtualIpAddresses(config.virtual_ip)]).toEqual([
      [],
      ['10.0.0.100', 'fd00::100'],
    ]);
    expect(checkVirtualIp(parseConfig({ load_balanced: true }))).toEqual([]);
  });

  it.each<[string, object, object?]>([
    ['virtual_ip.address', { ...WITH_INTERFACE, address: 'cluster.example.net' }],
    ['virtual_ip.address', { ...WITH_INTERFACE, address: '10.0.0.100, 10.0.0.101' }],
    ['virtual_ip.address', { ...WITH_INTERFACE, address: '127.0.0.9' }],
    ['virtual_ip.address', WITH_INTERFACE, { etcd: { peer_url: 'https://10.0.0.100:2380' } }],
    ['virtual_ip.address', WITH_INTERFACE, { listeners: { public: { address: '10.0.0.11:8080' } } }],
    [
      'virtual_ip.address',
      { ...WITH_INTERFACE, address: 'fd00::100' },
      { listeners: { public: { address: '0.0.0.0:8080' } } },
    ],
    ['virtual_ip.interface', {}],
    ['virtual_ip.load_balanced', { ...WITH_INTERFACE, load_balanced: true }],
  ])('reports a problem with %s for %j %j', (key, virtualIp, otherSettings) => {
    expect(checkVirtualIp(parseConfig(virtualIp, otherSettings))).toMatchObject([{ key }]);
  });
});
