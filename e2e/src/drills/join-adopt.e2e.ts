/**
 * Tests adoption, in which a running cluster adds a fresh host as a replica by its URL. A failed adoption must report
 * an error code, leave no usable token and leave the host unchanged. An adoption must also survive a crash of the
 * replica that started it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type AdoptState, AdoptStateSchema, type HostJoinState, HostJoinStateSchema } from '@quorate/core/api/adopt';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { type Problem, ProblemSchema } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { apiTokenFile, createAdministrator, readApiToken } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { parseJsonBody } from '../harness/http';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { StopWaitingError, waitFor } from '../harness/wait-for';

/** A well-formed fingerprint that matches no CA. */
const OTHER_FINGERPRINT = `sha256:${'5a'.repeat(32)}`;

describe('adopting a host', () => {
  const getCluster = useCluster('join-adopt', { count: 4, block: 27, story: true });

  it('starts with a single-replica cluster and a fresh standalone host', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    await startFresh(cluster.replica(1));
  });

  it('fails for a wrong CA fingerprint before the credential is sent', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const problem = await getAdoptionError(cluster, cluster.replica(1), { hostCaFingerprint: OTHER_FINGERPRINT });
    expect(problem).toMatchObject({ code: 'HOST_FINGERPRINT_MISMATCH' });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('fails for a wrong credential', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const problem = await getAdoptionError(cluster, cluster.replica(1), { credential: cluster.adminToken() });
    expect(problem).toMatchObject({ code: 'HOST_CREDENTIAL_REFUSED' });
    expect(JSON.stringify(problem)).not.toContain(cluster.adminToken());
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it("fails with the host's own error if the name is taken", { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const problem = await getAdoptionError(cluster, cluster.replica(1), { name: 'quorate-0' });
    expect(problem).toMatchObject({
      code: 'HOST_REFUSED',
      data: { host: { code: 'JOIN_NAME_TAKEN' }, failed: [{ id: 'name', verdict: 'fail' }] },
    });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('fails if the URL is unreachable', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const url = `https://${cluster.replica(1).address.host}:9`;
    expect(await getAdoptionError(cluster, cluster.replica(1), { url })).toMatchObject({ code: 'HOST_UNREACHABLE' });
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('changes nothing and leaves no token in check-only mode', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const response = await requestAdoption(cluster, cluster.replica(1), { checkOnly: true });
    const checked = AdoptStateSchema.parse(expectStatus('checking the host', response, 202));
    expect(checked).toMatchObject({ phase: 'checked', name: 'quorate-1', error: null });
    expect(checked.checks.map((check) => check.side)).toEqual(expect.arrayContaining(['joiner', 'cluster']));
    await expectNothingChanged(cluster, cluster.replica(1));
  });

  it('makes the host a voter through the CLI', { timeout: 90_000 }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const host = cluster.replica(1);
    const config = readFileSync(host.configFile, 'utf8');
    const credentialFile = path.join(cluster.dir, 'host-credential');
    const credential = readCredential(host);
    writeFileSync(credentialFile, `${credential}\n`, { mode: 0o600 });
    const args = [
      '--url',
      secureUrl(host),
      '--credential-file',
      credentialFile,
      '--host-ca-fingerprint',
      await getCaFingerprint(host),
      '--yes',
    ];
    const added = expectSuccess(
      'quorate host add',
      await first.quorate(['host', 'add', ...args], { timeoutMs: 60_000 }),
    );
    expect(added.stdout).toContain('quorate-1 joined the cluster as a voter');
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1']);
    expect(readFileSync(host.configFile, 'utf8')).toBe(config);
    await expectNoUsableToken(cluster);
    expect(first.output() + host.output()).not.toContain(credential);
  });

  it('adds a host under another name, which persists after a restart', { timeout: 90_000 }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const host = cluster.replica(2);
    await startFresh(host);
    const state = AdoptStateSchema.parse(
      expectStatus('starting the adoption', await requestAdoption(cluster, host, { name: 'third' }), 202),
    );
    expect((await waitForPromotion(first, state)).name).toBe('third');
    await waitFor(() => host.log().filter((line) => line.msg === 'ready').length > 1, {
      timeoutMs: 20_000,
      description: 'the host to serve requests again',
    });
    await host.stop();
    host.start();
    await waitServing(host);
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'third']);
  });

  it('fails for a host that belongs to a multi-replica cluster', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const freshHost = cluster.replica(3);
    await startFresh(freshHost);
    // Here the roles are reversed: the fresh host tries to adopt a voter of the three-replica cluster.
    const voter = cluster.replica(1);
    const args = [
      '--url',
      secureUrl(voter),
      '--credential-file',
      tokenFile(cluster),
      '--host-ca-fingerprint',
      await getCaFingerprint(voter),
      '--yes',
      '--json',
    ];
    const command = await freshHost.quorate(['host', 'add', ...args], { timeoutMs: 60_000 });
    expect(ProblemSchema.parse(JSON.parse(command.stderr))).toMatchObject({
      code: 'HOST_REFUSED',
      data: { host: { code: 'JOIN_LOCAL_DATA' } },
    });
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'third']);
  });

  it("keeps the host's own data if it fails after the host restarts, and both sides report why", {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const host = cluster.replica(3);
    const adoption = AdoptStateSchema.parse(
      expectStatus('starting the adoption', await requestAdoption(cluster, host, {}), 202),
    );
    // Revoke the token over HTTP before the host has restarted. Starting the CLI would take too long.
    const revoking = await first.call({
      method: 'DELETE',
      path: `/v1/nodes/join-tokens/${adoption.tokenId}`,
      token: cluster.adminToken(),
    });
    expect(revoking.status).toBe(200);
    const failed = await waitFor(
      () => getAdoptState(first, adoption.tokenId).then((state) => (state.phase === 'failed' ? state : undefined)),
      {
        timeoutMs: 30_000,
        description: 'the cluster to report that the adoption failed',
      },
    );
    expect(failed.error).toMatchObject({ code: 'JOIN_TOKEN_INVALID', hint: expect.any(String) });
    await waitFor(() => host.log().filter((line) => line.msg === 'ready').length > 1, {
      timeoutMs: 20_000,
      description: 'the host to serve its own data again',
    });
    // The host's own credential is valid again, so the host accepts the next request.
    expectStatus('checking the host again', await requestAdoption(cluster, host, { checkOnly: true }), 202);
    expect(await hostState(host)).toMatchObject({
      phase: 'failed',
      tokenId: adoption.tokenId,
      error: { code: 'JOIN_TOKEN_INVALID' },
    });
  });

  it('completes although the adopting replica crashes midway', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const host = cluster.replica(3);
    const state = AdoptStateSchema.parse(
      expectStatus('starting the adoption', await requestAdoption(cluster, host, {}), 202),
    );
    await first.killAll();
    // etcd adds no member while a voter is down. The host waits for that reason, not for the replica that adopted it.
    first.start();
    const done = await waitForPromotion(cluster.replica(1), state);
    expect(done).toMatchObject({ name: 'quorate-3', url: null });
    await first.waitReady();
    await cluster.waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-3', 'third'], 40_000);
    await expectNoUsableToken(cluster);
  });
});

type AdoptOverrides = Partial<{
  url: string;
  credential: string;
  hostCaFingerprint: string;
  name: string;
  force: boolean;
  checkOnly: boolean;
}>;

/** Starts a host as its own single-replica cluster, with TLS on the public listener as in a new installation. */
const startFresh = async (host: Replica): Promise<void> => {
  host.ensureConfig();
  writeFileSync(host.configFile, readFileSync(host.configFile, 'utf8').replace('tls: "off"', 'tls: "auto"'));
  host.start();
  await waitServing(host);
  await createAdministrator(host);
};

/** Waits for the "ready" log line. `waitReady` cannot be used because it uses plain HTTP and these hosts use TLS. */
const waitServing = (host: Replica): Promise<unknown> =>
  waitFor(() => host.log().some((line) => line.msg === 'ready'), {
    timeoutMs: 30_000,
    description: `${host.name} to serve requests`,
  });

const secureUrl = (host: Replica): string => `https://${host.address.host}:${host.address.publicPort}`;
const tokenFile = (cluster: Cluster): string => apiTokenFile(cluster.replica(0));
const readCredential = (host: Replica): string => readApiToken(host);
const getCaFingerprint = async (host: Replica): Promise<string> =>
  ClusterStatusSchema.parse(await host.query('cluster.status')).caFingerprint;

const requestAdoption = async (cluster: Cluster, host: Replica, overrides: AdoptOverrides) => {
  const { credential = readCredential(host), hostCaFingerprint = await getCaFingerprint(host) } = overrides;
  const body = { url: secureUrl(host), ...overrides, credential, hostCaFingerprint };
  return cluster
    .replica(0)
    .call({ method: 'POST', path: '/v1/cluster/replicas', token: cluster.adminToken(), body, timeoutMs: 60_000 });
};

const getAdoptionError = async (cluster: Cluster, host: Replica, overrides: AdoptOverrides): Promise<Problem> => {
  const response = await requestAdoption(cluster, host, overrides);
  return ProblemSchema.parse(parseJsonBody(response));
};

/** Waits until the host is a voter and returns the final state. Rejects immediately if the adoption fails. */
const waitForPromotion = (via: Replica, adoption: AdoptState): Promise<AdoptState> =>
  waitFor(
    async () => {
      const state = await getAdoptState(via, adoption.tokenId);
      if (state.phase === 'failed') throw new StopWaitingError(`the adoption failed: ${state.error?.message ?? ''}`);
      return state.phase === 'promoted' ? state : undefined;
    },
    { timeoutMs: 60_000, description: `${adoption.name ?? 'the host'} to be adopted as a voter` },
  );

const hostState = async (host: Replica): Promise<HostJoinState> =>
  HostJoinStateSchema.parse(await host.query('host.joinState'));

/** Uses the admin socket, because an adopted replica serves TLS on its public listener. */
const getAdoptState = async (via: Replica, tokenId: string): Promise<AdoptState> =>
  AdoptStateSchema.parse(await via.query('cluster.addReplicaStatus', { tokenId }));

const expectNoUsableToken = async (cluster: Cluster): Promise<void> => {
  const usable = (await cluster.tokens(cluster.replica(0))).filter((token) => token.state === 'active');
  expect(usable).toEqual([]);
};

const expectNothingChanged = async (cluster: Cluster, host: Replica): Promise<void> => {
  await expectNoUsableToken(cluster);
  expect((await cluster.members(cluster.replica(0))).members.map((member) => member.name)).toEqual(['quorate-0']);
  // The cluster status is refreshed once per second, so it may briefly still show the join that was rolled back.
  await expect.poll(async () => (await cluster.status(cluster.replica(0))).joins, { timeout: 10_000 }).toEqual([]);
  expect(host.log().filter((line) => line.msg === 'ready')).toHaveLength(1);
};
