import { expect, it } from 'vitest';
import { parseHostResolver } from './host-resolver';

const parse = (files: Partial<Parameters<typeof parseHostResolver>[0]>) =>
  parseHostResolver({ resolvConf: '', hosts: '', nsswitch: '', stubConf: '', ...files });

it('uses the servers and search domains that the C library uses', () => {
  const resolvConf = `domain old.example\r\n#nameserver 192.0.2.9\nnameserver 192.0.2.2 # office\nnameserver none
nameserver\tfe80::1%eth0\nnameserver 0.0.0.0\nnameserver 192.0.2.4\nsearch Corp.Example. . a,b lab.example\r\n`;
  expect(parse({ resolvConf })).toMatchObject({
    servers: ['192.0.2.2', 'fe80::1%eth0', '127.0.0.1'],
    searchDomains: ['corp.example', 'lab.example'],
  });
  expect(parse({}).servers).toEqual(['127.0.0.1']);
});

it('prefers systemd-resolved only if the programs of the host do', () => {
  const files = { resolvConf: 'nameserver 192.0.2.2', stubConf: 'nameserver 127.0.0.53\nsearch vpn.example' };
  expect(parse({ ...files, nsswitch: 'hosts: files dns # resolve' }).servers).toEqual(['192.0.2.2']);
  expect(parse({ ...files, nsswitch: 'hosts:  files resolve [!UNAVAIL=return] dns' })).toMatchObject({
    servers: ['127.0.0.53', '192.0.2.2'],
    searchDomains: ['vpn.example'],
  });
});

it('omits the entries of /etc/hosts that would lead a guest to itself', () => {
  const hosts = '127.0.1.1 node1\n::1 localhost\nff02::1 ip6-allnodes\n192.0.2.5 NAS.example nas # disks\n192.0.2.6';
  expect(parse({ hosts }).hosts).toEqual([{ address: '192.0.2.5', names: ['nas.example', 'nas'] }]);
});
