/** Tests `quorate task`, and how a shutdown and a restore are confirmed and followed, on a simulated replica. */
import type { Task } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterShutdown } from '@quorate/core/hosts/shutdown';
import { restoreReview } from '@quorate/daemon/modules/cluster-restore/review/testing/reviews';
import { describe, expect, it } from 'vitest';
import { restoreStatus, task } from './testing/samples';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run: quorate, runForJson: jsonOf, outputOf, getCluster } = useSimulatedReplica({ hasHostService: true });

const SINCE = '2026-01-02T03:04:05.000Z';

/** Returns a shutdown whose guests are stopping. */
const exampleShutdown = (overrides: Partial<ClusterShutdown> = {}): ClusterShutdown => ({
  id: '0123456789abcdef',
  phase: 'stopping-vms',
  requestedAt: SINCE,
  requestedBy: 'ada',
  isEmergency: false,
  deadline: '2026-01-02T03:09:05.000Z',
  currentGroup: { startOrder: 100, deadline: '2026-01-02T03:06:35.000Z' },
  remainingVms: 3,
  forcedVms: [],
  failedVms: [],
  failedHosts: [],
  awaitedNodes: [],
  outcome: null,
  ...overrides,
});

/** Makes the task log contain only the task that `read` returns. */
const reportTask = async (read: () => Task | Promise<Task>): Promise<void> => {
  await getCluster().patch('tasks.get', read);
  await getCluster().patch('tasks.list', async (real) => ({ ...(await real()), items: [await read()] }));
};

describe('quorate task', () => {
  const steps: Task['steps'] = [
    { name: 'check', title: 'checking safety', state: 'done' },
    { name: 'install', title: 'installing updates', state: 'current' },
  ];

  it('lists and shows a stopped operation with its steps and its log', async () => {
    const failure = { code: 'OPERATION_FAILED', message: 'apt failed', hint: null, log: 'dpkg: error' };
    await reportTask(() => task({ steps, state: 'stopped', failure, canResume: true }));
    expect(await outputOf('task list')).toMatch(/Update of n1 .*stopped .*installing updates: apt failed/);
    expect(await outputOf('task show host.update')).toMatch(
      /\[x\] checking safety\n\[>\] installing updates\n\ndpkg: error\n.*task resume/,
    );
    expect(await quorate('task show --wait host.update')).toMatchObject({
      status: 69,
      err: expect.stringContaining('apt failed'),
    });
  });

  it('keeps waiting while the leader restarts, and fails for an interrupted operation', async () => {
    let reads = 0;
    await reportTask(() => {
      if (++reads === 2) throw new AppError('NO_LEADER', { message: 'the leader restarts' });
      return task({ steps, state: reads === 1 ? 'running' : 'interrupted' });
    });
    expect((await quorate('task show --wait host.update')).err).toMatch(
      /^installing updates\n.*OPERATION_FAILED: Update of n1: interrupted/s,
    );
  });
});

describe('quorate cluster shutdown', () => {
  const report = async (result: Partial<ClusterShutdown>) => {
    const shutdown = task({ kind: 'cluster.shutdown', result: exampleShutdown(result) });
    await reportTask(() => shutdown);
    return getCluster().spy('clusterShutdown.start', shutdown);
  };

  it('starts nothing without a confirmation or a valid timeout', async () => {
    const requests = await report({});
    expect(await outputOf('cluster shutdown --dry-run')).toMatch(/Power off .*host-0/);
    expect((await quorate('cluster shutdown', { answer: 'no' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('cluster shutdown --yes --timeout 2h')).err).toContain('--timeout');
    expect(requests).toEqual([]);
  });

  it('gives up an emergency soon if the cluster stops responding', { tags: ['extended'] }, async () => {
    await report({});
    await getCluster().patch('tasks.get', () => new Promise(() => undefined));
    expect((await quorate('cluster shutdown --emergency --yes')).err).toContain('the cluster has not responded for 5');
  });

  it('succeeds only if the hosts are being powered off', async () => {
    await report({ phase: 'stopping-replicas', forcedVms: ['web1'] });
    expect(await outputOf('cluster shutdown --yes')).toMatch(/Powering off .*\n.*in time: web1/);
    await report({ phase: 'starting-vms', outcome: 'failed', failedVms: ['db1'] });
    expect((await quorate('cluster shutdown --yes')).err).toMatch(/CONFLICT.*could not be powered off: db1/s);
  });
});

describe('quorate cluster restore', () => {
  it('stops following when the server reports the end, although a host is down', async () => {
    const id = '00112233445566aa';
    const replicas = [{ name: 'n2', isReachable: false, phase: null }];
    await getCluster().spy('restore.undo', { id });
    await getCluster().spy('restore.status', {
      restore: restoreStatus({ id, phase: 'done', replicas }),
      refused: null,
      review: null,
    });
    expect(await outputOf(`cluster restore undo ${id} --yes`)).toMatch(/n2 +unreachable/);
  });

  it('cancels the operation that is in the way only on request, and only if the backup exists', async () => {
    await outputOf('cluster backup create --wait');
    const [{ name }] = (await jsonOf('cluster backup list')).snapshots;
    await reportTask(() => task({ state: 'paused' }));
    const cancellations = await getCluster().spy('tasks.cancel', task({ state: 'canceled' }));
    await quorate(`cluster restore apply ${name}`, { answer: 'n' });
    await quorate('cluster restore apply quorate-20200606T031501Z.db --cancel-operations --yes');
    expect(cancellations).toEqual([]);
    await quorate(`cluster restore apply ${name}`, { answer: 'y' });
    expect(cancellations).toHaveLength(1);
  });

  it('requires the ID as the confirmation of an undo and of a review', async () => {
    const review = restoreReview({ newerState: 'lost' });
    const { id } = review;
    const preview = {
      newerState: 'known',
      counts: review.counts,
      hasAdministrator: true,
      changes: [],
      nextCursor: null,
    } as const;
    await getCluster().spy('restore.planUndo', { id, preview: { ...preview, changes: [] }, consequences: [] });
    await getCluster().spy('restore.changes', { changes: [], nextCursor: null });
    await getCluster().spy('restore.status', { restore: null, refused: null, review });
    const accepted = await getCluster().spy('restore.accept', {
      review: { ...review, state: 'accepted', isOnHold: false },
    });
    expect((await quorate(`cluster restore undo ${id}`)).err).toContain('CONFIRMATION_REQUIRED');
    expect(await outputOf('cluster restore status')).toMatch(
      /The state after the backup is lost.*quorate cluster restore accept/s,
    );
    expect((await quorate('cluster restore accept')).err).toContain('CONFIRMATION_REQUIRED');
    await outputOf('cluster restore accept', { answer: id });
    expect(accepted).toMatchObject([{ id }]);
  });
});
