// Tests HA lease renewal with a real watchdog. A `sleep` process stands in for QEMU.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { claimRequests } from '@quorate/core/compute/claims';
import type { VmSpec } from '@quorate/core/compute/vm';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher, type Launcher } from '@quorate/qemu/launcher';
import { expect, it, onTestFinished } from 'vitest';
import { createClaimService } from './claims';
import { linkInMemory } from './testing/link-in-memory';

it.runIf(process.platform === 'linux')(
  'renews a claim by rewriting its file in place, and kills the process if its watchdog cannot be restarted',
  { timeout: 40_000 },
  async () => {
    const { context, links, close } = linkInMemory();
    const child = spawn('sleep', ['600']);
    const exited = once(child, 'exit');
    onTestFinished(async () => {
      child.kill();
      await close();
    });
    const spec = { id: '00000000-0000-0000-0000-000000000001', name: 'db' } as VmSpec;
    const inodes: number[] = [];
    links.handle(claimRequests.hold, async ({ isHeld }) => {
      if (isHeld) inodes.push(statSync(join(context.dir, 'claims', spec.id)).ino);
      return { ttlSeconds: 6 };
    });
    const realLauncher = detachedLauncher(context.searchPath);
    let watchdogPid: number | null = null;
    const helper: Launcher['helper'] = async (options) => {
      if (watchdogPid !== null) return new Promise(() => undefined);
      watchdogPid = await realLauncher.helper(options);
      return watchdogPid;
    };
    const pid = child.pid ?? Number.NaN;
    await createClaimService(context, { ...realLauncher, helper }).hold(
      spec,
      { pid, startTime: (await processStartTime(pid)) ?? '', name: 'a-run', dir: context.dir },
      context.signal,
    );
    await expect.poll(() => inodes.length, { timeout: 20_000 }).toBeGreaterThan(1);
    expect(new Set(inodes).size).toBe(1);
    process.kill(watchdogPid ?? Number.NaN, 'SIGKILL');
    expect(await exited).toEqual([null, 'SIGKILL']);
  },
);
