// Tests `quorate cluster shutdown` against the daemon's admin socket with fake services.

import type { Task } from '@quorate/core/api/tasks';
import { exampleShutdown } from '@quorate/daemon/api/testing/fake-cluster-shutdown';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

const daemon = useFakeDaemon();
const quorate = (line: string, options?: CommandOptions) => daemon.run(line.split(' '), options);
/** Replaces what the task log reports once a shutdown has started. */
const reportLater = (report: (task: Task) => Promise<Task> | Task): void => {
  const { operations } = daemon.fake;
  const list: typeof operations.list = async (...args) => Promise.all((await operations.list(...args)).map(report));
  daemon.fake = { ...daemon.fake, operations: { ...operations, list } };
};

describe('quorate cluster shutdown', () => {
  it('starts nothing without a confirmation, a valid timeout, or --all under "host"', async () => {
    const { out } = await quorate('cluster shutdown --dry-run');
    expect(out).toMatch(/1\. .* 100: web1, web2\n2\. .* 10: db1\n3\. Power off the replicas: n1, n2\nWarning: Host n3/);
    expect((await quorate('cluster shutdown', { answer: 'no' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('cluster shutdown --yes --timeout 2h')).err).toContain('--timeout');
    expect((await quorate('cluster shutdown --yes')).err).toContain('--all');
    expect((await quorate('cluster shutdown n1 --all --yes')).status).not.toBe(0);
    expect((await quorate('task show cluster.shutdown')).err).toContain('NOT_FOUND');
  });

  it('starts and cancels a shutdown', async () => {
    expect((await quorate('cluster shutdown --no-wait', { answer: 'shutdown' })).status).toBe(0);
    expect((await quorate('task cancel cluster.shutdown')).out).toBe('Cluster shutdown: canceled\n');
  });

  it('gives up an emergency soon if the cluster stops responding', {
    timeout: 20_000,
    tags: ['extended'],
  }, async () => {
    reportLater(() => new Promise(() => undefined));
    const { err } = await quorate('cluster shutdown --emergency --yes');
    expect(err).toContain('NO_QUORUM: the cluster has not responded for 5');
  });

  it('succeeds only if the replicas are being powered off', async () => {
    reportLater((task) => ({ ...task, result: exampleShutdown({ phase: 'stopping-replicas', forcedVms: ['web1'] }) }));
    const { status, out } = await quorate('cluster shutdown --yes');
    expect([status, out]).toEqual([
      0,
      expect.stringMatching(/order 100.*\nPowering off the replicas.*\n.*in time: web1/),
    ]);
    reportLater((task) => ({
      ...task,
      result: exampleShutdown({ phase: 'starting-vms', outcome: 'failed', failedVms: ['db1'] }),
    }));
    expect((await quorate('cluster shutdown --yes')).err).toMatch(/CONFLICT.*could not be powered off: db1/s);
  });
});
