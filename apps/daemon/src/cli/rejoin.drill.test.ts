import { readdir, readFile } from 'node:fs/promises';
import https from 'node:https';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import { createReplicaClient } from '@quorate/host/replica-client';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createHost, type Daemon, type Host, openQuorated, type Quorated } from './testing/quorated';

const ADDRESS = '127.0.107.20';
const OTHER = '127.0.107.21';
const WAIT = { timeout: 90_000, interval: 250 };

type Status = { readonly members: readonly { readonly id: string; readonly name: string; readonly role: string }[] };
type Asking = { readonly rejoins: readonly { readonly name: string; readonly state: string }[] };

let quorated: Quorated;
let first: Host;
let second: Host;
let leaver: Daemon;
const daemons: Daemon[] = [];

const start = async (host: Host): Promise<Daemon> => {
  const daemon = quorated.serve(host.configFile);
  daemons.push(daemon);
  await daemon.ready();
  return daemon;
};
const members = async () => ((await first.call('query', 'cluster.status')) as Status).members;
const voters = async () => (await members()).filter(({ role }) => role === 'voter').map(({ name }) => name);
const asking = async () =>
  ((await first.call('query', 'cluster.rejoins')) as Asking).rejoins.map(({ name, state }) => `${name} ${state}`);
const remove = async (name: string): Promise<void> => {
  const id = (await members()).find((one) => one.name === name)?.id ?? '';
  await first.call('mutation', 'cluster.removeMember', { id, force: true });
};

beforeAll(async () => {
  quorated = await openQuorated();
  first = await createHost(quorated.directory, { name: 'n0', address: ADDRESS });
  await start(first);
  const minted = (await first.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as {
    plaintext: string;
    caFingerprint: string;
  };
  const block = `  mode: join\ncluster_join: { cp_url: "https://${ADDRESS}:8443", token: "${minted.plaintext}", ca_fingerprint: "${minted.caFingerprint}" }\n`;
  second = await createHost(quorated.directory, { name: 'n1', address: OTHER, etcd: block });
  leaver = await start(second);
}, 240_000);
afterAll(() => quorated?.remove());

/** What somebody can do who has copied the certificates of the second host, from there. */
const keepCertificates = async () => {
  const read = (name: string) => readFile(join(second.dataDir, 'pki', name), 'utf8');
  const ca = await readFile(join(second.dataDir, 'ca/cluster-ca.crt'), 'utf8');
  const replica = { cert: await read('replica.crt'), key: await read('replica.key') };
  const peer = { cert: await read('peer.crt'), key: await read('peer.key') };
  const ask = async (method: 'GET' | 'POST', path: string): Promise<string | null> => {
    const client = createReplicaClient({ ...pinnedTlsOptions(ca), ...replica });
    const answer = client.call({ url: `https://${ADDRESS}:8443`, method, path, schema: z.unknown() });
    return answer
      .then(
        () => null,
        (error: unknown) => toAppError(error).code,
      )
      .finally(client.close);
  };
  const askEtcd = (agent: https.Agent) =>
    new Promise<Socket | null>((resolve) => {
      const request = https.get(
        { host: ADDRESS, port: 2380, path: '/members', agent, ca, checkServerIdentity: () => undefined, ...peer },
        (answer) => {
          // It gives its socket back to the agent when it ends.
          const { socket } = answer;
          answer.resume().once('end', () => resolve(socket));
        },
      );
      request.once('error', () => resolve(null));
    });
  return {
    tryReplicaListener: async () => [
      await ask('GET', '/v1/replica/status'),
      await ask('GET', '/v1/replica/snapshots/quorate-20260606T031500Z.db'),
      await ask('POST', '/v1/replica/ca-key'),
    ],
    reachesEtcd: async () => (await askEtcd(new https.Agent({ maxCachedSessions: 0 }))) !== null,
    /** A connection that is never idle for long enough to be closed. */
    holdEtcd: async () => {
      const agent = new https.Agent({ keepAlive: true, maxSockets: 1, localAddress: OTHER });
      const socket = await askEtcd(agent);
      expect(socket).not.toBeNull();
      return { isOpen: async () => (await askEtcd(agent)) === socket };
    },
  };
};

describe('a replica that was removed', { timeout: 240_000 }, () => {
  it('asks to come back, waits, and is a voter again when it is approved; its old data are set aside', async () => {
    await expect.poll(voters, WAIT).toEqual(['n0', 'n1']);
    const kept = await keepCertificates();
    expect(await kept.tryReplicaListener()).toEqual([null, 'NOT_FOUND', null]);
    expect(await kept.reachesEtcd()).toBe(true);
    const held = await kept.holdEtcd();
    await remove('n1');
    await expect.poll(held.isOpen, WAIT).toBe(false);
    await expect
      .poll(kept.tryReplicaListener, WAIT)
      .toEqual(['CERTIFICATE_REVOKED', 'CERTIFICATE_REVOKED', 'CERTIFICATE_REVOKED']);
    await expect.poll(kept.reachesEtcd, WAIT).toBe(false);
    await expect.poll(asking, WAIT).toEqual(['n1 waiting']);
    expect(leaver.stdout()).toContain('quorate cluster rejoin approve n1');
    await first.call('mutation', 'cluster.approveRejoin', { name: 'n1' });
    await expect.poll(voters, WAIT).toEqual(['n0', 'n1']);
    await expect
      .poll(async () => ((await second.call('query', 'cluster.status')) as Status).members.length, WAIT)
      .toBe(2);
    expect((await readdir(join(second.dataDir, 'set-aside'))).length).toBeGreaterThan(0);
  });

  it('ends as before once it is refused, and says that it was removed', async () => {
    await remove('n1');
    await expect.poll(asking, WAIT).toEqual(['n1 waiting']);
    await first.call('mutation', 'cluster.denyRejoin', { name: 'n1' });
    expect(await leaver.ended).toBe(errorRow('MEMBER_REMOVED').exit);
    expect(leaver.stderr()).toContain('MEMBER_REMOVED');
    expect(await asking()).toEqual(['n1 refused']);
  });

  it('comes back into a later generation too, once what was refused is approved', async () => {
    const [running] = daemons;
    running?.signal('SIGTERM');
    await running?.ended;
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
    const back = quorated.serve(second.configFile);
    await back.ready();
    expect(back.stdout()).not.toContain('waiting for an administrator to approve the rejoin');
    await expect.poll(voters, WAIT).toEqual(['n0', 'n1']);
    expect(await second.call('query', 'cluster.status')).toMatchObject({ generation: 2 });
  });
});
