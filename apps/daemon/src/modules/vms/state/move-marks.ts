/**
 * Keeps a restored record from giving a VM's disks to a project that the VM has left. A move marks the volumes in their
 * pools, which outlive the cluster's data and the VM's node. See "Move marks" in DESIGN.md.
 */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { type MoveMark, volumeCalls } from '@quorate/core/storage/pool-calls';
import { getOwnedVolumes, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { commit } from '../../../platform/store/txn';
import type { StoredVm, VmRecord, VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { readKnownOrder, withLastFence } from './record-order';
import { isMissing } from './status';

/** A record or a signed copy. `order` says how recent it is. Null means that it cannot be older than a move. */
type Evidence = Pick<VmRecord, 'node' | 'spec'> & { readonly order: bigint | null };
type MoveCheck = StoredVm & {
  /** A signed copy that is newer than the record. */
  readonly copy?: Evidence | undefined;
  /** The node with the VM's latest signed copy, if all nodes have responded. A move that it lacks has failed. */
  readonly latestNode?: string | undefined;
};

const WRITE_TIMEOUT_MS = 45_000;
const READ_TIMEOUT_MS = 10_000;
const MAX_NODES_TRIED = 3;
const CHECK_INTERVAL_MS = 10_000;
const IDLE_INTERVAL_MS = 3_600_000;

/** The local pool needs no marks, because it is stored together with the node's signed copies. */
const listMarkedVolumes = (spec: VmSpec): Volume[] =>
  getOwnedVolumes({ ...spec, snapshots: [] }).filter(({ pool }) => pool.path !== null);

/**
 * Marks the volumes of a VM that is about to move. The move must commit only if the record is still unchanged.
 *
 * @throws AppError `NODE_UNREACHABLE`, `POOL_UNUSABLE` or `POOL_FULL`.
 */
export const writeMoveMarks = async (
  { fencing, links }: VmsDeps,
  { vm: { value, modRevision }, project }: { readonly vm: StoredVm; readonly project: string },
  signal: AbortSignal,
): Promise<void> => {
  const mark = { order: String(modRevision + (await fencing.raiseAbove(0n))), node: value.node, project };
  const target = { node: value.node, call: volumeCalls.writeMoveMark };
  const options = { signal: withTimeout(signal, WRITE_TIMEOUT_MS) };
  await Promise.all(listMarkedVolumes(value.spec).map((volume) => links.call(target, { volume, mark }, options)));
};

/**
 * Returns the latest move that the evidence does not include, or null if there is none.
 *
 * @throws AppError `VM_BUSY` if no node can read the marks in a shared pool.
 */
export const findLaterMove = async (
  deps: VmsDeps,
  evidence: Evidence,
  signal: AbortSignal,
): Promise<MoveMark | null> => {
  const { order, spec } = evidence;
  if (order === null) return null;
  const read = (volume: Volume) => readMark(deps, { evidence, volume }, signal);
  const marks = await Promise.all(listMarkedVolumes(spec).map(read));
  const later = marks.flatMap((mark) => (mark !== null && BigInt(mark.order) >= order ? [mark] : []));
  return later.sort((a, b) => Number(BigInt(b.order) - BigInt(a.order)))[0] ?? null;
};

/** Returns the move about which an administrator must decide, or null. Throws as `findLaterMove`. */
export const findUndecidedMove = async (deps: VmsDeps, vm: StoredVm, signal: AbortSignal): Promise<MoveMark | null> =>
  (await findLaterMove(deps, await readEvidence(deps, vm, signal), signal)) ?? vm.value.laterMove ?? null;

/** The members of the old project can read this text, so it does not name the new project. */
export const describeLock = (name: string): string =>
  `VM ${name} was moved to another project after the cluster backup, so an administrator must choose its project with "quorate vm move ${name} --to-project PROJECT"`;

/** Throws `VM_BUSY` unless the VM's disks still belong to its project. A locked record stores the mark. */
export const requireNoLaterMove = async (deps: VmsDeps, check: MoveCheck, signal: AbortSignal): Promise<void> => {
  const mark = await findLaterMove(deps, check.copy ?? (await readEvidence(deps, check, signal)), signal);
  if (mark === null || mark.node === check.latestNode) return;
  await storeLock(deps, { vm: check, mark }, signal);
  throw new AppError('VM_BUSY', {
    message: describeLock(check.value.spec.name),
    hint: "The VM's disks can contain the data of that project. The preview of the move names the project.",
    data: { isProjectUnknown: true },
  });
};

/** Starts checking the restored records that no node can confirm, so that a lock is visible before any request. */
export const startLockDetection = (deps: VmsDeps): void => {
  const { generation, logger, signal, store } = deps;
  const checked = new WeakSet<VmResource>();
  const isUnchecked = (vm: VmResource): boolean =>
    vm.value.generation !== generation && vm.value.laterMove === undefined && !checked.has(vm);
  let hasWork = true;

  const check = async (vm: VmResource): Promise<void> => {
    const mark = await findUndecidedMove(deps, vm, signal);
    if (mark !== null) await storeLock(deps, { vm, mark }, signal);
    checked.add(vm);
  };
  const run = async (): Promise<void> => {
    await deps.untilServing(signal);
    const unchecked = (await store.read(signal)).all().filter(isUnchecked);
    hasWork = unchecked.length > 0;
    if (!hasWork) return;
    const aliveNodes = new Set((await deps.nodes(signal)).flatMap(({ name, isAlive }) => (isAlive ? [name] : [])));
    for (const vm of unchecked)
      if (!aliveNodes.has(vm.value.node) || isMissing(store.cache.status(vm.name)))
        await check(vm).catch((error: unknown) => (isUnknownProjectError(error) ? undefined : Promise.reject(error)));
  };
  const everyMs = () => (hasWork ? CHECK_INTERVAL_MS : IDLE_INTERVAL_MS);
  const loop = runLoop({ name: 'vm-move-marks', everyMs, signal, logger, run });
  // An unconfirmed record that changes must be checked again.
  store.subscribe(({ after }) => {
    if (!hasWork && after !== undefined && isUnchecked(after)) loop.wake();
  });
};

/** Returns true for the errors of `findLaterMove` and `requireNoLaterMove`. */
export const isUnknownProjectError = (error: unknown): boolean =>
  isAppError(error) && error.data.isProjectUnknown === true;

/** Returns the record after an administrator has chosen its project. A restored record stays unconfirmed. */
export const withAcceptedMove = (deps: Pick<VmsDeps, 'generation'>, record: VmRecord, mark: MoveMark): VmRecord => {
  const order = String(BigInt(mark.order) + 1n);
  return {
    ...record,
    laterMove: undefined,
    lost: record.lost && { ...record.lost, order },
    validUpToFence: record.generation === deps.generation ? undefined : order,
  };
};

/** Returns what a restored or lost record shows. Any other record has been compared with the marks, or is newer. */
const readEvidence = async (deps: VmsDeps, stored: StoredVm, signal: AbortSignal): Promise<Evidence> => {
  const { node, spec, lost, generation } = stored.value;
  if (lost?.order !== undefined) return { node, spec, order: BigInt(lost.order) };
  return { node, spec, order: generation === deps.generation ? null : await readKnownOrder(deps, stored, signal) };
};

/** Does nothing if the record has changed since it was read. */
const storeLock = async (
  deps: VmsDeps,
  { vm, mark }: { readonly vm: StoredVm; readonly mark: MoveMark },
  signal: AbortSignal,
): Promise<void> => {
  const { store } = deps;
  if (vm.value.laterMove?.order === mark.order) return;
  const put = store.put({ ...(await withLastFence(deps, vm, signal)), laterMove: mark });
  await commit(deps, { compares: [store.unchanged(vm.value.spec.name, vm.modRevision)], then: [put] }, { signal });
};

const readMark = async (
  { links, nodes, pools }: VmsDeps,
  { evidence, volume }: { readonly evidence: Evidence; readonly volume: Volume },
  signal: AbortSignal,
): Promise<MoveMark | null> => {
  const { name } = volume.pool;
  const shared = (await pools.known(signal)).find(({ place, isShared }) => isShared && place.name === name);
  const connected = new Set(links.connectedNodes());
  const candidates = (await nodes(signal)).filter(
    (node) => connected.has(node.name) && !node.lostPools?.includes(name),
  );
  const own = candidates.filter((node) => node.name === evidence.node);
  const sharing = candidates.filter((node) => node.isAlive && shared?.nodes.includes(node.name));
  // The VM's own node goes first if it is alive, which spreads the reads after a restore over all nodes.
  const ordered = new Set([...own.filter(({ isAlive }) => isAlive), ...sharing, ...own]);
  for (const { name: node } of [...ordered].slice(0, MAX_NODES_TRIED)) {
    const options = { signal: withTimeout(signal, READ_TIMEOUT_MS) };
    const response = await links.call({ node, call: volumeCalls.readMoveMark }, { volume }, options).catch(() => null);
    signal.throwIfAborted();
    if (response !== null) return response.mark;
  }
  // No other node can reach this volume, and its record must stay deletable.
  if (shared === undefined) return null;
  throw new AppError('VM_BUSY', {
    message: `the project of VM ${evidence.spec.name} cannot be verified after the cluster restore, because no node can read storage pool ${name}`,
    hint: `Check the pool with "quorate pool show ${name}", and retry.`,
    data: { isProjectUnknown: true, isFinal: false },
  });
};
