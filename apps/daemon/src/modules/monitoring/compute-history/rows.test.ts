import { parseSummary, readSummary } from '@quorate/kit/metric-summary';
import { expect, it } from 'vitest';
import { createNodeRowBuilder, toPoolRows } from './rows';

it('accepts from a node only itself, its VMs, and once more a VM that has left', () => {
  const nodes = new Map([
    ['own', 'n1'],
    ['foreign', 'n2'],
  ]);
  const toRows = createNodeRowBuilder((id) => (nodes.has(id) ? { name: id, nodes: [nodes.get(id) ?? ''] } : undefined));
  const summaries = ['host', 'replica', 'own', 'foreign', 'unknown'].map((subject): [string, string] => [subject, '']);
  const report = () =>
    toRows({ host: 'n1', load: null, minutes: [{ minute: 1, summaries }] }).map(
      ({ kind, subject }) => `${kind} ${subject}`,
    );
  expect(report()).toEqual(['host n1', 'vm own']);
  nodes.set('own', 'n2');
  expect(report()).toEqual(['host n1', 'vm own']);
  expect(report()).toEqual(['host n1']);
});

it("records each node's storage and their sum, but a shared pool only once", () => {
  const local = { name: 'local', type: 'dir', path: null } as const;
  const usages = [
    { pool: local, node: 'n1', usedBytes: 1, totalBytes: 10 },
    { pool: local, node: 'n2', usedBytes: 2, totalBytes: 20 },
    { pool: { ...local, name: 'nfs', path: '/mnt' }, node: null, usedBytes: 5, totalBytes: 50 },
  ];
  const rows = toPoolRows(usages, 1).map(({ name, host, summary }) => [
    name,
    host,
    ...readSummary(parseSummary(summary), 2).map((stats) => stats?.average),
  ]);
  expect(rows).toEqual([
    ['local', 'n1', 1, 10],
    ['local', 'n2', 2, 20],
    ['local', '', 3, 30],
    ['nfs', '', 5, 50],
  ]);
});
