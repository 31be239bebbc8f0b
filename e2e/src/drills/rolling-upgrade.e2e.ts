/**
 * Upgrades Quorate on three replicas that are also nodes, with default timers. No write may fail, and VMs with and
 * without HA must keep their QEMU processes. The new build differs from the current one by its version and by a feature
 * gate, which must stay closed until the last replica runs the new build.
 */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { isAlive } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { useCluster, useUpgradableInstallation } from '../harness/test-cluster';
import { startUpgrade, superviseUpgrade, waitForVersion } from '../harness/upgradable-installation';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { startClientWrites } from '../traffic/client-writes';

const NEXT_VERSION = '9.9.9';
const GATE = { name: 'the drill feature', since: NEXT_VERSION, procedures: ['projects.create'] };
const POLL = { timeout: 60_000, interval: 200 };

describe.runIf(hasQemu())('a rolling upgrade', () => {
  const { binaries, installVersion } = useUpgradableInstallation('rolling-upgrade');
  const config = { node: { enabled: true, accel: 'tcg' } };
  const getCluster = useCluster('rolling-upgrade', {
    count: 3,
    founders: 3,
    block: 171,
    story: true,
    binaries,
    config,
  });
  const vms = () => createVmHelpers(getCluster().replica(0));
  const pids = new Map<string, number>();
  /** Uses the gated feature, and returns the error message if it is rejected. */
  const tryGatedFeature = (replica: Replica): Promise<string> =>
    replica.mutate('projects.create', { metadata: { name: `gated-${replica.name}` } }).then(() => 'accepted', String);

  it('starts with a VM on each replica', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    const nodes = cluster.replicas.map(({ name }) => name);
    for (const node of nodes) await vms().waitForNodeState(node, 'ready');
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await vms().createSharedPool('shared', { path: pool, nodes });
    for (const [index, node] of nodes.entries()) {
      const name = `vm-${index}`;
      await vms().createVm(name, { ...TINY_GUEST, node, nics: [], ha: index !== 1 });
      pids.set(name, (await vms().vmStatus(name)).pid ?? expect.fail(`${name} has no process`));
    }
  });

  it('replaces every daemon without a failed write, and rejects the gated feature until then', async () => {
    const cluster = getCluster();
    installVersion(NEXT_VERSION, GATE);
    const writes = startClientWrites(cluster);
    onTestFinished(async () => void (await writes.stop()));
    await writes.warmUp();
    await startUpgrade(cluster.replica(1));
    const upgraded: Replica[] = [];
    const responses: string[] = [];
    // While the second replica is down, the first one runs the new build and the third one still runs the old build.
    const beforeRestart = async (replica: Replica): Promise<void> => {
      expect.soft(cluster.replicas.filter((other) => !other.isRunning())).toHaveLength(1);
      if (upgraded.length === 1) responses.push(...(await Promise.all(upgraded.map(tryGatedFeature))));
      upgraded.push(replica);
    };
    await superviseUpgrade(cluster, beforeRestart);
    await waitForVersion(cluster, 'quorateVersion', NEXT_VERSION);
    expect(upgraded).toHaveLength(3);
    const { acknowledged, failed } = await writes.stop();
    expect(failed).toEqual([]);
    expect(acknowledged).toBeGreaterThan(0);
    expect(responses).toEqual([
      expect.stringContaining(`${GATE.name} requires Quorate ${NEXT_VERSION} on every control plane host`),
    ]);
  });

  it('enables the gated feature on every replica', async () => {
    for (const replica of getCluster().replicas)
      await expect.poll(() => tryGatedFeature(replica), POLL).toBe('accepted');
  });

  it('leaves each VM running in its original process, which the new daemon controls', async () => {
    for (const [name, pid] of pids) {
      await expect.poll(() => vms().vmStatus(name), POLL).toMatchObject({ state: 'running', pid });
      expect(isAlive(pid)).toBe(true);
      await vms().task('stop', { name, force: true });
      await expect.poll(() => isAlive(pid), POLL).toBe(false);
    }
  });
});
