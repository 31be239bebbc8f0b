import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MAX_USER_DATA_BYTES } from '@quorate/core/api/cloud-init';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { SEED_BYTES } from '@quorate/core/vms/seed-calls';
import type { Volume } from '@quorate/core/vms/vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readSeed, writeSeed } from './seed';
import { newSeedState } from './seed-state';
import { installedQemu } from './testing/installed';

const { signal } = new AbortController();

const createImageOptions = (format: Volume['format']) => {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-seed-'));
  onTestFinished(() => rmSync(scratch, { recursive: true, force: true }));
  return { img: installedQemu?.img ?? '', path: join(scratch, 'image'), format, scratch };
};

const nic = { network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: null, forwards: [] };
const vm = { id: randomUUID(), name: 'web', nics: [nic] };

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
      expect(await readSeed(image, signal)).toEqual(state);
      expect(readdirSync(image.scratch)).toEqual(['image']);
      if (format === 'raw') expect(statSync(image.path).size).toBe(SEED_BYTES);
    },
  );

  it('is not recognized in another disk image', async () => {
    const image = createImageOptions('raw');
    writeFileSync(image.path, '#cloud-config\npackages: [nginx]\n');
    expect(await readSeed(image, signal)).toBeNull();
  });
});
