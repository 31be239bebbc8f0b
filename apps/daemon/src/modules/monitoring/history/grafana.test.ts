import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { VmsDeps } from '../../vms/state/deps';
import { renderVmMetrics } from '../../vms/state/metrics';
import { renderLoadMetrics } from './metrics';

it('exposes every metric of VMs, hosts and pools that the files in deploy/monitoring use', async () => {
  const emptyCluster = {
    signal: new AbortController().signal,
    links: { connectedNodes: () => [] },
    usage: { update: async () => undefined },
    store: { cache: { all: () => [], unreadable: () => [] } },
  } as unknown as VmsDeps;
  const text = (await renderVmMetrics(emptyCluster)) + (await renderLoadMetrics([], []));
  const exposed = new Set([...text.matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name));
  const referenced = ['alerts.yml', 'grafana-dashboard.json']
    .map((file) => readFileSync(new URL(`../../../../../../deploy/monitoring/${file}`, import.meta.url), 'utf8'))
    .flatMap((content) => content.match(/\bquorate_(?:vm|host|pool)_\w+/g) ?? []);
  expect(referenced.length).toBeGreaterThan(20);
  expect(referenced.filter((name) => !exposed.has(name))).toEqual([]);
});
