/**
 * Tests the reasons for rejecting a join. Each has its own error code, which the join command prints. A rejected join
 * does not use up the token or add a learner, so the same token works once the cause is fixed. A new join is rejected
 * while another one is unfinished unless it is forced, and `--set` options reach the daemon.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { type ErrorCode, getErrorDefinition } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import type { Cluster } from '../harness/cluster';
import { executable } from '../harness/paths';
import { type CommandResult, expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { dieAt, expectKilled } from './failpoints';

const FAKETIME_LIBRARY = '/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1';
/** A well-formed fingerprint that matches no CA. */
const OTHER_FINGERPRINT = `sha256:${'5a'.repeat(32)}`;

describe('join validation', () => {
  const getCluster = useCluster('join-rejections', { count: 2, block: 44 });
  let joinToken: CreateJoinTokenOutput;

  it('starts with a cluster and a valid join token', { timeout: 40_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    joinToken = await cluster.createJoinToken(cluster.replica(0), { name: 'kept' });
    expect(executable('quorated')).toBeTruthy();
  });

  it('rejects a revoked token', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const revoked = await cluster.createJoinToken(cluster.replica(0), { name: 'revoked' });
    expectSuccess(
      'quorate cluster join-token revoke',
      await cluster.replica(0).quorate(['cluster', 'join-token', 'revoke', revoked.token.id]),
    );
    const result = await cluster.join(cluster.replica(1), { joinToken: revoked });
    expectRejection(result, 'JOIN_TOKEN_INVALID');
    const unspent = (await cluster.tokens(cluster.replica(0))).find((token) => token.id === revoked.token.id);
    expect(unspent).toMatchObject({ state: 'revoked', uses: [] });
  });

  it('rejects a cluster with another CA before the token is sent', {
    timeout: 30_000,
  }, async () => {
    const cluster = getCluster();
    expectRejection(
      await cluster.join(cluster.replica(1), { joinToken, fingerprint: OTHER_FINGERPRINT }),
      'JOIN_FINGERPRINT_MISMATCH',
    );
    await expectTokenUnused(cluster, joinToken);
  });

  it('fails if the address is unreachable', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    expectRejection(
      await cluster.join(cluster.replica(1), {
        joinToken,
        cpUrl: `https://${cluster.replica(1).address.host}:9`,
        extraArgs: ['--timeout', '1s'],
      }),
      'JOIN_UNREACHABLE',
    );
    await expectTokenUnused(cluster, joinToken);
  });

  it('rejects a name that is taken', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    expectRejection(await cluster.join(cluster.replica(1), { joinToken, name: 'quorate-0' }), 'JOIN_NAME_TAKEN');
    await expectTokenUnused(cluster, joinToken);
  });

  it('rejects a peer URL that is taken', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const joiner = cluster.replica(1);
    await withConfig(
      joiner.configFile,
      (text) => text.replace(joiner.peerUrl, first.peerUrl),
      async () => {
        expectRejection(await cluster.join(joiner, { joinToken }), 'JOIN_PEER_URL_TAKEN');
      },
    );
    await expectTokenUnused(cluster, joinToken);
  });

  it('rejects a different etcd cluster token', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(1);
    await withConfig(
      joiner.configFile,
      (text) => text.replace('etcd:\n', 'etcd:\n  cluster_token: "another-cluster"\n'),
      async () => {
        expectRejection(await cluster.join(joiner, { joinToken }), 'JOIN_CLUSTER_TOKEN_MISMATCH');
      },
    );
    await expectTokenUnused(cluster, joinToken);
  });

  it('rejects a joiner whose clock is wrong', { timeout: 30_000 }, async (context) => {
    if (!existsSync(FAKETIME_LIBRARY)) context.skip('needs libfaketime (Debian package "faketime") to set a clock off');
    const cluster = getCluster();
    const env = { LD_PRELOAD: FAKETIME_LIBRARY, FAKETIME: '+2h', FAKETIME_DONT_FAKE_MONOTONIC: '1' };
    expectRejection(await cluster.join(cluster.replica(1), { joinToken, env }), 'JOIN_CLOCK_SKEW');
    await expectTokenUnused(cluster, joinToken);
  });

  it('changes nothing with --check-only', { timeout: 30_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(1);
    const before = readFileSync(joiner.configFile, 'utf8');
    expectSuccess('quorated join --check-only', await cluster.join(joiner, { joinToken, extraArgs: ['--check-only'] }));
    expect(readFileSync(joiner.configFile, 'utf8')).toBe(before);
    await expectTokenUnused(cluster, joinToken);
  });

  it('accepts the same token once the cause is fixed', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const joiner = cluster.replica(1);
    expectSuccess('quorated join', await cluster.join(joiner, { joinToken }));
    joiner.start(dieAt('joiner:installed'));
    await expectKilled(joiner);
    expect(await getTokenUses(cluster, joinToken)).toMatchObject([{ memberName: joiner.name }]);
  });

  it('rejects a new name while a join is unfinished, and rolls that join back with --force', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const joiner = cluster.replica(1);
    const findLearner = async () =>
      (await cluster.members(first)).members.find((member) => member.role === 'learner')?.id;
    const learner = await waitFor(findLearner, { timeoutMs: 10_000, description: 'the learner to be listed' });
    const result = await cluster.join(joiner, { joinToken, isRetry: true, name: 'other' });
    expectRejection(result, 'JOIN_UNFINISHED');
    expect(result.stderr).toMatch(new RegExp(`JOIN_UNFINISHED: the earlier join to cluster \\S+ as ${joiner.name}`));
    expect(await getTokenUses(cluster, joinToken)).toHaveLength(1);
    const forced = await cluster.join(joiner, {
      joinToken,
      isRetry: true,
      name: 'other',
      extraArgs: ['--force', '--set', 'membership.promote_interval=7s'],
    });
    expectSuccess('quorated join --force', forced);
    expect(forced.stdout).toContain('rolled back the earlier join');
    expect(await getTokenUses(cluster, joinToken)).toEqual([]);
    joiner.start();
    await joiner.waitReady();
    const { members } = await cluster.waitVoters(first, [first.name, 'other']);
    expect(members.map(({ id }) => id)).not.toContain(learner);
    expect(await getTokenUses(cluster, joinToken)).toMatchObject([{ memberName: 'other' }]);
    expect(existsSync(`${joiner.dir}/join-token`), 'the consumed token file').toBe(false);
    // The `--set` value is written to the configuration file, and the daemon starts with it.
    expect(readFileSync(joiner.configFile, 'utf8')).toContain('promote_interval: 7s');
    expect(joiner.log().find((line) => line.msg === 'starting')).toMatchObject({
      config: { membership: { promote_interval: '7s' } },
    });
  });
});

const getTokenUses = async (cluster: Cluster, joinToken: CreateJoinTokenOutput) =>
  (await cluster.tokens(cluster.replica(0))).find((token) => token.id === joinToken.token.id)?.uses;

const expectRejection = (result: CommandResult, code: ErrorCode): void => {
  expect(result.stderr, result.stdout).toContain(code);
  expect(result.code).toBe(getErrorDefinition(code).exit);
};

const expectTokenUnused = async (cluster: Cluster, joinToken: CreateJoinTokenOutput): Promise<void> => {
  const first = cluster.replica(0);
  const token = (await cluster.tokens(first)).find((candidate) => candidate.id === joinToken.token.id);
  expect(token).toMatchObject({ state: 'active', uses: [] });
  expect((await cluster.members(first)).members.map((member) => member.name)).toEqual([first.name]);
};

const withConfig = async (file: string, change: (text: string) => string, run: () => Promise<void>): Promise<void> => {
  const before = readFileSync(file, 'utf8');
  const changed = change(before);
  expect(changed).not.toBe(before);
  writeFileSync(file, changed);
  try {
    await run();
  } finally {
    writeFileSync(file, before);
  }
};
