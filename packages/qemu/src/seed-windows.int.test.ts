/**
 * Tests what the real Cloudbase-Init does with a seed image. A recorder takes the place of Windows.
 *
 * @module-tag extended
 */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import type { VmNic } from '@quorate/core/vms/vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeSeed } from './seed';
import { adaptSeedState, changeSeedState, finishWindowsLogin, newSeedState, type SeedState } from './seed-state';
import { installedQemu } from './testing/installed';

const PYTHON = join(import.meta.dirname, '../../../.quorate/tools/cloudbase-init/bin/python');
const PASSWORD = 'Gr\u00fcn: "7" \\ #\u{1f511}';
const LOGIN = {
  isWindows: true,
  user: 'ada',
  passwordHash: '$6$a$b',
  windowsPassword: PASSWORD,
  sshKeys: ['ssh-ed25519 AAAA Zo\u00eb'],
};
const ADA = { password: PASSWORD, groups: ['Administrators'], keys: ['ssh-ed25519 AAAA Zo?'] };
const LAN = { cidr: '192.168.7.0/24', gateway: '192.168.7.1', dns: ['192.168.7.2'] };
const OVERLAY: VmNic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: '10.92.0.3', forwards: [] };
const BRIDGED: VmNic = {
  network: { name: 'office', project: 'default', type: 'bridge', bridge: 'br0', ...LAN },
  mac: '52:54:00:00:00:02',
  address: '192.168.7.50',
  forwards: [],
  defaultRoute: true,
};
const vm = { id: randomUUID(), name: 'ledger', nics: [OVERLAY, BRIDGED] };

/** Boots one guest with each seed in turn, and returns its state after each boot. */
const boot = async (...seeds: SeedState[]) => {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-cloudbase-'));
  onTestFinished(() => rmSync(scratch, { recursive: true, force: true }));
  const image = { img: installedQemu?.img ?? '', format: 'raw', scratch } as const;
  const paths = seeds.map((_, index) => join(scratch, `seed${index}`));
  for (const [index, seed] of seeds.entries())
    await writeSeed(seed, { ...image, path: paths[index] ?? '' }, new AbortController().signal);
  const script = join(import.meta.dirname, 'testing/run-cloudbase-init.py');
  return JSON.parse(execFileSync(PYTHON, [script, ...paths], { encoding: 'utf8' }));
};

describe.skipIf(installedQemu === null || !existsSync(PYTHON))('Cloudbase-Init', () => {
  it('applies the login, the host name and the addresses of both IP families', async () => {
    const [guest] = await boot(newSeedState(vm, LOGIN));
    expect(guest).toMatchObject({ succeeded: true, hostname: 'ledger', users: { ada: ADA } });
    expect(guest.addresses).toEqual([
      ['eth0', expect.stringMatching(/^fd.*:5054:ff:fe00:1\/64$/), null, []],
      ['eth1', '192.168.7.50/24', '192.168.7.1', ['192.168.7.2']],
    ]);
  });

  it('gives each IP family its own gateway with a configuration of version 1', async () => {
    const subnets = [
      { type: 'static', address: '192.168.7.9/24', gateway: '192.168.7.1' },
      { type: 'static6', address: '2001:db8::9/64', gateway: '2001:db8::1' },
    ];
    const config = [
      { type: 'physical', name: 'a', mac_address: OVERLAY.mac, subnets: [{ type: 'dhcp' }] },
      { type: 'physical', name: 'b', mac_address: BRIDGED.mac, subnets },
    ];
    const [guest] = await boot(newSeedState(vm, { ...LOGIN, networkConfig: JSON.stringify({ version: 1, config }) }));
    expect(guest.addresses).toEqual(subnets.map(({ address, gateway }) => ['b', address, gateway, []]));
  });

  const SCRIPT = '#ps1\nWrite-Output "\u00e9"';
  const MIME = `MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary="b"\r\n\r\n--b\r\nContent-Type: text/x-shellscript\r\nContent-Disposition: attachment; filename="a.ps1"\r\n\r\nhostname\r\n--b--\r\n`;
  it.each([
    ['PowerShell', SCRIPT, { scripts: [SCRIPT] }],
    ['gzip', gzipSync('rem cmd\nver'), { scripts: ['rem cmd\nver'] }],
    ['MIME', MIME, { scripts: ['hostname'] }],
    ['cloud-config', '#cloud-config\nusers: [{name: bob, passwd: b}]', { users: { bob: { password: 'b' } } }],
  ])('applies the login together with user data in the format %s', async (_, data, expected) => {
    const [guest] = await boot(newSeedState(vm, { ...LOGIN, userDataBase64: Buffer.from(data).toString('base64') }));
    expect(guest).toMatchObject({ succeeded: true, ...expected });
    expect(guest.users.ada).toEqual(ADA);
  });

  it('removes the last key in a reset', async () => {
    const first = newSeedState(vm, LOGIN);
    const [, guest] = await boot(first, changeSeedState(first, { id: 'a', sshKeys: [] }, vm));
    expect(guest.users.ada.keys).toEqual(['# No keys']);
  });

  it('keeps the password after it has left the seed, and runs the user data again only in a clone', async () => {
    const first = newSeedState(vm, { ...LOGIN, userDataBase64: btoa('#ps1\nhostname') });
    const booted = finishWindowsLogin(first);
    const keys = changeSeedState(booted, { id: 'a', sshKeys: ['ssh-ed25519 BBBB'] }, vm);
    const moved = adaptSeedState(booted, { ...vm, nics: [OVERLAY] });
    const copyOf = (state: SeedState) => adaptSeedState(state, { ...vm, id: randomUUID(), name: 'copy' });
    const copied = { hostname: 'copy', scripts: ['#ps1\nhostname'] };
    const reset = changeSeedState(keys, { id: 'b', passwordHash: '$6$c$d', windowsPassword: 'Second-2' }, vm);
    const unchanged = { succeeded: true, users: { ada: { password: PASSWORD } } };
    expect(await boot(first, booted, keys, moved, copyOf(first), copyOf(booted), reset)).toMatchObject([
      unchanged,
      { ...unchanged, scripts: [] },
      { ...unchanged, scripts: [expect.stringContaining(btoa('ssh-ed25519 BBBB\n'))] },
      { ...unchanged, scripts: [] },
      { ...unchanged, ...copied },
      { ...unchanged, ...copied },
      { users: { ada: { password: 'Second-2', keys: ['ssh-ed25519 BBBB'] } }, scripts: [] },
    ]);
  });

  it('applies each reset, does nothing at another boot, and renames a clone', async () => {
    const first = newSeedState(vm, LOGIN);
    const password = changeSeedState(first, { id: 'a', passwordHash: '$6$c$d', windowsPassword: 'Second-2' }, vm);
    const keys = changeSeedState(password, { id: 'b', sshKeys: ['ssh-ed25519 BBBB'] }, vm);
    const clone = adaptSeedState(keys, { ...vm, id: randomUUID(), name: 'copy' });
    expect(await boot(first, password, keys, adaptSeedState(keys, vm), clone)).toMatchObject([
      { users: { ada: ADA } },
      { users: { ada: { ...ADA, password: 'Second-2' } } },
      { users: { ada: { password: 'Second-2', keys: ['ssh-ed25519 BBBB'] } } },
      { addresses: [] },
      { hostname: 'copy', users: { ada: { password: 'Second-2' } } },
    ]);
  });
});
