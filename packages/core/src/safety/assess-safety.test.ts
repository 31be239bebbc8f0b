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
