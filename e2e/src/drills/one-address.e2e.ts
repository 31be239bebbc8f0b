/** The address of the cluster goes to another replica whatever happens to the one that has it, clients follow, and no two hosts ever have it at once. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import {
  activeOf,
  addressesOf,
  FAULTS,
  move,
  onHost,
  prepareHosts,
  startWriter,
  watchHolders,
  withAddresses,
} from '../traffic/address-moves';

const BLOCK = 123;
const { v4, v6 } = addressesOf(BLOCK);
/** A client that is not told of a move goes on asking the old host for half a minute. */
const FOLLOWED_MS = 20_000;

describe.runIf(await hasNamespaces())('the address of the cluster', () => {
  const present = useCluster('one-address', { ...withAddresses(BLOCK), story: true });
  let holders: ReturnType<typeof watchHolders> | undefined;
  let writers: ReturnType<typeof startWriter>[] = [];
  afterAll(() => {
    for (const one of [holders, ...writers]) one?.stop();
  });

  it('is held by one, known to all, and in the certificate of each', async () => {
    const cluster = present();
    await prepareHosts(cluster, BLOCK);
    holders = watchHolders(cluster, [v4, v6]);
    await cluster.found();
    writers = [v4, v6].map((address) => startWriter(cluster, address));
    const active = await activeOf(cluster.replicas);
    for (const one of cluster.replicas) {
      await expect
        .poll(async () => (await cluster.status(one)).virtualIp)
        .toEqual({ addresses: [v4, v6], active: active.name });
      const certificate = new X509Certificate(readFileSync(path.join(one.dataDir, 'pki/server.crt')));
      expect([v4, v6].map((address) => certificate.checkIP(address))).toEqual([v4, v6]);
    }
    expect((await active.quorated(['address', 'release', '--config', active.configFile])).stderr).toContain(
      'DATA_DIR_LOCKED',
    );
  });

  it.each(Object.entries(FAULTS))('moves when its holder is %s', async (name, fault) => {
    const gaps = await move(present(), fault, writers);
    process.stderr.write(`${name}: no answer for ${gaps.join(' and ')} ms\n`);
    expect(Math.max(...gaps)).toBeLessThan(FOLLOWED_MS);
    expect(holders?.seen.twoHolders).toBe(0);
  });

  it('leaves a replica that is drained, where a change at it would be refused; and two holders would be seen', async () => {
    const cluster = present();
    const drained = await activeOf(cluster.replicas);
    expectSuccess('drain', await drained.quorate(['cluster', 'member', 'drain', drained.name]));
    await activeOf(cluster.replicas.filter((one) => one !== drained));
    await Promise.all(writers.map((writer) => writer.longestGapMs(0)));
    expect(holders?.seen).toEqual({ takings: expect.toSatisfy((count: number) => count >= 12), twoHolders: 0 });
    // As on a machine that was paused.
    const post = `fetch('http://${v4}:8080/v1/nodes/join-tokens', { method: 'POST', headers: { authorization: 'Bearer ${cluster.adminToken()}', 'content-type': 'application/json' }, body: '{}' })`;
    const asked = `ip address add ${v4}/32 dev eth0 valid_lft 10 preferred_lft 10; ${process.execPath} --eval "${post}.then((answer) => answer.text()).then(console.log)"`;
    expect(await onHost(cluster, cluster.replicas.indexOf(drained), asked)).toContain('NOT_ACTIVE');
    await expect.poll(() => holders?.seen.twoHolders).toBe(1);
  });
});

describe('an address that a script moves', () => {
  const present = useCluster('one-address-script', {
    count: 3,
    founders: 3,
    block: 124,
    config: { virtual_ip: { address: '192.0.2.7', interface: 'eth0', script: '/SCRIPT' } },
  });

  it('is taken away before it is given to another, passes a host on which that fails, and goes with the quorum', async () => {
    const cluster = present();
    const calls = path.join(cluster.dir, 'calls');
    const [broken, ...sound] = cluster.replicas;
    for (const one of cluster.replicas) {
      one.ensureConfig();
      const script = path.join(one.dir, 'move');
      const body =
        one === broken
          ? '[ "$1" = remove ] || { echo "the provider says no" >&2; exit 3; }'
          : `echo "${one.name} $*" >> ${calls}`;
      writeFileSync(script, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
      const own = readFileSync(one.configFile, 'utf8').replace('/SCRIPT', script);
      writeFileSync(one.configFile, own.replace('"[::]:', `"${one.address.host}:`));
    }
    const last = (count: number) => readFileSync(calls, 'utf8').trim().split('\n').slice(-count);
    await cluster.found();
    const first = await activeOf(sound);
    await expect.poll(() => last(3)).toContain(`${first.name} add eth0 192.0.2.7`);
    await first.stop();
    const second = await activeOf(sound.filter((one) => one !== first));
    await expect
      .poll(() => last(2))
      .toEqual([`${first.name} remove eth0 192.0.2.7`, `${second.name} add eth0 192.0.2.7`]);

    expectSuccess('drain', await second.quorate(['cluster', 'member', 'drain', second.name]));
    const problems = async () =>
      (await cluster.status(broken ?? first)).healthChecks.filter(({ code }) => code === 'VIRTUAL_IP_FAILING');
    await expect
      .poll(problems, { timeout: 30_000 })
      .toMatchObject([{ evidence: expect.stringContaining('the provider says no') }]);
    expectSuccess('resume', await second.quorate(['cluster', 'member', 'uncordon', second.name]));
    await expect.poll(() => last(1)).toEqual([`${second.name} add eth0 192.0.2.7`]);
    await broken?.killAll();
    await expect.poll(() => last(1)).toEqual([`${second.name} remove eth0 192.0.2.7`]);
  });
});
