import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { claimAsks } from '@quorate/core/compute/claims';
import type { VmSpec } from '@quorate/core/compute/vm';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher, type Launcher } from '@quorate/qemu/launcher';
import { expect, it, onTestFinished } from 'vitest';
import { openClaims } from './claims';
import { linkInMemory } from './testing/link-in-memory';

it.runIf(process.platform === 'linux')(
  'renews a claim without a new file, and ends a process itself whose guard cannot be replaced',
  { timeout: 40_000 },
  async () => {
    const { here, links, close } = linkInMemory();
    const child = spawn('sleep', ['600']);
    const ended = once(child, 'exit');
    onTestFinished(async () => {
      child.kill();
      await close();
    });
    const spec = { id: '00000000-0000-0000-0000-000000000001', name: 'db' } as VmSpec;
    const files: number[] = [];
    links.answer(claimAsks.hold, async ({ isHeld }) => {
      if (isHeld) files.push(statSync(join(here.dir, 'claims', spec.id)).ino);
      return { ttlSeconds: 6 };
    });
    const real = detachedLauncher(here.searchPath);
    let guard: number | null = null;
    const helper: Launcher['helper'] = async (wish) => {
      if (guard !== null) return new Promise(() => undefined);
      guard = await real.helper(wish);
      return guard;
    };
    const pid = child.pid ?? Number.NaN;
    await openClaims(here, { ...real, helper }).hold(
      spec,
      { pid, startTime: (await processStartTime(pid)) ?? '', name: 'a-run', dir: here.dir },
      here.signal,
    );
    await expect.poll(() => files.length, { timeout: 20_000 }).toBeGreaterThan(1);
    expect(new Set(files).size).toBe(1);
    process.kill(guard ?? Number.NaN, 'SIGKILL');
    expect(await ended).toEqual([null, 'SIGKILL']);
  },
);
