import { expect, it } from 'vitest';
import { evaluateCompute, evaluatePoolSpace } from './compute-checks';

const GIB = 2 ** 30;

it('reports one check for each kind of problem, which names five VMs and counts the rest', () => {
  const failed = [...'abcdefg'].map((vm) => ({ vm, node: 'n1', state: 'crashed' as const }));
  expect(evaluateCompute({ compute: { VM_FAILED: failed, POOL_UNUSABLE: [] } })).toMatchObject([
    { code: 'VM_FAILED', title: '7 VMs have failed.', evidence: expect.stringMatching(/e on n1 crashed; and 2 more$/) },
  ]);
});

it.each([
  [10, 100, 'fine'],
  [9, 100, 'nearly-full'],
  [1, 100, 'full'],
  [100, 10_000, 'fine'],
  [2, 10_000, 'nearly-full'],
])('classifies a pool with %i of %i GiB free as %s', (free, total, verdict) => {
  expect(evaluatePoolSpace({ freeBytes: free * GIB, totalBytes: total * GIB })).toBe(verdict);
});
