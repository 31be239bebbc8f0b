/** A complete set of fake `ApiServices` for API tests. It simulates a cluster of three replicas and records calls. */

import type { AdoptState } from '@quorate/core/api/adopt';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { JoinToken } from '@quorate/core/api/join-tokens';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import type { Member } from '@quorate/core/cluster/member';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import { AppError } from '@quorate/core/errors/app-error';
import type { Readiness } from '../../modules/cluster/health/readiness';
import type { ApiServices } from '../../platform/rpc/services';
import { emptyServices } from './empty-services';
import { type FakeAccess, fakeAccess } from './fake-access';
import { fakeAlerts } from './fake-alerts';
import { fakeKeys } from './fake-ca';
import { fakeImageCatalogs } from './fake-catalogs';
import { createFakeClusterSettings } from './fake-cluster-settings';
import { fakeConsoles } from './fake-consoles';
import { fakeDatabase } from './fake-database';
import { fakeDuties } from './fake-duties';
import { fakeFiles } from './fake-files';
import { fakeHa } from './fake-ha';
import { fakeHistory } from './fake-history';
import { fakeHostServices } from './fake-hosts';
import { fakeDiagnostics, fakeKv } from './fake-kv-diagnostics';
import { fakeLoadBalancers } from './fake-load-balancers';
import { fakeManifests } from './fake-manifests';
import { fakeNetworks } from './fake-networks';
import { fakeNodes } from './fake-nodes';
import { fakeOperations } from './fake-operations';
import { fakeBudgets, fakeProjects } from './fake-projects';
import { fakeRecovery } from './fake-recovery';
import { fakeRecoveryKit } from './fake-recovery-kit';
import { fakeRejoins } from './fake-rejoins';
import { fakeResourceServices } from './fake-resources';
import { fakeRestore } from './fake-restore';
import { fakeSafety } from './fake-safety';
import { fakeSecurityGroups } from './fake-security-groups';
import { fakeSite } from './fake-site';
import { fakeSshKeys } from './fake-ssh-keys';
import { fakeStorage } from './fake-storage';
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

/** Builds a cluster member. The default is a ready voter, whose ID is its name in hexadecimal. */
export const member = (name: string, overrides: Partial<Member> = {}): Member => ({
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
  ...overrides,
});

/** Builds the status of a healthy cluster of n1, n2 and n3, as reported by the leader n1. */
export const clusterStatus = (overrides: Partial<ClusterStatus> = {}): ClusterStatus => ({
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
  incidents: [],
  admissionRole: 'admin',
  replicaUrls: ['https://n1.example:8443'],
  observedAt: '2026-01-02T03:04:05.000Z',
  ...overrides,
});

/** Builds a join token. The default is an unused token for one replica. */
export const joinToken = (overrides: Partial<JoinToken> = {}): JoinToken => ({
  id: 'tok-1',
  kind: 'cluster',
  name: null,
  state: 'active',
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'administrator',
  expiresAt: '2026-01-02T04:04:05.000Z',
  maxUses: 1,
  uses: [],
  ...overrides,
});

const adoptState = (overrides: Partial<AdoptState>): AdoptState => ({
  tokenId: 'tokenaaaaa',
  phase: 'accepted',
  name: 'n4',
  url: null,
  checks: [{ id: 'name', side: 'cluster', verdict: 'pass', detail: 'the name n4 is available', fix: null, code: null }],
  join: null,
  error: null,
  startedAt: '2026-01-02T03:04:05.000Z',
  ...overrides,
});

export type FakeServices = ApiServices &
  FakeAccess & {
    readonly operations: ReturnType<typeof fakeOperations>;
    /** The name and arguments of every recorded call, in order. Mutations and a few queries are recorded. */
    readonly calls: { name: string; args: unknown[] }[];
    /** Sends a cluster status to all watchers. */
    readonly publish: (status: ClusterStatus) => void;
    /** Returns the current number of watchers. */
    readonly watchers: () => number;
    /** Sets the result of the health check. An `Error` makes the check throw. */
    readonly setHealth: (health: Partial<Readiness> | Error) => void;
  };

type RecordCall = <T>(name: string, args: unknown[], result: T) => T;

/** Combines the fakes that are defined in other files with a few constant ones. */
const fakeFeatureServices = (record: RecordCall, operations: ReturnType<typeof fakeOperations>) =>
  ({
    database: fakeDatabase(record, operations.add),
    ...fakeResourceServices(),
    active: {
      trackConnection: () => false,
      fence: () => ({ kind: 'create-revision', key: 'active', equals: 0n }),
      requireActive: async () => undefined,
    },
    alerts: fakeAlerts(),
    diagnostics: fakeDiagnostics(clusterStatus),
    history: fakeHistory(clusterStatus, fakeVms()),
    ha: fakeHa(),
    kv: fakeKv(),
    files: fakeFiles(),
    loadBalancers: fakeLoadBalancers(),
    networks: fakeNetworks(),
    vms: fakeVms(),
    site: fakeSite(),
    sshKeys: fakeSshKeys(),
    consoles: fakeConsoles(),
    ...fakeStorage(),
    ...fakeHostServices(operations.add),
    projects: fakeProjects(),
    safety: fakeSafety(),
    securityGroups: fakeSecurityGroups(),
    imageCatalogs: fakeImageCatalogs(),
    nodes: fakeNodes(false, undefined, operations.add),
    manifests: fakeManifests(),
    maxAgeMs: () => 42_000,
    onNextWrite: () => () => undefined,
    duties: fakeDuties(clusterStatus),
    restore: fakeRestore(record),
    recovery: fakeRecovery(record),
    recoveryKit: fakeRecoveryKit(record),
    ...fakeKeys(record, operations.add),
  }) satisfies Partial<ApiServices>;

const HEALTHY: Readiness = { live: true, ready: true, reason: null, isLeader: true, hasQuorum: true };
const REMOVAL_RESULT = { before: quorum, after: quorum, revokedCertificates: 3 } as const;

/** Creates the fake membership service. `watch` adds its subscribers to `listeners`. */
const fakeClusterService = (
  record: RecordCall,
  listeners: Set<(status: ClusterStatus) => void>,
): ApiServices['cluster'] => ({
  status: () => clusterStatus(),
  watch: (signal) => watchStatus(listeners, signal),
  members: () => ({ members: clusterStatus().members, quorum }),
  previewRemoval: (id) => {
    const found = clusterStatus().members.find((candidate) => candidate.id === id);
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
  removeMember: async (input, actor) =>
    record('removeMember', [input, actor], { removedId: input.id, ...REMOVAL_RESULT }),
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
});

/** Creates a new set of fake services. `overrides` replaces individual services. */
export const fakeServices = (overrides: Partial<Omit<ApiServices, 'operations'>> = {}): FakeServices => {
  const calls: FakeServices['calls'] = [];
  const listeners = new Set<(status: ClusterStatus) => void>();
  let health: Readiness | Error = HEALTHY;
  const record = <T>(name: string, args: unknown[], result: T): T => {
    calls.push({ name, args });
    return result;
  };
  const operations = fakeOperations();
  return {
    operations,
    vmProtection: {} as ApiServices['vmProtection'],
    calls,
    publish: (status) => listeners.forEach((listener) => void listener(status)),
    watchers: () => listeners.size,
    setHealth: (next) => {
      health = next instanceof Error ? next : { ...(health instanceof Error ? HEALTHY : health), ...next };
    },
    cluster: fakeClusterService(record, listeners),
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
        requestedAt: null,
        endedAt: null,
      }),
    },
    setup: {
      join: async ({ name = 'n1' }) => ({ name, role: 'replica', clusterUrl: 'https://192.0.2.1:8080' }),
      recover: async () => ({ phase: 'running', lines: [], error: null }),
      status: async () => ({ phase: 'idle', lines: [], error: null }),
    },
    adopt: {
      start: async (input, { actor }) =>
        record(
          'adopt',
          [input, actor],
          adoptState({ phase: input.checkOnly ? 'checked' : 'accepted', url: input.url }),
        ),
      state: async (tokenId) => adoptState({ tokenId, phase: 'promoted' }),
    },
    rejoins: fakeRejoins(record),
    certificates: { list: async () => ({ replicas: [], now: clusterStatus().observedAt }) },
    settings: {
      ...createFakeClusterSettings('n1'),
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
      exposition: async () => ({ contentType: 'text/plain; version=0.0.4', text: 'quorate_voters 3\n' }),
    },
    events: {
      list: async (input) => record('events', [input], { events: [], nextCursor: null }),
      follow: async function* (lastEventId) {
        record('followEvents', [lastEventId], null);
        yield { id: '41', message: { kind: lastEventId === null ? 'reset' : 'events', events: [] } };
      },
    },
    budgets: fakeBudgets(),
    ...fakeFeatureServices(record, operations),
    health: {
      check: async () => {
        if (health instanceof Error) throw health;
        return health;
      },
    },
    ...fakeAccess(record),
    ...emptyServices,
    ...overrides,
  };
};

async function* watchStatus(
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
