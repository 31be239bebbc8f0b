import { readFileSync } from 'node:fs';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { reportQuorum } from '@quorate/core/cluster/quorum';
import { buildHealthCheck } from '@quorate/core/health/catalog';
import { afterEach, expect, it } from 'vitest';
import { createExposition, type ExpositionDeps } from './exposition';

const member = (overrides: Partial<ClusterStatus['members'][number]> = {}): ClusterStatus['members'][number] => ({
  id: 'a1',
  name: 'n1',
  peerUrls: ['https://10.0.0.1:2380'],
  replicaUrl: null,
  publicUrl: null,
  role: 'voter',
  isLeader: true,
  isSelf: true,
  phase: 'ready',
  etcdVersion: '3.5.16',
  quorateVersion: '0.1.0',
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: '7',
  lagEntries: 0,
  dbSizeBytes: 20_480,
  lastContactAt: null,
  rttMs: 0,
  join: null,
  ...overrides,
});
const VOTERS = ['n1', 'n2', 'n3'].map((name) => ({
  id: name,
  name,
  role: 'voter' as const,
  up: true,
  isLeader: name === 'n1',
}));
const clusterStatus = (overrides: Partial<ClusterStatus> = {}): ClusterStatus => ({
  clusterId: 'c0ffee',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  servedBy: { memberId: 'a1', name: 'n1', role: 'voter' },
  leaderId: 'a1',
  raftTerm: '2',
  quorum: reportQuorum(VOTERS),
  members: [member()],
  links: [],
  lastEventId: null,
  joins: [],
  healthChecks: [],
  incidents: [],
  admissionRole: 'admin',
  replicaUrls: [],
  observedAt: '2026-01-02T03:04:05.000Z',
  ...overrides,
});

let current = clusterStatus();
const counts = {
  scheduled: 0,
  queued: 2,
  running: 1,
  retrying: 0,
  succeeded: 40,
  failed: 3,
  cancelled: 0,
  quarantined: 0,
};
const deps: ExpositionDeps = {
  clock: { monotonic: () => 0 },
  queues: async () => [{ name: 'mail', counts, backlogBytes: 0, history: { jobs: 0, bytes: 0, oldestAt: null } }],
  fullInMs: () => null,
  space: { quotaBytes: 1_000, inUseBytes: () => 400n },
  backups: () => ({
    lastSuccessAtMs: null,
    failures: 0,
    offSiteFailures: 0,
    pingFailures: 0,
    lastSizeBytes: null,
    lastDurationMs: null,
    newestVerifiedAgeMs: null,
    newestOffHostAgeMs: null,
    targetAgeMs: null,
    isKitCurrent: null,
  }),
  window: () => ({ waiting: () => 3, size: () => 250 }),
};

afterEach(() => {
  current = clusterStatus();
});

const findLine = (text: string, name: string): string | undefined =>
  text.split('\n').find((line) => line.startsWith(name));

it('reports the cluster status at the time of the scrape', async () => {
  const metrics = createExposition(() => current, deps);
  metrics.recordWrite(3);
  const before = await metrics.text();
  expect(findLine(before, 'quorate_failure_tolerance ')).toBe('quorate_failure_tolerance 1');
  expect(findLine(before, 'quorate_is_leader ')).toBe('quorate_is_leader 1');
  expect(findLine(before, 'quorate_write_duration_seconds_bucket{le="0.004"}')).toMatch(/ 1$/);
  expect(findLine(before, 'quorate_health_checks_failing{severity="critical"}')).toMatch(/ 0$/);

  current = clusterStatus({ leaderId: null, links: [{ fromId: '1', toId: '2', state: 'cut', rttMs: null }] });
  const after = await metrics.text();
  expect(findLine(after, 'quorate_is_leader ')).toBe('quorate_is_leader 0');
  expect(findLine(after, 'quorate_links_down ')).toBe('quorate_links_down 1');
});

it('omits unknown values instead of reporting zero', async () => {
  current = clusterStatus({ members: [member({ dbSizeBytes: null, lagEntries: null })] });
  const text = await createExposition(() => current, deps).text();
  expect(findLine(text, 'quorate_database_size_bytes ')).toBeUndefined();
  expect(findLine(text, 'quorate_lag_entries ')).toBeUndefined();
  expect(findLine(text, 'quorate_database_full_in_seconds ')).toBeUndefined();
});

it('reports the database forecast and the NOSPACE alarm', async () => {
  current = clusterStatus({
    healthChecks: [buildHealthCheck('ALARM_NOSPACE', { message: 'memberID:7 alarm:NOSPACE' })],
  });
  const text = await createExposition(() => current, { ...deps, fullInMs: () => 7_200_400 }).text();
  expect(findLine(text, 'quorate_database_full_in_seconds ')).toBe('quorate_database_full_in_seconds 7200');
  expect(findLine(text, 'quorate_database_full ')).toBe('quorate_database_full 1');
  expect(findLine(text, 'quorate_database_in_use_bytes ')).toMatch(/ 400$/);
  expect(findLine(text, 'quorate_database_user_limit_bytes ')).toMatch(/ 700$/);
  expect(findLine(text, 'quorate_health_check_status{code="ALARM_NOSPACE"}')).toMatch(/ 1$/);
  expect(findLine(text, 'quorate_health_check_status{code="VM_FAILED"}')).toMatch(/ 0$/);
});

it("reports write window and job metrics, with the specification's names in the help texts", async () => {
  const metrics = createExposition(() => current, deps);
  metrics.window.onFinished(3);
  metrics.window.onRejected();
  metrics.jobs.running(5);
  const text = await metrics.text();
  expect(findLine(text, 'quorate_write_queue_size ')).toBe('quorate_write_queue_size 3');
  expect(findLine(text, 'quorate_write_window_size ')).toBe('quorate_write_window_size 250');
  expect(findLine(text, 'quorate_write_work_seconds_bucket{le="0.004"}')).toMatch(/ 1$/);
  expect(findLine(text, 'quorate_write_refused_total ')).toMatch(/ 1$/);
  expect(findLine(text, 'quorate_jobs{queue="mail",phase="succeeded"}')).toMatch(/ 40$/);
  expect(findLine(text, 'quorate_jobs_running ')).toMatch(/ 5$/);
  for (const name of ['queue_size', 'work_timer', 'window_size'])
    expect(text).toMatch(new RegExp(`^# HELP quorate_write_\\w+ .*\\(${name}\\)`, 'm'));
});

it('exposes every health check code that the alert rules use', async () => {
  const text = await createExposition(() => clusterStatus(), deps).text();
  const rules = readFileSync(new URL('../../../../../../deploy/monitoring/alerts.yml', import.meta.url), 'utf8');
  const series = [...rules.matchAll(/quorate_health_check_status\{code=~?"(.*?)"\}/g)]
    .flatMap(([, codes = '']) => codes.split('|'))
    .map((code) => `quorate_health_check_status{code="${code}"}`);
  expect(series.length).toBeGreaterThan(0);
  expect(series.filter((name) => findLine(text, name) === undefined)).toEqual([]);
});
