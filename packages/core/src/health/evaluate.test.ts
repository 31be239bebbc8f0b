import { describe, expect, it } from 'vitest';
import type { JoinProgress } from '../cluster/join-saga';
import type { Member } from '../cluster/member';
import { reportQuorum } from '../cluster/quorum';
import { ACTIONS } from '../steps/actions';
import { NO_BACKUPS } from './backup-health';
import { buildHealthCheck, HEALTH_CHECK_CODES } from './catalog';
import { evaluateHealthChecks, evaluatePublished } from './evaluate';
import { HealthCheckSchema } from './health-check';
import type { HealthView } from './health-view';
import { NOT_SUSPENDED } from './health-view';

const NOW = Date.parse('2026-03-01T12:00:00Z');
const DAY = 86_400_000;
const GiB = 1_073_741_824;

const member = (name: string, overrides: Partial<Member> = {}): Member => ({
  id: name.replace(/\D/g, '') || 'ff',
  name,
  peerUrls: [`https://${name}:2380`],
  replicaUrl: null,
  publicUrl: null,
  role: 'voter',
  isLeader: name === 'n0',
  isSelf: name === 'n0',
  phase: 'ready',
  etcdVersion: '3.5.30',
  quorateVersion: '0.1.0',
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: '10',
  lagEntries: 0,
  dbSizeBytes: 20_000,
  lastContactAt: '2026-03-01T11:59:59Z',
  rttMs: 1,
  join: null,
  ...overrides,
});
const join: JoinProgress = {
  joinId: 'a'.repeat(32),
  name: 'n3',
  peerUrl: 'https://n3:2380',
  phase: 'catching-up',
  memberId: '3',
  queuePosition: null,
  percent: 10,
  etaSeconds: null,
  stallReason: 'no contact for 20 s',
  tokenId: 'aaaabbbbcc',
  startedAt: '',
  updatedAt: '',
};
const restoring = { id: '00112233445566aa', name: 's.db', phase: 'prepared', coordinator: 'n1' } as const;
const threeVoters = [member('n0'), member('n1'), member('n2')];

const disk = {
  use: 'data',
  path: '/data',
  totalBytes: 20 * GiB,
  freeBytes: 10 * GiB,
  freeFiles: null,
  isReadOnly: false,
  fullInMs: null,
} as const;

const view = (overrides: Partial<HealthView> = {}): HealthView => {
  const members = overrides.members ?? threeVoters;
  return {
    nowMs: NOW,
    quorum: reportQuorum(
      members.map(({ id, name, role, phase, isLeader }) => ({ id, name, role, isLeader, up: phase === 'ready' })),
    ),
    members,
    clocks: [],
    ca: { validFromMs: 0, validToMs: NOW * 2 },
    etcdErrors: [],
    peerErrors: new Map(),
    disks: [],
    quotaBytes: 2 * GiB,
    fullInMs: null,
    corrupt: [],
    corruptSnapshots: [],
    rejoins: [],
    boundWork: [],
    failingChannels: [],
    virtualIpProblem: null,
    recovered: null,
    competingReplicas: [],
    suspension: NOT_SUSPENDED,
    generation: 1,
    undoneJoins: [],
    etcdRestarting: null,
    incompatibleEtcd: null,
    etcdData: [],
    address: null,
    modeIgnored: false,
    certificates: [{ file: 'pki/peer.crt', notAfterMs: NOW + 200 * DAY, isRenewed: true }],
    tlsFilesProblem: null,
    hasCaKey: true,
    hasClusterKey: true,
    backups: NO_BACKUPS,
    caRotation: null,
    upgrade: null,
    restore: null,
    unreadableKeys: [],
    ...overrides,
  };
};
const summarizeChecks = (overrides: Partial<HealthView> = {}): string[] =>
  evaluateHealthChecks(view(overrides)).map(({ code, severity, evidence }) => `${code} ${severity}: ${evidence}`);
const retention = (newest: number, daily = 0) => ({ newest, hourly: 0, daily, weekly: 0, monthly: 0 });
const failedFollowUp = (kind: 'off-site' | 'ping', place: string) => ({
  kind,
  name: 'n1',
  place,
  message: 'no answer',
  failuresInRow: 1,
  atMs: NOW - 1_000,
});
const withMember = (name: string, overrides: Partial<Member>): Member[] =>
  threeVoters.map((voter) => (voter.name === name ? { ...voter, ...overrides } : voter));

describe('a silent host', () => {
  const vms = [
    { name: 'web', ha: true },
    { name: 'db', ha: false },
  ];
  const node = { name: 'n2', since: null, isAlive: false, isDrained: false, isNew: false, hasSharedUser: false, vms };
  const dead = { phase: 'unreachable', lastContactAt: '2026-03-01T11:59:50Z' } as const;
  const inMaintenance = withMember('n2', { ...dead, maintenance: { until: 'noon', reason: '', by: 'ada' } });
  const withVms = ['critical: Host n2 is down. 2 VMs are down: db, web.'];
  const withoutVms = ['critical: Host n2 is down.'];

  it.each<[string, Partial<HealthView>, string[]]>([
    ['is a replica and a node', {}, withVms],
    ['is only a node', { members: [member('n0')] }, withVms],
    ['is only a replica', { nodes: [] }, withoutVms],
    ['is only a replica, and has just stopped', { nodes: [], members: withMember('n2', { phase: 'unreachable' }) }, []],
    ['has no VMs', { nodes: [{ ...node, vms: [] }] }, withoutVms],
    ['died during its drain', { nodes: [{ ...node, isDrained: true }], members: inMaintenance }, withVms],
    ['was drained', { nodes: [{ ...node, isDrained: true, vms: [] }] }, []],
    ['is in maintenance', { nodes: [], members: inMaintenance }, []],
    ['has lost only its etcd', { nodes: [{ ...node, isAlive: true, vms: [] }] }, []],
    ['has lost only its agent', { members: threeVoters }, ['critical: Host n2 is not ready.']],
    ['has just joined', { nodes: [{ ...node, isNew: true, vms: [] }] }, ['warning: Host n2 is not ready.']],
  ])('that %s', (_, overrides, expected) => {
    const checks = evaluateHealthChecks(view({ members: withMember('n2', dead), nodes: [node], ...overrides }));
    const ofHost = checks.filter(({ code }) => code === 'HOST_DOWN' || code === 'NODE_NOT_READY');
    expect(ofHost.map(({ severity, title }) => `${severity}: ${title}`)).toEqual(expected);
  });
});

describe('evaluateHealthChecks', () => {
  it('reports nothing for a healthy cluster of three replicas', () => {
    expect(summarizeChecks()).toEqual([]);
  });

  it.each<[string, Partial<HealthView>, string[]]>([
    ['a single replica', { members: [member('n0')] }, ['TOLERANCE_ZERO info: 1 voter']],
    ['two voters', { members: threeVoters.slice(0, 2) }, ['TOLERANCE_ZERO info: 2 voters']],
    [
      'one of three down',
      { members: withMember('n2', { phase: 'unreachable' }) },
      [
        'TOLERANCE_ZERO warning: 2 of 3 voters are up; down: n2',
        'MEMBER_UNREACHABLE warning: last seen at 2026-03-01 11:59:59 UTC',
      ],
    ],
    [
      'one of three down in maintenance mode',
      {
        members: withMember('n2', {
          phase: 'unreachable',
          maintenance: { until: '2026-03-01T13:00:00.000Z', reason: 'new disk', by: 'ada' },
        }),
      },
      [
        'TOLERANCE_ZERO info: 2 of 3 voters are up; down: n2',
        'MEMBER_IN_MAINTENANCE info: new disk; set by ada until 2026-03-01 13:00:00 UTC',
      ],
    ],
    [
      'one voter down while another is up in maintenance mode',
      {
        members: [
          member('n0'),
          member('n1', { maintenance: { until: 'noon', reason: '', by: 'ada' } }),
          member('n2', { phase: 'unreachable', lastContactAt: 'ten' }),
        ],
      },
      [
        'TOLERANCE_ZERO warning: 2 of 3 voters are up; down: n2',
        'MEMBER_UNREACHABLE warning: last seen at ten',
        'MEMBER_IN_MAINTENANCE info: set by ada until noon',
      ],
    ],
    [
      'two of three down',
      {
        members: [
          member('n0'),
          ...threeVoters.slice(1).map((voter) => ({ ...voter, phase: 'unreachable' as const, lastContactAt: null })),
        ],
        quorum: {
          ...reportQuorum(threeVoters.map((voter) => ({ ...voter, up: voter.name === 'n0' }))),
          isIsolated: true,
        },
      },
      [
        'NO_QUORUM critical: no response from n1, n2',
        'MEMBER_UNREACHABLE warning: no contact since Quorate started on this host',
        'MEMBER_UNREACHABLE warning: no contact since Quorate started on this host',
      ],
    ],
    [
      'a quorum recovery',
      {
        quorum: reportQuorum(threeVoters.map((voter) => ({ ...voter, up: false }))),
        isRecovering: true,
      },
      ['NO_QUORUM critical: the recovery has stopped etcd on this host'],
    ],
    [
      'two of three switching to restored data',
      {
        members: [member('n0'), ...threeVoters.slice(1).map((voter) => ({ ...voter, phase: 'catching-up' as const }))],
        restore: { ...restoring, phase: 'switched', startedAtMs: NOW },
      },
      [
        'RESTORE_RUNNING info: s.db (ID 00112233445566aa), requested on n1 less than a minute ago; phase on this host: switched',
      ],
    ],
    [
      'a corrupt replica that waits for rejoin approval',
      {
        members: withMember('n2', { phase: 'unreachable' }),
        rejoins: [{ name: 'n2', reason: 'corrupt', requestedAtMs: NOW - 120_000 }],
      },
      [
        'TOLERANCE_ZERO warning: 2 of 3 voters are up; down: n2',
        'MEMBER_UNREACHABLE warning: the host has requested to rejoin the cluster',
        'REJOIN_WAITING warning: last requested 2 min ago; waiting for approval',
      ],
    ],
    [
      'work pinned to a removed replica and to a member',
      {
        boundWork: [
          { replica: 'n1', schedules: ['hourly'], waitingJobs: 0 },
          { replica: 'n9', schedules: ['nightly'], waitingJobs: 2 },
        ],
      },
      ['JOBS_WITHOUT_WORKER warning: the schedule nightly and 2 waiting jobs'],
    ],
    [
      'a running restore',
      { restore: { ...restoring, startedAtMs: NOW - 120_000 } },
      ['RESTORE_RUNNING info: s.db (ID 00112233445566aa), requested on n1 2 min ago; phase on this host: prepared'],
    ],
    [
      'an overdue restore',
      { restore: { ...restoring, phase: 'switched', startedAtMs: NOW - 900_000 } },
      ['RESTORE_RUNNING warning: s.db (ID 00112233445566aa), requested on n1 15 min ago; phase on this host: switched'],
    ],
    [
      'the undo of a restore',
      { restore: { ...restoring, name: null, startedAtMs: NOW } },
      [
        'RESTORE_RUNNING info: undo (ID 00112233445566aa), requested on n1 less than a minute ago; phase on this host: prepared',
      ],
    ],
    [
      'backups that fail',
      {
        backups: {
          ...NO_BACKUPS,
          failing: [
            { name: 'n1', code: 'DISK_FULL', message: 'the disk of /b is full', failuresInRow: 3, atMs: NOW - 120_000 },
          ],
        },
      },
      ['BACKUP_FAILING warning: the disk of /b is full; failed 3 times in a row, most recently 2 min ago'],
    ],
    [
      'backups that fail on several replicas for one reason',
      {
        backups: {
          ...NO_BACKUPS,
          failing: ['n1', 'n2'].map((name) => ({
            name,
            code: 'BACKUP_DIR_UNUSABLE',
            message: 'cannot use /b',
            failuresInRow: 1,
            atMs: NOW - 120_000,
          })),
        },
      },
      ['BACKUP_FAILING warning: n1: cannot use /b; failed once, most recently 2 min ago'],
    ],
    [
      'backups that are too old',
      { backups: { ...NO_BACKUPS, targetAgeMs: 3_600_000, newestVerifiedAtMs: NOW - 5_400_000 } },
      ['BACKUP_STALE warning: the latest verified backup is 90m old; the target age is 1h'],
    ],
    [
      'no verified backup',
      { backups: { ...NO_BACKUPS, targetAgeMs: 3_600_000 } },
      ['BACKUP_STALE warning: no backup has been verified; the target age is 1h'],
    ],
    [
      'backups on one disk of three',
      { backups: { ...NO_BACKUPS, targetAgeMs: 3_600_000, newestVerifiedAtMs: NOW, soleBackupHolder: 'n1' } },
      [
        'BACKUP_ON_ONE_DISK info: no recent verified copy exists on another host, on another disk or in an object store',
      ],
    ],
    [
      'backups on one disk, a moment after the start',
      {
        backups: {
          ...NO_BACKUPS,
          targetAgeMs: 3_600_000,
          newestVerifiedAtMs: NOW,
          soleBackupHolder: 'n1',
          sinceMs: NOW - 60_000,
        },
      },
      [],
    ],
    [
      'backups on removed replicas',
      { backups: { ...NO_BACKUPS, gone: ['old1', 'old2'] } },
      ['BACKUP_STALE warning: the latest verified backups are stored only on removed hosts: old1, old2'],
    ],
    [
      'a stricter policy that a restore brought back',
      { backups: { ...NO_BACKUPS, heldRetention: { kept: retention(60, 14), desired: retention(7) } } },
      [
        'BACKUP_RETENTION_SUSPENDED info: retention before the restore: 60 latest, 14 daily; restored retention: 7 latest',
      ],
    ],
    [
      'locks that one replica lacks and another has weakened',
      {
        backups: {
          ...NO_BACKUPS,
          objectLock: {
            place: 's3:b',
            mode: null,
            periodMs: null,
            lockedUntil: null,
            objects: null,
            isBehind: false,
            error: null,
            missing: [{ replica: 'n1', reason: 'not-enabled' }],
            reduced: [{ replica: 'n2', place: 's3:b', mode: 'compliance', periodMs: DAY }],
          },
        },
      },
      [
        'BACKUP_LOCK_FAILING warning: n2 no longer uses compliance mode and a period of 1d in s3:b; n1: a lock period is set, but the bucket does not have Object Lock',
      ],
    ],
    ['no recovery kit where nothing is backed up', { backups: { ...NO_BACKUPS, kit: 'never' } }, []],
    [
      'a recovery kit from before a key rotation',
      { backups: { ...NO_BACKUPS, targetAgeMs: 3_600_000, newestVerifiedAtMs: NOW, kit: 'older-key' } },
      ['RECOVERY_KIT_MISSING info: the cluster key was rotated after the kit was created'],
    ],
    [
      'an object store without a recovery kit',
      { backups: { ...NO_BACKUPS, hasBucket: true, kit: 'never' } },
      ['RECOVERY_KIT_MISSING warning: no recovery kit has been created'],
    ],
    [
      'VM backups in a shared pool without a recovery kit',
      { backups: { ...NO_BACKUPS, hasSharedRepository: true, kit: 'never' } },
      ['RECOVERY_KIT_MISSING warning: no recovery kit has been created'],
    ],
    [
      'an object store with a kit from before a key rotation',
      { backups: { ...NO_BACKUPS, hasBucket: true, kit: 'older-key' } },
      ['RECOVERY_KIT_MISSING warning: the cluster key was rotated after the kit was created'],
    ],
    [
      'an object store with a kit that lacks only the key of the storage',
      { backups: { ...NO_BACKUPS, hasBucket: true, kit: 'older-storage' } },
      ['RECOVERY_KIT_MISSING info: replicated storage got its key after the kit was created'],
    ],
    [
      'failing uploads to the object store',
      { backups: { ...NO_BACKUPS, following: [failedFollowUp('off-site', 's3:b')] } },
      ['BACKUP_OFF_SITE_FAILING warning: no answer; failed once, most recently less than a minute ago'],
    ],
    [
      'failing monitoring pings',
      { backups: { ...NO_BACKUPS, following: [{ ...failedFollowUp('ping', ''), failuresInRow: 4 }] } },
      ['BACKUP_PING_FAILING warning: no answer; failed 4 times in a row, most recently less than a minute ago'],
    ],
    [
      'a continuous backup that keeps up',
      {
        backups: {
          ...NO_BACKUPS,
          continuous: { replica: 'n0', place: 's3:b', base: 's', lagMs: 900, problem: null, isBehind: false },
        },
      },
      [],
    ],
    [
      'a continuous backup that lags',
      {
        backups: {
          ...NO_BACKUPS,
          continuous: { replica: 'n0', place: 's3:b', base: 's', lagMs: 45_000, problem: 'no answer', isBehind: true },
        },
      },
      ['BACKUP_OFF_SITE_FAILING warning: the last 45s of changes have not been uploaded: no answer'],
    ],
    ['four voters', { members: [...threeVoters, member('n3')] }, ['EVEN_VOTERS info: 4 voters, failure tolerance 1']],
    [
      'a learner that catches up',
      { members: [...threeVoters, member('n3', { role: 'learner', phase: 'catching-up', join })] },
      [],
    ],
    [
      'a learner that stalls',
      { members: [...threeVoters, member('n3', { role: 'learner', phase: 'stalled', join })] },
      ['JOIN_INCOMPLETE warning: no contact for 20 s'],
    ],
    [
      'a learner without a join',
      { members: [...threeVoters, member('', { id: 'ab', role: 'learner', phase: 'unstarted' })] },
      ['JOIN_INCOMPLETE warning: member ab at https://:2380 has no join record'],
    ],
    [
      'a join that was rolled back ten minutes ago',
      { undoneJoins: [{ name: 'n3', reason: 'no progress', atMs: NOW - 600_000 }] },
      ['JOIN_INCOMPLETE info: no progress; 10 min ago'],
    ],
    [
      'a join that was rolled back yesterday',
      { undoneJoins: [{ name: 'n3', reason: 'no progress', atMs: NOW - DAY }] },
      [],
    ],
    [
      'a database at 80 %',
      { members: withMember('n1', { dbSizeBytes: 1.6 * GiB }) },
      ['DATABASE_NEARLY_FULL warning: 1.6 GiB of 2 GiB used (80%)'],
    ],
    [
      'a database at 96 %',
      { members: withMember('n1', { dbSizeBytes: 1.92 * GiB }) },
      ['DATABASE_NEARLY_FULL critical: 1.92 GiB of 2 GiB used (96%)'],
    ],
    [
      'a database that will be full in two days',
      { members: withMember('n0', { dbSizeBytes: 0.7 * GiB }), fullInMs: 2.5 * DAY },
      ['DATABASE_NEARLY_FULL warning: 717 MiB of 2 GiB used (35%); full in 2 days at the current growth rate'],
    ],
    [
      'a small database that grows quickly',
      { members: withMember('n0', { dbSizeBytes: 0.2 * GiB }), fullInMs: 1 * DAY },
      [],
    ],
    ['a database that grows slowly', { members: withMember('n0', { dbSizeBytes: 0.7 * GiB }), fullInMs: 20 * DAY }, []],
    [
      'two large databases, with a forecast only for the local one',
      {
        members: [member('n0', { dbSizeBytes: 1.7 * GiB }), member('n1', { dbSizeBytes: 1.7 * GiB }), member('n2')],
        fullInMs: 1.5 * 3_600_000,
      },
      [
        'DATABASE_NEARLY_FULL warning: 1.7 GiB of 2 GiB used (85%); full in 1 hour at the current growth rate',
        'DATABASE_NEARLY_FULL warning: 1.7 GiB of 2 GiB used (85%)',
      ],
    ],
    [
      'alarms',
      { etcdErrors: ['memberID:7 alarm:NOSPACE ', 'memberID:8 alarm:CORRUPT '] },
      ['ALARM_NOSPACE critical: memberID:7 alarm:NOSPACE', 'MEMBER_CORRUPT critical: memberID:8 alarm:CORRUPT'],
    ],
    [
      'an etcd that keeps stopping',
      { etcdRestarting: { restarts: 3, reason: 'exit status 1', remedy: null } },
      ['ETCD_RESTARTING critical: 3 restarts; last reason: exit status 1'],
    ],
    [
      'an incompatible etcd binary',
      {
        incompatibleEtcd: {
          version: '3.7.4',
          reason: 'the database lists voters as learners',
          fix: 'Install 3.5.26 first.',
        },
      },
      ['ETCD_BINARY_INCOMPATIBLE warning: the database lists voters as learners'],
    ],
    [
      'outdated records from an older etcd',
      {
        etcdData: [
          {
            name: 'n1',
            data: {
              clusterVersion: '3.5',
              storageVersion: null,
              flaws: [{ id: '1a', flaw: 'learner' }],
            },
          },
        ],
      },
      ['ETCD_ADVISORY info: outdated records found in the database of n1'],
    ],
    [
      'a nearly full disk and a read-only disk',
      {
        disks: [
          { name: 'n1', disk: { ...disk, freeBytes: 0.2 * GiB } },
          { name: 'n2', disk: { ...disk, use: 'backups', isReadOnly: true } },
          { name: 'n3', disk },
        ],
      },
      [
        'DISK_UNHEALTHY warning: /data: 205 MiB of 20 GiB free',
        'DISK_UNHEALTHY warning: /data is on a read-only file system',
      ],
    ],
    [
      'an etcd with known defects',
      { members: threeVoters.map((voter) => ({ ...voter, etcdVersion: '3.5.16' })) },
      ['ETCD_ADVISORY info: etcd 3.5.16 on n0, n1, n2'],
    ],
    [
      'mixed versions',
      { members: withMember('n1', { quorateVersion: '0.10.0', etcdVersion: '3.6.1' }) },
      ['VERSION_SKEW info: Quorate 0.1.0, 0.10.0', 'VERSION_SKEW info: etcd 3.5.30, 3.6.1'],
    ],
    ['an unknown version', { members: withMember('n1', { quorateVersion: null, etcdVersion: null }) }, []],
    [
      'a certificate with 29 days left',
      { certificates: [{ file: 'pki/peer.crt', notAfterMs: NOW + 29 * DAY, isRenewed: true }] },
      ['CERTIFICATE_EXPIRING warning: pki/peer.crt is valid until 2026-03-30 12:00:00 UTC (29 days left)'],
    ],
    [
      'an expired certificate',
      { certificates: [{ file: 'pki/peer.crt', notAfterMs: NOW - 1, isRenewed: true }] },
      ['CERTIFICATE_EXPIRING critical: pki/peer.crt is valid until 2026-03-01 11:59:59 UTC'],
    ],
    [
      "an operator's own certificate, which others renew, with 29 days left",
      { certificates: [{ file: 'own.pem', notAfterMs: NOW + 29 * DAY, isRenewed: false }] },
      [],
    ],
    [
      "an operator's own certificate with 13 days left",
      { certificates: [{ file: 'own.pem', notAfterMs: NOW + 13 * DAY, isRenewed: false }] },
      ['CERTIFICATE_EXPIRING warning: own.pem is valid until 2026-03-14 12:00:00 UTC (13 days left)'],
    ],
    [
      'a running CA rotation',
      { caRotation: { phase: 'issue', now: 'n2 prepares', isHeld: false, phaseAtMs: NOW - 5_000 } },
      ['CA_ROTATION_RUNNING info: in phase issue for less than an hour: n2 prepares'],
    ],
    [
      'a stalled CA rotation',
      { caRotation: { phase: 'drop-old', now: null, isHeld: false, phaseAtMs: NOW - 2 * 3_600_000 } },
      ['CA_ROTATION_RUNNING warning: in phase drop-old for 2 hours'],
    ],
    [
      'a TLS key that does not match its certificate',
      { tlsFilesProblem: 'a is not the key of b' },
      ['CERTIFICATE_FAILING warning: a is not the key of b'],
    ],
    [
      'a voter without the CA key',
      { hasCaKey: false },
      ['KEY_MISSING warning: not downloaded from another voter yet: CA key'],
    ],
    [
      'a voter without the cluster key',
      { hasClusterKey: false },
      ['KEY_MISSING warning: not downloaded from another voter yet: cluster key'],
    ],
    [
      'a learner without either key',
      {
        hasCaKey: false,
        hasClusterKey: false,
        members: [
          member('n0', { role: 'learner', phase: 'catching-up', join, isLeader: false }),
          ...threeVoters.slice(1),
          member('n3'),
        ],
      },
      [],
    ],
    [
      'one skewed clock, and one within its measurement error',
      {
        clocks: [
          { memberId: '0', offsetMs: 0, errorMs: 0 },
          { memberId: '1', offsetMs: 10_800_000, errorMs: 5 },
          { memberId: '2', offsetMs: -1_400, errorMs: 450 },
        ],
      },
      ['CLOCK_SKEW warning: compared with the clocks of n0, n2'],
    ],
    [
      'an expired CA whose certificates expired with it',
      {
        ca: { validFromMs: 0, validToMs: NOW - 1 },
        certificates: [{ file: 'peer.crt', notAfterMs: NOW - 1, isRenewed: true }],
      },
      ['CA_VALIDITY critical: valid from 1970-01-01 00:00:00 UTC to 2026-03-01 11:59:59 UTC'],
    ],
    [
      'a CA that is not valid yet',
      { ca: { validFromMs: NOW + 1, validToMs: NOW * 2 } },
      ['CA_VALIDITY critical: valid from 2026-03-01 12:00:00 UTC to 2082-04-30 00:00:00 UTC'],
    ],
    [
      'an ignored etcd.mode',
      { modeIgnored: true },
      ['MODE_IGNORED info: etcd.mode is "join", but the data directory was not created by a join'],
    ],
    [
      'an ignored configuration file',
      { ignoredConfigFile: '/etc/quorate/api.yaml' },
      ['CONFIG_FILE_IGNORED warning: both quorate.yaml and /etc/quorate/api.yaml had settings when quorated started'],
    ],
    [
      'a member whose data differs from the majority',
      { corrupt: [{ name: 'n1', revision: '9', hash: '00000001', majorityHash: '00000002', majority: ['n0', 'n2'] }] },
      ['MEMBER_CORRUPT critical: at revision 9, the hash is 00000001 on n1 but 00000002 on n0, n2'],
    ],
    [
      'a corrupt backup',
      {
        corruptSnapshots: [
          {
            replica: 'n1',
            name: 'quorate-20260606T031500Z.db',
            check: 'footer',
            detail: 'it is truncated',
            hasOther: false,
          },
        ],
      },
      ['BACKUP_CORRUPT warning: the check "footer" failed: it is truncated'],
    ],
    [
      'a single replica after a quorum recovery',
      { recovered: { atMs: NOW, fromGeneration: 1 }, members: [member('n0')] },
      ['TOLERANCE_ZERO info: 1 voter; recovered from generation 1 at 2026-03-01 12:00:00 UTC'],
    ],
    ['a recovered cluster that has three voters again', { recovered: { atMs: NOW, fromGeneration: 1 } }, []],
    ['records that cannot be read', { unreadableKeys: ['a', 'b'] }, ['RECORD_UNREADABLE warning: a, b']],
    ['a view without members', { members: [] }, []],
  ])('reports the expected checks for %s', (_title, overrides, expected) => {
    expect(summarizeChecks(overrides)).toEqual(expected);
  });

  it('reports one check for each kind of problem, which names five VMs and counts the rest', () => {
    const failed = [...'abcdefg'].map((vm) => ({ vm, node: 'n1', state: 'crashed' as const }));
    expect(evaluatePublished({ VM_FAILED: failed, POOL_UNUSABLE: [] })).toMatchObject([
      {
        code: 'VM_FAILED',
        title: '7 VMs have failed.',
        evidence: expect.stringMatching(/e on n1 crashed; and 2 more$/),
      },
    ]);
  });

  it('reports a failed ACME renewal as critical in the last week of the certificate', () => {
    const acme = {
      failure: { message: 'm', replica: 'n1' },
      notAfter: new Date(NOW + 30 * DAY).toISOString(),
      problems: [],
    };
    const severities = [0, 24].map((day) => evaluateHealthChecks(view({ acme, nowMs: NOW + day * DAY }))[0]?.severity);
    expect(severities).toEqual(['warning', 'critical']);
  });

  it.each([
    ['26.15.1', '2029-04-30T23:59:59Z', []],
    ['26.15.1', '2029-05-01T00:00:00Z', ['RUNTIME_END_OF_LIFE info: support ended on 2029-04-30']],
    ['99.0.0', '2040-01-01', []],
  ])('reports Node.js %s at %s only after its end of life', (nodeVersion, now, expected) => {
    expect(summarizeChecks({ nodeVersion, nowMs: Date.parse(now), certificates: [] })).toEqual(expected);
  });

  it('has only advice for a new cluster of three hosts', () => {
    const backups = { ...NO_BACKUPS, targetAgeMs: DAY, newestVerifiedAtMs: NOW, kit: 'never' } as const;
    const published = {
      NODE_KVM_UNAVAILABLE: [{ node: 'n0', reason: 'no /dev/kvm' }],
      STORAGE_RELEASE_UNSUPPORTED: [{ version: '18.2.7', notice: 'unsupported' }],
    };
    expect(evaluateHealthChecks(view({ backups }), published).map(({ severity }) => severity)).toEqual([
      'info',
      'info',
      'info',
    ]);
  });

  it('recommends the same command in every remedy for a dead host', () => {
    const published = {
      STORAGE_MONITOR_DOWN: [{ down: ['n2'], offline: ['n2'], inQuorum: 2 }],
      STORAGE_DISK_DOWN: [{ host: 'n2', isOnline: false, osd: 2, disk: 'S4EW' }],
    };
    const members = withMember('n2', { phase: 'unreachable', lastContactAt: null });
    const remedies = evaluateHealthChecks(view({ members, nodes: [] }), published).map(({ remedy }) => remedy);
    expect(remedies.map((remedy) => remedy.match(/"quorate [^"]*"/g))).toEqual(
      Array(5).fill(['"quorate host replace n2"']),
    );
  });

  it('sorts the most severe checks first', () => {
    const severities = evaluateHealthChecks(
      view({
        members: [...withMember('n1', { dbSizeBytes: 2 * GiB }), member('n3')],
        modeIgnored: true,
        hasCaKey: false,
      }),
    ).map(({ severity }) => severity);
    expect(severities).toEqual(['critical', 'warning', 'info', 'info']);
  });
});

describe('health checks for the address of this replica', () => {
  const from = 'https://10.0.0.1:2380';
  const to = 'https://10.0.1.1:2380';

  it('report the old and new address and the command to run if the replicas cannot find each other', () => {
    const found = evaluateHealthChecks(view({ address: { state: 'moved', from, to } })).find(
      ({ code }) => code === 'ADDRESS_UNUSABLE',
    );
    expect(found).toMatchObject({ evidence: expect.stringMatching(/10\.0\.0\.1.*10\.0\.1\.1/), severity: 'critical' });
    expect(found?.remedy).toContain('quorated address set n1=ADDRESS n2=ADDRESS');
  });

  it('treat a missing address as critical only if there are other replicas', () => {
    const address = { state: 'missing', formerUrl: from } as const;
    const severity = (members: readonly Member[]) =>
      evaluateHealthChecks(view({ address, members })).find(({ code }) => code === 'ADDRESS_UNUSABLE')?.severity;
    expect([severity(threeVoters), severity([member('n0')])]).toEqual(['critical', 'info']);
  });
});

describe('the health check catalog', () => {
  it.each(HEALTH_CHECK_CODES)('has complete messages for %s', (code) => {
    const check = buildHealthCheck(code);
    expect(HealthCheckSchema.parse(check)).toEqual(check);
    for (const text of [check.title, check.impact, check.evidence, check.remedy]) {
      expect(text.length).toBeGreaterThan(0);
      expect(text).not.toMatch(/undefined|null|NaN|\[object/);
    }
    expect(check.title).toMatch(/[.]$/);
  });

  it('gives every quoted command that has an action as a step', () => {
    const commands = Object.values(ACTIONS).map(({ command }) => `"quorate ${command}`);
    const incomplete = HEALTH_CHECK_CODES.filter((code) => {
      const { remedy, steps = [] } = buildHealthCheck(code);
      const rest = steps.reduce((text, { command }) => text.replaceAll(`"${command}"`, ''), remedy);
      // A command for another host is no step.
      return commands.some((command) => rest.includes(command)) && !/" (on another|as root on that) host/.test(rest);
    });
    expect(incomplete).toEqual([]);
  });

  it('reads a check whose code is retired', () => {
    expect(HealthCheckSchema.parse({ ...buildHealthCheck('NO_QUORUM'), code: 'NO_LEADER' }).code).toBe('NO_LEADER');
  });

  it('truncates long lists', () => {
    expect(buildHealthCheck('RECORD_UNREADABLE').evidence).toBe('a, b, c, d, e and 2 more');
  });
});
