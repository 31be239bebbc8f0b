// Runs two real daemons, removes the second from the cluster, and checks that it is locked out until its rejoin is
// approved.

import { readdir, readFile } from 'node:fs/promises';
import https from 'node:https';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { createReplicaClient } from '@quorate/host/replica-client';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';

const ADDRESS = '127.0.107.20';
const OTHER = '127.0.107.21';
const POLL_OPTIONS = { timeout: 90_000, interval: 250 };

type Status = { readonly members: readonly { readonly id: string; readonly name: string; readonly role: string }[] };
type RejoinList = { readonly rejoins: readonly { readonly name: string; readonly state: string }[] };

let quorated: QuoratedHarness;
let first: Host;
let second: Host;
let secondDaemon: Daemon;
const daemons: Daemon[] = [];

const start = async (host: Host): Promise<Daemon> => {
  const daemon = quorated.serve(host.configFile);
  daemons.push(daemon);
  await daemon.ready();
  return daemon;
};
const members = async () => ((await first.call('query', 'cluster.status')) as Status).members;
const voters = async () => (await members()).filter(({ role }) => role === 'voter').map(({ name }) => name);
const rejoinRequests = async () =>
  ((await first.call('query', 'cluster.rejoins')) as RejoinList).rejoins.map(({ name, state }) => `${name} ${state}`);
const remove = async (name: string): Promise<void> => {
  const id = (await members()).find((member) => member.name === name)?.id ?? '';
  await first.call('mutation', 'cluster.removeMember', { id, force: true });
};

beforeAll(async () => {
  quorated = await createQuoratedHarness();
  first = await createHost(quorated.directory, { name: 'n0', address: ADDRESS });
  await start(first);
  const joinToken = (await first.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as {
    plaintext: string;
    caFingerprint: string;
  };
  const joinConfig = `  mode: join\ncluster_join: { cp_url: "https://${ADDRESS}:8443", token: "${joinToken.plaintext}", ca_fingerprint: "${joinToken.caFingerprint}" }\n`;
  second = await createHost(quorated.directory, { name: 'n1', address: OTHER, etcd: joinConfig });
  secondDaemon = await start(second);
}, 240_000);
afterAll(() => quorated?.remove());

/** Copies the second host's certificates, and returns the requests that an attacker could make with them. */
const copyCertificates = async () => {
  const read = (name: string) => readFile(join(second.dataDir, 'pki', name), 'utf8');
  const ca = await readFile(join(second.dataDir, 'ca/cluster-ca.crt'), 'utf8');
  const replica = { cert: await read('replica.crt'), key: await read('replica.key') };
  const peer = { cert: await read('peer.crt'), key: await read('peer.key') };
  const callReplica = async (method: 'GET' | 'POST', path: string): Promise<string | null> => {
    const client = createReplicaClient({ ...pinnedTlsOptions(ca), ...replica });
    const response = client.call({ url: `https://${ADDRESS}:8443`, method, path, schema: z.unknown() });
    return response
      .then(
        () => null,
        (error: unknown) => toAppError(error).code,
      )
      .finally(client.close);
  };
  const requestEtcd = (agent: https.Agent) =>
    new Promise<Socket | null>((resolve) => {
      const request = https.get(
        { host: ADDRESS, port: 2380, path: '/members', agent, ca, checkServerIdentity: () => undefined, ...peer },
        (response) => {
          // Read the socket now, because the response returns it to the agent when it ends.
          const { socket } = response;
          response.resume().once('end', () => resolve(socket));
        },
      );
      request.once('error', () => resolve(null));
    });
  return {
    tryReplicaListener: async () => [
      await callReplica('GET', '/v1/replica/status'),
      await callReplica('GET', '/v1/replica/snapshots/quorate-20260606T031500Z.db'),
      await callReplica('POST', '/v1/replica/ca-key'),
    ],
    reachesEtcd: async () => (await requestEtcd(new https.Agent({ maxCachedSessions: 0 }))) !== null,
    /** Opens a connection to etcd that is never idle for long enough to time out. */
    holdEtcd: async () => {
      const agent = new https.Agent({ keepAlive: true, maxSockets: 1, localAddress: OTHER });
      const socket = await requestEtcd(agent);
      expect(socket).not.toBeNull();
      return { isOpen: async () => (await requestEtcd(agent)) === socket };
    },
  };
};

describe('a replica that was removed', { timeout: 240_000 }, () => {
  it('loses access, requests a rejoin, and becomes a voter again after approval, with its old data set aside', async () => {
    await expect.poll(voters, POLL_OPTIONS).toEqual(['n0', 'n1']);
    const attacker = await copyCertificates();
    expect(await attacker.tryReplicaListener()).toEqual([null, 'NOT_FOUND', null]);
    expect(await attacker.reachesEtcd()).toBe(true);
    const connection = await attacker.holdEtcd();
    await remove('n1');
    await expect.poll(connection.isOpen, POLL_OPTIONS).toBe(false);
    await expect
      .poll(attacker.tryReplicaListener, POLL_OPTIONS)
      .toEqual(['CERTIFICATE_REVOKED', 'CERTIFICATE_REVOKED', 'CERTIFICATE_REVOKED']);
    await expect.poll(attacker.reachesEtcd, POLL_OPTIONS).toBe(false);
    await expect.poll(rejoinRequests, POLL_OPTIONS).toEqual(['n1 waiting']);
    expect(secondDaemon.stdout()).toContain('quorate cluster member rejoin --approve n1');
    await first.call('mutation', 'cluster.approveRejoin', { name: 'n1' });
    await expect.poll(voters, POLL_OPTIONS).toEqual(['n0', 'n1']);
    await expect
      .poll(async () => ((await second.call('query', 'cluster.status')) as Status).members.length, POLL_OPTIONS)
      .toBe(2);
    expect((await readdir(join(second.dataDir, 'set-aside'))).length).toBeGreaterThan(0);
  });

  it('exits with MEMBER_REMOVED when its rejoin is denied', async () => {
    await remove('n1');
    await expect.poll(rejoinRequests, POLL_OPTIONS).toEqual(['n1 waiting']);
    await first.call('mutation', 'cluster.denyRejoin', { name: 'n1' });
    expect(await secondDaemon.exited).toBe(getErrorDefinition('MEMBER_REMOVED').exit);
    expect(secondDaemon.stderr()).toContain('MEMBER_REMOVED');
    expect(await rejoinRequests()).toEqual(['n1 refused']);
  });

  it('rejoins a later generation after its denied request is approved', async () => {
    const [running] = daemons;
    running?.signal('SIGTERM');
    await running?.exited;
    const recovered = await quorated.run(
      'recover',
      'apply',
      '--accept-loss',
      '--confirm',
      'n0-g2',
      '--config',
      first.configFile,
    );
    expect([recovered.code, recovered.stderr]).toEqual([0, '']);
    await start(first);
    await first.call('mutation', 'cluster.approveRejoin', { name: 'n1' });
    const restarted = quorated.serve(second.configFile);
    await restarted.ready();
    expect(restarted.stdout()).not.toContain('waiting for an administrator to approve the rejoin');
    await expect.poll(voters, POLL_OPTIONS).toEqual(['n0', 'n1']);
    expect(await second.call('query', 'cluster.status')).toMatchObject({ generation: 2 });
  });
});
