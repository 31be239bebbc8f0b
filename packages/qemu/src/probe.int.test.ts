import { spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findKvmBootProblem, probeQemu } from './probe';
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
    expect(await probeQemu(dir, signal)).toBeNull();
  });

  it.skipIf(installedQemu === null)('reports the version of the installed QEMU', () => {
    expect(installedQemu).toMatchObject({ version: expect.stringMatching(/^\d+\.\d+\.\d+$/), accel: 'tcg' });
  });
});

describe.skipIf(process.arch !== 'x64')('findKvmBootProblem', () => {
  it.each([
    [`echo '${TINY_GREETING}'`, null],
    ['echo Device is busy >&2; exit 1', 'QEMU failed to start a test guest with KVM: Device is busy'],
  ])('reports the result of a QEMU that runs "%s"', async (script, problem) => {
    const system = join(dir, 'qemu');
    await writeFile(system, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    const qemu = { system, img: '', version: '', accel: 'tcg' } as const;
    // The test boot can time out on a busy host.
    await expect.poll(() => findKvmBootProblem(qemu, dir, signal)).toBe(problem);
  });
});
