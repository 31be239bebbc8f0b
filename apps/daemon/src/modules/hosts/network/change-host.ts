/** The operation `host.network`, which changes the networks of hosts, one after the other. See DESIGN.md. */

import type { LanInput } from '@quorate/core/api/host-networks';
import { networkKind } from '@quorate/core/api/networks';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import type { NetworkTrial } from '@quorate/core/hosts/network/report';
import { REVERT_CAUSES } from '@quorate/core/hosts/network/text';
import { advice, step, stepsOf, type Wording } from '@quorate/core/steps/advice';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import {
  actAs,
  type Operation,
  type OperationDefinition,
  type Outcome,
  type StepContext,
} from '../../../platform/operations/definition';
import { isHostAway } from '../../nodes/host-service/calls';
import type { ResourceService } from '../../resources/api/service';
import type { HaSuspension } from '../../vms/ha-suspension/operations';
import { canVerify, listChecks, runChecks } from './checks';
import { type PeersDeps, planChange, readNeighborhood } from './peers';

export type ChangeDeps = PeersDeps &
  Pick<ServiceContext, 'clock'> & {
    readonly networks: Pick<ResourceService<typeof networkKind>, 'create' | 'get'>;
    /** Stores the current report of a host. */
    readonly refresh: (name: string, signal: AbortSignal) => Promise<unknown>;
    readonly ha: Pick<HaSuspension, 'suspend' | 'waitUntilActive' | 'resume'>;
  };

const ConfigChangeSchema = z.object({ config: HostNetworkConfigSchema, baseRevision: z.string() });
const TrialSchema = ConfigChangeSchema.extend({
  needsConfirmation: z.boolean(),
  witnessNames: z.array(z.string()),
  /** The keys of the checks that already failed before the change. */
  excused: z.array(z.string()),
});

// @stored operations/host.network
export const NetworkOperationSchema = z.object({
  /** The hosts that have not committed the change yet. The first one is the current one. */
  hosts: z.array(z.string()),
  change: z.union([ConfigChangeSchema, z.object({ lanBridge: z.string() })]),
  /** The VM network to create for `lanBridge`, after every host has the bridge. */
  network: z.string().optional(),
  timeoutSeconds: z.number(),
  /** What the current host applies. It is stored before the host may start the trial, which has the operation's ID. */
  trial: TrialSchema.nullable(),
});
export type NetworkOperation = z.infer<typeof NetworkOperationSchema>;

type Result = Promise<Outcome<NetworkOperation>>;
type NetworkStep = (
  deps: ChangeDeps,
  operation: Operation<NetworkOperation>,
  context: StepContext<NetworkOperation>,
) => Result;

/** After its deadline, a host needs time to revert the change, or to boot, and to reconnect. */
const RETURN_WAIT_MS = 120_000;
const PREPARE_TIMEOUT_MS = 180_000;
const ROUND_TIMEOUT_MS = 30_000;
const MAX_QUOTED_PROBLEMS = 3;

export const defineNetworkChange = (deps: ChangeDeps): OperationDefinition<NetworkOperation> => ({
  kind: 'host.network',
  group: 'hosts',
  access: { role: 'admin', scope: 'cluster', requiresUnscopedToken: true },
  schema: NetworkOperationSchema,
  steps: {
    prepare: {
      title: 'suspending HA and testing the connections',
      timeoutMs: PREPARE_TIMEOUT_MS,
      run: prepare.bind(null, deps),
    },
    apply: { title: 'applying the change', run: withDeadline(apply).bind(null, deps) },
    verify: { title: 'verifying the change', run: withDeadline(verify).bind(null, deps) },
    commit: { title: 'committing the change', cancel: 'never', run: withDeadline(commitTrial).bind(null, deps) },
    finish: { title: 'resuming HA', cancel: 'never', run: finish.bind(null, deps) },
    revert: { title: 'reverting the change', run: revert.bind(null, deps) },
  },
  undo: { step: 'revert' },
  describe: ({
    data: {
      hosts: [name],
    },
  }) => (name === undefined ? {} : { subject: { type: 'host', name } }),
});

/** Returns true if the VM network exists. Throws AppError `CONFLICT` if it does not use the bridge. */
export const hasLanNetwork = async (
  { networks }: Pick<ChangeDeps, 'networks'>,
  { bridge, network }: LanInput,
  signal: AbortSignal,
): Promise<boolean> => {
  const found = await networks
    .get(network, signal)
    .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
  if (found === null || found.spec.bridge === bridge) return found !== null;
  throw new AppError('CONFLICT', {
    message: `the network ${network} already exists, and does not use the bridge ${bridge}`,
    hint: 'Choose another name for the network.',
  });
};

const toHaHolder = (id: string): string => `network-change/${id}`;

const getHost = ({ hosts }: NetworkOperation): string => hosts[0] ?? '';

const requireTrial = ({ trial }: NetworkOperation) => {
  if (trial === null) throw new AppError('INTERNAL', { message: 'the network change has no trial' });
  return trial;
};

const toNextHost = ({ hosts: [, ...hosts] }: NetworkOperation, note: string): Outcome<NetworkOperation> => ({
  kind: 'continue',
  step: hosts.length === 0 ? 'finish' : 'prepare',
  changes: { hosts, trial: null },
  notes: [note],
});

/** Waits for a host that the change may have disconnected, but not forever, because HA must not stay suspended. */
const withDeadline =
  (run: NetworkStep): NetworkStep =>
  async (deps, operation, context) => {
    const { data, stepAtMs } = operation;
    const outcome = await run(deps, operation, context).catch((error: unknown) => {
      if (!isHostAway(error)) throw error;
      return { kind: 'wait', detail: toAppError(error).message } as const;
    });
    if (outcome.kind !== 'wait' || deps.clock.now() - stepAtMs <= 1_000 * data.timeoutSeconds + RETURN_WAIT_MS)
      return outcome;
    const name = getHost(data);
    const hint = advice`The host reverts an unverified change, also at its next boot. Check that it is running, and then run ${step('show-host-network', name)}.`;
    return {
      kind: 'fail',
      code: 'HOST_SERVICE_UNREACHABLE',
      message: `the outcome of the network change on ${name} is unknown: ${outcome.detail}`,
      hint: String(hint),
      ...stepsOf(hint),
    };
  };

const prepare: NetworkStep = async (deps, { id, title, startedBy, data }, { signal }) => {
  const [name] = data.hosts;
  if (name === undefined) return { kind: 'continue', step: 'finish' };
  const report = await deps.calls(name).call('observeNetwork', {}, signal);
  const neighborhood = await readNeighborhood(deps, { name }, signal);
  const plan = planChange(deps, data.change, { ...neighborhood, report });
  if (plan === null || plan.changes.length === 0) return toNextHost(data, `${name} already has this configuration.`);
  await deps.ha.suspend({ holder: toHaHolder(id), reason: title }, { signal, actor: { name: startedBy } });
  // A node without heartbeats has already lost its connection, whatever this change does.
  await deps.ha.waitUntilActive({ signal, ignoresLostNodes: true });

  const checks = listChecks(neighborhood, report.links);
  const suspects = await runChecks(deps.calls, checks, signal);
  // One lost packet must not exempt a path from the verification.
  const repeated = checks.filter(({ key }) => suspects.some((suspect) => suspect.key === key));
  const failed = await runChecks(deps.calls, repeated, signal);
  const excused = failed.map(({ key }) => key);
  const trial = {
    config: plan.config,
    baseRevision: plan.baseRevision,
    needsConfirmation: !canVerify(neighborhood, new Set(excused)),
    witnessNames: neighborhood.witnesses.map((peer) => peer.name),
    excused,
  };
  const notes = [
    ...describePlan(plan),
    ...plan.warnings,
    ...failed.map(({ message }) => `Not verified, because it fails before the change: ${message}.`),
  ];
  return { kind: 'next', changes: { trial }, notes };
};

const describePlan = ({ host, changes }: NetworkPlan): string[] =>
  changes.map(({ name, action, settings }) => {
    const details = settings.map(({ setting, before, after }) => `${setting}: ${before || '-'} -> ${after || '-'}`);
    return [`${host}: ${action} ${name}`, ...details].join('; ');
  });

const apply: NetworkStep = async ({ calls }, { id, data }, { signal }) => {
  const { config, baseRevision, needsConfirmation } = requireTrial(data);
  const input = { id, config, baseRevision, needsConfirmation, timeoutSeconds: data.timeoutSeconds };
  await calls(getHost(data)).call('applyNetwork', input, signal);
  return { kind: 'next' };
};

/** Repeats the checks until the trial passes them, or until the host has reverted it. */
const verify: NetworkStep = async (deps, operation, { signal: stepSignal }) => {
  const { id, data } = operation;
  const name = getHost(data);
  const { witnessNames, excused } = requireTrial(data);
  const signal = withTimeout(stepSignal, ROUND_TIMEOUT_MS);
  const waitFor = (problems: readonly Wording[]) =>
    ({ kind: 'wait', detail: problems.slice(0, MAX_QUOTED_PROBLEMS).join('; '), ...stepsOf(...problems) }) as const;
  try {
    const { trial, links, problems } = await deps.calls(name).call('verifyNetwork', { id }, signal);
    if (trial.phase === 'reverted') return toRevertFailure(operation, trial);
    if (trial.phase === 'committed') return { kind: 'next' };
    if (problems.length > 0) return waitFor(problems);
    const neighborhood = await raceAbort(readNeighborhood(deps, { name, witnessNames }, signal), signal);
    const checks = listChecks(neighborhood, links).filter(({ key }) => !excused.includes(key));
    const failures: Wording[] = (await runChecks(deps.calls, checks, signal)).map(({ message }) => message);
    if (trial.needsConfirmation && trial.phase !== 'confirmed')
      failures.push(advice`an administrator must confirm it with ${step('confirm-host-network', name)}`);
    return failures.length > 0 ? waitFor(failures) : { kind: 'next' };
  } catch (error) {
    stepSignal.throwIfAborted();
    // A wrong change can cause any error, and only the host knows whether the trial is still open.
    return waitFor([toAppError(error).message]);
  }
};

/** `detail` still names the checks that failed in the previous round. */
const toRevertFailure = (
  { data, detail }: Operation<NetworkOperation>,
  { revertCause }: NetworkTrial,
): Outcome<NetworkOperation> => {
  const cause = revertCause ?? 'timeout';
  const details = cause === 'timeout' && detail !== null ? `: ${detail}` : '';
  const message = `${getHost(data)} reverted the network change, because ${REVERT_CAUSES[cause]}${details}`;
  return { kind: 'fail', code: 'HOST_NETWORK_REVERTED', message };
};

const commitTrial: NetworkStep = async (deps, operation, { signal }) => {
  const name = getHost(operation.data);
  const trial = await deps.calls(name).call('commitNetwork', { id: operation.id }, signal);
  if (trial.phase === 'reverted') return toRevertFailure(operation, trial);
  // The checks of the next host use this host's new addresses and MTU.
  await deps.refresh(name, signal);
  return toNextHost(operation.data, `${name} has committed the change.`);
};

const finish: NetworkStep = async (deps, { id, startedBy, data: { change, network } }, { signal }) => {
  if (network !== undefined && 'lanBridge' in change) {
    const bridge = change.lanBridge;
    const input = networkKind.createSchema.parse({ metadata: { name: network }, spec: { type: 'bridge', bridge } });
    if (!(await hasLanNetwork(deps, { bridge, network }, signal)))
      await deps.networks.create(input, actAs(startedBy, signal));
  }
  await deps.ha.resume({ holder: toHaHolder(id) }, { signal });
  return { kind: 'next' };
};

/** Reverts an open trial, and resumes HA. A host that stays unreachable reverts its trial without this call. */
const revert: NetworkStep = async (deps, { id, data, stepAtMs }, { signal }) => {
  const name = getHost(data);
  const notes: string[] = [];
  try {
    if (data.trial !== null) await deps.calls(name).call('revertNetwork', { id }, signal);
  } catch (error) {
    signal.throwIfAborted();
    const { message } = toAppError(error);
    if (isHostAway(error) && deps.clock.now() - stepAtMs < 1_000 * data.timeoutSeconds)
      return { kind: 'wait', detail: message };
    notes.push(`${name} has not confirmed the revert: ${message}.`);
  }
  await deps.ha.resume({ holder: toHaHolder(id) }, { signal });
  if (data.trial !== null) await deps.refresh(name, signal);
  return { kind: 'finish', notes };
};
