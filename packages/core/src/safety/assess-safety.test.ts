import { describe, expect, it } from 'vitest';
import type { ClusterStatus } from '../api/cluster';
import type { VmCoverage } from '../api/vm-backup-policies';
import type { Member } from '../cluster/member';
import { reportQuorum, toQuorumMember } from '../cluster/quorum';
import type { HealthCheck } from '../health/health-check';
import { assessSafety, type PredictedVm, type SafetyScope } from './assess-safety';
import { findBackupGap } from './backup-gap';
import { listFailureEffects, listSoleData, toSafetyVerdict } from './describe-safety';
import { findOutage } from './outage';

type TestVm = PredictedVm & Pick<VmCoverage, 'gap' | 'isExempt' | 'onlyOn'>;

const voter = (name: string, fields: Partial<Member> = {}) =>
  ({ id: name, name, role: 'voter', phase: 'ready', isLeader: false, ...fields }) as Member;
const THREE_VOTERS = [voter('a'), voter('b'), voter('c')];

/** Returns a protected VM on the host `a`, with the given differences. */
const vm = (name: string, fields: Partial<TestVm> = {}): TestVm => ({
  name,
  project: 'default',
  node: 'a',
  isRunning: true,
  ha: true,
  hasSharedDisks: true,
  outage: null,
  failover: { kind: 'restart', node: 'b' },
  gap: null,
  ...fields,
});

const assess = (vms: readonly TestVm[], scope: Partial<SafetyScope> = {}, members = THREE_VOTERS) =>
  assessSafety(
    {
      status: { members, links: [] },
      nodes: [...new Set(['a', 'b', ...vms.map(({ node }) => node)])].map((name) => ({ name, isAlive: true })),
      hasSharedPool: true,
      vms,
      coverage: vms.map(({ name, gap, isExempt, onlyOn }) => ({
        name,
        gap,
        isExempt,
        onlyOn,
        lastBackupAt: null,
        policies: [],
        schedules: [],
      })),
    },
    { includesProject: () => true, isRestricted: false, ...scope },
  );

const toStatus = (members = THREE_VOTERS, ...severities: HealthCheck['severity'][]) => ({
  quorum: reportQuorum(members.map(toQuorumMember)),
  healthChecks: severities.map((severity) => ({ severity })) as ClusterStatus['healthChecks'],
  incidents: [],
});

describe('the failure tolerance', () => {
  const FIVE_VOTERS = [...THREE_VOTERS, voter('d'), voter('e')];
  const ONE_DOWN = [voter('a'), voter('b'), voter('c', { phase: 'unreachable' })];
  it.each([
    ['healthy storage', THREE_VOTERS, [], 'survives 1 more failure', false],
    ['degraded storage', THREE_VOTERS, ['a', 'b'], 'replicated storage does not survive another failure', true],
    ['a voter that is down', ONE_DOWN, ['a', 'b'], 'does not survive another failure', true],
    ['five voters', FIVE_VOTERS, undefined, 'survives 2 more failures', false],
    ['five voters and three copies', FIVE_VOTERS, [], 'survives 1 more failure', false],
  ])('agrees with the effects of each failure for %s', (_, members, storageCriticalHosts, summary, isReduced) => {
    const nodes = members.map(({ name }) => ({ name, isAlive: true }));
    const { tolerance, hosts } = assessSafety(
      { status: { members, links: [] }, nodes, hasSharedPool: true, vms: [], coverage: [], storageCriticalHosts },
      { includesProject: () => true, isRestricted: false },
    );
    expect(tolerance).toMatchObject({ summary, isReduced });
    expect(hosts.some(({ quorum, stopsStorage }) => quorum === 'lost' || stopsStorage)).toBe(tolerance?.failures === 0);
  });
});

describe('assessSafety', () => {
  it('reports that the VMs of all hosts stay down if a host takes their storage with it', () => {
    const report = assess([vm('here', { criticalHosts: ['a'] }), vm('remote', { node: 'b', criticalHosts: ['a'] })]);
    expect(report.vms).toMatchObject({ withoutFailover: 2, unprotected: 2 });
    expect(report.hosts.slice(0, 2)).toMatchObject([
      { name: 'a', restartCount: 0, staysDown: [{ reason: 'no-storage' }, { name: 'remote', reason: 'no-storage' }] },
      { name: 'b', restartCount: 1, downCount: 0 },
    ]);
  });

  it('reports which VMs restart, and why the others stay down', () => {
    const report = assess([
      vm('local', { ha: false, hasSharedDisks: false }),
      vm('plain', { ha: false }),
      vm('stopped', { ha: false, isRunning: false }),
      vm('large', { failover: { kind: 'no-target', problem: 'b is full' } }),
      vm('safe'),
    ]);
    const totals = { total: 5, running: 4, withoutFailover: 3, withoutBackup: 0, withOutage: 0, unprotected: 3 };
    expect(report.vms).toEqual(totals);
    expect(report.hosts[0]).toMatchObject({
      name: 'a',
      quorum: 'kept',
      restarts: [{ name: 'safe', on: 'b' }],
      staysDown: [
        { name: 'large', reason: 'no-target', detail: 'b is full' },
        { name: 'local', reason: 'local-disks' },
        { name: 'plain', reason: 'ha-disabled' },
      ],
    });
  });

  it('names the disks and the backups that exist only on a host, also those of stopped VMs', () => {
    const local = vm('db', { ha: false, hasSharedDisks: false, isRunning: false, onlyOn: 'b' });
    const { hosts } = assess([local, vm('web', { onlyOn: 'a' }), vm('safe')]);
    expect(hosts.map(listSoleData)).toEqual([['the disks of db', 'all backups of web'], ['all backups of db'], []]);
  });

  it('counts no gap that a VM is exempt from, but still predicts that it stays down', () => {
    const report = assess([vm('scratch', { ha: false, needsHa: false, gap: 'missing', isExempt: true })]);
    expect(toSafetyVerdict(toStatus(), report).level).toBe('ok');
    expect(report).toMatchObject({ backupGaps: [] });
    expect(report.hosts[0]?.staysDown).toMatchObject([{ name: 'scratch', reason: 'not-needed' }]);
    expect(assess([vm('db', { needsHa: false, gap: 'missing' })]).vms.unprotected).toBe(1);
  });

  it('restarts no HA VM, and stops those of other hosts, if the failure loses the quorum', () => {
    const members = [voter('a'), voter('b'), voter('c', { phase: 'unreachable' })];
    const { hosts, vms } = assess([vm('one'), vm('two', { node: 'worker' })], {}, members);
    expect(hosts).toMatchObject([
      { name: 'c', isDown: true, quorum: 'kept' },
      { name: 'a', quorum: 'lost', restartCount: 0, staysDown: [{ reason: 'no-quorum' }], fencedCount: 1 },
      { name: 'b', quorum: 'lost', fencedCount: 2 },
      { name: 'worker', quorum: 'not-a-voter', restartCount: 1 },
    ]);
    expect(vms).toMatchObject({ withoutFailover: 2, unprotected: 2 });
  });

  it('keeps the HA VMs of other hosts running without quorum if their disks are in Ceph', () => {
    const members = [voter('a'), voter('b'), voter('c', { phase: 'unreachable' })];
    const inCeph = [vm('one', { isArbitrated: true }), vm('two', { node: 'worker', isArbitrated: true })];
    const { hosts } = assess(inCeph, {}, members);
    expect(hosts.map(({ fencedCount }) => fencedCount)).toEqual([0, 0, 0, 0]);
  });

  it('reports only the VMs of the selected project, and no hosts to a member', () => {
    const vms = [vm('other', { ha: false, gap: 'missing', outage: 'paused' }), vm('web.shop', { project: 'shop' })];
    const includesProject = (project: string) => project === 'shop';
    expect(JSON.stringify(assess(vms, { includesProject }))).not.toContain('other');
    expect(assess(vms, { includesProject, isRestricted: true })).toMatchObject({ hosts: [], setup: null });
  });

  it('counts all of 10,000 VMs, and names only a few', () => {
    const vms = Array.from({ length: 10_000 }, (_, index) =>
      vm(`vm${index}`, { node: `n${index % 50}`, ha: false, gap: 'missing' }),
    );
    const report = assess(vms);
    expect(report.vms.unprotected).toBe(10_000);
    expect(report.hosts.flatMap(({ staysDown }) => staysDown)).toHaveLength(100);
    expect(report.backupGaps).toHaveLength(20);
    expect(assess(vms, { host: 'n7' }).hosts).toMatchObject([{ downCount: 200, staysDown: { length: 100 } }]);
  });

  it('keeps the setup complete while the HA VM is stopped', () => {
    expect(assess([vm('plain', { ha: false })]).setup).toMatchObject({ hasVms: true, hasHaVm: false });
    expect(assess([vm('stopped', { isRunning: false })]).setup).toMatchObject({ hasHaVm: true });
  });
});

describe('toSafetyVerdict', () => {
  const safe = assess([vm('web')]);
  const alone = [voter('a')];
  const lost = [voter('a'), voter('b', { phase: 'unreachable' })];

  it.each([
    ['ok', 'All VMs are protected', toStatus(THREE_VOTERS, 'info'), safe],
    ['advice', '1 VM is not protected', toStatus(), assess([vm('web', { ha: false })])],
    ['advice', '1 VM is not protected', toStatus(), assess([vm('web', { isRunning: false, gap: 'outdated' })])],
    ['critical', '2 problems need attention', toStatus(THREE_VOTERS, 'warning', 'critical'), safe],
    ['advice', '1 VM is not protected', toStatus(), assess([vm('web', { outage: 'paused' })])],
    ['warning', '1 VM is not running normally', toStatus(), assess([vm('web', { outage: 'stalled' })])],
    ['advice', 'One host failure can stop the cluster', toStatus(alone), assess([], {}, alone)],
    ['unknown', 'VM protection is unknown', toStatus(), null],
    ['empty', 'No VMs yet', toStatus(), assess([])],
    ['critical', 'The cluster has no quorum', toStatus(lost), safe],
    [
      'critical',
      'This host cannot reach the other hosts',
      { ...toStatus(lost), quorum: { ...toStatus(lost).quorum, isIsolated: true } },
      safe,
    ],
  ])('returns %s: %s', (level, headline, status, report) => {
    expect(toSafetyVerdict(status, report)).toMatchObject({ level, headline });
  });

  it.each([true, false])('names the VMs with an outage, without any health check (member: %s)', (isRestricted) => {
    const vms = [vm('db', { node: 'b', outage: 'host-down' }), vm('web', { outage: 'out-of-space' }), vm('safe')];
    expect(toSafetyVerdict(toStatus(), assess(vms, { isRestricted }))).toEqual({
      level: 'warning',
      headline: '2 VMs are not running normally',
      details: ['Not running normally: db (its host is not responding), web (out of space).'],
    });
  });

  it("says where to store a backup that would be lost with the VM's disks", () => {
    const { details } = toSafetyVerdict(toStatus(), assess([vm('web', { gap: 'same-location' })]));
    expect(details).toContainEqual(expect.stringContaining('Store backups in an object store, on another host'));
  });

  it('puts the incidents before everything else', () => {
    const incidents = [
      { severity: 'warning' },
      { severity: 'critical' },
      { severity: 'warning', isRecovered: true },
    ] as ClusterStatus['incidents'];
    const verdict = toSafetyVerdict(
      { ...toStatus(THREE_VOTERS, 'warning'), incidents },
      assess([vm('web', { ha: false })]),
    );
    expect(verdict).toEqual({ level: 'critical', headline: '2 open incidents', details: [] });
  });

  it('warns about a host that is down, even if it has no VMs and the quorum is safe', () => {
    const members = [...THREE_VOTERS, voter('d'), voter('e', { phase: 'unreachable' })];
    expect(toSafetyVerdict(toStatus(members), assess([vm('web')], {}, members))).toEqual({
      level: 'warning',
      headline: '1 host does not respond',
      details: [],
    });
  });
});

describe('listFailureEffects', () => {
  it('predicts nothing for a host that is down, and does not claim that it has affected no VM', () => {
    const { hosts } = assess([], {}, [voter('a'), voter('b'), voter('c', { phase: 'unreachable' })]);
    const texts = hosts.map((host) => listFailureEffects(host).map(({ text }) => text));
    const other = ['Quorum would be lost', 'No VM is affected'];
    expect(texts).toEqual([['Runs no VMs now'], other, other]);
  });
});

describe('findOutage', () => {
  const nowMs = 86_400_000;

  it.each([
    [{}, null],
    [{ state: 'migrating' }, null],
    [{ state: 'creating' }, null],
    [{ isNodeAlive: false }, 'host-down'],
    [{ state: 'paused' }, 'paused'],
    [{ state: 'unknown' }, 'unknown'],
    [{ state: 'stopped' }, 'stopped'],
    [{ restartsMs: [0, nowMs], crashesMs: [0, nowMs] }, null],
    [{ restartsMs: [nowMs - 1, nowMs], crashesMs: [nowMs] }, null],
    [{ restartsMs: [nowMs - 1, nowMs], crashesMs: [nowMs - 1, nowMs] }, 'restart-loop'],
    [{ isRunning: false, state: 'stopped', isNodeAlive: false }, null],
    [{ isRunning: false, state: 'crashed' }, 'crashed'],
    [{ isRunning: false, state: 'stopped', isGivenUp: true }, 'given-up'],
  ] as const)('for a running VM with the differences %j returns %s', (fields, reason) => {
    expect(findOutage({ isRunning: true, state: 'running', isNodeAlive: true, ...fields }, nowMs)).toBe(reason);
  });
});

describe('findBackupGap', () => {
  const qualities = { isUsable: true, isAvailable: true, isSeparate: true, isComplete: true, isVerified: true };
  const backup = (days: number, lacks?: keyof typeof qualities) => ({
    ...{ ...qualities, isOffSite: false, slots: [0], takenAtMs: -days * 86_400_000 },
    ...(lacks && { [lacks]: false }),
  });

  it.each([
    ['missing', null],
    ['outdated', []],
    ['outdated', [backup(9)]],
    ['unavailable', [backup(1, 'isAvailable')]],
    ['same-location', [backup(1, 'isSeparate'), backup(9)]],
    ['incomplete', [backup(1, 'isComplete')]],
    ['unverified', [backup(1, 'isVerified'), backup(2, 'isSeparate'), backup(9)]],
    [null, [backup(1, 'isVerified'), backup(7)]],
  ])('returns the gap %s', (gap, backups) => {
    expect(findBackupGap(backups, 0)).toBe(gap);
  });
});
