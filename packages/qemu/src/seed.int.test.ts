import { randomUUID } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { SEED_BYTES } from '@quorate/core/compute/network-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readSeed, writeSeed } from './seed';
import { newSeedFiles } from './seed-files';
import { installedQemu } from './testing/installed';

const { signal } = new AbortController();

const createImageOptions = (format: Volume['format']) => {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-seed-'));
  onTestFinished(() => rmSync(scratch, { recursive: true, force: true }));
  return { img: installedQemu?.img ?? '', path: join(scratch, 'image'), format, scratch };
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
      const nics = [{ network: DEFAULT_NETWORK, mac: '52:54:00:00:00:01', address: null, forwards: [] }];
      const files = newSeedFiles({
        instanceId: randomUUID(),
        hostname: 'web',
        cloudInit: { user: 'ada', passwordHash: null, sshKeys },
        nics,
      });
      await writeSeed(files, image, signal);
      expect(await readSeed(image, signal)).toEqual(files);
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
