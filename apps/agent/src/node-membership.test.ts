import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { createLeaf } from '@quorate/pki/leaf';
import { expect, it, onTestFinished } from 'vitest';
import type { AgentContext } from './context';
import { createNodeMembership } from './node-membership';

it('renews a certificate of an earlier generation that has the same number', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-membership-'));
  const stopping = new AbortController();
  onTestFinished(async () => {
    stopping.abort();
    await rm(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  const ca = await createClusterCa({ now: Date.now });
  const node = { clusterId: ca.clusterId, generation: 2 };
  const issue = (nowMs: number) =>
    createLeaf(ca, { ...node, kind: 'node', generationSinceMs: nowMs, memberName: 'node-1', hosts: [], nowMs });
  const generationSinceMs = Date.now();
  const cluster = { trustPem: ca.certPem, replicaUrls: [] };
  const membership = createNodeMembership(
    { clock: systemClock, dir, logger: silentLogger, signal: stopping.signal },
    { ...node, ...cluster, ...(await issue(generationSinceMs - 60_000)), v: 1, name: 'node-1' },
  );
  const { certPem } = await issue(generationSinceMs);
  const callReplica = (async () => ({ certPem })) as AgentContext['callReplica'];
  await membership.onClusterInfo({ ...cluster, caPem: ca.certPem, revokedSerials: [], generationSinceMs }, callReplica);
  await expect.poll(async () => (await membership.credentials()).certPem).toBe(certPem);
});
