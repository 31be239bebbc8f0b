import { execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MAX_USER_DATA_BYTES } from '@quorate/core/api/cloud-init';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { SEED_BYTES } from '@quorate/core/compute/seed-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readSeed, writeSeed } from './seed';
import { adaptSeedState, newSeedState } from './seed-state';
import { installedQemu } from './testing/installed';

const { signal } = new AbortController();

const createImageOptions = (format: Volume['format']) => {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-seed-'));
  onTestFinished(() => rmSync(scratch, { recursive: true, force: true }));
  return { img: installedQemu?.img ?? '', path: join(scratch, 'image'), format, scratch };
};

const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: null, forwards: [] };
const vm = { id: randomUUID(), name: 'web', nics: [nic] };

/** Writes a seed as 0.3.2 did, and reads it. */
const readLegacySeed = (user: object, instanceId: string = vm.id) => {
  const image = createImageOptions('raw');
  const dir = join(image.scratch, 'files');
  const json = (value: object) => `${JSON.stringify(value, null, 1)}\n`;
  const eth0 = { match: { macaddress: nic.mac }, 'set-name': 'eth0', dhcp4: true };
  mkdirSync(dir);
  writeFileSync(join(dir, 'meta-data'), json({ 'instance-id': instanceId, 'local-hostname': 'web' }));
  writeFileSync(join(dir, 'user-data'), `#cloud-config\n${json({ hostname: 'web', ...user })}`);
  writeFileSync(join(dir, 'network-config'), json({ version: 2, ethernets: { eth0 } }));
  const source = { driver: 'raw', file: { driver: 'vvfat', dir, floppy: true, 'fat-type': 12, label: 'cidata' } };
  execFileSync(image.img, ['convert', '-O', 'raw', `json:${JSON.stringify(source)}`, image.path]);
  return readSeed(image, signal);
};

describe.skipIf(installedQemu === null)('a seed image', () => {
  it.each(['raw', 'qcow2'] as const)(
    'in %s format round-trips the largest possible files, with special characters in key comments',
    async (format) => {
      const image = createImageOptions(format);
      const sshKeys = Array.from(
        { length: 16 },
        () => `ssh-rsa ${'A'.repeat(4_000)} Zoë 🔑 #cloud-config { "version": 2, }`,
      );
      const userDataBase64 = randomBytes(MAX_USER_DATA_BYTES).toString('base64');
      const state = { ...newSeedState(vm, { user: 'ada', sshKeys, userDataBase64 }), keyResetId: 'a' };
      await writeSeed(state, image, signal);
      expect(await readSeed(image, signal)).toEqual({ state, needsRewrite: false });
      expect(readdirSync(image.scratch)).toEqual(['image']);
      if (format === 'raw') expect(statSync(image.path).size).toBe(SEED_BYTES);
    },
  );

  it('from 0.3.2 is unchanged by the upgrade, and keeps its user in a network change', async () => {
    const seed = await readLegacySeed({ user: { name: 'ada', hashed_passwd: '$6$h', ssh_authorized_keys: ['key'] } });
    if (seed === null) throw new Error('the seed was not recognized');
    expect(seed.needsRewrite).toBe(false);
    expect(adaptSeedState(seed.state, vm)).toBe(seed.state);
    const edited = { ...vm, nics: [{ ...nic, mac: '52:54:00:00:00:02' }] };
    const current = newSeedState(vm, { user: 'ada', passwordHash: '$6$h', sshKeys: ['key'] });
    expect(adaptSeedState(seed.state, edited)).toEqual({ ...adaptSeedState(current, edited), macs: {} });
  });

  it('from a 0.3.2 clone is rewritten without the default user, and keeps its instance ID', async () => {
    expect(await readLegacySeed({})).toMatchObject({ needsRewrite: true, state: { instanceId: vm.id, user: null } });
  });

  it('is not recognized if its instance ID is not that of a VM', async () => {
    expect(await readLegacySeed({}, 'written by hand')).toBeNull();
  });

  it('is not recognized in another disk image', async () => {
    const image = createImageOptions('raw');
    writeFileSync(image.path, '#cloud-config\npackages: [nginx]\n');
    expect(await readSeed(image, signal)).toBeNull();
  });
});
