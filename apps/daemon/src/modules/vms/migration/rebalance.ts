/** Adds the method of each migration to a rebalance plan, and leaves out the downtime that was not requested. */
import type { PlanRebalanceInput, PlanRebalanceOutput } from '@quorate/core/api/placement';
import { isAppError } from '@quorate/core/errors/app-error';
import { networkCalls } from '@quorate/core/networks/network-calls';
import type { RebalancePlan } from '@quorate/core/placement/placement-reports';
import type { Relief } from '@quorate/core/placement/rebalance';
import { isDowntime, type PlannedMigration } from '@quorate/core/vms/downtime';
import { hasOverlayNic } from '@quorate/core/vms/network-backend';
import type { VmSpec } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { createRebalancePlanner } from '../placement/placement-queries';
import type { VmsDeps } from '../state/deps';
import { findVm } from '../state/tasks';
import { openMigrationPlanner } from './plan-migration';

type Restrictions = {
  readonly isEligible?: (name: string) => boolean;
  readonly reliefs?: readonly Relief[];
  /** Leaves a VM in place while it has a connection that a migration would reset. */
  readonly keepsConnections?: boolean;
};

const CALL_TIMEOUT_MS = 5_000;

/** Only the nodes know the method of a migration, so the plan is repeated without the VMs that they rule out. */
const MAX_ROUNDS = 3;

/** A node that does not respond proves nothing. */
const mayHaveOutsideConnection = async (
  { links }: VmsDeps,
  { spec, node }: { readonly spec: VmSpec; readonly node: string },
  signal: AbortSignal,
): Promise<boolean> => {
  if (!hasOverlayNic(spec)) return false;
  const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
  return links.call({ node, call: networkCalls.outsideConnection }, { id: spec.id }, options).then(
    ({ exists }) => exists,
    () => true,
  );
};

/** Plans a rebalance, and changes nothing. `isEligible` restricts the VMs that may be migrated. */
export const planRebalanceWithMethods = async (
  deps: VmsDeps,
  { isEligible = () => true, reliefs = [], keepsConnections = false, ...input }: PlanRebalanceInput & Restrictions,
  signal: AbortSignal,
): Promise<Omit<PlanRebalanceOutput, 'balancing'>> => {
  const planner = await openMigrationPlanner(deps, signal);
  const planPlacement = await createRebalancePlanner(deps, { state: planner.state, input }, signal);
  const inspect = async ({ name, from, to }: RebalancePlan['migrations'][number]): Promise<PlannedMigration> => {
    const { value: record } = deps.store.cache.get(name) ?? (await findVm(deps, name, signal));
    if (record.spec.restore !== undefined)
      return { name, from, to: null, method: 'stay', reason: 'the VM is still being restored' };
    if (keepsConnections && (await mayHaveOutsideConnection(deps, { spec: record.spec, node: from }, signal)))
      return { name, from, to: null, method: 'stay', reason: 'a migration would reset its connections to the outside' };
    return planner.inspect(record, { to, pool: null }).catch((error: unknown) => {
      if (!isAppError(error, 'NODE_UNSCHEDULABLE')) throw error;
      return { name, from, to: null, method: 'stay', reason: error.message } as const;
    });
  };
  const skipped = new Map<string, PlannedMigration>();
  for (let round = 1; ; round += 1) {
    const plan = planPlacement(
      (name) => (isEligible(name) ? (skipped.get(name)?.reason ?? null) : 'it is excluded'),
      reliefs,
    );
    const migrations: PlanRebalanceOutput['migrations'] = [];
    for (const migration of plan.migrations) {
      const inspected = await inspect(migration);
      const { name, method, reason } = inspected;
      if (method === 'stay' || (isDowntime(method) && !input.allowDowntime)) skipped.set(name, inspected);
      else migrations.push({ ...migration, method, methodReason: reason });
    }
    const isComplete = migrations.length === plan.migrations.length;
    if (isComplete || round === MAX_ROUNDS)
      return { ...plan, migrations, skipped: [...skipped.values()], isTruncated: plan.isTruncated || !isComplete };
  }
};
