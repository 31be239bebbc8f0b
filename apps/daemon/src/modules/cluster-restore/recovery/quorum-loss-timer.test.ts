import { expect, it } from 'vitest';
import { createQuorumLossTimer } from './quorum-loss-timer';

it('measures how long the quorum has been lost without interruption', () => {
  let now = 1_000;
  const timer = createQuorumLossTimer({ monotonic: () => now });
  expect(timer.elapsedMs()).toBeNull();
  timer.note(true);
  now = 4_000.4;
  timer.note(true);
  expect(timer.elapsedMs()).toBe(3_000);
  timer.note(false);
  expect(timer.elapsedMs()).toBeNull();
  timer.note(true);
  now = 5_000;
  expect(timer.elapsedMs()).toBe(1_000);
});
