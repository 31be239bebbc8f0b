/** A removed member loses the connections that it already had, and the remaining replicas lose no write. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connect } from 'node:tls';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { createNodeHosts, machinesAt } from '../harness/node-host';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { startClientWrites } from '../traffic/client-writes';

const SOON = { timeout: 90_000, interval: 200 };
const ALL_CLOSED = 'verified that no removed member is connected to etcd';

/** Connects to the peer port of `target` with the certificate of `owner`, and keeps asking for etcd's version. */
const holdPeerConnection = async (owner: Replica, target: Replica) => {
  const [cert, key] = ['crt', 'key'].map((ending) => readFileSync(path.join(owner.dataDir, 'pki', `peer.${ending}`)));
  const socket = connect({
    host: target.address.host,
    port: target.address.peerPort,
    cert,
    key,
    rejectUnauthorized: false,
  });
  const asking = setInterval(() => socket.write('GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n'), 300);
  let received = '';
  socket.on('data', (chunk) => (received += String(chunk)));
  socket.on('error', () => undefined).once('close', () => clearInterval(asking));
  onTestFinished(() => void socket.destroy());
  await expect.poll(() => received, SOON).toContain('200 OK');
  return { isOpen: () => !socket.destroyed };
};

describe('a removed member', { timeout: 180_000 }, () => {
  const present = useCluster('removed-member', {
    count: 4,
    founders: 4,
    block: 192,
    story: true,
    config: { node: { heartbeat: '2s' } },
  });
  const hosts = createNodeHosts();
  afterAll(() => hosts.close());
  const at = (index: number) => present().replica(index);
  const checksAt = (replica: Replica): number => replica.output().split(ALL_CLOSED).length - 1;

  it('causes no restart of etcd if it disconnects by itself, and nodes stop trusting it', async () => {
    await present().found();
    const node = await hosts.add(present(), 'node-1');
    await machinesAt(at(0)).untilNode('node-1', 'ready');
    const remaining = [0, 1, 2].map(at);
    const pids = remaining.map((replica) => replica.etcdPid());
    const { serialNumber } = new X509Certificate(readFileSync(path.join(at(3).dataDir, 'pki/server.crt')));

    await present().remove(at(0), at(3).name);
    await expect.poll(() => remaining.map((replica) => checksAt(replica) > 0), SOON).toEqual([true, true, true]);
    expect(remaining.map((replica) => replica.etcdPid())).toEqual(pids);
    const { endedSerials } = JSON.parse(readFileSync(path.join(node.dir, 'node/node.json'), 'utf8'));
    expect(endedSerials).toContain(serialNumber.toLowerCase().replace(/^0+/, ''));
    await node.kill();
  });

  it('loses its connections to both remaining voters, while no write fails', async () => {
    const connections = [await holdPeerConnection(at(2), at(0)), await holdPeerConnection(at(2), at(1))];
    const before = [0, 1].map((index) => checksAt(at(index)));
    const writes = startClientWrites({ replicas: [at(0), at(1)], adminToken: present().adminToken });
    await writes.warmUp();

    await present().remove(at(0), at(2).name);
    await expect.poll(() => connections.map(({ isOpen }) => isOpen()), SOON).toEqual([false, false]);
    await expect.poll(() => before.map((count, index) => checksAt(at(index)) > count), SOON).toEqual([true, true]);
    await present().waitVoters(at(0), [at(0).name, at(1).name]);
    const { failed, longestStalls } = await writes.stop();
    process.stderr.write(`longest wait for a write: ${longestStalls[0]?.ms} ms\n`);
    expect(failed).toEqual([]);
  });

  it('loses its connection to the last voter, which keeps what it had acknowledged', async () => {
    const connection = await holdPeerConnection(at(1), at(0));
    await present().remove(at(0), at(1).name);
    await at(0).tell('kv.put', { key: 'kept', value: 'yes' });
    await expect.poll(connection.isOpen, SOON).toBe(false);
    await expect.poll(() => at(0).ask('kv.get', { key: 'kept' }), SOON).toMatchObject({ value: 'yes' });
  });
});
