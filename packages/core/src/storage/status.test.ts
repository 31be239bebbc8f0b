import { expect, it } from 'vitest';
import { evaluatePublished } from '../health/evaluate';
import { GIB } from '../units';
import { type CephState, RELEASED_RATIOS } from './ceph';
import { exampleCephState, exampleOsd } from './example-state';
import { describeCeph, findStorageProblems, markStale, markStalled, NO_STORAGE_PROBLEMS } from './status';

const HOSTS = ['n1', 'n2', 'n3'];
const toView = (state: CephState | null, acknowledged: string | null = null) => ({
  state,
  hosts: HOSTS.map((name) => ({ name, isOnline: name !== 'n3' })),
  acknowledged,
  nowMs: Date.parse('2026-09-01'),
});
/** Returns the health, followed by the failing checks. */
const summarize = (state: CephState | null, acknowledged?: string) => [
  describeCeph(toView(state, acknowledged)).health,
  ...evaluatePublished(findStorageProblems(toView(state, acknowledged))).map(
    ({ code, severity }) => `${code.replace('STORAGE_', '')} ${severity}`,
  ),
];
const check = (code: string, isError = false) => ({ code, isError, message: code });
const filled = (gib: number) => HOSTS.map((host, id) => exampleOsd(id, host, { usedBytes: gib * GIB }));
const DEGRADED = { clean: 0, degraded: 32 };
const { pool } = exampleCephState();

it('judges the fix of cephx by the types of the keys, and not by the version', () => {
  const clientChecks = [check('AUTH_INSECURE_CLIENT_KEY_TYPE'), check('AUTH_INSECURE_KEYS_ALLOWED')];
  const updated = exampleCephState({ checks: [check('AUTH_INSECURE_SERVICE_KEY_TYPE', true), ...clientChecks] });
  expect(summarize(updated, '20.2.4')).toEqual(['healthy', 'KEYS_INSECURE warning']);
  expect(describeCeph(toView(updated))).toMatchObject({
    needsKeyRotation: true,
    problems: [
      { message: expect.stringContaining('CVE-2025-30156'), remedy: expect.stringContaining('--rotate-keys') },
    ],
  });
  expect(summarize(exampleCephState({ checks: clientChecks }))).toEqual(['healthy', 'KEYS_INSECURE info']);
});

it('says which disks and hosts cannot be removed', () => {
  const describeFirst = (hosts: string[]) => describeCeph(toView(exampleCephState({ hosts }))).hosts[0];
  const removalRisk = expect.stringContaining('three copies require three hosts');
  expect(describeFirst(HOSTS)).toMatchObject({ removalRisk, disks: [{ removalRisk }] });
  expect(describeFirst([...HOSTS, 'n4'])).toMatchObject({
    removalRisk: undefined,
    disks: [{ removalRisk: undefined }],
  });
});

it('clears every check of a healthy cluster, although Debian cannot load the manager modules', () => {
  const view = toView(exampleCephState({ checks: [check('MGR_MODULE_DEPENDENCY'), check('MGR_MODULE_ERROR', true)] }));
  expect(findStorageProblems(view)).toEqual(NO_STORAGE_PROBLEMS);
  expect(describeCeph(view)).toMatchObject({
    health: 'healthy',
    capacity: { usableBytes: 950 * GIB, usedBytes: 100 * GIB, isReserveReleased: false },
    recovery: null,
    hosts: HOSTS.map((name) => ({ name, monitor: 'up', disks: [{ state: 'up' }] })),
  });
});

it('never reports a cluster as healthy whose statistics are unknown', () => {
  expect(summarize(null)).toEqual(['unknown', 'NOT_RESPONDING critical']);
  for (const data of [null, { clean: 0, unknown: 32, inactive: 32 }])
    expect(summarize(exampleCephState({ data }))).toEqual(['unknown', 'NOT_RESPONDING warning']);
  expect(summarize(exampleCephState({ pool: null }))).toEqual(['unknown']);
});

it('does not report an earlier read as healthy', () => {
  const rest = { state: 'enabled', pool: 'replicated', network: null, taskId: null } as const;
  expect(markStale({ ...describeCeph(toView(exampleCephState())), ...rest })).toMatchObject({
    health: 'unknown',
    isStale: true,
    problems: [{ message: expect.stringContaining('90 seconds old') }],
  });
});

it('names a host that runs Ceph without being a node', () => {
  const hosts = [...HOSTS, 'n4'];
  expect(describeCeph(toView(exampleCephState({ hosts }))).problems).toMatchObject([
    { message: expect.stringContaining('n4 is not a host'), remedy: expect.stringContaining('Join the host') },
  ]);
});

it('does not warn about the flag that it sets on a removed disk', () => {
  const checks = [check('OSD_FLAGS')];
  const osds = [...filled(100), exampleOsd(3, 'n1', { isRemoving: true, isUp: false })];
  expect(summarize(exampleCephState({ osds, checks }))).toEqual(['healthy']);
  expect(summarize(exampleCephState({ checks }))).toEqual(['healthy', 'CEPH_WARNING warning']);
});

it('names the host and the OSD in the remedy for a failed disk', () => {
  const { problems } = describeCeph(toView(exampleCephState({ down: ['n2'] })));
  expect(problems[1]?.remedy).toMatch(/disk list n2".*replace-disk 1"/);
});

it('reports unavailable data if too few disks are left to tell Ceph that a host is silent', () => {
  const osds = [exampleOsd(0, 'n1'), exampleOsd(1, 'n2', { isUp: false }), exampleOsd(2, 'n3')];
  expect(summarize(exampleCephState({ osds, data: DEGRADED }))[0]).toBe('degraded');
  const state = exampleCephState({ osds, down: ['n3'], data: DEGRADED });
  expect(summarize(state)).toEqual(expect.arrayContaining(['unavailable', 'DATA_UNAVAILABLE critical']));
  expect(describeCeph(toView(state)).hosts[2]?.disks).toMatchObject([{ state: 'down' }]);
});

it("reports a lost host even before Ceph's statistics show it", () => {
  const expected = ['degraded', 'DEGRADED warning', 'DISK_DOWN warning', 'MONITOR_DOWN warning'];
  expect(summarize(exampleCephState({ down: ['n3'] }))).toEqual(expected);
  const state = exampleCephState({ down: ['n3'], data: DEGRADED, checks: [check('OSD_DOWN'), check('PG_DEGRADED')] });
  expect(summarize(state)).toEqual(expected);
  expect(describeCeph(toView(state)).problems[1]?.remedy).toContain('quorate host replace n3');
});

it('raises no alert for a host in maintenance', () => {
  const state = exampleCephState({
    down: ['n3'],
    data: DEGRADED,
    maintenanceHosts: ['n3'],
    checks: [check('OSD_FLAGS')],
  });
  expect(summarize(state)).toEqual(['degraded', 'DEGRADED info']);
});

it('reports unavailable data, but not the short pause after a disk was added', () => {
  const data = { clean: 28, inactive: 4 };
  expect(summarize(exampleCephState({ data }))).toEqual(['rebalancing']);
  const stuck = exampleCephState({ data, checks: [check('PG_AVAILABILITY')] });
  expect(summarize(stuck)).toEqual(['unavailable', 'DATA_UNAVAILABLE critical']);
  const { osds } = exampleCephState({ down: ['n2', 'n3'] });
  expect(summarize(exampleCephState({ osds }))).toContain('DATA_UNAVAILABLE critical');
});

it('keeps the capacity while a removed host awaits its replacement', () => {
  const osds = [...filled(100).slice(0, 2), exampleOsd(2, 'n3', { isUp: false, isIn: false, isRemoving: true })];
  const state = exampleCephState({ osds, data: DEGRADED });
  expect(summarize(state)).toEqual(['degraded', 'DEGRADED warning']);
  expect(describeCeph(toView(state)).capacity?.usableBytes).toBe(950 * GIB);
});

it('estimates the remaining time of a recovery', () => {
  const data = { clean: 16, recovering: 16, pendingCopies: 600, recoveredPerSecond: 10 };
  expect(describeCeph(toView(exampleCephState({ data }))).recovery).toEqual({ percent: 80, remainingSeconds: 60 });
});

it('warns long before a disk is full, and as soon as a failed disk could not be healed', () => {
  expect(summarize(exampleCephState({ osds: filled(760) }))).toEqual(['healthy', 'NEARLY_FULL warning']);
  expect(summarize(exampleCephState({ osds: filled(860) }))).toEqual(['healthy', 'NEARLY_FULL critical']);
  const osds = [...HOSTS, ...HOSTS].map((host, id) => exampleOsd(id, host, { usedBytes: 450 * GIB }));
  const state = exampleCephState({ osds, pool: pool && { ...pool, storedBytes: 900 * GIB } });
  expect(summarize(state)).toEqual(['healthy', 'NEARLY_FULL warning']);
});

it('names the way out of a full pool, and the way back', () => {
  const state = exampleCephState({ pool: pool && { ...pool, isFull: true }, checks: [check('OSD_FULL', true)] });
  expect(summarize(state)).toEqual(['unavailable', 'FULL critical']);
  expect(describeCeph(toView(state)).problems[0]?.remedy).toContain('release-reserve');
  const released = exampleCephState({ ratios: RELEASED_RATIOS });
  expect(summarize(released)).toEqual(['healthy', 'NEARLY_FULL warning']);
  expect(describeCeph(toView(released)).problems[0]?.remedy).toContain('restore-reserve');
});

it('reports an unsupported release until it is acknowledged', () => {
  const state = exampleCephState({ osds: HOSTS.map((host, id) => exampleOsd(id, host, { version: '18.2.7' })) });
  expect(summarize(state)).toEqual(['healthy', 'RELEASE_UNSUPPORTED info']);
  expect(summarize(state, '18.2.7')).toEqual(['healthy']);
});

it("passes on Ceph's other checks, and reports a pool with too few copies", () => {
  expect(summarize(exampleCephState({ checks: [check('MON_CLOCK_SKEW')] }))).toEqual([
    'healthy',
    'CEPH_WARNING warning',
  ]);
  const changed = exampleCephState({ pool: pool && { ...pool, minCopies: 1 } });
  expect(summarize(changed)).toEqual(['degraded', 'CEPH_WARNING critical']);
});

it.each([
  ['healthy', [], [], 'healthy'],
  ['healthy', ['web'], [], 'stalled'],
  ['degraded', [], ['n1'], 'stalled'],
  ['unknown', ['web'], ['n1'], 'stalled'],
  ['unknown', [], ['n1'], 'unknown'],
  ['unavailable', ['web'], [], 'unavailable'],
] as const)(
  'rates %s storage with the stalled VMs %j and the disconnected nodes %j as %s',
  (health, vms, nodes, expected) => {
    expect(markStalled({ health, problems: [] }, { vms, nodes }).health).toBe(expected);
  },
);
