/**
 * Tests overlapping joins and token use on a real cluster: two concurrent joins, an exhausted token, and a host
 * that already runs its own cluster.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { describe, expect, it } from 'vitest';
import { expectSharedClusterKey } from '../checks/cluster-key';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';

describe('concurrent joins', () => {
  const getCluster = useCluster('join-concurrent', {
    count: 4,
    block: 45,
    story: true,
    config: { promoteInterval: '1s' },
  });
  let twoUseToken: CreateJoinTokenOutput;

  it('queues two concurrent joins, and both hosts become voters', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    await cluster.addReplica(cluster.replica(1));
    twoUseToken = await cluster.createJoinToken(cluster.replica(1), { name: 'for two', maxUses: 2 });
    const joiners = [cluster.replica(2), cluster.replica(3)];
    await Promise.all(
      joiners.map(async (joiner) => {
        expectSuccess(
          `quorated join on ${joiner.name}`,
          await cluster.join(joiner, { joinToken: twoUseToken, via: cluster.replica(1) }),
        );
        joiner.start();
        await joiner.waitReady({ timeoutMs: 60_000 });
      }),
    );
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2', 'quorate-3']);
    const token = (await cluster.tokens(cluster.replica(0))).find((candidate) => candidate.id === twoUseToken.token.id);
    expect(token?.state).toBe('exhausted');
    expect(token?.uses.map((use) => use.memberName).sort()).toEqual(['quorate-2', 'quorate-3']);
  });

  it('gives every voter the same cluster key, which is not in etcd snapshots', { timeout: 30_000 }, async () => {
    await expectSharedClusterKey(getCluster().replicas);
  });

  it('rejects an exhausted token, even after a member that used it was removed', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    const last = cluster.replica(3);
    await cluster.remove(cluster.replica(0), last.name);
    await last.killAll();
    last.wipe();
    const result = await cluster.join(last, { joinToken: twoUseToken });
    expect(result.stderr).toContain('JOIN_TOKEN_EXHAUSTED');
    expect(result.code).toBe(getErrorDefinition('JOIN_TOKEN_EXHAUSTED').exit);
  });

  it("moves a standalone host's data aside when it joins, and leaves the host running if the join is rejected", {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const host = cluster.replica(3);
    host.wipe();
    host.ensureConfig();
    host.start();
    await host.waitReady();
    const revoked = await cluster.createJoinToken(cluster.replica(0), { name: 'revoked' });
    await cluster
      .replica(0)
      .call({ method: 'DELETE', path: `/v1/nodes/join-tokens/${revoked.token.id}`, token: cluster.adminToken() });
    const before = readFileSync(host.configFile, 'utf8');
    expect((await cluster.join(host, { joinToken: revoked, restart: true })).stderr).toContain('JOIN_TOKEN_INVALID');
    expect(readFileSync(host.configFile, 'utf8')).toBe(before);
    await host.waitReady();
    const joinToken = await cluster.createJoinToken(cluster.replica(0), { name: 'from single' });
    expectSuccess('quorated join', await cluster.join(host, { joinToken, restart: true }));
    await cluster.waitVoters(cluster.replica(0), ['quorate-0', 'quorate-1', 'quorate-2', 'quorate-3'], 60_000);
    const setAsideDir = path.join(host.dataDir, 'set-aside');
    expect(existsSync(setAsideDir)).toBe(true);
    expect(readdirSync(setAsideDir)).toHaveLength(1);
    expect(host.isRunning()).toBe(true);
  });
});
