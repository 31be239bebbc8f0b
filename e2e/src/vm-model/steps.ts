/** Runs one operation or cluster restore of the drill `random-operations`, and checks its result against the model. */
import { setTimeout as sleep } from 'node:timers/promises';
import { backUpCluster, switchClusterData, waitUntilHoldEnds } from './cluster-restores';
import { verifyDisks, writeToDisks } from './disks';
import type { Effect, Injection } from './interruptions';
import { type Group, type Model, type ModelVm, withChangedVm, withNewProcesses } from './model';
import { verifyReachability } from './packets';
import { listTouched, type Picker, type Plan } from './plan';
import { type Settled, waitUntilSettled } from './records';
import { type ApiRequest, type Outcome, submit, type Testbed, toRequest, trustNodes, waitForOutcome } from './testbed';
import { watchDuring } from './watch';

/** Everything that a run has to remember between its steps. */
export type State = {
  model: Model;
  /** The cluster backups, oldest first, each with the security groups that it contains. */
  readonly clusterBackups: { readonly name: string; readonly groups: readonly Group[] }[];
  /** The restore that can be undone, with the security groups from before it. */
  undoable: { readonly id: string; readonly groups: readonly Group[] } | null;
};
export type StepContext = {
  readonly testbed: Testbed;
  readonly state: State;
  readonly pick: Picker;
  readonly log: (line: string) => void;
};
export type Interruption = (injection: Injection, state: State, plan: Plan) => Promise<Effect>;
/** With `isFull`, all VMs are checked, and not only those that the operation touches. */
type OperationOptions = { readonly interrupt?: Interruption | undefined; readonly isFull?: boolean };
type Check = { readonly before: Model; readonly vms: readonly ModelVm[] };

const DELAYS_MS = [0, 0, 0, 5, 15, 40, 80, 150, 300, 600];
const UNDISTURBED: Effect = { note: '', phases: ['succeeded'] };
const RESTORABLE_BACKUPS = 3;

/**
 * Runs an operation, and updates the model. An operation that has succeeded must be fully applied, and one that was
 * canceled or has failed must have changed nothing. Without a fault, it must succeed.
 *
 * @throws Error that describes a violation.
 */
export const runOperation = async (context: StepContext, plan: Plan, options: OperationOptions = {}) => {
  const { testbed, state, pick, log } = context;
  const { model: before } = state;
  const touched = listTouched(before, plan);
  const isTouched = (vm: ModelVm): boolean => touched.some(({ name }) => name === vm.name);
  // A change of the rules touches no VM, and concerns all of them.
  const isFull = options.isFull === true || options.interrupt !== undefined || touched.length === 0;
  const replica = pick(testbed.cluster.replicas);
  const involvedHosts = testbed.hosts.filter(({ name }) => touched.some(({ node }) => node === name));
  const host = pick([...testbed.hosts, ...involvedHosts, ...involvedHosts]);
  const delayMs = pick(DELAYS_MS);
  await testbed.connectTo(replica);

  const operate = async () => {
    const accepted = submit(plan.request);
    const [outcome, effect = UNDISTURBED] = await Promise.all([
      accepted.then((response) => waitForOutcome(testbed.api, response)),
      options.interrupt?.({ testbed, accepted, replica, host, delayMs }, state, plan),
    ]);
    const interruption = effect === UNDISTURBED ? '' : `, interrupted after ${delayMs} ms: ${effect.note}`;
    log(`  ${outcome.phase} through ${replica.name} (${outcome.detail})${interruption}`);
    if (!effect.phases.includes(outcome.phase))
      throw new Error(`the operation is ${outcome.phase} (${outcome.detail}), not ${effect.phases.join(' or ')}`);
    const expected = withNewProcesses(expectModel(before, plan, outcome), ({ node }) => node === effect.rebootedNode);
    return { outcome, effect, settled: await waitUntilSettled(testbed, { before, expected, isFull }) };
  };
  const ignoredIds = isFull ? [] : before.vms.filter((vm) => !isTouched(vm)).map(({ id }) => id);
  const result = await watchDuring(testbed, { models: [before, plan.after], ignoredIds }, operate());
  const { model } = result.settled;
  const vms = model.vms.filter((vm) => isFull || isTouched(vm));
  await checkAndWrite(context, result.settled, { before, vms });
  return result;
};

/** Creates a cluster backup while the operation is in progress, so that a restore returns its unfinished job. */
export const backUpDuringOperation: Interruption = async ({ testbed, accepted, delayMs }, state, plan) => {
  await accepted;
  await sleep(delayMs);
  const name = await backUpCluster(testbed);
  state.clusterBackups.push({ name, groups: plan.after.groups });
  return { ...UNDISTURBED, note: name };
};

/** Restores one of the latest cluster backups, and checks everything. */
export const restoreCluster = async (context: StepContext): Promise<void> => {
  const { testbed, state, pick } = context;
  const { name, groups } = pick(state.clusterBackups.slice(-RESTORABLE_BACKUPS));
  const replacedGroups = state.model.groups;
  const id = await switchAndCheck(context, toRequest(testbed.api.restore.start, { name, confirm: name }), groups);
  state.undoable = { id, groups: replacedGroups };
};

/** Undoes the latest restore, and checks everything. */
export const undoRestore = async (context: StepContext): Promise<void> => {
  const { testbed, state } = context;
  if (state.undoable === null) throw new Error('no restore can be undone');
  const { id, groups } = state.undoable;
  await switchAndCheck(context, toRequest(testbed.api.restore.undo, { id, confirm: id }), groups);
  state.undoable = null;
};

/** A migration or a replacement that fails after it has shut the guest down starts the guest again. */
const expectModel = (before: Model, { after, subject }: Plan, { phase }: Outcome): Model => {
  if (phase === 'succeeded') return after;
  return withNewProcesses(before, (vm) => phase === 'failed' && vm === subject);
};

/** The switch itself must change nothing. Its review then either keeps the security groups, or returns to `groups`. */
const switchAndCheck = async (context: StepContext, request: ApiRequest, groups: readonly Group[]): Promise<string> => {
  const { testbed, state, pick, log } = context;
  const { model: before } = state;
  log(`  ${JSON.stringify(request.input)}`);
  const operate = async () => {
    const review = await switchClusterData(testbed, { model: before, request, groups });
    log(`  finished as ${review.id}, review ${review.state}`);
    return { review, settled: await waitUntilSettled(testbed, { before, expected: before, isFull: true }) };
  };
  const { review, settled } = await watchDuring(testbed, { models: [before], ignoredIds: [] }, operate());
  await checkAndWrite(context, settled, { before, vms: settled.model.vms });
  const { id } = review;
  if (review.state === 'pending') {
    const rollsBack = pick([true, false]);
    log(`  accepts the review${rollsBack ? ', and rolls back everything' : ''}`);
    const accept = toRequest(testbed.api.restore.accept, { id, rollBack: rollsBack ? 'all' : [] });
    await runOperation(context, { request: accept, after: rollsBack ? { ...state.model, groups } : state.model });
  }
  await waitUntilHoldEnds(testbed, id);
  // The trust in a node ends with its generation.
  await trustNodes(testbed.api);
  return id;
};

/** Checks the disks and the ports of the VMs. The guests then write again, so that the next operation has new data. */
const checkAndWrite = async ({ testbed, state, pick }: StepContext, settled: Settled, check: Check): Promise<void> => {
  const { model } = settled;
  await Promise.all([verifyDisks(testbed, settled, check.vms), verifyReachability(testbed, { ...check, model })]);
  state.model = model;
  for (const vm of check.vms.filter(({ isRunning }) => isRunning))
    state.model = withChangedVm(state.model, vm, { disks: await writeToDisks(testbed, vm, pick) });
};
