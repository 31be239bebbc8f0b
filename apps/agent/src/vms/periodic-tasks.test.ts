import { GUEST_AGENT_WAIT_MS } from '@quorate/core/vms/start-order';
import { expect, it } from 'vitest';
import type { ManagedVm } from './managed-vm';
import { trackBoot } from './periodic-tasks';

/** Returns how long a new process counts as booting, on a clock whose sleeps return immediately. */
const measureBootMs = (spec: object, agentRespondsAtMs: number) =>
  new Promise<number>((resolve) => {
    let nowMs = 0;
    const sleep = async (ms: number) => {
      nowMs += ms;
    };
    const guestAgent = { getReport: () => (nowMs >= agentRespondsAtMs ? { nics: [] } : undefined) };
    const activeRun = { run: { spec }, tracking: new AbortController(), guestAgent };
    const context = { clock: { monotonic: () => nowMs, sleep }, onStatusChange: () => resolve(nowMs) };
    trackBoot({ activeRun, context } as unknown as ManagedVm);
  });

it.each([
  ['the start delay', { startDelay: 20 }, 60_000, 20_000],
  ['the guest agent and then the delay', { startDelay: 20, waitForGuestAgent: true }, 60_000, 80_000],
  ['a missing guest agent only up to a limit', { waitForGuestAgent: true }, 1e9, GUEST_AGENT_WAIT_MS],
])('lets later VMs wait for %s', async (_, spec, agentRespondsAtMs, expectedMs) => {
  expect(await measureBootMs(spec, agentRespondsAtMs)).toBe(expectedMs);
});
