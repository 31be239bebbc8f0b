// @module-tag extended
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HostOperationPlanSchema } from '@quorate/core/api/host-operations';
import { ORIGINAL_CLUSTER } from '@quorate/core/suspension/lineage';
import { expect, it, onTestFinished } from 'vitest';
import { keys } from '../platform/store/keys';
import { createLocalAgent, createLocalReplica, runEtcdctl } from './testing/local-replica';

it('allows no rolling upgrade while the agent of a replica does not start', {
  timeout: 120_000,
}, async () => {
  const replica = await createLocalReplica('127.0.241.93', 'r0');
  onTestFinished(() => replica.remove());
  const overrides = { node: { enabled: true, accel: 'tcg', allow_shared_user: true } };
  await replica.serve(overrides, { agentService: { start: async () => undefined, stop: async () => undefined } });
  const readPlan = async () =>
    HostOperationPlanSchema.parse(await replica.call('query', 'hostOperations.plan', { kind: 'upgrade' }));
  const checkMembers = async () => (await readPlan()).hosts[0]?.blockers.join();
  const poll = () => expect.poll(checkMembers, { timeout: 50_000 });

  await poll().toContain('r0 is not ready: its agent is not ready');

  // A suspended cluster accepts no agent, so the upgrade's check of the members must not require one.
  const suspended = { ...ORIGINAL_CLUSTER, hold: { reason: 'restored', message: 'a test', sinceMs: Date.now() } };
  await runEtcdctl(replica, 'put', keys.suspensionState, JSON.stringify(suspended));
  await poll().not.toContain('is not ready');
  await runEtcdctl(replica, 'put', keys.suspensionState, JSON.stringify(ORIGINAL_CLUSTER));
  await poll().toContain('its agent is not ready');

  const agent = createLocalAgent(replica.config(overrides));
  onTestFinished(agent.stop);
  await agent.start();
  await poll().not.toContain('is not ready');
});

it('ignores and then deletes the etcd that an upgrade of 0.5.0 has chosen', async () => {
  const replica = await createLocalReplica('127.0.241.93', 'r0');
  onTestFinished(() => replica.remove());
  const file = join(replica.dataDir, 'etcd-saved/etcd-3.5.36');
  const choiceFile = join(replica.dataDir, 'etcd-choice.json');
  mkdirSync(join(replica.dataDir, 'etcd-saved'), { recursive: true, mode: 0o700 });
  writeFileSync(file, '#!/bin/sh\nexit 1\n', { mode: 0o700 });
  const chosen = { file, version: '3.5.36', from: 'saved' };
  writeFileSync(choiceFile, JSON.stringify({ v: 1, chosen, trial: null, failed: null }));
  await replica.serve({});
  await expect.poll(() => [file, choiceFile].filter(existsSync)).toEqual([]);
});
