// @module-tag extended
import { UpgradePlanSchema } from '@quorate/core/api/upgrade';
import { AppError } from '@quorate/core/errors/app-error';
import { ORIGINAL_CLUSTER } from '@quorate/core/suspension/lineage';
import { expect, it, onTestFinished } from 'vitest';
import { keys } from '../platform/store/keys';
import type { RunAgent } from './local-agent';
import { createLocalReplica, runEtcdctl } from './testing/local-replica';

it('allows no rolling upgrade and no restart while the agent of a replica does not start', {
  timeout: 120_000,
}, async () => {
  const replica = await createLocalReplica('127.0.241.93', 'r0');
  onTestFinished(() => replica.remove());
  let isBroken = true;
  const runAgent: RunAgent = (run) =>
    isBroken ? Promise.reject(new AppError('INTERNAL', { message: 'broken' })) : replica.agentThread.runAgent(run);
  await replica.serve({ node: { enabled: true, accel: 'tcg', allow_shared_user: true } }, { runAgent });
  const readPlan = async () => UpgradePlanSchema.parse(await replica.call('query', 'upgrade.plan', {}));
  const checkMembers = async () => (await readPlan()).gates[0];
  const poll = () => expect.poll(checkMembers, { timeout: 50_000 });

  await poll().toEqual({ gate: 'members', outcome: 'failed', detail: 'the node agent is not ready on r0' });
  const [{ memberId: id = '' } = {}] = (await readPlan()).replicas;
  await expect(replica.call('mutation', 'cluster.restartMember', { id })).rejects.toThrow('agent is still starting');

  // A suspended cluster accepts no agent, so the upgrade's check of the members must not require one.
  const suspended = { ...ORIGINAL_CLUSTER, hold: { reason: 'restored', message: 'a test', sinceMs: Date.now() } };
  await runEtcdctl(replica, 'put', keys.suspensionState, JSON.stringify(suspended));
  await poll().toMatchObject({ gate: 'members', outcome: 'ok' });
  await runEtcdctl(replica, 'put', keys.suspensionState, JSON.stringify(ORIGINAL_CLUSTER));
  await poll().toMatchObject({ gate: 'members', outcome: 'failed' });

  isBroken = false;
  await poll().toMatchObject({ gate: 'members', outcome: 'ok' });
});
