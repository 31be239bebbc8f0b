/** The drill `cloud-init` tests what real cloud-init does with these files. */
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import type { VmNic } from '@quorate/core/compute/vm';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { newSeedFiles, type SeedFiles, updatedSeedFiles } from './seed-files';

const NAT: VmNic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
const OFFICE = { name: 'office', type: 'bridge', bridge: 'br0', cidr: '192.168.7.0/24', gateway: null } as const;
const STATIC: VmNic = { network: OFFICE, mac: '52:54:00:00:00:02', address: '192.168.7.50', forwards: [] };
const ADA = { user: 'ada', passwordHash: '$6$salt$hash', sshKeys: ['ssh-ed25519 AAAA ada'] };

const createVm = (name: string, digit: string) => ({
  id: `${digit.repeat(8)}-0000-4000-8000-000000000000`,
  name,
  seed: null,
  nics: [NAT],
});
const web = createVm('web', '1');
const webSeed = newSeedFiles({ instanceId: web.id, hostname: web.name, cloudInit: ADA, nics: web.nics });

const parseSeed = (files: SeedFiles | null) => ({
  instanceId: parse(files?.['meta-data'] ?? '')?.['instance-id'],
  userData: parse(files?.['user-data'] ?? ''),
  ethernets: parse(files?.['network-config'] ?? '')?.ethernets,
});
const json = (value: object) => `${JSON.stringify(value, null, 1)}\n`;
const seedFrom032 = (user: object): SeedFiles => ({
  'meta-data': json({ 'instance-id': web.id, 'local-hostname': 'web' }),
  'user-data': `#cloud-config\n${json({ hostname: 'web', manage_etc_hosts: 'localhost', ...user })}`,
  'network-config': json({
    version: 2,
    ethernets: { eth0: { match: { macaddress: NAT.mac }, 'set-name': 'eth0', dhcp4: true } },
  }),
});

describe('a cloud-init seed', () => {
  it('identifies a DHCP client by its MAC', () => {
    expect(parseSeed(webSeed).ethernets.eth0).toMatchObject({ dhcp4: true, 'dhcp-identifier': 'mac' });
  });

  it("does not enable the image's default user when no user is given", () => {
    const { userData } = parseSeed(newSeedFiles({ instanceId: web.id, hostname: 'web', cloudInit: null, nics: [] }));
    expect(userData).toEqual({ hostname: 'web', manage_etc_hosts: 'localhost', users: [] });
  });

  it('is unchanged by a new port forward or NAT address', () => {
    const forwards = [{ protocol: 'tcp', hostPort: 2222, guestPort: 22 } as const];
    expect(updatedSeedFiles(webSeed, { ...web, nics: [{ ...NAT, address: '10.92.0.9', forwards }] })).toBeNull();
  });

  it('gets a new instance ID for each network configuration, and keeps its user', () => {
    const changes = [[STATIC], [NAT, STATIC], [{ ...STATIC, address: '192.168.7.51' }], []].map((nics) =>
      parseSeed(updatedSeedFiles(webSeed, { ...web, nics })),
    );
    expect(new Set([web.id, ...changes.map(({ instanceId }) => instanceId)]).size).toBe(5);
    expect(changes[1]?.ethernets).toMatchObject({ eth0: { dhcp4: true }, eth1: { addresses: ['192.168.7.50/24'] } });
    for (const { userData } of changes)
      expect(userData).toMatchObject({ ...parseSeed(webSeed).userData, bootcmd: [expect.stringContaining(web.id)] });
  });

  it('keeps the original VM ID and user in a clone of a clone, and then stays unchanged', () => {
    const last = createVm('last', '3');
    const files = updatedSeedFiles(updatedSeedFiles(webSeed, createVm('between', '2')) ?? webSeed, last);
    expect(parseSeed(files).instanceId).toMatch(new RegExp(`^${web.id}_${last.id}_`));
    expect(parseSeed(files).userData).toMatchObject({ hostname: 'last', user: parseSeed(webSeed).userData.user });
    expect(files && updatedSeedFiles(files, last)).toBeNull();
  });

  it('from 0.3.2 is unchanged by the upgrade, but is updated for a network change', () => {
    const old = seedFrom032({
      user: { name: 'ada', lock_passwd: false, hashed_passwd: ADA.passwordHash, ssh_authorized_keys: ADA.sshKeys },
    });
    expect(updatedSeedFiles(old, web)).toBeNull();
    expect(updatedSeedFiles(old, { ...web, nics: [STATIC] })).toEqual(
      updatedSeedFiles(webSeed, { ...web, nics: [STATIC] }),
    );
  });

  it('from a 0.3.2 clone stops enabling the default user, and keeps its instance ID', () => {
    expect(parseSeed(updatedSeedFiles(seedFrom032({}), web))).toMatchObject({
      instanceId: web.id,
      userData: { users: [] },
    });
  });

  it('is left alone if its instance ID is not that of a VM', () => {
    const foreign = { ...webSeed, 'meta-data': json({ 'instance-id': 'written by hand', 'local-hostname': 'web' }) };
    expect(updatedSeedFiles(foreign, { ...web, nics: [STATIC] })).toBeNull();
  });
});
