import { expect, it } from 'vitest';
import { knownTo, SMALL_MEMORY_FLAGS } from './small-memory';

it('sets no flag that the running Node.js would complain of', () => {
  expect(knownTo('20.20.2', SMALL_MEMORY_FLAGS)).toEqual(SMALL_MEMORY_FLAGS);
  for (const version of ['22.24.0', '24.24.0'])
    expect(knownTo(version, SMALL_MEMORY_FLAGS).map((flag) => flag.split('=')[0])).toEqual([
      '--optimize-for-size',
      '--semi-space-growth-factor',
      '--no-parallel-scavenge',
      '--no-sparkplug',
      '--no-turbofan',
    ]);
});
