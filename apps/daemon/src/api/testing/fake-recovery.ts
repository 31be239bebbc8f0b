/** Fake quorum recovery services and fixtures, for a cluster of three in which only n1 survives. */
import type { RecoveryPlanOutput, RecoveryReport, RecoveryStatus } from '@quorate/core/api/recovery';
import type { SurvivorReport } from '@quorate/core/cluster-backups/recovery/survivor-report';
import type { ApiServices } from '../../platform/rpc/services';
import type { RecoveryReplicaPort } from '../ports';

/** Builds the report of a surviving replica. The default is n1. */
export const survivorReport = (overrides: Partial<SurvivorReport> = {}): SurvivorReport => ({
  v: 1,
  clusterId: 'c0ffee00c0ffee00',
  generation: 1,
  memberName: 'n1',
  memberId: '1a',
  raftTerm: '4',
  lastTerm: '4',
  lastIndex: '1211',
  commitIndex: '1210',
  lastWriteAtMs: 1_780_000_000_000,
  takenAtMs: 1_780_000_060_000,
  hasCaKey: true,
  members: ['1a', '2a', '3a'].map((id) => ({ id, name: `n${id.slice(0, 1)}`, role: 'voter' as const })),
  ...overrides,
});

/** Builds a report in which n1 is reachable, and n2 and n3 are not. */
export const recoveryReport = (): RecoveryReport => ({
  members: [
    {
      id: '1a',
      name: 'n1',
      isSelf: true,
      role: 'voter',
      report: survivorReport(),
      reachableAddresses: [],
      generation: 1,
      rejection: null,
    },
    {
      id: '2a',
      name: 'n2',
      isSelf: false,
      role: 'voter',
      report: null,
      reachableAddresses: [],
      generation: null,
      rejection: null,
    },
    {
      id: '3a',
      name: 'n3',
      isSelf: false,
      role: 'voter',
      report: null,
      reachableAddresses: [],
      generation: null,
      rejection: null,
    },
  ],
});

/** Builds a plan to recover the cluster from n1. */
export const recoveryPlan = (overrides: Partial<RecoveryPlanOutput> = {}): RecoveryPlanOutput => ({
  memberName: 'n1',
  clusterId: 'c0ffee00c0ffee00',
  fromGeneration: 1,
  toGeneration: 2,
  ...recoveryReport(),
  survivors: [{ ...survivorReport(), entriesBehind: '0' }],
  mostRecent: 'n1',
  missing: ['n2', 'n3'],
  losses: ['writes acknowledged only by n2 and n3 after 2026-05-28 20:26:40 UTC, the time of the last log write on n1'],
  blockers: [],
  replicasToStop: [],
  pauseWarning: null,
  confirmation: 'n1-g2',
  ...overrides,
});

/** Builds the status of a replica that lost quorum 45 seconds ago and has not started a recovery. */
export const recoveryStatus = (overrides: Partial<RecoveryStatus> = {}): RecoveryStatus => ({
  name: 'n1',
  generation: 1,
  lostForMs: 45_000,
  neededMs: 20_000,
  rejection: null,
  recovery: null,
  ...overrides,
});

/** Builds the `recovery` field of a status. By default, the recovery has completed. */
export const recovered = (
  overrides: Partial<NonNullable<RecoveryStatus['recovery']>> = {},
): NonNullable<RecoveryStatus['recovery']> => ({
  by: 'ada',
  requestedAt: '2026-05-28T20:27:40.000Z',
  outcome: 'done',
  phase: 'done',
  fromGeneration: 1,
  toGeneration: 2,
  losses: [],
  verification: { revision: '843', keys: '412' },
  folder: '20260528T202741Z-g1',
  problem: null,
  isPast: false,
  steps: [
    { at: '2026-05-28T20:27:40.000Z', text: 'requested by ada: this replica becomes the only member of the cluster' },
  ],
  ...overrides,
});

/** Creates the fake recovery service of the public API. `record` logs a call and returns its result. */
export const fakeRecovery = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['recovery'] => ({
  status: async () => recoveryStatus(),
  report: async () => recoveryReport(),
  plan: async () => recoveryPlan(),
  apply: async (input, by) =>
    record('recoveryApply', [input, by], recoveryStatus({ recovery: recovered({ outcome: 'open', phase: null }) })),
});

/** Creates the fake recovery operations of the replica listener. */
export const fakeRecoveryReplica = (overrides: Partial<RecoveryReplicaPort> = {}): RecoveryReplicaPort => ({
  view: async () => ({ report: survivorReport(), rejection: null }),
  handleOrder: async () => ({ report: survivorReport(), rejection: null }),
  ...overrides,
});
