/** The operation `host.power`, with which an administrator powers a host on or off, or cycles it. */
import { type PlanPowerInput, PowerActionSchema, type PowerInput, type PowerPlan } from '@quorate/core/api/host-bmc';
import type { Task } from '@quorate/core/api/tasks';
import { isUp } from '@quorate/core/cluster/member';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { formatList } from '@quorate/core/health/format-list';
import * as z from 'zod';
import type { OperationDefinition, Step } from '../../../platform/operations/definition';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import type { OperationsDeps } from '../operations/deps';
import { checkHost } from '../operations/plan';
import type { Bmcs } from './bmcs';

type PowerDeps = OperationsDeps & { readonly bmcs: Bmcs };

// @stored operations/host.power
export const PowerDataSchema = z.object({ name: z.string(), action: PowerActionSchema });
type PowerData = z.infer<typeof PowerDataSchema>;

const TITLES = { on: 'power-on', off: 'power-off', cycle: 'power cycle' } as const;
/** The safety check is outdated after this time, for example after an outage of the whole cluster. */
const POWER_OFF_WITHIN_MS = 120_000;
const POWER_ON_TIMEOUT_MS = 180_000;

/** Registers the operation. Both functions throw `NOT_FOUND`, and the errors of etcd. */
export const registerPower = (deps: PowerDeps) => {
  const kind = deps.operations.register(definePower(deps));
  const planPower = async ({ name, action }: PlanPowerInput, signal: AbortSignal): Promise<PowerPlan> => {
    const host = findHost(await deps.listHosts(signal), name);
    const { isVerified } = await deps.bmcs.getOrThrow(name, signal);
    if (action === 'on') return { blockers: [], risks: [] };
    const { blockers: unsafe, drain } = await checkHost(deps, host, signal);
    const isRunning = host.isOnline || host.node?.isAlive === true;
    const vms = isRunning ? formatList(drain.map((vm) => vm.name)) : '';
    const isInMaintenance = Boolean(host.member?.maintenance) || host.node?.state === 'maintenance';
    const conflict = await deps.operations.findConflict({ group: 'hosts', subject: null }, { signal });
    const others = (await kind.listOpen({ signal })).filter(({ data }) => data.action !== 'on');
    return {
      blockers: [...findQuorumBlockers(deps, name), ...others.map(({ title }) => `The ${title} has not ended.`)],
      risks: [
        ...unsafe,
        ...(vms ? [`These VMs lose power without a shutdown: ${vms}.`] : []),
        ...(conflict && !isInMaintenance ? [`${conflict.message}.`] : []),
        ...(isVerified ? [] : [`Quorate has not verified that the BMC belongs to ${name}.`]),
      ],
    };
  };
  return {
    planPower,
    /** Also throws `NOT_SAFE`, `OPERATION_IN_PROGRESS`, `CLUSTER_ON_HOLD` and `CLONE_SUSPENDED`. */
    power: async ({ name, action, force }: PowerInput, mutation: AuditedMutationContext): Promise<Task> => {
      await deps.bmcs.requireActive(mutation.signal);
      const operation = await kind.start({ mutation, subject: { type: 'host', name } }, async () => {
        const { blockers, risks } = await planPower({ name, action }, mutation.signal);
        const reasons = blockers.length > 0 || force ? blockers : risks;
        if (reasons.length > 0)
          throw new AppError('NOT_SAFE', {
            message: `${name} cannot be powered off safely. ${reasons.join(' ')}`,
            hint: `Nothing was changed.${blockers.length > 0 ? '' : ' To accept the risks, add --force.'}`,
            data: { reasons },
          });
        const step = action === 'on' ? 'on' : 'off';
        return { title: `${TITLES[action]} of ${name}`, step, data: { name, action }, notes: risks };
      });
      mutation.audit.change({ target: operation.title });
      return kind.toTask(operation);
    },
  };
};

const findQuorumBlockers = ({ observer }: PowerDeps, name: string): string[] => {
  const voters = observer.feed.get().members.filter(({ role }) => role === 'voter');
  const remaining = voters.filter((voter) => voter.name !== name && isUp(voter));
  return remaining.length < votesNeeded(voters.length)
    ? [`The cluster has no quorum without ${name}, so Quorate could not power it on again.`]
    : [];
};

const definePower = (deps: PowerDeps): OperationDefinition<PowerData> => {
  const { bmcs, clock } = deps;
  const powerOff: Step<PowerData>['run'] = async ({ data, startedAtMs }, { signal }) => {
    if (clock.now() - startedAtMs > POWER_OFF_WITHIN_MS)
      return { kind: 'fail', message: 'the power was not cut in time. Check the state of the host, and retry.' };
    const [blocker] = findQuorumBlockers(deps, data.name);
    if (blocker !== undefined) return { kind: 'wait', detail: blocker };
    await bmcs.setPower(data.name, 'off', signal);
    return { kind: data.action === 'cycle' ? 'next' : 'finish' };
  };
  const powerOn: Step<PowerData>['run'] = async ({ data, step }, { signal }) => {
    if (step === 'undo' && data.action !== 'cycle') return { kind: 'finish' };
    try {
      await bmcs.setPower(data.name, 'on', signal);
      return { kind: 'finish' };
    } catch (error) {
      // One lost request must not leave a host off in the middle of a cycle.
      if (step !== 'on' || data.action !== 'cycle' || !isAppError(error, 'BMC_FAILED')) throw error;
      return { kind: 'wait', detail: toAppError(error).message };
    }
  };
  return {
    kind: 'host.power',
    // A hung host can be the reason why an operation of the group `hosts` has not ended.
    group: 'replacement',
    access: { role: 'admin', scope: 'cluster', requiresUnscopedToken: true },
    schema: PowerDataSchema,
    steps: {
      off: { title: 'powering off', run: powerOff },
      on: { title: 'powering on', run: powerOn, timeoutMs: POWER_ON_TIMEOUT_MS },
      undo: { title: 'restoring the power', run: powerOn, timeoutMs: POWER_ON_TIMEOUT_MS },
    },
    undo: { step: 'undo' },
    describe: ({ data: { action } }) => ({ steps: action === 'cycle' ? ['off', 'on'] : [action] }),
  };
};
