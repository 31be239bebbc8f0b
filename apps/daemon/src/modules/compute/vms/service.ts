/**
 * Opens the room: virtual machines, their records and the jobs that change them. See DESIGN.md.
 *
 * Owns: where a machine is, and which job may change it. Never: says what state it is in; its node does.
 */

import { claimAsks } from '@quorate/core/compute/claims';
import { moveAsks } from '@quorate/core/compute/move-calls';
import { TASK_KINDS, type TaskKindName } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema } from '@quorate/core/compute/vm';
import { vmAsks } from '@quorate/core/compute/vm-calls';
import { lazy } from '@quorate/kit/lazy';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { z } from 'zod';
import type { JobRun } from '../../jobs/job-kind';
import { machinesKind } from '../vm-job';
import { createClaims } from './claims';
import { type Neighbours, type VmsDeps, type VmsHere } from './deps';
import { superviseClaims } from './failover';
import { vmMetricsText } from './gauges';
import { createLifecycle, lifecycleKinds } from './lifecycle';
import { createMaking, makingKinds } from './make';
import { createMoves, moveKind } from './move';
import { judge } from './move-verdict';
import { rebootKind } from './reboot';
import { createReconciling, hear } from './reconcile';
import { createVmsStore } from './store';
import { createView } from './view';

/** Of one node: each costs a look, a write and an event. */
const NEWS_A_SECOND = 20;
/** By then a node has done what a verdict told it. */
const SETTLED_MS = 5_000;

export const openVmsRoom = (here: VmsHere, neighbours: Neighbours) => {
  const { links } = neighbours;
  const store = createVmsStore(here.etcd);
  const claims = createClaims({ ...here, store });
  const deps: VmsDeps = { ...here, ...neighbours, logger: here.logger.child({ component: 'vms' }), store, claims };
  const { soon, watch } = createReconciling(deps);
  const { start, reboot, ...lifecycle } = createLifecycle(deps);
  const { drain, move } = createMoves(deps, lifecycle.stop);

  // A cluster without nodes has no VMs to fail over, so it does not watch their claims.
  const supervise = lazy(() => superviseClaims(deps));
  const onLinked = (node: string): void => {
    supervise();
    soon(node);
  };
  links.onLinked(onLinked);
  for (const node of links.linked()) onLinked(node);
  answerNodes(deps, soon);

  const handlers = [...makingKinds(deps, watch), ...lifecycleKinds(deps), rebootKind(deps), moveKind(deps)];
  const runTask = async (kind: TaskKindName, payload: { readonly name: string }, run: JobRun) => {
    await handlers.find((one) => one.kind === kind)?.run(payload, run);
    return { name: payload.name };
  };
  const schema = z.looseObject({ name: ComputeNameSchema });
  return {
    kinds: TASK_KINDS.map((kind) => machinesKind({ schema, kind, run: (payload, run) => runTask(kind, payload, run) })),
    drain,
    metricsText: async () => (links.linked().length === 0 ? '' : vmMetricsText(deps)),
    vms: {
      ...createView(deps),
      ...createMaking(deps, watch),
      ...lifecycle,
      move,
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
    },
  };
};
export type VmsRoom = ReturnType<typeof openVmsRoom>;

/** Registers the handlers for the requests that nodes send about their VMs. */
const answerNodes = (deps: VmsDeps, reconcile: (node: string) => void): void => {
  const { claims, clock, links } = deps;
  const limits = new Map<string, ReturnType<typeof createRateLimit>>();
  links.answer(vmAsks.happened, async ({ status }, by) => {
    const limit = limits.get(by.node) ?? createRateLimit(NEWS_A_SECOND, clock);
    limits.set(by.node, limit);
    await limit(1, by.signal);
    return hear(deps, { status, ...by });
  });
  links.answer(moveAsks.verdict, async (asked, by) => {
    const verdict = await judge(deps, { ...asked, ...by });
    const later = () => clock.sleep(SETTLED_MS, deps.signal).then(() => reconcile(by.node));
    // It may have no record.
    if (verdict.is === 'here' && (verdict.isStale || asked.mark.generation !== deps.generation))
      void later().catch(() => undefined);
    return verdict;
  });
  links.answer(claimAsks.hold, claims.hold);
  links.answer(claimAsks.release, claims.release);
};
