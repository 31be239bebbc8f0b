import { expect, it } from 'vitest';
import { createCopyTurns } from './restore-state';

it('lets four VMs copy at a time, and another one when a turn is released', () => {
  const turns = createCopyTurns();
  expect(['a', 'b', 'c', 'd', 'e', 'a'].map(turns.take)).toEqual([true, true, true, true, false, true]);
  turns.release('b');
  expect(['e', 'b'].map(turns.take)).toEqual([true, false]);
});
