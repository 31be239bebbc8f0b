/** Checks the metrics and the alert rules in deploy/monitoring with promtool, the checker of Prometheus. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { HOUR_MS } from '@quorate/core/units';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { Registry } from 'prom-client';
import { describe, expect, it, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import { renderOverdueMetrics } from '../modules/monitoring/health/metrics';
import { findOverduePolicyVms } from '../modules/vm-backups/policies/overdue';
import { type CounterName, type GaugeName, type HistogramName, METRICS } from '../platform/metrics/catalog';
import { createCounter, createGauge, createHistogram } from '../platform/metrics/registry';
import type { ApiServices } from '../platform/rpc/services';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica } from './testing/local-replica';

const RULES = join(import.meta.dirname, '../../../../deploy/monitoring/alerts.yml');

const promtool = (args: readonly string[], input = '') => {
  const { status, stdout, stderr } = spawnSync('promtool', args, {
    input,
    encoding: 'utf8',
    env: { PATH: testPath() },
  });
  return { status, output: `${stdout}${stderr}` };
};

describe.skipIf(promtool(['--version']).status !== 0)('promtool (skipped without promtool)', () => {
  it('accepts the alert rules', () => {
    const { status, output } = promtool(['check', 'rules', '--lint-fatal', RULES]);
    expect(status, output).toBe(0);
  });

  it.runIf(installedQemu)('accepts the scrape of a replica that runs a VM', async () => {
    const replica = await createLocalReplica('127.0.241.128', 'r0');
    onTestFinished(async () => {
      killQemusUnder(replica.dataDir);
      await replica.remove();
    });
    const started = Promise.withResolvers<ApiServices>();
    await replica.serve(
      { node: { enabled: true, accel: 'tcg', allow_shared_user: true } },
      { onServices: started.resolve },
    );
    const { expectJobSucceeds, waitForReadyNodes } = createApiHelpers(() => replica);
    await waitForReadyNodes(1);
    await expectJobSucceeds('vms.create', toCreateInput('web', { image: 'tiny', memory: '16MiB', nics: [] }));
    const { metrics } = await started.promise;
    const scrape = async () => (await metrics.exposition()).text;
    await expect.poll(scrape, POLL_OPTIONS).toContain('\nquorate_vm_cpu_seconds_total{vm="web",node="r0"} ');
    const text = await scrape();
    expect(text).toContain('\nquorate_vm_backup_latest_timestamp_seconds{vm="web"} 0\n');
    expect(promtool(['check', 'metrics'], text)).toEqual({ status: 0, output: '' });
  });

  it('accepts every declared metric, including those that require VMs, disks or Ceph', async () => {
    const registry = new Registry();
    for (const [name, { type, labels }] of Object.entries(METRICS)) {
      const values = labels.map(() => 'example');
      if (type === 'gauge')
        createGauge(registry, name as GaugeName)
          .labels(...values)
          .set(1);
      else if (type === 'counter')
        createCounter(registry, name as CounterName)
          .labels(...values)
          .inc();
      else
        createHistogram(registry, name as HistogramName, [1])
          .labels(...values)
          .observe(1);
    }
    expect(promtool(['check', 'metrics'], await registry.metrics())).toEqual({ status: 0, output: '' });
  });

  it('fires one alert for each VM that the health check reports as overdue, until the VM is backed up', async () => {
    const dueMs = Date.UTC(2026, 0, 10, 3);
    const policy = {
      name: 'nightly',
      project: 'default',
      activeSinceMs: dueMs - 72 * HOUR_MS,
      spec: { selector: 'backup=nightly', schedule: { cron: '0 3 * * *', zone: 'UTC' }, isPaused: false },
      lastRun: null,
    };
    const createVm = (name: string, backedUpAtMs: number | null, labels = { backup: 'nightly' }) => ({
      name,
      project: 'default',
      labels,
      createdAt: '2026-01-01T00:00:00Z',
      backups: backedUpAtMs === null ? undefined : new Map([[policy.name, backedUpAtMs]]),
    });
    const vms = [
      createVm('current', dueMs),
      createVm('late', dueMs - 24 * HOUR_MS),
      createVm('never', null),
      createVm('unselected', null, { backup: 'none' }),
    ];
    const overdue = findOverduePolicyVms(policy, vms, dueMs + 7 * HOUR_MS);
    const samples = (await renderOverdueMetrics({ VM_BACKUP_OVERDUE: overdue })).matchAll(/^(quorate_.*)\} (\d)$/gm);
    // Two replicas export each sample for ten minutes. After the backup, a scrape marks the series as stale.
    const series = [...samples].flatMap(([, selector, value]) =>
      ['a', 'b'].map((instance) => ({ series: `${selector},instance="${instance}"}`, values: `${value}+0x10 stale` })),
    );
    const expectAlerts = (time: string, names: readonly string[]) => ({
      eval_time: time,
      alertname: 'QuorateVmBackupOverdue',
      exp_alerts: names.map((vm) => ({
        exp_labels: { severity: 'warning', vm },
        exp_annotations: {
          summary: `VM ${vm} is overdue for a scheduled backup`,
          description: `Run "quorate job list --kind vm.backup" to see whether the backup jobs fail or wait. To back up the VM now, run "quorate backup create ${vm}".`,
        },
      })),
    });
    const expectations = [expectAlerts('4m', []), expectAlerts('6m', ['late', 'never']), expectAlerts('12m', [])];
    const dir = mkdtempSync(join(tmpdir(), 'quorate-promtool-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const file = join(dir, 'test.yml');
    const tests = [{ interval: '1m', input_series: series, alert_rule_test: expectations }];
    writeFileSync(file, stringify({ rule_files: [RULES], tests }));
    const { status, output } = promtool(['test', 'rules', file]);
    expect(status, output).toBe(0);
  });
});
