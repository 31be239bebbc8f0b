// Tests the startup, restart and join of in-process replicas with real etcd. The tests in each group run in order.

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
import { createLocalReplica, type LocalReplica, type Run, runEtcdctl } from './testing/local-replica';

const replicas: LocalReplica[] = [];
const createReplica = async (address: string, name = 'n0'): Promise<LocalReplica> => {
  const replica = await createLocalReplica(address, name);
  replicas.push(replica);
  return replica;
};
afterAll(async () => {
  for (const replica of replicas.splice(0)) await replica.remove();
});
const listMembers = async (replica: LocalReplica) =>
  MemberListSchema.parse(await replica.call('query', 'cluster.members')).members;
const getKeyFile = (replica: LocalReplica): string => join(replica.dataDir, 'ca', 'cluster.key');
const listHealthCheckCodes = async (replica: LocalReplica) =>
  (await status(replica)).healthChecks.map(({ code }) => code);
const readEtcdPid = async (replica: LocalReplica): Promise<number> =>
  JSON.parse(await readFile(join(replica.dataDir, 'etcd.pid'), 'utf8')).pid as number;
const status = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));

describe('a single replica', () => {
  let replica: LocalReplica;
  let run: Run;
  beforeAll(async () => {
    replica = await createReplica('127.0.24.141');
  });

  it('serves after its first start, and creates a CA and one voter without any input', async () => {
    run = await replica.serve();
    expect(await listMembers(replica)).toMatchObject([{ name: 'n0', role: 'voter', isLeader: true, phase: 'ready' }]);
    // The cache files are written in the background.
    await expect
      .poll(() => readdir(replica.dataDir))
      .toEqual(expect.arrayContaining(['access-cache.json', 'ca', 'etcd', 'identity.json', 'members.json', 'pki']));
    const { status: ready } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080/readyz` });
    expect(ready).toBe(200);
  });

  it('cannot be started twice on the same data, and reports the process that holds the lock', async () => {
    expect(await replica.start().end).toMatchObject({ code: 'DATA_DIR_LOCKED', data: { pid: process.pid } });
    expect((await replica.state())?.stage).toBe('serving');
  });

  it('stops together with its etcd when a restart is requested', async () => {
    const pid = await readEtcdPid(replica);
    expect((await replica.admin('POST', '/local/restart')).status).toBe(202);
    expect(await run.end).toBe('restart');
    expect(await isProcessAlive(pid, null)).toBe(false);
    expect(await readdir(replica.dataDir)).not.toContain('quorated.lock');
  });

  it('resumes regardless of the configured mode, and updates a changed peer URL in the member list', {
    tags: ['extended'],
  }, async () => {
    const url = 'https://127.0.24.142:2380';
    const cluster_join = { cp_url: 'https://127.0.24.199:8443', token: 'x', ca_fingerprint: 'y' };
    run = await replica.serve({ etcd: { mode: 'join', peer_url: url }, cluster_join });
    expect((await status(replica)).healthChecks.map(({ code }) => code)).toContain('MODE_IGNORED');
    await expect.poll(async () => (await listMembers(replica)).map(({ peerUrls }) => peerUrls)).toEqual([[url]]);
    expect(await run.stop()).toBe('stopped');
  });

  it('updates the member list even if it crashed after saving the new peer URL locally', {
    tags: ['extended'],
  }, async () => {
    const file = join(replica.dataDir, 'identity.json');
    await writeFile(file, (await readFile(file, 'utf8')).replace('127.0.24.142:2380', '127.0.24.141:2380'));
    run = await replica.serve();
    await expect.poll(async () => (await listMembers(replica))[0]?.peerUrls).toEqual(['https://127.0.24.141:2380']);
    await run.stop();
  });

  it('does not start under a different name, and reports both names', async () => {
    expect(await replica.start({ etcd: { name: 'n9' } }).end).toMatchObject({
      code: 'IDENTITY_MISMATCH',
      message: expect.stringMatching(/n0.*n9/),
    });
  });

  it("does not start with another cluster's CA, and reports both clusters", async () => {
    const files = {
      certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
      keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
    };
    const certPem = await readFile(files.certFile, 'utf8');
    const keyPem = await readFile(files.keyFile, 'utf8');
    const { clusterId } = JSON.parse(await readFile(join(replica.dataDir, 'identity.json'), 'utf8'));
    const foreignCa = await createClusterCa({ now: Date.now });
    await writeClusterCa(files, foreignCa);
    expect(await replica.start().end).toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringMatching(new RegExp(`${clusterId}.*${foreignCa.clusterId}`)),
    });
    // Even if the identity file matches the CA, the record in etcd reveals the mismatch.
    const identity = join(replica.dataDir, 'identity.json');
    const text = await readFile(identity, 'utf8');
    await writeFile(identity, text.replace(clusterId, foreignCa.clusterId));
    expect(await replica.start().end).toMatchObject({
      code: 'CA_DIVERGED',
      message: expect.stringContaining(files.certFile),
      data: { fileFingerprint: foreignCa.fingerprint, rowFingerprint: expect.stringMatching(/^sha256:/) },
    });
    await writeFile(identity, text);
    await writeFile(files.certFile, certPem);
    await writeFile(files.keyFile, keyPem);
    run = await replica.serve();
    expect(await listMembers(replica)).toHaveLength(1);
    await run.stop();
  });
});

describe('the cluster key of a single replica', { tags: ['extended'] }, () => {
  let replica: LocalReplica;
  let text: string;
  beforeAll(async () => {
    replica = await createReplica('127.0.24.149');
    await (await replica.serve()).stop();
    text = await readFile(getKeyFile(replica), 'utf8');
  });

  it('is created at the first start, and is readable only by its owner', async () => {
    expect(text).toMatch(/^quorate-cluster-key-v1\./);
    expect((await stat(getKeyFile(replica))).mode & 0o777).toBe(0o600);
  });

  it('prevents the start if it differs from the key recorded in etcd, and the error names both', async () => {
    const other = createClusterKey();
    await saveClusterKey(getKeyFile(replica), other);
    expect(await replica.start().end).toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(new RegExp(`${getKeyFile(replica)}.*${other.key.keyId}.*recorded in etcd`)),
    });
  });

  it('prevents the start if it is corrupt, and the error names the file', async () => {
    await writeFile(getKeyFile(replica), text.replace('v1.', 'v1.x'));
    expect(await replica.start().end).toMatchObject({
      code: 'CLUSTER_KEY_INVALID',
      message: expect.stringContaining(getKeyFile(replica)),
    });
  });

  it('fails a health check but is not replaced if it is missing, and is used again once it is restored', async () => {
    await rm(getKeyFile(replica));
    const run = await replica.serve();
    await expect.poll(() => listHealthCheckCodes(replica)).toContain('KEY_MISSING');
    await expect(access(getKeyFile(replica))).rejects.toThrow();
    await writeFile(getKeyFile(replica), text);
    await expect.poll(() => listHealthCheckCodes(replica), { timeout: 20_000 }).not.toContain('KEY_MISSING');
    await run.stop();
  });
});

describe('a first start that fails', { tags: ['extended'] }, () => {
  it('reports that a port is in use, and succeeds once the port is free', async () => {
    const replica = await createReplica('127.0.24.143');
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen({ host: replica.address, port: 2380 }, resolve));
    expect(await replica.start().end).toMatchObject({ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use' } });
    await new Promise<void>((resolve) => blocker.close(() => resolve()));
    await replica.serve();
    expect(await listMembers(replica)).toHaveLength(1);
    await replica.remove();
  });

  it("leaves no etcd data if a listener's port is in use", async () => {
    const replica = await createReplica('127.0.24.143');
    const blocker = createServer();
    await new Promise<void>((resolve) => blocker.listen({ host: replica.address, port: 8080 }, resolve));
    expect(await replica.start().end).toMatchObject({ code: 'LISTEN_FAILED' });
    await new Promise<void>((resolve) => blocker.close(() => resolve()));
    expect(await readdir(replica.dataDir)).not.toContain('etcd');
    await replica.remove();
  });

  it('can be stopped while it waits for the other members', async () => {
    const replica = await createReplica('127.0.24.144');
    await writeClusterCa(
      {
        certFile: join(replica.dataDir, 'ca', 'cluster-ca.crt'),
        keyFile: join(replica.dataDir, 'ca', 'cluster-ca.key'),
      },
      await createClusterCa({ now: Date.now }),
    );
    await saveClusterKey(getKeyFile(replica), createClusterKey());
    const run = replica.start({
      etcd: { mode: 'bootstrap', initial_cluster: 'n0=https://127.0.24.144:2380,n1=https://127.0.24.145:2380' },
    });
    await expect.poll(async () => (await replica.state())?.log, { timeout: 20_000 }).toContain('waiting for etcd');
    const { status: ready, json } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080/readyz` });
    expect([ready, json]).toMatchObject([503, { reason: expect.stringMatching(/etcd|starting/) }]);
    expect(await run.stop()).toBe('stopped');
    await replica.remove();
  });
});

describe('a second replica', { tags: ['extended'] }, () => {
  let first: LocalReplica;
  let second: LocalReplica;
  /** A proxy in front of the first replica's replica listener. The first replica advertises the proxy's URL. */
  let proxy: TcpProxy;
  beforeAll(async () => {
    [first, second, proxy] = await Promise.all([
      createReplica('127.0.24.146', 'n0'),
      createReplica('127.0.24.147', 'n1'),
      startTcpProxy('https://127.0.24.146:8443', '127.0.24.148'),
    ]);
    // With this interval, a learner is promoted only when it requests the promotion itself.
    await first.serve({ membership: { promote_interval: '1h' }, replica: { advertise_url: proxy.url } });
  });
  afterAll(() => proxy?.close());
  const createToken = async () =>
    CreateJoinTokenOutputSchema.parse(await first.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
  /**
   * Prepares a join as `quorated join` does: saves the token and the request to replace local data, and returns the
   * configuration.
   */
  const joinConfig = async (createdToken: Awaited<ReturnType<typeof createToken>>) => {
    await writeJoinerState(second.dataDir, newJoinerState('n1', true));
    const path = join(second.dataDir, 'join-token');
    await writeFile(path, createdToken.plaintext);
    return {
      etcd: { mode: 'join' },
      cluster_join: {
        cp_url: `https://${first.address}:8443`,
        token_path: path,
        ca_fingerprint: createdToken.caFingerprint,
        timeout: '5s',
      },
    };
  };
  const hasJoinState = () =>
    access(join(second.dataDir, 'join', 'state.json')).then(
      () => true,
      () => false,
    );

  it('keeps its existing data if its join is rejected', async () => {
    const before = await second.serve();
    await before.stop();
    const createdToken = await createToken();
    await first.call('mutation', 'joinTokens.revoke', { id: createdToken.token.id });
    const run = second.start(await joinConfig(createdToken));
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([{ code: 'JOIN_TOKEN_INVALID' }]);
    expect(await hasJoinState()).toBe(false);
    const after = await second.serve();
    expect(await listMembers(second)).toHaveLength(1);
    await after.stop();
  });

  /** Starts a join and waits for the learner. The joining daemon then cannot reach the cluster, but its etcd can. */
  const startPartitionedJoin = async () => {
    const failpoint = (point: string) => {
      if (point === 'joiner:installed') proxy.mute(true);
    };
    const run = second.start(await joinConfig(await createToken()), { failpoint });
    const learner = async () => (await listMembers(first)).find(({ role }) => role === 'learner');
    await expect.poll(async () => (await learner())?.phase, { timeout: 20_000 }).toBe('catching-up');
    return { run, id: (await learner())?.id ?? '', pid: await readEtcdPid(second) };
  };
  /** Waits until the second replica has started a new etcd process, and returns the new PID. */
  const waitForNextEtcd = async (pid: number): Promise<number> => {
    let last = pid;
    const hasRestarted = async () => {
      last = await readEtcdPid(second).catch(() => last);
      return last !== pid;
    };
    await expect.poll(hasRestarted, { timeout: 20_000, interval: 5 }).toBe(true);
    return last;
  };
  const expectOldData = async (run: Run, expectedMessage: string): Promise<void> => {
    proxy.cut();
    proxy.mute(false);
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([
      { code: 'JOIN_ROLLED_BACK', message: expect.stringContaining(expectedMessage) },
    ]);
    expect(await hasJoinState()).toBe(false);
    const after = await second.serve();
    expect(await listMembers(second)).toMatchObject([{ name: 'n1', role: 'voter' }]);
    await after.stop();
    await expect.poll(async () => (await listMembers(first)).length).toBe(1);
  };

  it('restores its old data if its join record is gone, even if its etcd fails permanently first', async () => {
    const { run, id, pid } = await startPartitionedJoin();
    // Bypass the daemon, which would revoke the learner's certificates in a race with etcd's removal notice.
    const etcdctl = (...args: readonly string[]) => runEtcdctl(first, ...args);
    await etcdctl('member', 'remove', id);
    // etcd restarts once, learns that it is no longer a member, and exits permanently.
    const last = await waitForNextEtcd(pid);
    await expect.poll(() => isProcessAlive(last, null), { timeout: 20_000 }).toBe(false);
    await etcdctl('del', '--prefix', keys.joins);
    await etcdctl('del', keys.admission);
    await expectOldData(run, 'no record of this join');
  });

  it('restores its old data if the cluster rolls the join back, even if its etcd is rejected before learning of that', async () => {
    const { run, id, pid } = await startPartitionedJoin();
    const readRevocationList = () => readFile(revocationFile(join(first.dataDir, 'pki')), 'base64');
    const before = await readRevocationList();
    process.kill(pid, 'SIGSTOP');
    await first.call('mutation', 'cluster.removeMember', { id });
    await expect.poll(readRevocationList).not.toBe(before);
    process.kill(pid, 'SIGKILL');
    await waitForNextEtcd(pid);
    await expectOldData(run, 'removed by');
  });

  it('becomes a voter, receives the CA key and the cluster key, and deletes its token', async () => {
    const config = await joinConfig(await createToken());
    const run = await second.serve(config);
    expect((await second.state())?.log).toEqual(
      expect.arrayContaining(['promoted to voter', 'CA key received', 'cluster key received', 'ready']),
    );
    expect((await listMembers(second)).map(({ name, role }) => [name, role])).toEqual([
      ['n0', 'voter'],
      ['n1', 'voter'],
    ]);
    expect(await hasJoinState()).toBe(false);
    await expect(access(config.cluster_join.token_path)).rejects.toThrow();
    expect(await readFile(join(second.dataDir, 'ca', 'cluster-ca.key'), 'utf8')).toBe(
      await readFile(join(first.dataDir, 'ca', 'cluster-ca.key'), 'utf8'),
    );
    expect(await readFile(getKeyFile(second), 'utf8')).toBe(await readFile(getKeyFile(first), 'utf8'));
    expect((await stat(getKeyFile(second))).mode & 0o777).toBe(0o600);
    expect(await listHealthCheckCodes(second)).not.toContain('KEY_MISSING');
    expect(await run.stop()).toBe('stopped');
  });

  it('resumes as a voter without its token, and downloads a lost cluster key', async () => {
    await rm(getKeyFile(second));
    await second.serve({
      etcd: { mode: 'join' },
      cluster_join: { cp_url: `https://${first.address}:8443`, token_path: '/nonexistent', ca_fingerprint: 'x' },
    });
    expect((await listMembers(second)).map(({ role }) => role)).toEqual(['voter', 'voter']);
    expect((await status(second)).healthChecks.map(({ code }) => code)).not.toContain('MODE_IGNORED');
    await expect
      .poll(() => readFile(getKeyFile(second), 'utf8').catch(() => null), { timeout: 20_000 })
      .toBe(await readFile(getKeyFile(first), 'utf8'));
  });
});
