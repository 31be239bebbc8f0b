import { expect, it } from 'vitest';
import { getUsableShare, readRecovery } from './ceph-status';
import type { CephTools } from './ceph-tools';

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

it.each([
  ['active+clean+scrubbing+deep', true, 100],
  ['active+undersized+degraded', true, 99],
  ['stale+active+clean', true, 99],
  ['unknown', true, 99],
  ['active+clean', false, null],
])('reads a recovery with one group in the state %s (manager: %s) as %s', async (state, available, cleanPercent) => {
  const groups = [
    { state_name: 'active+clean', count: 999 },
    { state_name: state, count: 1 },
  ];
  const status = { mgrmap: { available }, pgmap: { num_pgs: 1_000, pgs_by_state: groups } };
  const quorum = { quorum_names: ['a', 'b'], monmap: { mons: [{}, {}, {}] } };
  const query: CephTools['query'] = async ([word], schema) => schema.parse(word === 'status' ? status : quorum);
  expect(await readRecovery({ query })).toEqual({ absentMonitors: 1, cleanPercent, isCopying: false });
});
