/**
 * A running cluster pulls fresh hosts in by their URL: one by one they become voters. Whatever is wrong with a push is told by a code, leaves
 * no usable token, and the host as it was; and a push outlives the replica that made it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import {
  type HostJoinState,
  HostJoinStateSchema,
  type PullInState,
  PullInStateSchema,
} from '@quorate/core/api/push-join';
import { type Problem, ProblemSchema } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { apiTokenFile, makeAdministrator, readApiToken } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { jsonOf } from '../harness/http';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { GaveUp, waitFor } from '../harness/wait-for';

/** A fingerprint of the right form that no CA has. */
const OTHER_FINGERPRINT = `sha256:${'5a'.repeat(32)}`;

describe('a push', () => {
  const present = useCluster('join-push', { count: 4, block: 27, story: true });

  it('has a cluster of one, and a fresh host that runs by itself', { timeout: 60_000 }, async () => {
    const cluster = present();
    await cluster.found();
    await startFresh(cluster.replica(1));
  });

  it('is refused for a wrong pin before the credential is sent', { timeout: 30_000 }, async () => {
    const cluster = present();
    const refused = await pushRefused(cluster, cluster.replica(1), { hostCaFingerprint: OTHER_FINGERPRINT });
    expect(refused).toMatchObject({ code: 'HOST_FINGERPRINT_MISMATCH' });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('is refused for a wrong credential', { timeout: 30_000 }, async () => {
    const cluster = present();
    const refused = await pushRefused(cluster, cluster.replica(1), { credential: cluster.adminToken() });
    expect(refused).toMatchObject({ code: 'HOST_CREDENTIAL_REFUSED' });
    expect(JSON.stringify(refused)).not.toContain(cluster.adminToken());
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('is refused with the words of the host when its name would be taken', { timeout: 30_000 }, async () => {
    const cluster = present();
    const refused = await pushRefused(cluster, cluster.replica(1), { name: 'quorate-0' });
    expect(refused).toMatchObject({
      code: 'HOST_REFUSED',
      data: { host: { code: 'JOIN_NAME_TAKEN' }, failed: [{ id: 'name', verdict: 'fail' }] },
    });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('is refused when nobody answers at the URL', { timeout: 30_000 }, async () => {
    const cluster = present();
    const url = `https://${cluster.replica(1).address.host}:9`;
    expect(await pushRefused(cluster, cluster.replica(1), { url })).toMatchObject({ code: 'HOST_UNREACHABLE' });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('changes nothing and leaves no token when it is only checked', { timeout: 30_000 }, async () => {
    const cluster = present();
    const answer = await pushAnswer(cluster, cluster.replica(1), { checkOnly: true });
    const checked = PullInStateSchema.parse(expectStatus('checking', answer, 202));
    expect(checked).toMatchObject({ phase: 'checked', name: 'quorate-1', error: null });
    expect(checked.checks.map((check) => check.side)).toEqual(expect.arrayContaining(['joiner', 'cluster']));
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('makes the host a voter, followed by the command', { timeout: 90_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const host = cluster.replica(1);
    const config = readFileSync(host.configFile, 'utf8');
    const credentialFile = path.join(cluster.dir, 'host-credential');
    const credential = credentialOf(host);
    writeFileSync(credentialFile, `${credential}\n`, { mode: 0o600 });
    const args = [
      '--url',
      secureUrl(host),
      '--credential-file',
      credentialFile,
      '--host-ca-fingerprint',
      await fingerprintOf(host),
      '--yes',
    ];
    const added = expectSuccess(
      'member add',
      await first.quorate(['cluster', 'member', 'add', ...args], { timeoutMs: 60_000 }),
    );
    expect(added.stdout).toContain('quorate-1 joined the cluster as a voter');
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1']);
    expect(readFileSync(host.configFile, 'utf8')).toBe(config);
    await expectNoUsableToken(cluster);
    expect(first.output() + host.output()).not.toContain(credential);
  });

  it('brings a host in under another name, which stays after a restart', { timeout: 90_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const host = cluster.replica(2);
    await startFresh(host);
    const state = PullInStateSchema.parse(
      expectStatus('pushing', await pushAnswer(cluster, host, { name: 'third' }), 202),
    );
    expect((await followToVoter(first, state)).name).toBe('third');
    await waitFor(() => host.log().filter((line) => line.msg === 'ready').length > 1, {
      timeoutMs: 20_000,
      what: 'the host to serve again',
    });
    await host.stop();
    host.start();
    await waitServing(host);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'third']);
  });

  it('is refused for a host that belongs to a cluster of several', { timeout: 60_000 }, async () => {
    const cluster = present();
    const other = cluster.replica(3);
    await startFresh(other);
    // The fresh host is the cluster that pushes here, and a voter of the cluster of three is asked.
    const voter = cluster.replica(1);
    const args = [
      '--url',
      secureUrl(voter),
      '--credential-file',
      tokenFile(cluster),
      '--host-ca-fingerprint',
      await fingerprintOf(voter),
      '--yes',
      '--json',
    ];
    const command = await other.quorate(['cluster', 'member', 'add', ...args], { timeoutMs: 60_000 });
    expect(ProblemSchema.parse(JSON.parse(command.stderr))).toMatchObject({
      code: 'HOST_REFUSED',
      data: { host: { code: 'JOIN_LOCAL_DATA' } },
    });
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'third']);
  });

  it('that fails after the host restarted leaves it with its own data, and both sides tell why', {
    timeout: 60_000,
  }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const host = cluster.replica(3);
    const asked = PullInStateSchema.parse(expectStatus('pushing', await pushAnswer(cluster, host, {}), 202));
    // At once, before the host is back: a command of its own would take as long to begin.
    const revoking = await first.call({
      method: 'DELETE',
      path: `/v1/nodes/join-tokens/${asked.tokenId}`,
      token: cluster.adminToken(),
    });
    expect(revoking.status).toBe(200);
    const failed = await waitFor(
      () => stateAnswer(first, asked.tokenId).then((state) => (state.phase === 'failed' ? state : undefined)),
      {
        timeoutMs: 30_000,
        what: 'the cluster to tell that the push failed',
      },
    );
    expect(failed.error).toMatchObject({ code: 'JOIN_TOKEN_INVALID', hint: expect.any(String) });
    await waitFor(() => host.log().filter((line) => line.msg === 'ready').length > 1, {
      timeoutMs: 20_000,
      what: 'the host to serve its own data again',
    });
    // Its own credential is good again: it answers the next push.
    expectStatus('checking again', await pushAnswer(cluster, host, { checkOnly: true }), 202);
    expect(await hostState(host)).toMatchObject({
      phase: 'failed',
      tokenId: asked.tokenId,
      error: { code: 'JOIN_TOKEN_INVALID' },
    });
  });

  it('ends with a voter although the replica that pushed dies in the middle', { timeout: 120_000 }, async () => {
    const cluster = present();
    const first = cluster.replica(0);
    const host = cluster.replica(3);
    const state = PullInStateSchema.parse(expectStatus('pushing', await pushAnswer(cluster, host, {}), 202));
    await first.killAll();
    // While a voter is down etcd adds nobody: the host waits for that, not for whoever pushed it.
    first.start();
    const done = await followToVoter(cluster.replica(1), state);
    expect(done).toMatchObject({ name: 'quorate-3', url: null });
    await first.waitReady();
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-3', 'third'], 40_000);
    await expectNoUsableToken(cluster);
  });
});

type Wish = Partial<{
  url: string;
  credential: string;
  hostCaFingerprint: string;
  name: string;
  force: boolean;
  checkOnly: boolean;
}>;

/** A host with TLS on its public listener, as one is installed, in a cluster of its own. */
const startFresh = async (host: Replica): Promise<void> => {
  host.ensureConfig();
  writeFileSync(host.configFile, readFileSync(host.configFile, 'utf8').replace('tls: "off"', 'tls: "auto"'));
  host.start();
  await waitServing(host);
  await makeAdministrator(host);
};

/** The harness asks in plain HTTP; these hosts speak TLS. */
const waitServing = (host: Replica): Promise<unknown> =>
  waitFor(() => host.log().some((line) => line.msg === 'ready'), { timeoutMs: 30_000, what: `${host.name} to serve` });

const secureUrl = (host: Replica): string => `https://${host.address.host}:${host.address.publicPort}`;
const tokenFile = (cluster: Cluster): string => apiTokenFile(cluster.replica(0));
const credentialOf = (host: Replica): string => readApiToken(host);
const fingerprintOf = async (host: Replica): Promise<string> =>
  ClusterStatusSchema.parse(await host.ask('cluster.status')).caFingerprint;

const pushAnswer = async (cluster: Cluster, host: Replica, wish: Wish) => {
  const { credential = credentialOf(host), hostCaFingerprint = await fingerprintOf(host) } = wish;
  const body = { url: secureUrl(host), ...wish, credential, hostCaFingerprint };
  return cluster
    .replica(0)
    .call({ method: 'POST', path: '/v1/cluster/replicas', token: cluster.adminToken(), body, timeoutMs: 60_000 });
};

const pushRefused = async (cluster: Cluster, host: Replica, wish: Wish): Promise<Problem> => {
  const answer = await pushAnswer(cluster, host, wish);
  return ProblemSchema.parse(jsonOf(answer));
};

/** Resolves with the last state once the host is a voter; rejects at once when the push failed. */
const followToVoter = (via: Replica, asked: PullInState): Promise<PullInState> =>
  waitFor(
    async () => {
      const state = await stateAnswer(via, asked.tokenId);
      if (state.phase === 'failed') throw new GaveUp(`the push failed: ${state.error?.message ?? ''}`);
      return state.phase === 'promoted' ? state : undefined;
    },
    { timeoutMs: 60_000, what: `the push of ${asked.name ?? 'a host'} to end with a voter` },
  );

const hostState = async (host: Replica): Promise<HostJoinState> =>
  HostJoinStateSchema.parse(await host.ask('host.joinState'));

/** Over the admin socket: a replica that was pushed speaks TLS on its public listener. */
const stateAnswer = async (via: Replica, tokenId: string): Promise<PullInState> =>
  PullInStateSchema.parse(await via.ask('cluster.addReplicaStatus', { tokenId }));

const expectNoUsableToken = async (cluster: Cluster): Promise<void> => {
  const usable = (await cluster.tokens(cluster.replica(0))).filter((token) => token.state === 'active');
  expect(usable).toEqual([]);
};

const expectNothingChanged = async (cluster: Cluster, host: Replica): Promise<void> => {
  await expectNoUsableToken(cluster);
  expect((await cluster.members(cluster.replica(0))).members.map((member) => member.name)).toEqual(['quorate-0']);
  // The picture is drawn once a second: for as long it may still show the join that was just taken back.
  await expect.poll(async () => (await cluster.status(cluster.replica(0))).joins, { timeout: 10_000 }).toEqual([]);
  expect(host.log().filter((line) => line.msg === 'ready')).toHaveLength(1);
};
