// Tests HA lease renewal with a real watchdog. A `sleep` process stands in for QEMU.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { claimRequests } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher, type Launcher } from '@quorate/qemu/launcher';
import { expect, it, onTestFinished } from 'vitest';
import { createClaimService } from './claims';
import { linkInMemory } from './testing/link-in-memory';

it.runIf(process.platform === 'linux')(
  'renews a claim individually by rewriting its file in place, and kills the process if its watchdog cannot be restarted',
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

it.runIf(process.platform === 'linux')(
  'renews all claims with one request, and kills only the process whose claim is not renewed',
  { timeout: 40_000 },
  async () => {
    const { context, links, close } = linkInMemory();
    const vms = [1, 2, 3].map((n) => ({
      id: `00000000-0000-0000-0000-00000000000${n}`,
      child: spawn('sleep', ['600']),
    }));
    onTestFinished(async () => {
      for (const { child } of vms) child.kill();
      await close();
    });
    let lostId: string | undefined;
    const requestedIndividually = new Set<string>();
    const renewalSizes: number[] = [];
    links.handle(claimRequests.hold, async ({ id }) => {
      requestedIndividually.add(id);
      if (id === lostId) throw new AppError('JOB_LEASE_LOST', { message: 'the VM belongs to another node' });
      return { ttlSeconds: 6 };
    });
    links.handle(claimRequests.renew, async ({ processes }) => {
      renewalSizes.push(processes.length);
      return { renewed: processes.filter(({ id }) => id !== lostId).map(({ id }) => ({ id, ttlSeconds: 6 })) };
    });
    const claims = createClaimService(context, detachedLauncher(context.searchPath));
    // The lost VM starts last, so that the first deadlines of the other VMs have passed when it is killed.
    for (const { id, child } of vms) {
      const pid = child.pid ?? Number.NaN;
      const startTime = (await processStartTime(pid)) ?? '';
      await claims.hold(
        { id, name: 'db' } as VmSpec,
        { pid, startTime, name: 'run', dir: context.dir },
        context.signal,
      );
    }
    lostId = vms[2]?.id;
    requestedIndividually.clear();
    const readSignals = () => vms.map(({ child }) => child.signalCode);
    await expect.poll(readSignals, { timeout: 20_000 }).toContain('SIGKILL');
    await expect.poll(() => renewalSizes.at(-1), { timeout: 20_000 }).toBe(2);
    expect([readSignals(), [...requestedIndividually]]).toEqual([[null, null, 'SIGKILL'], [lostId]]);
    expect(renewalSizes).toContain(3);
  },
);
