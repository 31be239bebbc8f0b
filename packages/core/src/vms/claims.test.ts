import { describe, expect, it } from 'vitest';
import { claimTimes, decideRestart, type UnclaimedVm } from './claims';

describe('claimTimes', () => {
  it.each([6, 7, 30, 600])(
    'leaves 2 s of a %i s lease for the process to exit, and time for failed renewals',
    (ttlSeconds) => {
      const { holdsMs, renewEveryMs } = claimTimes({ ttlSeconds: ttlSeconds });
      expect(ttlSeconds * 1_000 - holdsMs).toBeGreaterThanOrEqual(2_000);
      expect(holdsMs - renewEveryMs).toBeGreaterThanOrEqual(ttlSeconds * 500);
    },
  );
});

describe('decideRestart', () => {
  const activeTask = (kind: string) => ({ kind, job: 'alive' }) as const;
  it.each<[string, Partial<UnclaimedVm>, string]>([
    ['whose node is lost', {}, 'start'],
    ['that has crashed', { state: 'crashed' }, 'start'],
    ['whose host has rebooted', { state: 'stopped' }, 'start'],
    ['whose guest has powered it off', { state: 'powered-off' }, 'drop'],
    ['that is out of space', { state: 'out-of-space' }, 'wait'],
    ['whose node has a heartbeat but no answer', { state: 'silent' }, 'wait'],
    ['that is being migrated', { state: 'stopped', task: activeTask('vm.migrate') }, 'wait'],
    ['whose job waits for a lost node', { task: activeTask('vm.snapshot') }, 'start'],
    ['that is being stopped', { task: activeTask('vm.stop') }, 'wait'],
    ['whose disks were never created', { task: { kind: 'vm.create', job: 'ended' } }, 'leave'],
    [
      'whose disks were created by a job that then failed',
      { task: { kind: 'vm.create', job: 'ended' }, hasDisks: true },
      'start',
    ],
    ['19 s after its second restart', { restartsMs: [0, 981_000] }, 'wait'],
    ['20 s after its second restart', { restartsMs: [0, 980_000] }, 'start'],
    ['79 s after its sixth restart', { restartsMs: [1, 2, 3, 4, 5, 921_000] }, 'wait'],
    ['80 s after its sixth restart', { restartsMs: [1, 2, 3, 4, 5, 920_000], crashes: 5 }, 'start'],
    ['that was restarted while the clock was ahead', { restartsMs: [1_500_000] }, 'start'],
    ['after its sixth crash', { restartsMs: [1, 2, 3, 4, 5], crashes: 6 }, 'give-up'],
  ])('decides for a VM %s', (_, overrides, decision) => {
    expect(
      decideRestart({
        task: null,
        state: 'lost',
        hasDisks: false,
        restartsMs: [],
        crashes: 0,
        nowMs: 1_000_000,
        ...overrides,
      }),
    ).toBe(decision);
  });
});
