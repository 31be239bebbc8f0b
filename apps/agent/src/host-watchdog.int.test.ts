// Tests the feeder of the watchdog device. A regular file stands in for the device, and a `sleep` process for QEMU.

import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { claimRequests } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createClaimService } from './claims';
import { startHostWatchdog } from './host-watchdog';
import { linkInMemory } from './testing/link-in-memory';

const POLL_OPTIONS = { timeout: 20_000 };
const SPEC = { id: '00000000-0000-0000-0000-000000000001', name: 'db' } as VmSpec;

/** Runs one HA process on an agent that has a watchdog device. */
const runHaProcess = async ({ nowayout = 0, timeout = 60, ttlSeconds = 600 } = {}) => {
  const { context, links, close } = linkInMemory();
  const child = spawn('sleep', ['600']);
  onTestFinished(async () => {
    child.kill();
    await close();
  });
  const sysfsDir = join(context.dir, 'sysfs');
  const device = join(context.dir, 'watchdog0');
  mkdirSync(join(sysfsDir, 'watchdog0'), { recursive: true });
  writeFileSync(join(sysfsDir, 'watchdog0/nowayout'), `${nowayout}\n`);
  writeFileSync(join(sysfsDir, 'watchdog0/timeout'), `${timeout}\n`);
  writeFileSync(device, '');
  links.handle(claimRequests.hold, async () => ({ ttlSeconds }));
  const launcher = detachedLauncher(context.searchPath);
  const helper = vi.fn(launcher.helper);
  const error = vi.fn();
  const agent = new AbortController();
  let skippedMs = 0;
  const clock = { ...context.clock, monotonic: () => context.clock.monotonic() + skippedMs };
  const agentContext = { ...context, logger: { ...context.logger, error }, signal: agent.signal };
  onTestFinished(() => agent.abort());
  const start = (configured = device) =>
    startHostWatchdog({ ...agentContext, clock }, { launcher: { helper }, device: configured, sysfsDir });
  const { ensure, getFailure } = await start();
  const pid = child.pid ?? Number.NaN;
  const qemu = { pid, startTime: (await processStartTime(pid)) ?? '', name: 'a-run', dir: context.dir };
  await createClaimService(agentContext, launcher, { ensureHostWatchdog: ensure }).hold(SPEC, qemu, context.signal);
  const readDevice = () => readFileSync(device, 'utf8');
  return {
    ...{ child, agent, start, ensure, getFailure, helper, error, readDevice, sysfsDir },
    skipTime: (ms: number): void => {
      skippedMs += ms;
    },
    untilFed: () => expect.poll(readDevice, POLL_OPTIONS).toMatch(new RegExp(`^V{${readDevice().length + 1},}$`)),
    untilFeederExits: () =>
      expect.poll(async () => processStartTime(await helper.mock.results[0]?.value), POLL_OPTIONS).toBeNull(),
    readWatchdogPid: () => Number(readFileSync(join(context.dir, 'claims', SPEC.id), 'utf8').split(' ')[2]),
  };
};

describe.runIf(process.platform === 'linux')('the watchdog device', { timeout: 40_000 }, () => {
  it('is fed across an agent restart, and is disarmed when no HA VM runs', async () => {
    const { child, agent, start, helper, untilFed, untilFeederExits, readDevice } = await runHaProcess();
    await untilFed();
    agent.abort();
    await untilFed();
    (await start()).ensure();
    await untilFed();
    child.kill();
    await untilFeederExits();
    expect([helper.mock.calls.length, readDevice().at(-1)]).toEqual([1, 'V']);
  });

  it('is disarmed when it is removed from the configuration', async () => {
    const { child, start, untilFed, untilFeederExits } = await runHaProcess();
    await untilFed();
    await untilFed();
    await start('');
    await untilFeederExits();
    expect(child.signalCode).toBeNull();
  });

  it('has a feeder that kills an expired VM if the agent and the self-fencing watchdog are gone', async () => {
    const { child, agent, untilFed, readWatchdogPid } = await runHaProcess({ ttlSeconds: 5 });
    await untilFed();
    agent.abort();
    process.kill(readWatchdogPid(), 'SIGKILL');
    await expect.poll(() => child.signalCode, POLL_OPTIONS).toBe('SIGKILL');
  });

  it.each([
    [{ nowayout: 1 }, 'cannot be disarmed'],
    [{ timeout: 2 }, 'has a timeout of less than 5 seconds'],
  ])('is not armed with %j', async (settings, reason) => {
    const { ensure, error, readDevice } = await runHaProcess(settings);
    const readErrors = () => {
      ensure();
      return JSON.stringify(error.mock.calls);
    };
    await expect.poll(readErrors, POLL_OPTIONS).toContain(reason);
    expect(readDevice()).toBe('');
  });

  it('is reported as failed while HA VMs run, until it is armed', async () => {
    const { ensure, getFailure, skipTime, sysfsDir, untilFed } = await runHaProcess({ nowayout: 1 });
    const pollFailure = () =>
      expect.poll(() => {
        ensure();
        return getFailure();
      }, POLL_OPTIONS);
    await pollFailure().toMatch('cannot be disarmed');
    // Time passes without calls of `ensure` only if no HA VM runs.
    skipTime(600_000);
    expect(getFailure()).toBeNull();
    writeFileSync(join(sysfsDir, 'watchdog0/nowayout'), '0\n');
    ensure();
    expect(getFailure()).toContain('cannot be disarmed');
    await untilFed();
    skipTime(10_000);
    await pollFailure().toBeNull();
  });
});
