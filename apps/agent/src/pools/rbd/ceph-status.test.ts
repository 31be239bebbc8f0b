import { expect, it } from 'vitest';
import { getUsableShare } from './ceph-status';

const toCrush = (weights: readonly number[], domain: string) => {
  const items = weights.map((weight, index) => ({ id: -2 - index, weight }));
  return {
    rules: [
      { rule_id: 0, steps: [{ op: 'take', item: -1 }, { op: 'chooseleaf_firstn', type: domain }, { op: 'emit' }] },
    ],
    buckets: [{ id: -1, type_name: 'root', items }, ...items.map(({ id }) => ({ id, type_name: 'host', items: [] }))],
  };
};

it.each([
  [[10, 10, 10], 'host', 1],
  [[10, 10, 10, 10], 'host', 1],
  [[10, 10, 30], 'host', 0.6],
  [[10, 10, 30], 'osd', 1],
  [[10, 30, 0], 'host', 1],
])('lets hosts of the sizes %j, with one copy per %s, use a share of %d', (weights, domain, share) => {
  expect(getUsableShare(toCrush(weights, domain), { copies: 3, rule: 0 })).toBeCloseTo(share);
});
