// Tests `quorate cluster shutdown` against the daemon's admin socket with fake services.

import { exampleShutdown } from '@quorate/daemon/api/testing/fake-cluster-shutdown';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

const daemon = useFakeDaemon();
const quorate = (line: string, options?: CommandOptions) => daemon.run(line.split(' '), options);
const getShutdown = async () => JSON.parse((await quorate('cluster shutdown --show --json')).out).shutdown;
const reportLater = (overrides: Parameters<typeof exampleShutdown>[0]): void => {
  const get = async () => ({ shutdown: exampleShutdown(overrides) });
  daemon.fake = { ...daemon.fake, clusterShutdown: { ...daemon.fake.clusterShutdown, get } };
};

describe('quorate cluster shutdown', () => {
  it('starts nothing without a confirmation, a valid timeout, or --all under "host"', async () => {
    const { out } = await quorate('cluster shutdown --dry-run');
    expect(out).toMatch(/1\. .* 100: web1, web2\n2\. .* 10: db1\n3\. Power off the replicas: n1, n2\nWarning: Host n3/);
    expect((await quorate('cluster shutdown', { answer: 'no' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('cluster shutdown --yes --timeout 2h')).err).toContain('--timeout');
    expect((await quorate('host shutdown --yes')).err).toContain('--all');
    expect((await quorate('host shutdown n1 --all --yes')).status).not.toBe(0);
    expect((await quorate('cluster shutdown --cancel')).err).toContain('no cluster shutdown is in progress');
    expect(await getShutdown()).toBeNull();
  });

  it('starts and cancels a shutdown', async () => {
    expect((await quorate('host shutdown --all --no-wait', { answer: 'shutdown' })).status).toBe(0);
    expect((await quorate('cluster shutdown --cancel')).out).toContain('The shutdown was canceled.');
    expect(await getShutdown()).toMatchObject({ outcome: 'canceled' });
  });

  it('gives up an emergency soon if the cluster stops responding', {
    timeout: 20_000,
    tags: ['extended'],
  }, async () => {
    const { clusterShutdown } = daemon.fake;
    const get: typeof clusterShutdown.get = async (signal) => {
      const latest = await clusterShutdown.get(signal);
      return latest.shutdown === null ? latest : new Promise(() => undefined);
    };
    daemon.fake = { ...daemon.fake, clusterShutdown: { ...clusterShutdown, get } };
    const { err } = await quorate('cluster shutdown --emergency --yes');
    expect(err).toContain('NO_QUORUM: the cluster has not responded for 5');
  });

  it('succeeds only if the replicas are being powered off', async () => {
    reportLater({ phase: 'stopping-replicas', forcedVms: ['web1'] });
    const { status, out } = await quorate('cluster shutdown --yes');
    expect([status, out]).toEqual([
      0,
      expect.stringMatching(/order 100.*\nPowering off the replicas.*\n.*in time: web1/),
    ]);
    reportLater({ phase: 'starting-vms', outcome: 'failed', failedVms: ['db1'] });
    expect((await quorate('cluster shutdown --yes')).err).toMatch(/CONFLICT.*could not be powered off: db1/s);
  });
});
