import { access, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { ClusterStatusSchema, MemberListSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { startTcpProxy, type TcpProxy } from '@quorate/etcd/testing/tcp-proxy';
import { requestJson } from '@quorate/kit/http-json';
import { isProcessAlive } from '@quorate/kit/process-info';
import { createClusterCa } from '@quorate/pki/ca';
import { writeClusterCa } from '@quorate/pki/ca-files';
import { createClusterKey, saveClusterKey } from '@quorate/pki/cluster-key';
import { revocationFile } from '@quorate/pki/revocation-list';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { newJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { keys } from '../platform/store/keys';
import { createLocalReplica, etcdctlAt, type LocalReplica, type Run } from './testing/local-replica';

const replicas: LocalReplica[] = [];
const create = async (address: string, name = 'n0'): Promise<LocalReplica> => {
  const replica = await createLocalReplica(address, name);
  replicas.push(replica);
  return replica;
};
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
});
const members = async (replica: LocalReplica) =>
  MemberListSchema.parse(await replica.call('query', 'cluster.members')).members;
const keyFileOf = (replica: LocalReplica): string => join(replica.dataDir, 'ca', 'cluster.key');
const conditionsOf = async (replica: LocalReplica) => (await status(replica)).healthChecks.map(({ code }) => code);
const etcdPid = async (replica: LocalReplica): Promise<number> =>
  JSON.parse(await readFile(join(replica.dataDir, 'etcd.pid'), 'utf8')).pid as number;
const status = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));

describe('a single replica', () => {
  let replica: LocalReplica;
  let run: Run;
  beforeAll(async () => {
    replica = await create('127.0.24.141');
  });

  it('serves after its first start: CA, token and one voter are made without any input', async () => {
    run = await replica.serve();
    expect(await members(replica)).toMatchObject([{ name: 'n0', role: 'voter', isLeader: true, phase: 'ready' }]);
    // What it remembers is written in the background.
    await expect
      .poll(() => readdir(replica.dataDir))
      .toEqual(expect.arrayContaining(['access-cache.json', 'ca', 'etcd', 'identity.json', 'members.json', 'pki']));
    const { status: ready } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080/readyz` });
    expect(ready).toBe(200);
  });

  it('cannot be started twice on the same data, and says who holds them', async () => {
    expect(await replica.start().end).toMatchObject({ code: 'DATA_DIR_LOCKED', data: { pid: process.pid } });
    expect((await replica.state())?.stage).toBe('serving');
  });

  it('ends to be started anew when that is asked for, its etcd with it', async () => {
    const pid = await etcdPid(replica);
    expect((await replica.admin('POST', '/local/restart')).status).toBe(202);
    expect(await run.end).toBe('restart');
    expect(await isProcessAlive(pid, null)).toBe(false);
    expect(await readdir(replica.dataDir)).not.toContain('quorated.lock');
  });

  it('resumes whatever the mode says, and tells the others when its peer URL changed', {
    tags: ['extended'],
  }, async () => {
    const url = 'https://127.0.24.142:2380';
    const cluster_join = { cp_url: 'https://127.0.24.199:8443', token: 'x', ca_fingerprint: 'y' };
    run = await replica.serve({ etcd: { mode: 'join', peer_url: url }, cluster_join });
    expect((await status(replica)).healthChecks.map(({ code }) => code)).toContain('MODE_IGNORED');
    await expect.poll(async () => (await members(replica)).map(({ peerUrls }) => peerUrls)).toEqual([[url]]);
    expect(await run.stop()).toBe('stopped');
  });

  it('tells them also when it died between writing that down and telling', { tags: ['extended'] }, async () => {
    const file = join(replica.dataDir, 'identity.json');
    await writeFile(file, (await readFile(file, 'utf8')).replace('127.0.24.142:2380', '127.0.24.141:2380'));
    run = await replica.serve();
    await expect.poll(async () => (await members(replica))[0]?.peerUrls).toEqual(['https://127.0.24.141:2380']);
    await run.stop();
  });

  it('does not start under another name, and names both', async () => {
    expect(await replica.start({ etcd: { name: 'n9' } }).end).toMatchObject({
      code: 'IDENTITY_MISMATCH',
      message: expect.stringMatching(/n0.*n9/),
    });
  });

  it('does not start with the CA of another cluster, and names both sides', async () => {
    const files = {
      certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
      keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
    };
    const certPem = await readFile(files.certFile, 'utf8');
    const keyPem = await readFile(files.keyFile, 'utf8');
    const { clusterId } = JSON.parse(await readFile(join(replica.dataDir, 'identity.json'), 'utf8'));
    const stranger = await createClusterCa({ now: Date.now });
    await writeClusterCa(files, stranger);
    expect(await replica.start().end).toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringMatching(new RegExp(`${clusterId}.*${stranger.clusterId}`)),
    });
    // Even with an identity to match: the row in etcd knows better.
    const identity = join(replica.dataDir, 'identity.json');
    const text = await readFile(identity, 'utf8');
    await writeFile(identity, text.replace(clusterId, stranger.clusterId));
    expect(await replica.start().end).toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringContaining(files.certFile),
      data: { fileFingerprint: stranger.fingerprint, rowFingerprint: expect.stringMatching(/^sha256:/) },
    });
    await writeFile(identity, text);
    await writeFile(files.certFile, certPem);
    await writeFile(files.keyFile, keyPem);
    run = await replica.serve();
    expect(await members(replica)).toHaveLength(1);
    await run.stop();
  });
});

describe('the cluster key of a single replica', { tags: ['extended'] }, () => {
  let replica: LocalReplica;
  let text: string;
  beforeAll(async () => {
    replica = await create('127.0.24.149');
    await (await replica.serve()).stop();
    text = await readFile(keyFileOf(replica), 'utf8');
  });

  it('is made at the first start, for its owner alone', async () => {
    expect(text).toMatch(/^quorate-cluster-key-v1\./);
    expect((await stat(keyFileOf(replica))).mode & 0o777).toBe(0o600);
  });

  it('that is another than the one in the row keeps it from starting, and names both', async () => {
    const other = createClusterKey();
    await saveClusterKey(keyFileOf(replica), other);
    expect(await replica.start().end).toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(new RegExp(`${keyFileOf(replica)}.*${other.key.keyId}.*recorded in etcd`)),
    });
  });

  it('that is damaged keeps it from starting, and names the file', async () => {
    await writeFile(keyFileOf(replica), text.replace('v1.', 'v1.x'));
    expect(await replica.start().end).toMatchObject({
      code: 'CLUSTER_KEY_INVALID',
      message: expect.stringContaining(keyFileOf(replica)),
    });
  });

  it('that is lost is a condition, not the end: it serves, makes no other, and takes the old one when that is put back', async () => {
    await rm(keyFileOf(replica));
    const run = await replica.serve();
    await expect.poll(() => conditionsOf(replica)).toContain('CLUSTER_KEY_MISSING');
    await expect(access(keyFileOf(replica))).rejects.toThrow();
    await writeFile(keyFileOf(replica), text);
    await expect.poll(() => conditionsOf(replica), { timeout: 20_000 }).not.toContain('CLUSTER_KEY_MISSING');
    await run.stop();
  });
});

describe('a first start that fails', { tags: ['extended'] }, () => {
  it('because a port is taken says so, and succeeds once it is free', async () => {
    const replica = await create('127.0.24.143');
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen({ host: replica.address, port: 2380 }, resolve));
    expect(await replica.start().end).toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use' } });
    await new Promise<void>((resolve) => blocker.close(() => resolve()));
    await replica.serve();
    expect(await members(replica)).toHaveLength(1);
    await replica.remove();
  });

  it('because the port of a listener is taken leaves no data of etcd', async () => {
    const replica = await create('127.0.24.143');
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen({ host: replica.address, port: 8080 }, resolve));
    expect(await replica.start().end).toMatchObject({ code: 'LISTEN_FAILED' });
    await new Promise<void>((resolve) => blocker.close(() => resolve()));
    expect(await readdir(replica.dataDir)).not.toContain('etcd');
    await replica.remove();
  });

  it('because the others are not there yet can be stopped at any time', async () => {
    const replica = await create('127.0.24.144');
    await writeClusterCa(
      {
        certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
        keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
      },
      await createClusterCa({ now: Date.now }),
    );
    await saveClusterKey(keyFileOf(replica), createClusterKey());
    const run = replica.start({
      etcd: { mode: 'bootstrap', initial_cluster: 'n0=https://127.0.24.144:2380,n1=https://127.0.24.145:2380' },
    });
    await expect.poll(async () => (await replica.state())?.log, { timeout: 20_000 }).toContain('waiting for etcd');
    const { status: ready, json } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080/readyz` });
    expect([ready, json]).toMatchObject([503, { reason: expect.stringMatching(/etcd|starting/) }]);
    const startedAt = performance.now();
    expect(await run.stop()).toBe('stopped');
    expect(performance.now() - startedAt).toBeLessThan(8_000);
    await replica.remove();
  });
});

describe('a second replica', { tags: ['extended'] }, () => {
  let first: LocalReplica;
  let second: LocalReplica;
  /** The wire between the joiner and the replica listener of the first one, which advertises it instead of its own address. */
  let wire: TcpProxy;
  beforeAll(async () => {
    [first, second, wire] = await Promise.all([
      create('127.0.24.146', 'n0'),
      create('127.0.24.147', 'n1'),
      startTcpProxy('https://127.0.24.146:8443', '127.0.24.148'),
    ]);
    // Nobody is promoted but on the word of the joiner itself.
    await first.serve({ membership: { promote_interval: '1h' }, replica: { advertise_url: wire.url } });
  });
  afterAll(() => wire?.close());
  const mint = async () =>
    CreateJoinTokenOutputSchema.parse(await first.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
  /** What `quorated join` leaves for the daemon: token, configuration, and the wish to replace local data. */
  const joinConfig = async (minted: Awaited<ReturnType<typeof mint>>) => {
    await writeJoinerState(second.dataDir, newJoinerState('n1', true));
    const path = join(second.dataDir, 'join-token');
    await writeFile(path, minted.plaintext);
    return {
      etcd: { mode: 'join' },
      cluster_join: {
        cp_url: `https://${first.address}:8443`,
        token_path: path,
        ca_fingerprint: minted.caFingerprint,
        timeout: '5s',
      },
    };
  };
  const sidecar = () =>
    access(join(second.dataDir, 'join', 'state.json')).then(
      () => true,
      () => false,
    );

  it('with data of its own goes on with them when its join is refused', async () => {
    const before = await second.serve();
    await before.stop();
    const minted = await mint();
    await first.call('mutation', 'joinTokens.revoke', { id: minted.token.id });
    const run = second.start(await joinConfig(minted));
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([{ code: 'JOIN_TOKEN_INVALID' }]);
    expect(await sidecar()).toBe(false);
    const after = await second.serve();
    expect(await members(second)).toHaveLength(1);
    await after.stop();
  });

  /** Joins as far as a learner. From then on the joiner is cut off, and its etcd is not. */
  const beginCutOff = async () => {
    const failpoint = (point: string) => {
      if (point === 'joiner:installed') wire.mute(true);
    };
    const run = second.start(await joinConfig(await mint()), { failpoint });
    const learner = async () => (await members(first)).find(({ role }) => role === 'learner');
    await expect.poll(async () => (await learner())?.phase, { timeout: 20_000 }).toBe('catching-up');
    return { run, id: (await learner())?.id ?? '', pid: await etcdPid(second) };
  };
  const etcdAfter = async (pid: number): Promise<number> => {
    let last = pid;
    const isNext = async () => {
      last = await etcdPid(second).catch(() => last);
      return last !== pid;
    };
    await expect.poll(isNext, { timeout: 20_000, interval: 5 }).toBe(true);
    return last;
  };
  const expectOldData = async (run: Run, why: string): Promise<void> => {
    wire.cut();
    wire.mute(false);
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([{ code: 'JOIN_ROLLED_BACK', message: expect.stringContaining(why) }]);
    expect(await sidecar()).toBe(false);
    const after = await second.serve();
    expect(await members(second)).toMatchObject([{ name: 'n1', role: 'voter' }]);
    await after.stop();
    await expect.poll(async () => (await members(first)).length).toBe(1);
  };

  it('is given its old data back when its join is gone, although its etcd ends for good before it has heard of that', async () => {
    const { run, id, pid } = await beginCutOff();
    // Past the daemon, which would end the learner's certificates: whether its etcd is told before that is a race.
    const etcdctl = (...args: readonly string[]) => etcdctlAt(first, ...args);
    await etcdctl('member', 'remove', id);
    // It is started once more, is told that it is no member, and ends for good.
    const last = await etcdAfter(pid);
    await expect.poll(() => isProcessAlive(last, null), { timeout: 20_000 }).toBe(false);
    await etcdctl('del', '--prefix', keys.joins);
    await etcdctl('del', keys.admission);
    await expectOldData(run, 'no record of this join');
  });

  it('is given its old data back when the cluster undoes the join, although its etcd is refused before it can be told', async () => {
    const { run, id, pid } = await beginCutOff();
    const ended = () => readFile(revocationFile(join(first.dataDir, 'pki')), 'base64');
    const before = await ended();
    process.kill(pid, 'SIGSTOP');
    await first.call('mutation', 'cluster.removeMember', { id });
    await expect.poll(ended).not.toBe(before);
    process.kill(pid, 'SIGKILL');
    await etcdAfter(pid);
    await expectOldData(run, 'removed by');
  });

  it('becomes a voter with CA key and cluster key, and keeps nothing of its token', async () => {
    const config = await joinConfig(await mint());
    const run = await second.serve(config);
    expect((await second.state())?.log).toEqual(
      expect.arrayContaining(['promoted to voter', 'CA key received', 'cluster key received', 'ready']),
    );
    expect((await members(second)).map(({ name, role }) => [name, role])).toEqual([
      ['n0', 'voter'],
      ['n1', 'voter'],
    ]);
    expect(await sidecar()).toBe(false);
    await expect(access(config.cluster_join.token_path)).rejects.toThrow();
    expect(await readFile(join(second.dataDir, 'ca', 'cluster-ca.key'), 'utf8')).toBe(
      await readFile(join(first.dataDir, 'ca', 'cluster-ca.key'), 'utf8'),
    );
    expect(await readFile(keyFileOf(second), 'utf8')).toBe(await readFile(keyFileOf(first), 'utf8'));
    expect((await stat(keyFileOf(second))).mode & 0o777).toBe(0o600);
    expect(await conditionsOf(second)).not.toContain('CLUSTER_KEY_MISSING');
    expect(await run.stop()).toBe('stopped');
  });

  it('resumes as what it became, without its token, and fetches a cluster key that it lost', async () => {
    await rm(keyFileOf(second));
    await second.serve({
      etcd: { mode: 'join' },
      cluster_join: { cp_url: `https://${first.address}:8443`, token_path: '/nonexistent', ca_fingerprint: 'x' },
    });
    expect((await members(second)).map(({ role }) => role)).toEqual(['voter', 'voter']);
    expect((await status(second)).healthChecks.map(({ code }) => code)).not.toContain('MODE_IGNORED');
    await expect
      .poll(() => readFile(keyFileOf(second), 'utf8').catch(() => null), { timeout: 20_000 })
      .toBe(await readFile(keyFileOf(first), 'utf8'));
  });
});
