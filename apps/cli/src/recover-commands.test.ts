// Tests `quorate cluster recover` (quorum recovery) against the daemon's admin socket with a fake recovery service.

import type { RecoveryPlanOutput, RecoveryReport, RecoveryStatus } from '@quorate/core/api/recovery';
import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { AppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { beforeEach, describe, expect, it } from 'vitest';
import type { CommandOptions } from './testing/run-command';
import { useStubReplica } from './testing/stub-replica';

/** Builds the report of a surviving replica. The default is n1. */
const survivorReport = (overrides: Partial<SurvivorReport> = {}): SurvivorReport => ({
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

const recoveryReport = (): RecoveryReport => ({
  members: [1, 2, 3].map((n) => ({
    ...{ id: `${n}a`, name: `n${n}`, isSelf: n === 1, role: 'voter', reachableAddresses: [], rejection: null },
    ...(n === 1 ? { report: survivorReport(), generation: 1 } : { report: null, generation: null }),
  })),
});

/** Builds a plan to recover the cluster from n1. */
const recoveryPlan = (overrides: Partial<RecoveryPlanOutput> = {}): RecoveryPlanOutput => ({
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
const recoveryStatus = (overrides: Partial<RecoveryStatus> = {}): RecoveryStatus => ({
  name: 'n1',
  generation: 1,
  lostForMs: 45_000,
  neededMs: 20_000,
  rejection: null,
  recovery: null,
  ...overrides,
});

/** Builds the `recovery` field of a status. By default, the recovery has completed. */
const recovered = (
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

let requests: unknown[];
let plan: ReturnType<typeof recoveryPlan>;
/** The successive results of the status call. The last one repeats, and an error is thrown instead of returned. */
let statuses: (RecoveryStatus | AppError)[];

const replica = useStubReplica();
beforeEach(() => {
  requests = [];
  plan = recoveryPlan();
  statuses = [recoveryStatus()];
  const recovery: ApiServices['recovery'] = {
    status: async () => {
      const next = statuses.length > 1 ? statuses.shift() : statuses[0];
      if (next === undefined || next instanceof AppError)
        throw next ?? new AppError('STARTING', { message: 'it starts' });
      return next;
    },
    report: async () => recoveryReport(),
    plan: async () => plan,
    apply: async (input, actor) => {
      requests.push(['apply', input, actor.kind, actor.role]);
      return recoveryStatus();
    },
  };
  replica.services = { recovery };
});
const recover = (args: readonly string[], options?: CommandOptions) =>
  replica.run(['cluster', 'recover', ...args], options);

const completedStatus = recoveryStatus({
  generation: 2,
  lostForMs: null,
  rejection: 'there is a quorum',
  recovery: recovered(),
});

describe('quorate cluster recover status --report and plan', () => {
  it('show the surviving replicas, their Raft log positions, and the possible data loss', async () => {
    const report = await recover(['status', '--report']);
    expect(report.out).toMatch(/n1 +this replica +4 +1211 +2026-/);
    expect(report.out).toMatch(/n2 +unreachable +- +- +-/);
    const { out, status } = await recover(['apply', '--dry-run']);
    expect(status).toBe(0);
    expect(out).toContain('n1 will become the only replica of cluster c0ffee00c0ffee00 (generation 1 → 2)');
    expect(out).toContain('- writes acknowledged only by n2 and n3');
    expect(out).toMatch(/Warning: .* accepts credentials that you revoke .* Keep the old hosts stopped/);
    expect(out).not.toContain('In the way');
  });

  it('list the replicas that will be stopped, and each blocker with its fix', async () => {
    plan = recoveryPlan({
      losses: [],
      replicasToStop: ['n2'],
      pauseWarning: 'the recovery can pause 1 running VM',
      blockers: [
        { id: 'other-members', detail: 'n3 answers at https://n3:2380', fix: 'Stop quorated on n3.', verdict: 'fail' },
      ],
    });
    const { out } = await recover(['apply', '--dry-run']);
    expect(out).toContain('No acknowledged writes will be lost.');
    expect(out).toContain('Replicas that will be stopped: n2');
    expect(out).toContain('Warning: the recovery can pause 1 running VM');
    expect(out).toContain('fail  other-members  n3 answers at https://n3:2380\n      fix: Stop quorated on n3.');
    expect(JSON.parse((await recover(['apply', '--dry-run', '--json'])).out)).toMatchObject({ replicasToStop: ['n2'] });
  });
});

describe('quorate cluster recover status', () => {
  it('shows whether a recovery is possible and the state of the latest recovery', async () => {
    expect((await recover(['status'])).out).toMatch(
      /lost for 45 s[\s\S]+yes: quorate cluster recover apply --dry-run[\s\S]+No recovery has been run/,
    );
    statuses = [completedStatus];
    const { out } = await recover(['status']);
    expect(out).toMatch(/no: there is a quorum/);
    expect(out).toMatch(/412 keys, replayed to revision 843/);
  });
});

describe('quorate cluster recover apply', () => {
  it('shows the plan, accepts --confirm, and follows the recovery through the restart', async () => {
    const inProgress = recoveryStatus({ recovery: recovered({ outcome: 'open', phase: 'started' }) });
    statuses = [inProgress, new AppError('STARTING', { message: 'it starts' }), completedStatus];
    const { out, status } = await recover(['apply', '--confirm', 'n1-g2']);
    expect(status).toBe(0);
    expect(requests).toEqual([['apply', { confirm: 'n1-g2', acceptLoss: false }, 'admin-socket', 'admin']]);
    expect(out).toMatch(
      /only replica of cluster \w+ \(generation 1 → 2\)[\s\S]+requested by ada[\s\S]+recovery +done\n/,
    );
  });

  it('prompts for confirmation and changes nothing if the reply is wrong', async () => {
    const { status, questions } = await recover(['apply'], { answer: 'n1' });
    expect(status).toBe(getErrorDefinition('CONFIRMATION_REQUIRED').exit);
    expect(questions.join('')).toContain('Type "n1-g2"');
    expect(requests).toEqual([]);
  });

  it('stops at a blocker unless --accept-loss overrides it', async () => {
    plan = recoveryPlan({
      blockers: [
        { id: 'log', detail: 'n2 has a more recent Raft log', fix: 'Run the recovery on n2 instead.', verdict: 'warn' },
      ],
    });
    const blocked = await recover(['apply', '--confirm', 'n1-g2']);
    expect([blocked.status, blocked.err]).toEqual([
      getErrorDefinition('RECOVERY_REFUSED').exit,
      expect.stringContaining('Run the recovery on n2 instead.'),
    ]);
    statuses = [completedStatus];
    expect((await recover(['apply', '--confirm', 'n1-g2', '--accept-loss', '--json'])).status).toBe(0);
    expect(requests).toEqual([['apply', { confirm: 'n1-g2', acceptLoss: true }, 'admin-socket', 'admin']]);
  });

  it('reports why the recovery was aborted', async () => {
    statuses = [recoveryStatus({ recovery: recovered({ outcome: 'failed', problem: 'disk full' }) })];
    const { status, err } = await recover(['apply', '--confirm', 'n1-g2']);
    expect([status, err]).toEqual([
      getErrorDefinition('RECOVERY_REFUSED').exit,
      expect.stringContaining('the recovery was aborted: disk full'),
    ]);
  });
});
