import { expect, it } from 'vitest';
import { VmRequestSpecSchema } from './vm-spec';

it.each([
  ['a selector', { placement: { requiredAntiAffinity: [`${'a=b,'.repeat(300)}a=c`] } }],
  [
    'a list of selectors',
    { placement: { requiredNodeSelectors: Array.from({ length: 40 }, (_, index) => `a=${index}`) } },
  ],
  ['a list of disks', { disks: new Array(40).fill({ slot: 0 }) }],
])('rejects %s that is too long before comparing its parts with each other', (_, spec) => {
  const issues = VmRequestSpecSchema.safeParse(spec).error?.issues ?? [];
  expect(new Set(issues.map(({ code }) => code))).toEqual(new Set(['too_big']));
});
