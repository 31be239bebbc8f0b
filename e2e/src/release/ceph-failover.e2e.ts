/** Measures a VM failover on Ceph with the default timers, for docs/guides/vm-high-availability.md. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { hasCeph, startTestCeph } from '@quorate/qemu/testing/ceph';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { sendSignal } from '../harness/processes';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { typeOnConsole } from '../harness/tiny-console';
import { TINY_GUEST } from '../harness/vm-requests';

describe.runIf(hasCeph)('an HA VM on Ceph', { timeout: 300_000 }, () => {
  const getCluster = useCluster('ceph-failover', { count: 1, founders: 1, block: 179 });

  it('fails over with the default timers', async () => {
    const ceph = await startTestCeph();
    const hosts = createNodeHosts();
    onTestFinished(() => hosts.close().finally(ceph.stop));
    const cluster = getCluster();
    await cluster.bootstrap();
    const api = createVmHelpers(cluster.replica(0));
    const first = await hosts.add(cluster, 'a');
    await hosts.add(cluster, 'b');
    for (const name of ['a', 'b']) await api.waitForNodeState(name, 'ready');
    const { monitors, user, secret } = ceph.connection;
    const keyFile = path.join(cluster.dir, 'ceph.key');
    writeFileSync(keyFile, secret);
    const command = `pool create ceph --type rbd --node a --node b --ceph-pool ${ceph.pool} --monitor ${monitors} --ceph-user ${user} --ceph-key-file`;
    expectSuccess(command, await cluster.replica(0).quorate([...command.split(' '), keyFile]));
    await api.createVm('web', { ...TINY_GUEST, node: 'a', pool: 'ceph', nics: [], ha: true });
    const waitForPid = async (node: string): Promise<number> => {
      const running = { node, state: 'running', pid: expect.any(Number) };
      await expect.poll(() => api.vmStatus('web'), { timeout: 120_000, interval: 250 }).toMatchObject(running);
      return (await api.vmStatus('web')).pid ?? Number.NaN;
    };
    const oldPid = await waitForPid('a');
    await typeOnConsole(oldPid, 'CCW', 'disk 2');

    // Like a host without power, frozen processes do not close their connections.
    const frozen = [...first.watchdogPids(), oldPid];
    const signalNode = (signal: NodeJS.Signals): void => {
      first.agent().signal(signal);
      for (const pid of frozen) sendSignal(pid, signal);
    };
    onTestFinished(() => signalNode('SIGKILL'));
    signalNode('SIGSTOP');
    const frozenAtMs = Date.now();
    const pid = await waitForPid('b');
    const runningMs = Date.now() - frozenAtMs;
    await typeOnConsole(pid, 'DCW', 'disk 2\r\ncount 1\r\ndisk 1');
    process.stderr.write(`running after ${runningMs} ms, first write after ${Date.now() - frozenAtMs} ms\n`);
  });
});
