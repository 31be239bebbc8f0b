import { expect, it } from 'vitest';
import { createLostClock } from './lost-clock';

it('tells for how long there has been no quorum, without a break', () => {
  let now = 1_000;
  const lost = createLostClock({ monotonic: () => now });
  expect(lost.forMs()).toBeNull();
  lost.note(true);
  now = 4_000.4;
  lost.note(true);
  expect(lost.forMs()).toBe(3_000);
  lost.note(false);
  expect(lost.forMs()).toBeNull();
  lost.note(true);
  now = 5_000;
  expect(lost.forMs()).toBe(1_000);
});
