// Checks that the reference page, the daemon and the files in deploy/monitoring agree with the catalog of metrics.

import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readEnvironment } from '@quorate/kit/environment';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { METRICS } from './catalog';
import type { MetricDeclaration } from './declaration';
import { describeProcessMetrics, renderMetricsReference } from './metrics-reference';

type Rules = { groups: { rules: { expr: string; annotations: Record<string, string> }[] }[] };
type Dashboard = {
  panels: { targets?: { expr: string; legendFormat?: string }[] }[];
  templating: { list: { type: string; query: string }[] };
};

const ROOT = join(import.meta.dirname, '../../../../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const findAll = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found = '']) => found);

it('docs/reference/metrics.md matches the catalog (UPDATE_DOCS=1 regenerates it)', () => {
  const reference = renderMetricsReference();
  if (readEnvironment().UPDATE_DOCS === '1') writeFileSync(join(ROOT, 'docs/reference/metrics.md'), reference);
  expect(read('docs/reference/metrics.md')).toBe(reference);
});

it('declares only metrics that the daemon creates', () => {
  const sources = globSync('apps/daemon/src/**/*.ts', { cwd: ROOT, exclude: ['**/*.test.ts'] });
  const created = new Set(sources.flatMap((path) => findAll(read(path), /'(quorate_\w+)'/g)));
  expect(Object.keys(METRICS).filter((name) => !created.has(name))).toEqual([]);
});

describe('the files in deploy/monitoring', () => {
  /** Prometheus adds these labels to every series. */
  const targetLabels = ['job', 'instance'];
  const declared: Record<string, MetricDeclaration> = { ...METRICS, ...describeProcessMetrics() };
  const labelsBySeries = new Map<string, readonly string[]>([['up', []]]);
  for (const [name, { type, labels }] of Object.entries(declared))
    if (type !== 'histogram') labelsBySeries.set(name, labels);
    else
      labelsBySeries
        .set(`${name}_bucket`, [...labels, 'le'])
        .set(`${name}_sum`, labels)
        .set(`${name}_count`, labels);

  /** Returns the metrics and labels of a query that do not exist. `shownLabels` are those of its legend or its alert. */
  const findUnlisted = (query: string, shownLabels: readonly string[] = []): string[] => {
    const groupings = findAll(query, /\bby \((.*?)\)/g).map((list) => list.split(/, */));
    const selectors = query.replaceAll(/ by \(.*?\) |\[.*?\]|\b(and|or|unless)\b/g, '');
    const unlisted: string[] = [];
    const available = new Set(targetLabels);
    // Every name that is not a function is a metric.
    for (const [, name = '', matchers = ''] of selectors.matchAll(/\b([a-z]\w*)\b(?!\()(?:\{(.*?)\})?/g)) {
      const labels = labelsBySeries.get(name);
      if (labels === undefined) unlisted.push(name);
      const known = [...targetLabels, ...(labels ?? [])];
      unlisted.push(...findAll(matchers, /(\w+)[=!]/g).filter((label) => !known.includes(label)));
      for (const label of known) available.add(label);
    }
    unlisted.push(...groupings.flat().filter((label) => !available.has(label)));
    const isKept = (label: string) => available.has(label) && groupings.every((labels) => labels.includes(label));
    return [...unlisted, ...shownLabels.filter((label) => !isKept(label))];
  };

  it.each([
    ['max(quorate_quorum) == 0', [], ['quorate_quorum']],
    ['rate(quorate_voters_bucket[5m])', [], ['quorate_voters_bucket']],
    ['quorate_vm_state{host=~"$host"}', [], ['host']],
    ['max by (host) (quorate_vm_state)', [], ['host']],
    ['max by (node) (quorate_vm_state)', ['node', 'vm'], ['vm']],
  ])('would be rejected with the query %s', (query, shownLabels, expected) => {
    expect(findUnlisted(query, shownLabels)).toEqual(expected);
  });

  it('use only listed metrics and labels in the alert rules', () => {
    const rules = (parse(read('deploy/monitoring/alerts.yml')) as Rules).groups.flatMap((group) => group.rules);
    expect(rules.length).toBeGreaterThan(40);
    for (const { expr, annotations } of rules)
      expect(findUnlisted(expr, findAll(Object.values(annotations).join(' '), /\$labels\.(\w+)/g)), expr).toEqual([]);
  });

  it('use only listed metrics and labels in the Grafana dashboard', () => {
    const { panels, templating }: Dashboard = JSON.parse(read('deploy/monitoring/grafana-dashboard.json'));
    const targets = panels.flatMap((panel) => panel.targets ?? []);
    expect(targets.length).toBeGreaterThan(30);
    for (const { expr, legendFormat = '' } of targets)
      expect(findUnlisted(expr, findAll(legendFormat, /\{\{(\w+)\}\}/g)), expr).toEqual([]);
    for (const { query } of templating.list.filter(({ type }) => type === 'query')) {
      const [, selector = query, label = ''] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
      expect(findUnlisted(selector, [label]), query).toEqual([]);
    }
  });
});
