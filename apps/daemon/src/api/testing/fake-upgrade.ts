/** A fake rolling upgrade service and fixtures for API tests. */
import type { UpgradePlan, UpgradeStatus } from '@quorate/core/api/upgrade';
import type { ApiServices } from '../../platform/rpc/services';

const REPLICAS = ['n2', 'n3', 'n1'] as const;
const ROUND = { program: 'etcd', version: '3.6.17', isDowngrade: false } as const;

/** Builds a plan to upgrade etcd on three replicas. */
export const upgradePlan = (overrides: Partial<UpgradePlan> = {}): UpgradePlan => ({
  replicas: REPLICAS.map((name) => ({
    memberId: Buffer.from(name).toString('hex'),
    name,
    isLeader: name === 'n1',
    programs: {
      quorate: { running: '0.1.1', onDisk: '0.1.1', isNew: false, restarts: 'supervisor' },
      etcd: {
        running: '3.5.36',
        file: '/usr/bin/etcd',
        found: [{ file: '/usr/bin/etcd', from: 'configured', version: '3.6.17', problem: null }],
      },
    },
  })),
  rounds: [ROUND],
  missing: [],
  gates: [
    { gate: 'members', outcome: 'ok', detail: 'all 3 voters are reachable' },
    { gate: 'snapshot', outcome: 'ok', detail: 'a cluster backup will be created and verified first' },
  ],
  notes: [],
  confirm: 'etcd 3.6.17',
  ...overrides,
});

/** Builds the status of an upgrade. By default, n2 is upgraded and n3 is restarting. */
export const upgradeStatus = (overrides: Partial<UpgradeStatus> = {}): UpgradeStatus => ({
  id: '00112233445566cc',
  state: 'running',
  rounds: [{ ...ROUND, state: 'now' }],
  now: 'n3 is restarting with etcd 3.6.17',
  startedAt: '2026-06-06T04:00:00.000Z',
  startedBy: 'ada',
  endedAt: null,
  snapshot: 'quorate-20260606T040001Z.db',
  replicas: REPLICAS.map((name) => ({
    memberId: Buffer.from(name).toString('hex'),
    name,
    isReachable: name !== 'n3',
    isLeader: name === 'n1',
    quorate: '0.1.1',
    etcd: name === 'n2' ? '3.6.17' : '3.5.36',
    isStepComplete: name === 'n2',
  })),
  ...overrides,
});

/** Creates the fake service. `record` logs a call and returns its result. */
export const fakeUpgrade = (
  record: <T>(name: string, args: unknown[], result: T) => T,
): { upgrade: ApiServices['upgrade'] } => ({
  upgrade: {
    plan: async (options) => record('upgradePlan', [options], upgradePlan()),
    status: async () => ({ upgrade: upgradeStatus() }),
    uploadPackage: async ({ archive }, { actor }) => {
      const content = Buffer.from(archive, 'base64');
      return record('uploadPackage', [content.toString(), actor.name], {
        package: { version: '0.9.0', sha256: 'ab'.repeat(32), sizeBytes: content.length },
      });
    },
    start: async (input, { actor }) =>
      record('upgradeStart', [input, actor.name], {
        upgrade: upgradeStatus({ now: 'creating the pre-upgrade backup', snapshot: null }),
      }),
    pause: async ({ actor }) =>
      record('upgradePause', [actor.name], { upgrade: upgradeStatus({ state: 'paused', now: 'paused by ada' }) }),
    resume: async ({ actor }) => record('upgradeResume', [actor.name], { upgrade: upgradeStatus() }),
  },
});
