// Tests disarming and re-arming with real watchdogs. A `sleep` process stands in for QEMU, and a file for the device.

import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { claimRequests } from '@quorate/core/vms/claims';
import { type FencingReport, fencingSyncRequest, fencingWakeCall } from '@quorate/core/vms/ha-suspension';
import type { VmSpec } from '@quorate/core/vms/vm';
import { processStartTime } from '@quorate/kit/process-info';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createClaimService } from './claims';
import { loadAgentId, startHaSuspension } from './ha-suspension';
import { startHostWatchdog } from './host-watchdog';
import { linkInMemory } from './testing/link-in-memory';

const POLL_OPTIONS = { timeout: 30_000 };
const ROSTER = { clusterId: 'cluster', nodes: [{ name: 'n4', agentId: 'other' }] };
const toSpec = (n: number) => ({ id: `00000000-0000-0000-0000-00000000000${n}`, name: `vm${n}` }) as VmSpec;

/** Starts an agent's HA services, and a replica that pins only the first VM. */
const startNode = async () => {
  const { context, links, node, close } = linkInMemory();
  onTestFinished(close);
  const replica = { action: 'rearm' as 'rearm' | 'disarm' | 'power-off', grants: true, reports: [] as FencingReport[] };
  /** The request after whose response the quorum is lost. */
  const outage = { after: null as 'grant' | 'pin' | null };
  const reportsAtGrants: (FencingReport | undefined)[] = [];
  const requireGrants = (): void => {
    if (!replica.grants) throw new AppError('NO_QUORUM', { message: 'the quorum is lost' });
  };
  links.handle(claimRequests.hold, async () => {
    requireGrants();
    reportsAtGrants.push(replica.reports.at(-1));
    if (outage.after === 'grant') replica.grants = false;
    return { ttlSeconds: 6 };
  });
  links.handle(fencingSyncRequest, async (report) => {
    if (outage.after !== null) requireGrants();
    if (outage.after === 'pin' && report.processes.length > 0) replica.grants = false;
    replica.reports.push(report);
    if (replica.action !== 'disarm') return { action: replica.action, token: null };
    return { action: replica.action, token: null, suspensionId: 'first', pinnedIds: [toSpec(1).id], roster: ROSTER };
  });
  const sysfsDir = join(context.dir, 'sysfs');
  const device = join(context.dir, 'watchdog0');
  mkdirSync(join(sysfsDir, 'watchdog0'), { recursive: true });
  writeFileSync(join(sysfsDir, 'watchdog0/nowayout'), '0\n');
  writeFileSync(join(sysfsDir, 'watchdog0/timeout'), '60\n');
  writeFileSync(device, '');
  const launcher = detachedLauncher(context.searchPath);
  const startAgent = async () => {
    const stopping = new AbortController();
    const agentContext = { ...context, signal: AbortSignal.any([context.signal, stopping.signal]) };
    const { ensure, isArmed } = await startHostWatchdog(agentContext, { launcher, device, sysfsDir });
    const deps = {
      agentId: await loadAgentId(agentContext),
      claims: createClaimService(agentContext, launcher, { ensureHostWatchdog: ensure }),
      isDeviceArmed: isArmed,
    };
    return { claims: await startHaSuspension(agentContext, deps), isArmed, stop: () => stopping.abort() };
  };
  const agent = await startAgent();
  const spawnVm = async (n: number) => {
    const child = spawn('sleep', ['600']);
    onTestFinished(() => void child.kill());
    const pid = child.pid ?? Number.NaN;
    const process = { pid, startTime: (await processStartTime(pid)) ?? '', name: 'run', dir: context.dir };
    return { child, process, hold: () => agent.claims.hold(toSpec(n), process, context.signal) };
  };
  const runVm = async (n: number) => {
    const vm = await spawnVm(n);
    await vm.hold();
    return vm;
  };
  const order = async (action: typeof replica.action): Promise<void> => {
    replica.action = action;
    await links.call({ node, call: fencingWakeCall }, {}, { signal: context.signal });
  };
  const expectReport = () => expect.poll(() => replica.reports.at(-1), POLL_OPTIONS);
  return { replica, outage, reportsAtGrants, agent, startAgent, spawnVm, runVm, order, expectReport };
};

describe.runIf(process.platform === 'linux')('a node', { timeout: 90_000 }, () => {
  it('keeps only a pinned process without quorum, and re-arms it only with a new lease', async () => {
    const { replica, agent, startAgent, runVm, order, expectReport } = await startNode();
    const pinned = await runVm(1);
    const unpinned = await runVm(2);
    await order('disarm');
    await expectReport().toMatchObject({ isDisarmed: false, processes: [{ isDisarmed: true }, { isDisarmed: false }] });
    expect(await agent.isArmed()).toBe(true);

    replica.grants = false;
    await expect.poll(() => unpinned.child.signalCode, POLL_OPTIONS).toBe('SIGKILL');
    await expectReport().toMatchObject({ suspensionId: 'first', isDisarmed: true });
    expect([pinned.child.signalCode, await agent.isArmed()]).toEqual([null, false]);

    const agentId = replica.reports.at(-1)?.agentId;
    agent.stop();
    replica.action = 'rearm';
    replica.reports.length = 0;
    const next = await startAgent();
    next.claims.resume(toSpec(1), pinned.process);
    await expect.poll(() => replica.reports.length, POLL_OPTIONS).toBeGreaterThan(2);
    expect(replica.reports.at(-1)).toMatchObject({ suspensionId: 'first', processes: [{ isDisarmed: true }] });
    expect(replica.reports.at(-1)).toMatchObject({ agentId, roster: ROSTER });

    replica.grants = true;
    await expectReport().toMatchObject({ processes: [{ isDisarmed: false }] });
    await expect.poll(next.isArmed, POLL_OPTIONS).toBe(true);
    next.stop();
    await expect.poll(() => pinned.child.signalCode, POLL_OPTIONS).toBe('SIGKILL');
  });

  it('withdraws its confirmation before a new process gets a deadline', async () => {
    const { reportsAtGrants, runVm, order, expectReport } = await startNode();
    await order('disarm');
    await expectReport().toMatchObject({ suspensionId: 'first', isDisarmed: true });
    await runVm(1);
    expect(reportsAtGrants[0]).toMatchObject({ isDisarmed: false, processes: [] });
    await expectReport().toMatchObject({ isDisarmed: true, processes: [{ isDisarmed: true }] });
  });

  it('lets no new guest run with a deadline, and stops no process if the quorum is lost during its start', async () => {
    const { replica, outage, agent, spawnVm, runVm, order, expectReport } = await startNode();
    // This process is never pinned, so its death shows that a lease period has passed.
    const control = await runVm(2);
    await order('disarm');
    await expectReport().toMatchObject({ suspensionId: 'first' });
    const { child, process, hold } = await spawnVm(1);

    outage.after = 'grant';
    await expect(hold()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await expect.poll(() => control.child.signalCode, POLL_OPTIONS).toBe('SIGKILL');
    await expect.poll(agent.isArmed, POLL_OPTIONS).toBe(false);
    expect([child.signalCode, agent.claims.hasExpired?.(toSpec(1).id, process.name)]).toEqual([null, false]);

    replica.grants = true;
    outage.after = 'pin';
    await hold();
    expect([replica.grants, await agent.isArmed()]).toEqual([false, false]);
    outage.after = null;
    await expectReport().toMatchObject({ isDisarmed: true, processes: [{ isDisarmed: true }] });
  });

  it('gives the disarmed target of a migration no deadline when a new agent acquires its claim', async () => {
    const { replica, agent, startAgent, runVm, order, expectReport } = await startNode();
    await order('disarm');
    await expectReport().toMatchObject({ suspensionId: 'first' });
    const { process } = await runVm(1);
    agent.stop();
    replica.grants = false;
    const next = await startAgent();
    await next.claims.hold(toSpec(1), process, new AbortController().signal);
    await expectReport().toMatchObject({ isDisarmed: true, processes: [{ isDisarmed: true }] });
  });

  it('kills its disarmed processes if it was confirmed to be off', async () => {
    const { runVm, order, expectReport } = await startNode();
    const { child } = await runVm(1);
    await order('disarm');
    await expectReport().toMatchObject({ isDisarmed: true });
    await order('power-off');
    await expect.poll(() => child.signalCode, POLL_OPTIONS).toBe('SIGKILL');
  });
});
