/** Previews and starts changes of the hosts' networks. See DESIGN.md. */

import type {
  ApplyHostNetworkInput,
  ConnectLanInput,
  HostTrialInput,
  LanInput,
  LanPlan,
  PlanHostNetworkInput,
} from '@quorate/core/api/host-networks';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import { advice, step } from '@quorate/core/steps/advice';
import type { ServiceContext } from '../../../platform/context';
import type { MutationContext } from '../../../platform/store/txn';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import { type ChangeDeps, defineNetworkChange, hasLanNetwork, type NetworkOperation } from './change-host';
import { type NetworkChange, planChange, readNeighborhood } from './peers';

const CONCURRENT_PLANS = 8;

/** The functions that take the name of a host throw `NOT_FOUND` and the errors of a call to that host. */
export const createHostNetworksService = (deps: ChangeDeps & Pick<ServiceContext, 'operations'>) => {
  const changes = deps.operations.register(defineNetworkChange(deps));
  const planHost = async (name: string, change: NetworkChange, signal: AbortSignal) => {
    const neighborhood = await readNeighborhood(deps, { name }, signal);
    const report = await deps.calls(name).call('observeNetwork', {}, signal);
    return planChange(deps, change, { ...neighborhood, report });
  };
  const plan = async ({ name, ...change }: PlanHostNetworkInput, signal: AbortSignal) =>
    (await planHost(name, change, signal)) as NetworkPlan;

  const planLan = async (input: LanInput, signal: AbortSignal): Promise<LanPlan> => {
    const nodes = (await deps.listHosts(signal)).filter(({ node }) => node !== null).map(({ name }) => name);
    const result: LanPlan = { plans: [], connected: [], blocked: [], createsNetwork: false };
    result.createsNetwork = !(await hasLanNetwork(deps, input, signal));
    for (let start = 0; start < nodes.length; start += CONCURRENT_PLANS) {
      const names = nodes.slice(start, start + CONCURRENT_PLANS);
      const outcomes = await Promise.allSettled(
        names.map((name) => planHost(name, { lanBridge: input.bridge }, signal)),
      );
      signal.throwIfAborted();
      for (const [index, outcome] of outcomes.entries()) {
        const host = names[index] ?? '';
        if (outcome.status === 'rejected') result.blocked.push({ host, reason: toAppError(outcome.reason).message });
        else if (outcome.value === null) result.connected.push(host);
        else result.plans.push(outcome.value);
      }
    }
    return result;
  };

  /** `prepare` validates the request. It does not run for a retry, because the operation may have changed the host. */
  const start = async (
    mutation: MutationContext,
    title: string,
    prepare: () => Promise<Omit<NetworkOperation, 'trial'>>,
  ) =>
    changes.toTask(
      await changes.start({ mutation }, async () => ({ title, data: { ...(await prepare()), trial: null } })),
    );

  const decide = async (
    call: 'confirmNetwork' | 'revertNetwork',
    { name, id }: HostTrialInput,
    signal: AbortSignal,
  ) => {
    findHost(await deps.listHosts(signal), name);
    const trial = await deps.calls(name).call(call, { id }, signal);
    if (call === 'confirmNetwork' && trial.phase === 'reverted')
      throw new AppError('HOST_NETWORK_REVERTED', { message: `${name} has already reverted this network change` });
    if (call === 'revertNetwork' && trial.phase === 'committed')
      throw new AppError('CONFLICT', {
        message: `${name} has already committed this network change`,
        hint: advice`Change the settings back with ${step('edit-host-network')}.`,
      });
    return trial;
  };

  return {
    /** Returns a change, or null if its record is no longer kept. */
    find: async (id: string, signal: AbortSignal) =>
      (await changes.list(signal)).find((other) => other.id === id) ?? null,
    /** Throws `CONFLICT`, `HOST_NETWORK_READ_ONLY` or `HOST_NETWORK_INVALID`. */
    plan,
    /** Starts the change. Throws like `plan`, and `OPERATION_IN_PROGRESS`. */
    change: ({ timeoutSeconds, ...input }: ApplyHostNetworkInput, mutation: MutationContext) =>
      start(mutation, `network change of ${input.name}`, async () => {
        const { config, baseRevision } = await plan(input, mutation.signal);
        return { hosts: [input.name], change: { config, baseRevision }, timeoutSeconds };
      }),
    confirm: (input: HostTrialInput, signal: AbortSignal) => decide('confirmNetwork', input, signal),
    revert: (input: HostTrialInput, signal: AbortSignal) => decide('revertNetwork', input, signal),
    /** Throws `CONFLICT` if a network with the name exists and does not use the bridge. */
    planLan,
    /** Starts the changes of all nodes. Throws like `planLan`, `HOST_NETWORK_INVALID` and `OPERATION_IN_PROGRESS`. */
    connectLan: ({ timeoutSeconds, ...lan }: ConnectLanInput, mutation: MutationContext) =>
      start(mutation, 'connection of VMs to the LAN', async () => {
        const { plans, connected, blocked } = await planLan(lan, mutation.signal);
        const reasons = blocked.map(({ host, reason }) => `${host}: ${reason}`);
        if (plans.length + connected.length + blocked.length === 0) reasons.push('the cluster has no hosts');
        if (reasons.length > 0)
          throw new AppError('HOST_NETWORK_INVALID', {
            message: `cannot connect VMs to the LAN: ${reasons.slice(0, 5).join('; ')}`,
            hint: `Nothing was changed. Fix the cause, or create the bridge ${lan.bridge} on those hosts with their own tools.`,
          });
        const hosts = plans.map(({ host }) => host);
        return { hosts, change: { lanBridge: lan.bridge }, network: lan.network, timeoutSeconds };
      }),
  };
};
export type HostNetworksService = ReturnType<typeof createHostNetworksService>;
