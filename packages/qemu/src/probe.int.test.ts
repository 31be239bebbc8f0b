import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { probeQemu } from './probe';
import { installedQemu } from './testing/installed';
import { TINY_GREETING, tinyGuestImage } from './tiny-guest';

const { signal } = new AbortController();
let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-probe-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

describe('the tiny guest', () => {
  it.skipIf(process.arch !== 'x64' || spawnSync('as', ['--version']).status !== 0)(
    'matches the assembled tiny-guest.s',
    async () => {
      spawnSync('as', ['--32', join(import.meta.dirname, 'tiny-guest.s'), '-o', join(dir, 'guest.o')]);
      spawnSync('objcopy', ['-O', 'binary', '-j', '.text', join(dir, 'guest.o'), join(dir, 'guest')]);
      expect(tinyGuestImage().subarray(0, 512).toString('hex')).toBe(await readFile(join(dir, 'guest'), 'hex'));
    },
  );
});

describe('probeQemu', () => {
  it('returns null if QEMU is not installed', async () => {
    expect(await probeQemu({ searchPath: dir, accel: 'auto', dir }, signal)).toBeNull();
  });

  it.skipIf(installedQemu === null)('reports the version of the installed QEMU', () => {
    expect(installedQemu).toMatchObject({ version: expect.stringMatching(/^\d+\.\d+\.\d+$/), accel: 'tcg' });
  });

  it.skipIf(process.arch !== 'x64' || !existsSync('/dev/kvm') || process.getuid?.() !== 0).each([
    ['kvm', `echo '${TINY_GREETING}'`],
    ['tcg', 'exit 1'],
  ])('selects %s after one test boot, and caches the result', async (accel, bootScript) => {
    const script = `#!/bin/sh\n[ "$1" = --version ] && exec echo 'QEMU emulator version 9.1.0'\necho >> '${dir}/trials'\n${bootScript}\n`;
    for (const name of ['qemu-system-x86_64', 'qemu-img']) await writeFile(join(dir, name), script, { mode: 0o755 });
    for (const _ of [1, 2])
      expect(await probeQemu({ searchPath: dir, accel: 'auto', dir }, signal)).toMatchObject({
        version: '9.1.0',
        accel,
      });
    expect(await readFile(join(dir, 'trials'), 'utf8')).toBe('\n');
  });
});
