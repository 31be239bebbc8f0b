/** The parts of the room, put together. Loaded when the first node links or the first caller asks. */

import type { TaskKindName } from '@quorate/core/compute/task-kinds';
import type { JobRun } from '../../jobs/job-kind';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { createVmsStore } from './store';
import { createClaims } from './claims';
import type { Neighbours, VmsDeps, VmsHere } from './deps';
import { superviseClaims } from './failover';
import { vmMetricsText } from './gauges';
import { createLifecycle, lifecycleKinds } from './lifecycle';
import { createMaking, makingKinds } from './make';
import { createMoves, moveKind } from './move';
import { judge } from './move-verdict';
import { rebootKind } from './reboot';
import { createReconciling, hear } from './reconcile';
import { createView } from './view';

/** Of one node: each costs a look, a write and an event. */
const NEWS_A_SECOND = 20;
/** By then a node has done what a verdict told it. */
const SETTLED_MS = 5_000;

export const createParts = (here: VmsHere, neighbours: Neighbours) => {
  const store = createVmsStore(here.etcd);
  const claims = createClaims({ ...here, store });
  const deps: VmsDeps = { ...here, ...neighbours, logger: here.logger.child({ component: 'vms' }), store, claims };
  superviseClaims(deps);
  const { soon, watch } = createReconciling(deps);
  const { start, reboot, ...lifecycle } = createLifecycle(deps);
  const limits = new Map<string, ReturnType<typeof createRateLimit>>();
  const kinds = [...makingKinds(deps, watch), ...lifecycleKinds(deps), rebootKind(deps), moveKind(deps)];
  return {
    ...createView(deps),
    ...createMaking(deps, watch),
    ...lifecycle,
    ...createMoves(deps, lifecycle.stop),
    judge: async (asked: Parameters<typeof judge>[1]) => {
      const verdict = await judge(deps, asked);
      const later = () => deps.clock.sleep(SETTLED_MS, deps.signal).then(() => soon(asked.node));
      // It may have no record.
      if (verdict.is === 'here' && (verdict.isStale || asked.mark.generation !== deps.generation)) void later().catch(() => undefined);
      return verdict;
    },
    start: async (...asked: Parameters<typeof start>) => {
      const task = await start(...asked);
      watch(task);
      return task;
    },
    reboot: async (...request: Parameters<typeof reboot>) => {
      const task = await reboot(...request);
      // If the start fails, reconciliation releases the memory that is allocated to the VM.
      watch(task);
      return task;
    },
    reconcile: soon,
    holdClaim: claims.hold,
    releaseClaim: claims.release,
    hear: async (told: Parameters<typeof hear>[1]) => {
      const limit = limits.get(told.node) ?? createRateLimit(NEWS_A_SECOND, here.clock);
      limits.set(told.node, limit);
      await limit(1, told.signal);
      return hear(deps, told);
    },
    metricsText: () => vmMetricsText(deps),
    runTask: async (kind: TaskKindName, payload: { readonly name: string }, run: JobRun) => {
      await kinds.find((one) => one.kind === kind)?.run(payload, run);
      return { name: payload.name };
    },
  };
};
