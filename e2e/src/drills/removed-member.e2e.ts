/**
 * Tests on a real cluster that a removed member loses its existing connections, and that the remaining replicas lose no
 * write.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connect } from 'node:tls';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { startClientWrites } from '../traffic/client-writes';

const POLL = { timeout: 90_000, interval: 200 };
const ALL_CLOSED = 'verified that no removed member is connected to etcd';

/**
 * Connects to the peer port of `target` with the certificate of `owner`, and keeps the connection busy with version
 * requests.
 */
const holdPeerConnection = async (owner: Replica, target: Replica) => {
  const [cert, key] = ['crt', 'key'].map((extension) =>
    readFileSync(path.join(owner.dataDir, 'pki', `peer.${extension}`)),
  );
  const socket = connect({
    host: target.address.host,
    port: target.address.peerPort,
    cert,
    key,
    rejectUnauthorized: false,
  });
  const pollTimer = setInterval(() => socket.write('GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n'), 300);
  let received = '';
  socket.on('data', (chunk) => (received += String(chunk)));
  socket.on('error', () => undefined).once('close', () => clearInterval(pollTimer));
  onTestFinished(() => void socket.destroy());
  await expect.poll(() => received, POLL).toContain('200 OK');
  return { isOpen: () => !socket.destroyed };
};

describe('a removed member', { timeout: 180_000 }, () => {
  const getCluster = useCluster('removed-member', {
    count: 4,
    founders: 4,
    block: 192,
    story: true,
    config: { node: { heartbeat: '2s' } },
  });
  const hosts = createNodeHosts();
  afterAll(() => hosts.close());
  const replicaAt = (index: number) => getCluster().replica(index);
  const countConnectionChecks = (replica: Replica): number => replica.output().split(ALL_CLOSED).length - 1;

  it('causes no etcd restart if it disconnects on its own, and nodes stop trusting it', async () => {
    await getCluster().bootstrap();
    const node = await hosts.add(getCluster(), 'node-1');
    await createVmHelpers(replicaAt(0)).waitForNodeState('node-1', 'ready');
    const remaining = [0, 1, 2].map(replicaAt);
    const pids = remaining.map((replica) => replica.etcdPid());
    const { serialNumber } = new X509Certificate(readFileSync(path.join(replicaAt(3).dataDir, 'pki/server.crt')));

    await getCluster().remove(replicaAt(0), replicaAt(3).name);
    await expect
      .poll(() => remaining.map((replica) => countConnectionChecks(replica) > 0), POLL)
      .toEqual([true, true, true]);
    expect(remaining.map((replica) => replica.etcdPid())).toEqual(pids);
    const { revokedSerials } = JSON.parse(readFileSync(path.join(node.dir, 'node/node.json'), 'utf8'));
    expect(revokedSerials).toContain(serialNumber.toLowerCase().replace(/^0+/, ''));
    await node.kill();
  });

  it('loses its connections to both remaining voters, while no write fails', async () => {
    const connections = [
      await holdPeerConnection(replicaAt(2), replicaAt(0)),
      await holdPeerConnection(replicaAt(2), replicaAt(1)),
    ];
    const before = [0, 1].map((index) => countConnectionChecks(replicaAt(index)));
    const writes = startClientWrites({ replicas: [replicaAt(0), replicaAt(1)], adminToken: getCluster().adminToken });
    await writes.warmUp();

    await getCluster().remove(replicaAt(0), replicaAt(2).name);
    await expect.poll(() => connections.map(({ isOpen }) => isOpen()), POLL).toEqual([false, false]);
    await expect
      .poll(() => before.map((count, index) => countConnectionChecks(replicaAt(index)) > count), POLL)
      .toEqual([true, true]);
    await getCluster().waitVoters(replicaAt(0), [replicaAt(0).name, replicaAt(1).name]);
    const { failed, longestStalls } = await writes.stop();
    process.stderr.write(`longest wait for a write: ${longestStalls[0]?.ms} ms\n`);
    expect(failed).toEqual([]);
  });

  it('loses its connection to the last voter, which keeps its acknowledged writes', async () => {
    const connection = await holdPeerConnection(replicaAt(1), replicaAt(0));
    await getCluster().remove(replicaAt(0), replicaAt(1).name);
    await replicaAt(0).mutate('kv.put', { key: 'kept', value: 'yes' });
    await expect.poll(connection.isOpen, POLL).toBe(false);
    await expect.poll(() => replicaAt(0).query('kv.get', { key: 'kept' }), POLL).toMatchObject({ value: 'yes' });
  });
});
