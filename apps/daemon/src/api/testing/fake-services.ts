/** Hand-made services for the tests of the edges: a fixed cluster of three, and a record of what was asked. */
import type { ClusterStatus, QuorumReport } from '@quorate/core/api/cluster';
import type { DatabaseUsage, ReclaimState } from '@quorate/core/api/database';
import type { JoinToken } from '@quorate/core/api/join-tokens';
import type { PullInState } from '@quorate/core/api/push-join';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { Browse } from '../../modules/backup/browse/browse';
import type { RecordRestores } from '../../modules/backup/record-restore/record-restore';
import type { PolicyEditor } from '../../modules/backup/snapshots/edit-policy';
import type { Health } from '../../modules/cluster/health/check-health';
import type { ExternalWorkers } from '../../modules/jobs/external-workers/external-workers';
import type { JobsService } from '../../modules/jobs/queue/jobs-service';
import type { QueueSettings } from '../../modules/jobs/queue/queue-settings';
import type { Schedules } from '../../modules/jobs/schedules/schedules';
import type { ApiServices, MutationsPort } from '../../platform/rpc/services';
import { type FakeAccess, fakeAccess } from './fake-access';
import { fakeAlerts } from './fake-alerts';
import { fakeKeys } from './fake-ca';
import { fakeConsoles } from './fake-consoles';
import { fakeDuties } from './fake-duties';
import { fakeFiles } from './fake-files';
import { fakeDiagnostics, fakeKv } from './fake-looks';
import { fakeNetworks } from './fake-networks';
import { fakeNodes } from './fake-nodes';
import { fakeRecovery } from './fake-recovery';
import { fakeRecoveryKit } from './fake-recovery-kit';
import { fakeRejoins } from './fake-rejoins';
import { fakeRestore } from './fake-restore';
import { fakeStorage } from './fake-storage';
import { fakeUpgrade } from './fake-upgrade';
import { fakeVms } from './fake-vms';

export const quorum: QuorumReport = {
  voters: 3,
  needed: 2,
  reachable: 3,
  hasQuorum: true,
  toleranceNominal: 1,
  toleranceNow: 1,
  summary: 'survives 1 more failure',
};

export const member = (name: string, part: Partial<Member> = {}): Member => ({
  id: Buffer.from(name).toString('hex').slice(0, 16),
  name,
  peerUrls: [`https://${name}.example:2380`],
  replicaUrl: `https://${name}.example:8443`,
  publicUrl: `https://${name}.example:8080`,
  role: 'voter',
  isLeader: false,
  isSelf: false,
  phase: 'ready',
  etcdVersion: '3.5.16',
  quorateVersion: '0.1.0',
  leadership: 'any',
  maintenance: null,
  raftAppliedIndex: '1200',
  lagEntries: 0,
  dbSizeBytes: 20_480,
  lastContactAt: '2026-01-02T03:04:05.000Z',
  rttMs: 0.4,
  join: null,
  ...part,
});

export const clusterStatus = (part: Partial<ClusterStatus> = {}): ClusterStatus => ({
  clusterId: 'c0ffee00c0ffee00',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  servedBy: { memberId: member('n1').id, name: 'n1', role: 'voter' },
  leaderId: member('n1').id,
  raftTerm: '4',
  quorum,
  links: [],
  lastEventId: null,
  members: [member('n1', { isLeader: true, isSelf: true }), member('n2'), member('n3')],
  joins: [],
  healthChecks: [],
  admissionRole: 'admin',
  replicaUrls: ['https://n1.example:8443'],
  observedAt: '2026-01-02T03:04:05.000Z',
  ...part,
});

export const joinToken = (part: Partial<JoinToken> = {}): JoinToken => ({
  id: 'tok-1',
  kind: 'cluster',
  name: null,
  state: 'active',
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'administrator',
  expiresAt: '2026-01-02T04:04:05.000Z',
  maxUses: 1,
  uses: [],
  ...part,
});

const pullInState = (part: Partial<PullInState>): PullInState => ({
  tokenId: 'tokenaaaaa',
  phase: 'accepted',
  name: 'n4',
  url: null,
  checks: [{ id: 'name', side: 'cluster', verdict: 'pass', detail: 'the name n4 is available', fix: null, code: null }],
  join: null,
  error: null,
  startedAt: '2026-01-02T03:04:05.000Z',
  ...part,
});

const databaseUsage: DatabaseUsage = {
  replica: 'n1',
  quotaBytes: 2_147_483_648,
  members: [{ id: member('n1').id, name: 'n1', sizeBytes: 1_900_000_000 }],
  inUseBytes: 400_000_000,
  fullInMs: 200_000_000,
  isFull: false,
  families: [
    { name: 'jobs/log', keys: 40_000, bytes: 300_000_000 },
    { name: 'events', keys: 12, bytes: 4_000 },
  ],
  isComplete: true,
};

const reclaimState = (part: Partial<ReclaimState>): ReclaimState => ({
  phase: 'none',
  replica: 'n1',
  startedAt: '2026-01-02T03:04:05.000Z',
  endedAt: null,
  steps: [
    {
      what: 'defragment',
      member: 'n1',
      phase: 'done',
      words: 'took 9 ms',
      bytesBefore: 1_900_000_000,
      bytesAfter: 400_000_000,
    },
  ],
  error: null,
  ...part,
});

export type FakeServices = ApiServices &
  FakeAccess & {
    /** Name and arguments of every call that changes something, in order. */
    readonly calls: { name: string; args: unknown[] }[];
    /** Sends a status to all who watch. */
    readonly publish: (status: ClusterStatus) => void;
    /** How many watch at present. */
    readonly watchers: () => number;
    /** What the health check says from now on; an Error makes it fail. */
    readonly setHealth: (health: Partial<Health> | Error) => void;
  };

type RecordCall = <T>(name: string, args: unknown[], result: T) => T;

/** What keeps a cluster well, brings it back, or gives it other keys. */
const fakeSafety = (record: RecordCall) =>
  ({
    active: {
      notice: () => false,
      fence: () => ({ kind: 'create-revision', key: 'active', equals: 0n }),
      requireActive: async () => undefined,
    },
    alerts: fakeAlerts(),
    diagnostics: fakeDiagnostics(clusterStatus),
    kv: fakeKv(),
    files: fakeFiles(),
    networks: fakeNetworks(),
    vms: fakeVms(),
    consoles: fakeConsoles(),
    ...fakeStorage(),
    nodes: fakeNodes(),
    maxAgeMs: () => 42_000,
    duties: fakeDuties(clusterStatus),
    restore: fakeRestore(record),
    recovery: fakeRecovery(record),
    recoveryKit: fakeRecoveryKit(record),
    ...fakeKeys(record),
    ...fakeUpgrade(record),
  }) satisfies Partial<ApiServices>;

const HEALTHY: Health = { live: true, ready: true, reason: null, isLeader: true, hasQuorum: true };
const REMOVED = { before: quorum, after: quorum, revokedCertificates: 3 } as const;

/** A fresh set; override single ports for the case at hand. */
export const fakeServices = (part: Partial<ApiServices> = {}): FakeServices => {
  const calls: FakeServices['calls'] = [];
  const listeners = new Set<(status: ClusterStatus) => void>();
  let health: Health | Error = HEALTHY;
  const record = <T>(name: string, args: unknown[], result: T): T => {
    calls.push({ name, args });
    return result;
  };
  return {
    calls,
    publish: (status) => listeners.forEach((listener) => void listener(status)),
    watchers: () => listeners.size,
    setHealth: (next) => {
      health = next instanceof Error ? next : { ...(health instanceof Error ? HEALTHY : health), ...next };
    },
    cluster: {
      status: () => clusterStatus(),
      watch: (signal) => watchFrom(listeners, signal),
      members: () => ({ members: clusterStatus().members, quorum }),
      previewRemoval: (id) => {
        const found = clusterStatus().members.find((one) => one.id === id);
        if (found === undefined)
          throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
        return {
          member: found,
          before: quorum,
          after: { ...quorum, voters: 2, toleranceNow: 0 },
          verdict: 'unsafe',
          consequences: ['Two voters remain.'],
        };
      },
      removeMember: async (input, actor) => record('removeMember', [input, actor], { removedId: input.id, ...REMOVED }),
      takeOver: async (by) => ({
        ...record('takeOver', [by], { wasSuspended: true }),
        before: { hold: null, contested: null },
      }),
      previewLeadership: (to) => previewLeadership(clusterStatus().members, to),
      transferLeadership: async (input, actor) =>
        record('transferLeadership', [input, actor], { leaderId: input.to ?? member('n2').id, name: 'n2', tookMs: 12 }),
      rebuildMember: async (input, { actor }) =>
        record('rebuildMember', [input, actor], { name: 'n2', removedId: input.id, tokenId: 'tokenaaaaa' }),
      demoteMember: async (input, actor) =>
        record('demoteMember', [input, actor], { name: 'n2', before: quorum, after: { ...quorum, voters: 2 } }),
      promoteMember: async (input, actor) =>
        record('promoteMember', [input, actor], {
          promotedId: input.id,
          name: 'n4',
          wasVoter: false,
          before: quorum,
          after: { ...quorum, voters: 4 },
        }),
      simulate: (input) =>
        record('simulate', [input], {
          down: [],
          cut: [],
          now: quorum,
          then: quorum,
          groups: [],
          replicas: [],
          consequences: ['Nothing changes.'],
        }),
    },
    database: {
      usage: async () => databaseUsage,
      reclaim: (asked) => record('reclaim', [asked], reclaimState({ phase: 'running' })),
      reclaimState: () => reclaimState({ phase: 'done', endedAt: '2026-01-02T03:04:09.000Z' }),
      untilRoom: async () => false,
    },
    tokens: {
      create: async (input, { actor }) =>
        record('create', [input, actor], {
          token: joinToken({ name: input.name ?? null }),
          plaintext: 'qrt_join_secret',
          invitation: 'qrt_invite_secret',
          caFingerprint: clusterStatus().caFingerprint,
          replicaUrls: ['https://n1.example:8443'],
          joinCommand: 'quorated join --invite qrt_invite_secret',
          installCommand: null,
        }),
      list: async () => [joinToken()],
      revoke: async (id, { actor }) => record('revoke', [id, actor], joinToken({ id, state: 'revoked' })),
    },
    host: {
      join: async (input) =>
        record('hostJoin', [input], { accepted: !input.checkOnly, name: input.name ?? 'n1', checks: [] }),
      state: async () => ({
        phase: 'none',
        tokenId: null,
        name: null,
        lines: [],
        error: null,
        askedAt: null,
        endedAt: null,
      }),
    },
    pullIn: {
      start: async (input, { actor }) =>
        record(
          'pullIn',
          [input, actor],
          pullInState({ phase: input.checkOnly ? 'checked' : 'accepted', url: input.url }),
        ),
      state: async (tokenId) => pullInState({ tokenId, phase: 'promoted' }),
    },
    rejoins: fakeRejoins(record),
    certificates: { list: async () => ({ replicas: [], now: clusterStatus().observedAt }) },
    settings: {
      show: () => ({
        replica: 'n1',
        configFile: null,
        dataDir: '/var/lib/quorate',
        versions: { quorate: '0.1.0', etcd: '3.5.16', node: '20.20.2' },
        timers: { heartbeatMs: 100, electionMs: 1_000 },
        startedAt: clusterStatus().observedAt,
        settings: [],
      }),
    },
    metrics: {
      history: () => ({ replica: 'n1', stepSeconds: 5, quotaBytes: 2_147_483_648, points: [] }),
      exposition: async () => ({ contentType: 'text/plain; version=0.0.4', text: 'quorate_voters 3\n' }),
    },
    events: {
      list: async (input) => record('events', [input], { events: [], nextCursor: null }),
      follow: async function* (lastEventId) {
        record('followEvents', [lastEventId], null);
        yield { id: '41', message: { kind: lastEventId === null ? 'reset' : 'news', events: [] } };
      },
    },
    jobs: noJobs,
    workers: noWorkers,
    queues: noQueues,
    writes: { enter: () => ({ leave: () => undefined }) },
    schedules: noSchedules,
    ...fakeSafety(record),
    health: {
      check: async () => {
        if (health instanceof Error) throw health;
        return health;
      },
    },
    ...fakeAccess(record),
    mutations: unrecordedMutations,
    ...noBackup,
    browse: noBrowse,
    recordRestore: noRecordRestore,
    audit: emptyAudit,
    ...part,
  };
};

const noJob = async (wish: string | { readonly id: string }): Promise<never> => {
  const id = typeof wish === 'string' ? wish : wish.id;
  throw new AppError('NOT_FOUND', { message: `job ${id} does not exist` });
};
const noJobs: JobsService = {
  enqueue: async () => [],
  show: noJob,
  log: noJob,
  watchLog: async function* ({ id }) {
    yield await noJob(id);
  },
  watch: async function* (id) {
    yield await noJob(id);
  },
  list: async () => ({ jobs: [], nextCursor: null }),
  kindsOf: async () => [],
  cancel: noJob,
  retry: noJob,
  remove: noJob,
  queues: async () => [],
};

const noWorker = async (): Promise<never> => {
  throw new AppError('WORKER_UNKNOWN', { message: 'the worker does not exist' });
};
const noWorkers: ExternalWorkers = {
  register: noWorker,
  list: async () => ({ workers: [], nextCursor: null }),
  claim: noWorker,
  heartbeat: noWorker,
  progress: noWorker,
  end: noWorker,
  unregister: noWorker,
};

const noQueue = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the queue does not exist' });
};
const noQueues: QueueSettings = { change: noQueue, pause: noQueue, resume: noQueue, drain: noQueue };

const noSchedule = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the schedule does not exist' });
};
const noSchedules: Schedules = {
  put: noSchedule,
  get: noSchedule,
  list: async () => ({ schedules: [], unreadable: [], nextCursor: null }),
  pause: noSchedule,
  resume: noSchedule,
  remove: noSchedule,
  run: noSchedule,
};

const noSnapshot = async (): Promise<never> => {
  throw new AppError('NOT_FOUND', { message: 'the backup does not exist' });
};
const noBackups: ApiServices['backups'] = {
  list: async () => ({ snapshots: [], nextCursor: null }),
  show: noSnapshot,
  status: async () => ({
    replicas: [],
    newestVerifiedAgeMs: null,
    newestOffHostAgeMs: null,
    targetAgeMs: null,
    restoreMs: null,
  }),
  create: noSnapshot,
  verify: noSnapshot,
  fetch: noSnapshot,
  remove: noSnapshot,
  download: noSnapshot,
  upload: noSnapshot,
  openFile: noSnapshot,
  openManifest: noSnapshot,
  receive: noSnapshot,
};

const noBackupPolicy: PolicyEditor = { get: noSnapshot, preview: noSnapshot, set: noSnapshot, reset: noSnapshot };
const noBackup = { backups: noBackups, backupPolicy: noBackupPolicy };

const noBrowse: Browse = {
  kinds: noSnapshot,
  list: noSnapshot,
  show: noSnapshot,
  diff: noSnapshot,
  compare: noSnapshot,
  lastSeen: noSnapshot,
};

const noRecordRestore: RecordRestores = {
  plan: noSnapshot,
  apply: noSnapshot,
  undo: noSnapshot,
  list: async () => ({ restores: [] }),
};

/** Every change runs as it comes, and leaves no trace. */
const unrecordedMutations: MutationsPort = {
  run: async (_mutation, run) => (await run({ once: { seed: () => Buffer.alloc(32, 7), isRepeat: false } })).outcome,
  refused: async () => undefined,
  auditText: (_procedure, value) => (value === undefined ? null : JSON.stringify(value)),
};

const emptyAudit: ApiServices['audit'] = {
  list: async () => ({ entries: [], nextCursor: null, searched: 0 }),
  export: async function* () {},
  verify: async () => ({ ok: true, entries: 0, firstSeq: null, lastSeq: null, lastHash: null, problem: null }),
};

async function* watchFrom(
  listeners: Set<(status: ClusterStatus) => void>,
  signal: AbortSignal,
): AsyncGenerator<ClusterStatus> {
  const queue: ClusterStatus[] = [clusterStatus()];
  let wake: () => void = () => undefined;
  const listener = (status: ClusterStatus) => {
    queue.push(status);
    wake();
  };
  const onAbort = () => wake();
  listeners.add(listener);
  signal.addEventListener('abort', onAbort);
  try {
    while (!signal.aborted) {
      const status = queue.shift();
      if (status !== undefined) yield status;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    listeners.delete(listener);
    signal.removeEventListener('abort', onAbort);
  }
}
