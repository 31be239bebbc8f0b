import { readFileSync } from 'node:fs';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { reportQuorum } from '@quorate/core/cluster/quorum';
import { buildCondition } from '@quorate/core/health/catalogue';
import { afterEach, expect, it } from 'vitest';
import { createExposition, type ExpositionPorts } from './exposition';

const member = (part: Partial<ClusterStatus['members'][number]> = {}): ClusterStatus['members'][number] => ({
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
  ...part,
});
const VOTERS = ['n1', 'n2', 'n3'].map((name) => ({
  id: name,
  name,
  role: 'voter' as const,
  up: true,
  isLeader: name === 'n1',
}));
const clusterStatus = (part: Partial<ClusterStatus> = {}): ClusterStatus => ({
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
  admissionRole: 'admin',
  replicaUrls: [],
  observedAt: '2026-01-02T03:04:05.000Z',
  ...part,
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
const ports: ExpositionPorts = {
  clock: { monotonic: () => 0 },
  queues: async () => [{ queue: 'mail', counts }],
  fullInMs: () => null,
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

const lineOf = (text: string, name: string): string | undefined =>
  text.split('\n').find((line) => line.startsWith(name));

it('tells the figures of the picture of the cluster at the moment it is asked', async () => {
  const metrics = createExposition(() => current, ports);
  metrics.noteWrite(3);
  const before = await metrics.text();
  expect(lineOf(before, 'quorate_failure_tolerance ')).toBe('quorate_failure_tolerance 1');
  expect(lineOf(before, 'quorate_is_leader ')).toBe('quorate_is_leader 1');
  expect(lineOf(before, 'quorate_write_duration_seconds_bucket{le="0.004"}')).toMatch(/ 1$/);
  expect(lineOf(before, 'quorate_health_checks_failing{severity="critical"}')).toMatch(/ 0$/);

  current = clusterStatus({ leaderId: null, links: [{ fromId: '1', toId: '2', state: 'cut', rttMs: null }] });
  const after = await metrics.text();
  expect(lineOf(after, 'quorate_is_leader ')).toBe('quorate_is_leader 0');
  expect(lineOf(after, 'quorate_links_down ')).toBe('quorate_links_down 1');
});

it('leaves out what is not known instead of calling it zero', async () => {
  current = clusterStatus({ members: [member({ dbSizeBytes: null, lagEntries: null })] });
  const text = await createExposition(() => current, ports).text();
  expect(lineOf(text, 'quorate_database_size_bytes ')).toBeUndefined();
  expect(lineOf(text, 'quorate_lag_entries ')).toBeUndefined();
  expect(lineOf(text, 'quorate_database_full_in_seconds ')).toBeUndefined();
});

it('tells when the database is full, and that it is', async () => {
  current = clusterStatus({ healthChecks: [buildCondition('ALARM_NOSPACE', { message: 'memberID:7 alarm:NOSPACE' })] });
  const text = await createExposition(() => current, { ...ports, fullInMs: () => 7_200_400 }).text();
  expect(lineOf(text, 'quorate_database_full_in_seconds ')).toBe('quorate_database_full_in_seconds 7200');
  expect(lineOf(text, 'quorate_database_full ')).toBe('quorate_database_full 1');
});

it('tells the window of writes and the jobs, under the names of the specification in the help texts', async () => {
  const metrics = createExposition(() => current, ports);
  metrics.window.worked(3);
  metrics.window.refused();
  metrics.jobs.running(5);
  const text = await metrics.text();
  expect(lineOf(text, 'quorate_write_queue_size ')).toBe('quorate_write_queue_size 3');
  expect(lineOf(text, 'quorate_write_window_size ')).toBe('quorate_write_window_size 250');
  expect(lineOf(text, 'quorate_write_work_seconds_bucket{le="0.004"}')).toMatch(/ 1$/);
  expect(lineOf(text, 'quorate_write_refused_total ')).toMatch(/ 1$/);
  expect(lineOf(text, 'quorate_jobs{queue="mail",phase="succeeded"}')).toMatch(/ 40$/);
  expect(lineOf(text, 'quorate_jobs_running ')).toMatch(/ 5$/);
  for (const name of ['queue_size', 'work_timer', 'window_size'])
    expect(text).toMatch(new RegExp(`^# HELP quorate_write_\\w+ .*\\(${name}\\)`, 'm'));
});

it('has every figure that the alerts and the dashboard of deploy/monitoring ask for', async () => {
  const text = await createExposition(() => clusterStatus(), ports).text();
  const known = new Set([...text.matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name));
  for (const file of ['alerts.yml', 'grafana-dashboard.json']) {
    const asked =
      readFileSync(new URL(`../../../../../../deploy/monitoring/${file}`, import.meta.url), 'utf8').match(
        /\bquorate_\w+/g,
      ) ?? [];
    expect(asked.length).toBeGreaterThan(5);
    expect(asked.map((name) => name.replace(/_(bucket|count)$/, '')).filter((name) => !known.has(name))).toEqual([]);
  }
});
