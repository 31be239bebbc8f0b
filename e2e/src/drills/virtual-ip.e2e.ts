/**
 * Tests virtual IP failover on real replicas. The address must move to another replica after each kind of fault,
 * clients must follow it, and two hosts must never hold it at once.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import {
  FAULTS,
  findVirtualIpHolder,
  measureFailover,
  prepareHosts,
  runOnHost,
  startWriter,
  virtualIpClusterOptions,
  virtualIpsForBlock,
  watchHolders,
} from '../traffic/virtual-ip-failover';

const BLOCK = 123;
const { v4, v6 } = virtualIpsForBlock(BLOCK);
/**
 * Keeps the client from checking its neighbor cache for an hour. The client then follows the virtual IP only if the new
 * holder announces the move.
 */
const KEEP_NEIGHBORS = `for dir in /proc/sys/net/ipv[46]/neigh/br0; do
  echo 3600000 > $dir/base_reachable_time_ms; echo 3600 > $dir/delay_first_probe_time
done`;

describe.runIf(await hasNamespaces())('the virtual IP', () => {
  const getCluster = useCluster('virtual-ip', { ...virtualIpClusterOptions(BLOCK), story: true });
  let holders: ReturnType<typeof watchHolders> | undefined;
  let writers: ReturnType<typeof startWriter>[] = [];
  afterAll(() => {
    for (const item of [holders, ...writers]) item?.stop();
  });

  it('is held by one replica, reported by all, and included in every server certificate', async () => {
    const cluster = getCluster();
    await prepareHosts(cluster, BLOCK);
    await runOnHost(cluster, 'operator', KEEP_NEIGHBORS);
    holders = watchHolders(cluster, [v4, v6]);
    await cluster.bootstrap();
    writers = [v4, v6].map((address) => startWriter(cluster, address));
    const active = await findVirtualIpHolder(cluster.replicas);
    for (const item of cluster.replicas) {
      await expect
        .poll(async () => (await cluster.status(item)).virtualIp)
        .toEqual({ addresses: [v4, v6], active: active.name });
      const certificate = new X509Certificate(readFileSync(path.join(item.dataDir, 'pki/server.crt')));
      expect([v4, v6].map((address) => certificate.checkIP(address))).toEqual([v4, v6]);
    }
    expect((await active.quorated(['address', 'release', '--config', active.configFile])).stderr).toContain(
      'DATA_DIR_LOCKED',
    );
  });

  it.each(Object.entries(FAULTS))('fails over when its holder is %s', async (name, fault) => {
    const gaps = await measureFailover(getCluster(), fault, writers);
    process.stderr.write(`${name}: no answer for ${gaps.join(' and ')} ms\n`);
    expect(holders?.seen.twoHolders).toBe(0);
  });

  it('leaves a drained replica, which rejects writes to the address, and the test detects a second holder', async () => {
    const cluster = getCluster();
    const drained = await findVirtualIpHolder(cluster.replicas);
    expectSuccess('quorate cluster member drain', await drained.quorate(['cluster', 'member', 'drain', drained.name]));
    await findVirtualIpHolder(cluster.replicas.filter((item) => item !== drained));
    await Promise.all(writers.map((writer) => writer.longestGapMs(0)));
    expect(holders?.seen).toEqual({ acquisitions: expect.toSatisfy((count: number) => count >= 12), twoHolders: 0 });
    // Add the address back by hand, as if the host had been paused and still held it.
    const post = `fetch('http://${v4}:8080/v1/nodes/join-tokens', { method: 'POST', headers: { authorization: 'Bearer ${cluster.adminToken()}', 'content-type': 'application/json' }, body: '{}' })`;
    const command = `ip address add ${v4}/32 dev eth0 valid_lft 10 preferred_lft 10; ${process.execPath} --eval "${post}.then((answer) => answer.text()).then(console.log)"`;
    expect(await runOnHost(cluster, cluster.replicas.indexOf(drained), command)).toContain('NOT_ACTIVE');
    await expect.poll(() => holders?.seen.twoHolders).toBe(1);
  });
});

describe.runIf(await hasNamespaces())('a virtual IP that is a cluster setting', () => {
  const block = 166;
  const getCluster = useCluster('virtual-ip-setting', { count: 3, founders: 3, block, isolated: true });
  const first = virtualIpsForBlock(block).v4;
  const second = `10.99.${block}.101`;

  it('is assigned, changed, failed over and removed without a restart, and never has two holders', async () => {
    const cluster = getCluster();
    for (const item of cluster.replicas) {
      const { address, configFile } = item;
      item.ensureConfig();
      const text = readFileSync(configFile, 'utf8');
      writeFileSync(configFile, text.replace(`${address.host}:${address.publicPort}`, `0.0.0.0:${address.publicPort}`));
    }
    const holders = watchHolders(cluster, [first, second]);
    onTestFinished(() => void holders.stop());
    await cluster.bootstrap();
    const [replica, other] = cluster.replicas as [Replica, Replica];
    const set = (address: string) =>
      replica.quorate(['settings', 'set', `virtual_ip.address=${address}`, 'virtual_ip.interface=auto']);
    const listAssigned = async () => {
      const outputs = await Promise.all(cluster.replicas.map((_, index) => runOnHost(cluster, index, 'ip -4 address')));
      return [first, second].flatMap((address) =>
        outputs.filter((text) => text.includes(`${address}/32`)).map(() => address),
      );
    };
    const expectServedAt = async (address: string) => {
      const writer = startWriter(cluster, address);
      onTestFinished(() => void writer.stop());
      await writer.longestGapMs(0);
      await expect.poll(listAssigned).toEqual([address]);
      return writer;
    };

    expect((await set(other.address.host)).stderr).toContain(`is the address of host ${other.name}`);
    await runOnHost(cluster, 'operator', `ip address add 10.99.${block}.102/24 dev br0`);
    expect((await set(`10.99.${block}.102`)).stderr).toContain('a host responds');
    expectSuccess('quorate settings set', await set(first));
    (await expectServedAt(first)).stop();
    expectSuccess('quorate settings set', await set(second));
    const writer = await expectServedAt(second);
    const holder = await findVirtualIpHolder(cluster.replicas);
    expect(new X509Certificate(readFileSync(path.join(holder.dataDir, 'pki/server.crt'))).checkIP(second)).toBe(second);

    process.kill(holder.pid() ?? Number.NaN, 'SIGKILL');
    await holder.exited();
    const released = await holder.quorated(['address', 'release', '--config', holder.configFile]);
    expect(released.stdout).toContain('released the virtual IP');
    await writer.longestGapMs(0);
    const survivor = holder === replica ? other : replica;
    expectSuccess('quorate settings unset', await survivor.quorate(['settings', 'unset', 'virtual_ip']));
    await expect.poll(listAssigned, { timeout: 30_000 }).toEqual([]);
    await expect.poll(async () => (await cluster.status(survivor)).virtualIp).toBeUndefined();
    expect(holders.seen).toEqual({ acquisitions: expect.toSatisfy((count: number) => count >= 3), twoHolders: 0 });
  });
});

describe('a virtual IP that is managed by a script', () => {
  const getCluster = useCluster('virtual-ip-script', {
    count: 3,
    founders: 3,
    block: 124,
    config: { virtual_ip: { address: '192.0.2.7', interface: 'eth0', script: '/SCRIPT' } },
  });

  it('is removed before it is added elsewhere, skips a host whose script fails, and is released without quorum', async () => {
    const cluster = getCluster();
    const calls = path.join(cluster.dir, 'calls');
    const [broken, ...healthy] = cluster.replicas;
    for (const item of cluster.replicas) {
      item.ensureConfig();
      const script = path.join(item.dir, 'move');
      const body =
        item === broken
          ? '[ "$1" = remove ] || { echo "the provider says no" >&2; exit 3; }'
          : `echo "${item.name} $*" >> ${calls}`;
      writeFileSync(script, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
      const configText = readFileSync(item.configFile, 'utf8').replace('/SCRIPT', script);
      writeFileSync(item.configFile, configText.replace('"[::]:', `"${item.address.host}:`));
    }
    const lastCalls = (count: number) => readFileSync(calls, 'utf8').trim().split('\n').slice(-count);
    await cluster.bootstrap();
    const first = await findVirtualIpHolder(healthy);
    await expect.poll(() => lastCalls(3)).toContain(`${first.name} add eth0 192.0.2.7`);
    await first.stop();
    const second = await findVirtualIpHolder(healthy.filter((item) => item !== first));
    await expect
      .poll(() => lastCalls(2))
      .toEqual([`${first.name} remove eth0 192.0.2.7`, `${second.name} add eth0 192.0.2.7`]);

    expectSuccess('quorate cluster member drain', await second.quorate(['cluster', 'member', 'drain', second.name]));
    const problems = async () =>
      (await cluster.status(broken ?? first)).healthChecks.filter(({ code }) => code === 'VIRTUAL_IP_FAILING');
    await expect
      .poll(problems, { timeout: 30_000 })
      .toMatchObject([{ evidence: expect.stringContaining('the provider says no') }]);
    expectSuccess(
      'quorate cluster member drain --end',
      await second.quorate(['cluster', 'member', 'drain', '--end', second.name]),
    );
    await expect.poll(() => lastCalls(1)).toEqual([`${second.name} add eth0 192.0.2.7`]);
    await broken?.killAll();
    await expect.poll(() => lastCalls(1)).toEqual([`${second.name} remove eth0 192.0.2.7`]);
  });
});
