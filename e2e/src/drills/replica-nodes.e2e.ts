/**
 * Tests that a replica with `node.enabled` joins without logging errors, and leaves no node record behind when its join
 * is rolled back or the replica is removed.
 */
import { describe, expect, it } from 'vitest';
import { createAdministrator } from '../harness/administrator';
import { createVmHelpers } from '../harness/node-host';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const WAIT = { timeoutMs: 90_000 };

describe('the node of a replica', () => {
  const config = { evictAfter: '30s', node: { enabled: true, accel: 'tcg' } };
  const getCluster = useCluster('replica-nodes', { count: 3, block: 193, story: true, config });
  const nodeNames = async () =>
    (await createVmHelpers(getCluster().replica(0)).listNodes()).map(({ metadata }) => metadata.name);
  const waitForNodes = (...names: string[]) => expect.poll(nodeNames, { timeout: WAIT.timeoutMs }).toEqual(names);
  const eventTypes = async ({ name }: Replica) =>
    (await getCluster().events(getCluster().replica(0), name)).map(({ type }) => type);

  it('is created when the replica is promoted, and the learner logs no failures until then', async () => {
    const first = getCluster().replica(0);
    const joiner = getCluster().replica(1);
    first.ensureConfig();
    // The only daemon that could promote the learner freezes, while its etcd keeps running.
    first.start({ env: { QUORATE_FAILPOINT: 'freeze:admit:catching-up' } });
    await first.waitReady(WAIT);
    await createAdministrator(first);
    expectSuccess('quorated join', await getCluster().join(joiner));
    joiner.start();
    const joined = await waitFor(() => joiner.log().find(({ msg }) => msg === 'joined as learner'), {
      ...WAIT,
      description: 'the replica to join as a learner',
    });
    // A learner starts its services after three seconds, and they retry every second.
    await waitFor(() => Date.now() - Date.parse(joined.time) > 10_000, {
      ...WAIT,
      description: 'the learner to run its services',
    });
    first.resume();
    await joiner.waitReady(WAIT);
    expect(
      joiner.log().filter((line) => /LEARNER_READ_ONLY|background task failed/.test(JSON.stringify(line))),
    ).toEqual([]);
    await waitForNodes(first.name, joiner.name);
  });

  it('is not left behind by a learner that is evicted', async () => {
    const joiner = getCluster().replica(2);
    expectSuccess('quorated join', await getCluster().join(joiner));
    joiner.start();
    // Without its etcd the learner cannot be promoted, while its agent connects to the cluster as usual.
    process.kill(
      await waitFor(() => joiner.etcdPid(), { ...WAIT, everyMs: 5, description: "the learner's etcd to start" }),
      'SIGSTOP',
    );
    await waitFor(async () => (await eventTypes(joiner)).includes('join.rolled-back'), {
      ...WAIT,
      everyMs: 500,
      description: 'the learner to be evicted',
    });
    await joiner.killAll();
    expect(await eventTypes(joiner)).not.toContain('node.joined');
    expect(await nodeNames()).toEqual(['quorate-0', 'quorate-1']);
  });

  it('is removed together with its replica', async () => {
    const first = getCluster().replica(0);
    const leaving = getCluster().replica(1);
    await getCluster().remove(first, leaving.name);
    await waitForNodes(first.name);
    expect(await eventTypes(leaving)).toContain('node.removed');
  });
});
