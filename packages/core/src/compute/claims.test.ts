import { describe, expect, it } from 'vitest';
import { claimTimes, decideRestart, type Unclaimed } from './claims';

describe('the times of a claim', () => {
  it.each([6, 7, 30, 600])(
    'leave two seconds of a lease of %i for the process to die, and room for renewals that fail',
    (ttlSeconds) => {
      const { holdsMs, renewEveryMs } = claimTimes(ttlSeconds);
      expect(ttlSeconds * 1_000 - holdsMs).toBeGreaterThanOrEqual(2_000);
      expect(holdsMs - renewEveryMs).toBeGreaterThanOrEqual(ttlSeconds * 500);
    },
  );
});

describe('a machine without a claim', () => {
  const alive = (kind: string) => ({ kind, job: 'alive' }) as const;
  it.each<[string, Partial<Unclaimed>, string]>([
    ['whose node is lost', {}, 'start'],
    ['that has crashed', { state: 'crashed' }, 'start'],
    ['whose host has booted', { state: 'stopped' }, 'start'],
    ['whose guest has powered it off', { state: 'powered-off' }, 'drop'],
    ['that is out of space', { state: 'out-of-space' }, 'wait'],
    ['whose node has a heartbeat but no answer', { state: 'silent' }, 'wait'],
    ['that is being moved', { state: 'stopped', task: alive('vm.move') }, 'wait'],
    ['whose job waits for a lost node', { task: alive('vm.snapshot') }, 'start'],
    ['that somebody stops', { task: alive('vm.stop') }, 'wait'],
    ['whose start was cancelled', { state: 'stopped', task: { kind: 'vm.start', job: 'cancelled' } }, 'drop'],
    ['that was never made', { task: { kind: 'vm.create', job: 'over' } }, 'leave'],
    [
      'that was made by a job that never ended well',
      { task: { kind: 'vm.create', job: 'cancelled' }, isMade: true },
      'start',
    ],
    ['19 s after its second restart', { restartsMs: [0, 981_000] }, 'wait'],
    ['20 s after it', { restartsMs: [0, 980_000] }, 'start'],
    ['after five', { restartsMs: [1, 2, 3, 4, 5] }, 'give-up'],
  ])('%s', (_, part, decision) => {
    expect(decideRestart({ task: null, state: 'lost', isMade: false, restartsMs: [], nowMs: 1_000_000, ...part })).toBe(
      decision,
    );
  });
});
