import { describe, expect, it } from 'vitest';
import { ConfigSchema } from './schema';
import { checkVirtual, virtualAddresses } from './virtual';

const configOf = (virtual: object, more: object = {}) =>
  ConfigSchema.parse({ virtual_ip: { address: '10.0.0.100', ...virtual }, ...more });
const ON = { interface: 'eth0' };

describe('the address of the cluster', () => {
  it('may be one of each family, with prefixes', () => {
    const config = configOf({ ...ON, address: '10.0.0.100/24, FD00:0::0100/64' });
    expect([checkVirtual(config), virtualAddresses(config.virtual_ip)]).toEqual([[], ['10.0.0.100', 'fd00::100']]);
    expect(checkVirtual(configOf({ load_balanced: true }))).toEqual([]);
  });

  it.each<[string, object, object?]>([
    ['virtual_ip.address', { ...ON, address: 'cluster.example.net' }],
    ['virtual_ip.address', { ...ON, address: '10.0.0.100, 10.0.0.101' }],
    ['virtual_ip.address', { ...ON, address: '127.0.0.9' }],
    ['virtual_ip.address', ON, { etcd: { peer_url: 'https://10.0.0.100:2380' } }],
    ['virtual_ip.address', ON, { listeners: { public: { address: '10.0.0.11:8080' } } }],
    ['virtual_ip.address', { ...ON, address: 'fd00::100' }, { listeners: { public: { address: '0.0.0.0:8080' } } }],
    ['virtual_ip.interface', {}],
    ['virtual_ip.load_balanced', { ...ON, load_balanced: true }],
  ])('is refused at %s: %j %j', (key, virtual, more) => {
    expect(checkVirtual(configOf(virtual, more))).toMatchObject([{ key }]);
  });
});
