import fc from 'fast-check';
import { expect, it } from 'vitest';
import { applyPatch, createDiffer, PatchSchema } from './state-patch';

/** Few distinct values, so that lists have duplicates, moved items and items with equal keys. */
const small = fc.integer({ min: 0, max: 3 });
const item = fc.record({ id: small, list: fc.option(fc.array(small)) }, { requiredKeys: [] });
const value = fc.record({ items: fc.array(fc.oneof(item, fc.array(item), small)) });

it('restores the new value from a patch that was sent as JSON', () => {
  fc.assert(
    fc.property(value, value, (before, after) => {
      const patch = PatchSchema.parse(JSON.parse(JSON.stringify(createDiffer()(before, after))));
      expect(applyPatch(before, patch)).toEqual(after);
      expect(createDiffer()(after, structuredClone(after))).toEqual([]);
    }),
    { numRuns: 300 },
  );
});
