/** The steps that take one host out of service and back. See "Operations" in ../DESIGN.md. */

import type { HostStep } from '@quorate/core/api/host-operations';
import { isUp } from '@quorate/core/cluster/member';
import { toAppError } from '@quorate/core/errors/app-error';
import { hasPendingRelease, listUpdateGaps } from '@quorate/core/hosts/updates';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { HOUR_MS, MINUTE_MS } from '@quorate/core/units';
import { downtimeError, listUnconfirmed } from '@quorate/core/vms/downtime';
import { withTimeout } from '@quorate/kit/abort';
import { actAs, type Step as OperationStep } from '../../../platform/operations/definition';
import { isHostAway } from '../../nodes/host-service/calls';
import { type ClusterHost, getRunningVersion } from '../../nodes/host-service/cluster-hosts';
import { type HostOperationData, isAtLastHost } from '../../nodes/host-service/operation';
import type { OperationsDeps } from './deps';
import { checkHost } from './plan';
import type { HostOperation, Step, StepInput, StepOutcome } from './step';
import { extendDuringRecovery, findMissingDaemons, observeCeph, recover, waitForExternalCeph } from './storage-steps';
import { backUp, restartReplicas } from './upgrade';
import { drain, returnVms } from './vm-steps';

type StepDefinition = Pick<OperationStep<HostOperationData>, 'cancel' | 'timeoutHint' | 'timeoutMs'> & {
  readonly run: Step;
};

const REPLICA_MAINTENANCE_MS = 24 * HOUR_MS;
/** A replica that still leads after this time transfers its leadership when it stops. */
const HAND_OVER_MS = 20_000;
const PROBE_TIMEOUT_MS = 15_000;
/** A canceled operation waits this long for a run of apt, because a run that hangs must not block other operations forever. */
export const APT_GRACE_MS = 30 * MINUTE_MS;
const MAX_DETAIL_LENGTH = 200;

const APT_IS_RUNNING = { kind: 'wait', detail: 'waiting for apt to finish' } as const;

/** Returns the name under which an operation holds the suspension of HA. */
export const getHaHolder = ({ id }: Pick<HostOperation, 'id'>): string => `host-operation/${id}`;

/** Polls a run of apt. Returns null once it has succeeded. */
const runApt = async (
  { calls }: OperationsDeps,
  { record, host, signal }: StepInput,
  action: 'download' | 'install' | 'install-quorate',
): Promise<StepOutcome | null> => {
  const id = `${record.id}-${record.attempt}-${action}`;
  const { version = '' } = record;
  const request = action === 'install-quorate' ? { id, action, version } : { id, action };
  const { state, log } = await calls(host.name).call('runUpdate', request, signal);
  if (state === 'succeeded') return null;
  const task = action === 'install-quorate' ? `install Quorate ${version}` : `${action} the updates`;
  if (state === 'failed') return { kind: 'fail', message: `apt failed to ${task}`, log };
  const lastLine = log.trim().split('\n').at(-1)?.slice(0, MAX_DETAIL_LENGTH);
  return { kind: 'wait', detail: state === 'waiting' ? 'waiting for another run of apt' : lastLine || 'starting apt' };
};

const download: Step = async (deps, input) => {
  const unfinished = await runApt(deps, input, 'download');
  if (unfinished !== null) return unfinished;
  const { report, problem } = await deps.inventory.refresh(input.host.name, input.signal);
  if (report === null) return { kind: 'wait', detail: problem?.message ?? '' };
  const { pending, rebootReason, readOnlyReason } = report.updates;
  if (readOnlyReason !== null) return { kind: 'fail', message: readOnlyReason };
  const notes = listUpdateGaps(report.updates);
  if (pending > 0 || rebootReason !== null) return { kind: 'continue', step: 'check', notes };
  const isBehind = hasPendingRelease(report.updates, getRunningVersion(input.host));
  const result = isBehind ? 'The host has no system updates.' : 'The host is up to date.';
  return { kind: 'finish', state: 'skipped', notes: notes.length === 0 ? [result] : notes };
};

/** Returns the outcome for a host that must not go down now, or null if it may. */
const findObstacle = (record: HostOperation, safety: Awaited<ReturnType<typeof checkHost>>): StepOutcome | null => {
  if (safety.blockers.length > 0) return { kind: 'wait', detail: safety.blockers.join(' ') };
  if (safety.losesQuorum && !record.allowQuorumLoss)
    return { kind: 'fail', message: 'the cluster would lose its quorum without the host, which was not accepted' };
  const unconfirmed = listUnconfirmed(safety.drain, record.confirmed);
  return unconfirmed.length > 0 ? { kind: 'fail', message: downtimeError(unconfirmed).message } : null;
};

/** Tests each storage pool of a node on that node. `problem` is null for a pool that works. */
const probePools = async (deps: OperationsDeps, { name: node }: ClusterHost, signal: AbortSignal) => {
  const pools = (await deps.listPools(signal)).filter(({ nodes }) => nodes.includes(node));
  const probe = ({ place: pool }: (typeof pools)[number]) =>
    deps.links.call({ node, call: poolCalls.health }, { pool }, { signal: withTimeout(signal, PROBE_TIMEOUT_MS) }).then(
      () => ({ name: pool.name, problem: null }),
      (error: unknown) => ({ name: pool.name, problem: toAppError(error).message }),
    );
  return Promise.all(pools.map(probe));
};

const check: Step = async (deps, input) => {
  const { record, visit, host, signal } = input;
  const obstacle = findObstacle(record, await checkHost(deps, host, signal));
  if (obstacle !== null) return extendDuringRecovery(deps, input, obstacle);
  const waiting = await waitForExternalCeph(deps, input);
  if (waiting !== null) return waiting;
  const { member, node } = host;
  const unlessDrained = node?.isCordoned ? 'cordoned' : 'schedulable';
  const before = visit.before ?? {
    scheduling: node?.state === 'maintenance' ? 'drained' : unlessDrained,
    maintenance: member?.maintenance ? { until: member.maintenance.until, reason: member.maintenance.reason } : null,
    accel: node?.qemuVersion && !node.kvmFailure ? node.accel : null,
    workingPools: (await probePools(deps, host, signal)).flatMap(({ name, problem }) =>
      problem === null ? [name] : [],
    ),
    ...(await observeCeph(deps, input)),
  };
  return { kind: 'continue', step: 'drain', changes: { before, drainRounds: 0 } };
};

/** Marks the replica, so that it gives up leadership and its jobs. The only replica must keep running the jobs. */
const markReplica = async (deps: OperationsDeps, { record, host, signal }: StepInput): Promise<void> => {
  const { member } = host;
  const { members } = deps.observer.feed.get();
  if (member === null || !members.some((other) => other.id !== member.id && other.role === 'voter')) return;
  if (member.maintenance !== null && Date.parse(member.maintenance.until) - deps.clock.now() > HOUR_MS) return;
  const request = { id: member.id, for: REPLICA_MAINTENANCE_MS, reason: record.reason ?? `host ${record.kind}` };
  await deps.duties.beginMaintenance(request, actAs(record.startedBy, signal));
};

/** Without quorum, the other nodes would power off their HA VMs. Throws `TIMEOUT` until all of them have disarmed. */
const suspendHa = async (deps: OperationsDeps, { record, host, signal }: StepInput): Promise<void> => {
  if ((await deps.listNodes(signal)).every(({ name }) => name === host.name)) return;
  const { ha } = deps;
  const request = { holder: getHaHolder(record), reason: `the cluster has no quorum without ${host.name}` };
  await ha.suspend(request, { signal, actor: { name: record.startedBy } });
  await ha.waitUntilActive({ signal, timeoutMs: 5_000, ignoresLostNodes: true });
};

/** Only a maintenance accepts an offline host, whose VMs cannot be moved. */
const hasRunningVms = ({ record, host }: StepInput, { drain: vms }: { readonly drain: readonly unknown[] }): boolean =>
  vms.length > 0 && (host.isOnline || record.kind !== 'maintenance');

/** Repeats the safety check directly before the host may go down, because the earlier steps can take hours. */
const confirmSafety = async (deps: OperationsDeps, input: StepInput): Promise<StepOutcome | null> => {
  const { record, host, signal } = input;
  const safety = await checkHost(deps, host, signal);
  const isInUse = host.node !== null && (host.node.state !== 'maintenance' || hasRunningVms(input, safety));
  if (isInUse) return { kind: 'continue', step: 'check' };
  const obstacle = findObstacle(record, { ...safety, drain: [] });
  if (obstacle !== null) return extendDuringRecovery(deps, input, obstacle);
  const waiting = await waitForExternalCeph(deps, input);
  if (waiting === null && safety.losesQuorum) await suspendHa(deps, input);
  return waiting;
};

const toReboot = async ({ calls }: OperationsDeps, { host, signal }: StepInput): Promise<StepOutcome> => {
  const { bootId } = (await calls(host.name).call('observe', {}, signal)).system;
  return { kind: 'continue', step: 'reboot', changes: { bootId } };
};

const prepare: Step = async (deps, input) => {
  const { record, visit, host } = input;
  await markReplica(deps, input);
  const hasOtherVoter = deps.observer.feed.get().quorum.voters > 1;
  if (host.member?.isLeader && hasOtherVoter && deps.clock.now() - visit.stepAtMs < HAND_OVER_MS)
    return { kind: 'wait', detail: 'waiting for another host to become the leader' };
  const obstacle = await confirmSafety(deps, input);
  if (obstacle !== null) return obstacle;
  if (record.kind === 'reboot') return toReboot(deps, input);
  return { kind: 'continue', step: record.kind === 'update' ? 'install' : 'hold' };
};

/** The detail says why the host must not be shut down now, because another host can fail during a maintenance. */
const hold: Step = async (deps, input) => {
  const { host, signal } = input;
  await markReplica(deps, input);
  if (!host.isOnline) return { kind: 'pause', detail: 'the host is offline' };
  const { blockers, drain: vms } = await checkHost(deps, host, signal);
  const running = vms.length === 0 ? [] : [`These VMs run on the host: ${vms.map(({ name }) => name).join(', ')}.`];
  const reasons = [...blockers, ...running].join(' ');
  return {
    kind: 'pause',
    detail: reasons === '' ? 'the host can be shut down' : `the host must not be shut down now. ${reasons}`,
  };
};

const install: Step = async (deps, input) => (await runApt(deps, input, 'install')) ?? toReboot(deps, input);

const installQuorate: Step = async (deps, input) => {
  const verifyNext = { kind: 'continue', step: 'verify' } as const;
  if (input.record.installedOn?.includes(input.host.name)) return verifyNext;
  return (await runApt(deps, input, 'install-quorate')) ?? verifyNext;
};

/** Returns null while the host or its service is down. */
const observeIfReachable = ({ calls }: OperationsDeps, { host, signal }: StepInput) =>
  calls(host.name)
    .call('observe', {}, signal)
    .catch((error: unknown) => (isHostAway(error) ? null : Promise.reject(error)));

const reboot: Step = async (deps, input) => {
  const { visit, host, signal } = input;
  const { call } = deps.calls(host.name);
  const waiting = { kind: 'wait', detail: 'waiting for the host to boot' } as const;
  const report = await observeIfReachable(deps, input);
  if (report === null) return waiting;
  const { bootId } = report.system;
  if (bootId !== visit.bootId) return { kind: 'continue', step: 'verify' };
  if (report.updates.isBusy) return APT_IS_RUNNING;
  const obstacle = await confirmSafety(deps, input);
  if (obstacle !== null) return obstacle;
  await call('power', { action: 'reboot', bootId }, signal);
  return waiting;
};

/** Returns what a host still lacks of its state before the operation, or null if it can return to service. */
const findMissingState = (
  deps: OperationsDeps,
  { name, member, node }: ClusterHost,
  { record, visit }: StepInput,
): string | null => {
  if (member !== null && !isUp(member)) return `the control plane host is ${member.phase}`;
  if (node === null) return null;
  if (!node.isAlive || !deps.links.connectedNodes().includes(name)) return 'the host is not connected';
  // The package restarts the agent of a node. The agent of a replica restarts with the replica.
  if (record.kind === 'upgrade' && member === null && node.quorateVersion !== record.version)
    return `the agent runs Quorate ${node.quorateVersion}`;
  const accel = visit.before?.accel ?? null;
  if (accel !== null && !node.qemuVersion) return 'QEMU does not work on the host';
  if (accel === 'kvm' && (node.accel !== 'kvm' || node.kvmFailure)) return 'KVM does not work on the host';
  return null;
};

const verify: Step = async (deps, input) => {
  const problem = findMissingState(deps, input.host, input) ?? (await findMissingDaemons(deps, input));
  if (problem !== null) return { kind: 'wait', detail: problem };
  const pools = await probePools(deps, input.host, input.signal);
  const broken = pools.find((pool) => pool.problem !== null && input.visit.before?.workingPools.includes(pool.name));
  if (broken) return { kind: 'wait', detail: `storage pool ${broken.name} does not work: ${broken.problem}` };
  await deps.inventory.refresh(input.host.name, input.signal);
  const changes = { isVerified: true };
  if (input.record.kind !== 'upgrade') return { kind: 'continue', step: 'return', changes };
  if (isAtLastHost(input.record)) return { kind: 'continue', step: 'restart-replicas', changes };
  return { kind: 'finish', state: 'done', changes };
};

/** An installation can still be running after its step has failed, for example with a timeout. */
const isStillInstalling = async (deps: OperationsDeps, input: StepInput) => {
  const { record, visit } = input;
  const mayHaveStarted = record.kind === 'upgrade' || (record.kind === 'update' && visit.before !== null);
  if (!mayHaveStarted || visit.isVerified || deps.clock.now() - visit.stepAtMs > APT_GRACE_MS) return false;
  return (await observeIfReachable(deps, input))?.updates.isBusy === true;
};

/** Ends the replica's maintenance mode, or returns to the period that a user had chosen. */
const unmarkReplica = async ({ clock, duties }: OperationsDeps, { record, visit, host, signal }: StepInput) => {
  const { member } = host;
  if (member === null) return;
  const context = actAs(record.startedBy, signal);
  const { until, reason } = visit.before?.maintenance ?? {};
  const untilMs = until === undefined ? 0 : Date.parse(until);
  if (untilMs < clock.now() + MINUTE_MS) await duties.endMaintenance(member, context);
  else if (member.maintenance !== null && Date.parse(member.maintenance.until) > untilMs + MINUTE_MS)
    await duties.beginMaintenance({ id: member.id, for: untilMs - clock.now(), reason }, context);
};

/** The replica returns first, because it may be the only one that can run the migrations. */
const returnHost: Step = async (deps, input) => {
  const { record, visit, host, signal } = input;
  const { before } = visit;
  const done =
    before?.cephDaemons?.length || before?.isCephUnknown
      ? ({ kind: 'continue', step: 'recover' } as const)
      : ({ kind: 'finish', state: 'done' } as const);
  if (await isStillInstalling(deps, input)) return APT_IS_RUNNING;
  if (before === null) return done;
  const { nodes } = deps;
  const context = actAs(record.startedBy, signal);
  await deps.ha.resume({ holder: getHaHolder(record) }, context);
  await unmarkReplica(deps, input);
  if (host.node === null) return done;
  const names = visit.vms.map(({ name }) => name).join(', ');
  const left = names === '' ? [] : [`These VMs were not returned to the host or started again: ${names}.`];
  if (before.scheduling === 'drained') return { ...done, notes: left };
  if (!host.node.isAlive && record.isCanceled)
    return {
      ...done,
      notes: ['The host is offline. End its maintenance when it is back.', ...left],
    };
  if (host.node.state === 'maintenance') await nodes.uncordon(host.name, context);
  const unfinished = await returnVms(deps, input);
  if (unfinished !== null) return unfinished;
  if (before.scheduling === 'cordoned') await nodes.cordon(host.name, context);
  return done;
};

/** A migration of large local disks can take hours. A host that is installing or rebooting finishes despite a cancellation. */
export const STEPS: Readonly<Record<HostStep, StepDefinition>> = {
  download: { run: download, timeoutMs: 2 * HOUR_MS },
  check: { run: check, timeoutMs: 10 * MINUTE_MS },
  drain: { run: drain, timeoutMs: 24 * HOUR_MS },
  prepare: { run: prepare, timeoutMs: 10 * MINUTE_MS },
  hold: { run: hold },
  install: { run: install, timeoutMs: 2 * HOUR_MS, cancel: 'later' },
  'back-up': { run: backUp, timeoutMs: 2 * HOUR_MS },
  'install-quorate': { run: installQuorate, timeoutMs: 2 * HOUR_MS, cancel: 'later' },
  reboot: { run: reboot, timeoutMs: 30 * MINUTE_MS, cancel: 'later' },
  verify: { run: verify, timeoutMs: 10 * MINUTE_MS, cancel: 'later' },
  return: { run: returnHost, timeoutMs: 24 * HOUR_MS, cancel: 'later' },
  recover: { run: recover, cancel: 'later' },
  'restart-replicas': {
    run: restartReplicas,
    timeoutMs: 30 * MINUTE_MS,
    timeoutHint:
      'If a control plane host does not start, read its log with "journalctl -u quorated". Do not restart or reboot the other hosts, because they would start the same release and the cluster could lose its quorum.',
  },
};
