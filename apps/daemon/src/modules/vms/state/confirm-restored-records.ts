/**
 * Confirms VM records after a restore or a recovery. Such a record can be outdated, because the VM may have different
 * disks, labels or a different node by now. No task starts on a VM until its record has been compared with the signed
 * copies on the nodes.
 */

import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { assignSlots } from '@quorate/core/networks/nic-options';
import { getSlot, hasProcess, type VmSpec, type VmStatus } from '@quorate/core/vms/vm';
import { commit, type Txn } from '../../../platform/store/txn';
import { provideProject } from '../../projects/lost-projects';
import { createHoldStore } from '../../resources/definitions/hold';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import { failRestoredChange } from './change-state';
import type { VmsDeps } from './deps';
import { hasEnded, keepLaterPlacement, mergeFormerNodes, withConfirmedPlacement } from './former-nodes';
import { requireNoLaterMove } from './move-marks';
import {
  chooseNewest,
  fetchCopies,
  isTrusted,
  locateOnAllNodes,
  type NodeCopy,
  requireNotMigrating,
  type TrustedCopy,
} from './node-copies';
import { readKnownOrder } from './record-order';
import { resolveConflicts, withoutOldName } from './signed-conflicts';

type Confirmation = {
  readonly stored: StoredVm;
  readonly confirmed: VmRecord;
  /** True if the VM has certainly left the node of the stored record. */
  readonly hasLeftOwnNode?: boolean;
  readonly guard?: Txn;
  readonly notes?: readonly string[];
};

/** Returns the desired state that matches a VM's actual status. */
export const toDesiredState = ({ state }: VmStatus): VmRecord['desired'] => (hasProcess(state) ? 'running' : 'stopped');

/** Returns true if the record was written or confirmed in the current generation. */
export const isConfirmed = ({ generation }: Pick<VmsDeps, 'generation'>, record: VmRecord): boolean =>
  record.generation === generation;

/** Returns true if the cluster signed the copy after the state that the record shows. See `readKnownOrder`. */
export const isNewerThanRecord = (
  deps: Pick<VmsDeps, 'generation'>,
  { record, knownOrder }: { readonly record: VmRecord; readonly knownOrder: bigint },
  copy: NodeCopy,
): copy is TrustedCopy => {
  if (!isTrusted(copy) || hasEnded(copy.verified, record)) return false;
  // A record that was confirmed on a former node can have a higher order than the copy on the VM's real node.
  if (hasEnded(record, copy.verified)) return true;
  const { order, generation } = copy.verified;
  // A copy of the current generation was signed from this very record.
  if (isConfirmed(deps, record)) return order > knownOrder && generation !== deps.generation;
  // A job sends its result to the node before it writes the record, so that copy has the record's own order.
  return record.task?.isDone === false ? order >= knownOrder : order > knownOrder;
};

/** Builds the error for a restored record whose VM may be on one of the `unreachable` nodes. */
export const notLocatedError = (name: string, unreachable: readonly string[]): AppError =>
  new AppError('NODE_UNREACHABLE', {
    message: `cannot locate VM ${name} after the cluster was restored or recovered, because these nodes have not reported their VMs yet: ${unreachable.join(', ')}`,
  });

/**
 * Updates a restored or provisional record from the newest signed copy that is newer than the record. Without such a
 * copy, the record keeps its content. The caller must read the record again, because another replica may have written
 * it first, and because the VM may have another name now.
 *
 * @param stored - `seen` is a copy that the caller has just fetched.
 * @throws AppError `NODE_UNREACHABLE` if no node has the VM and a node does not respond, or `VM_BUSY` if the VM is
 *   being migrated, is still claimed on its recorded node, must wait for the review of the restore, or may have
 *   been moved to another project.
 */
export const confirmRecord = async (
  deps: VmsDeps,
  { seen, ...stored }: StoredVm & { readonly seen?: NodeCopy },
  signal: AbortSignal,
): Promise<void> => {
  const { value: record } = stored;
  const { id, name, ha } = record.spec;
  const knownOrder = await readKnownOrder(deps, stored, signal);
  if (knownOrder === null) return;
  const located = await locateOnAllNodes(deps, record, signal);
  const nodes = located.holders.filter((node) => node !== seen?.node);
  const fetched = await fetchCopies(deps, { id, nodes }, signal);
  const copies = [...fetched.copies, ...(seen === undefined ? [] : [seen])];
  const own = copies.find(({ node }) => node === record.node);
  const newest = chooseNewest(copies.filter((copy) => isNewerThanRecord(deps, { record, knownOrder }, copy)));
  // The VM may have returned to its recorded node, with a copy that only the placement key verifies.
  const hasLeftOwnNode =
    newest !== undefined && [record, own?.placement ?? record].every((placed) => hasEnded(placed, newest.verified));
  if (own !== undefined && !hasLeftOwnNode) requireNotMigrating(own);
  // A replica that lacks the signing key cannot tell a real move from a false report.
  const hasUnverifiedMove = own?.verified === 'invalid-signature' && own.spec.project !== record.spec.project;
  if (newest === undefined && hasUnverifiedMove && !isConfirmed(deps, record))
    return removeRecord(deps, stored, signal);
  const holder = newest ?? own;
  const unreachable = [...located.unreachable, ...fetched.unreachable];
  // An HA VM must not wait for a lost node, and its claim prevents it from running twice.
  if (holder === undefined && unreachable.length > 0 && !ha) throw notLocatedError(name, unreachable);

  const isStoppedHaVm = (newest?.verified.spec.ha ?? ha) && holder !== undefined && !hasProcess(holder.status.state);
  // An HA VM can leave a node without that node's knowledge, so a stopped copy can be older than a move too.
  if (holder === undefined || isStoppedHaVm) {
    const latestNode = holder !== undefined && isTrusted(holder) && unreachable.length === 0 ? holder.node : undefined;
    await requireNoLaterMove(deps, { ...stored, copy: newest?.verified, latestNode }, signal);
  }
  const confirmed: VmRecord = {
    ...record,
    ...keepLaterPlacement(record, own?.placement),
    spec:
      holder === undefined && !isConfirmed(deps, record) ? await readHeldSpec(deps, record.spec, signal) : record.spec,
    desired: holder === undefined || isStoppedHaVm ? record.desired : toDesiredState(holder.status),
    change: failRestoredChange(record),
    generation: deps.generation,
    validUpToFence: undefined,
    laterMove: undefined,
    provisional: toProvisional(deps, { record, knownOrder }, newest),
  };
  if (newest !== undefined) return followCopy(deps, { stored, confirmed, newest, hasLeftOwnNode }, signal);
  const wasReported = own !== undefined;
  await writeConfirmedRecord(deps, { stored, confirmed: withConfirmedPlacement(confirmed, { wasReported }) }, signal);
};

/** Labels that a user has set on a provisional record are kept, unless the copy was signed after them. */
const toProvisional = (
  deps: VmsDeps,
  { record, knownOrder }: { readonly record: VmRecord; readonly knownOrder: bigint },
  newest: TrustedCopy | undefined,
): VmRecord['provisional'] => {
  const order = newest?.verified.order ?? knownOrder;
  const isWrittenLater = isConfirmed(deps, record) || order < knownOrder;
  return { order: String(order), hasNewerMetadata: isWrittenLater ? record.provisional?.hasNewerMetadata : undefined };
};

/** Without a copy from a node, a failover would open the ports and connect the NICs that the VM had in the backup. */
const readHeldSpec = async ({ resources }: VmsDeps, spec: VmSpec, signal: AbortSignal): Promise<VmSpec> => {
  const hold = await createHoldStore(resources).read(signal);
  if (hold?.isProvisional)
    throw new AppError('VM_BUSY', {
      message: `no node has reported VM ${spec.name}, and the restored data has not been reviewed yet`,
      hint: 'Retry in a few seconds.',
    });
  const held = hold?.vmsById.get(spec.id);
  return held === undefined ? spec : restrictSpec(spec, held.value.spec);
};

/** Returns a restored spec with only the NICs, forwards and allowed addresses of `newer`, and the filters of both. */
export const restrictSpec = (spec: VmSpec, newer: VmSpec): VmSpec => {
  const kept = spec.nics.flatMap((nic, index) => {
    const other = newer.nics.find(({ mac }) => mac === nic.mac);
    return other === undefined ? [] : [{ nic, other, slot: getSlot(nic, index) }];
  });
  const slots = assignSlots(kept.map(({ slot }) => slot));
  const nics = kept.map(({ nic, other }, index) => ({
    ...nic,
    slot: slots[index]?.slot,
    forwards: nic.forwards.filter((forward) => other.forwards.some((rule) => isDeepStrictEqual(rule, forward))),
    securityGroups: nic.securityGroups ?? other.securityGroups,
    antiSpoofing: nic.antiSpoofing ?? other.antiSpoofing,
    allowedAddresses: nic.allowedAddresses?.filter((entry) => other.allowedAddresses?.includes(entry)),
  }));
  return { ...spec, nics, isolated: newer.isolated || spec.isolated };
};

/** Writes `confirmed` with the node, the spec and the labels of the copy `newest`. Throws like `confirmRecord`. */
export const followCopy = async (
  deps: VmsDeps,
  {
    stored,
    confirmed,
    newest,
    hasLeftOwnNode = false,
    notes: ownNotes = [],
  }: Confirmation & { readonly newest: TrustedCopy },
  signal: AbortSignal,
): Promise<void> => {
  const { verified: signed } = newest;
  if (!(await provideProject(deps, { name: signed.spec.project, id: signed.projectId }, signal)))
    return removeRecord(deps, stored, signal);
  const { spec, guard, notes } = await resolveConflicts(deps, { signed, current: stored.value }, signal);
  const base = spec.name === stored.value.spec.name ? confirmed : withoutOldName(confirmed);
  const createdBySet = spec.name === signed.spec.name ? signed.metadata.createdBySet : base.metadata?.createdBySet;
  const metadata = {
    ...base.metadata,
    ...(confirmed.provisional?.hasNewerMetadata ? {} : signed.metadata),
    createdBySet,
  };
  const { node, placedAtMs, placedIn, isForeign, seedDigests } = signed;
  const placement = { node, placedAtMs, placedIn, isForeign, formerNodes: mergeFormerNodes(stored.value, signed) };
  const record = { ...base, ...placement, spec, metadata, seedDigests, lost: undefined };
  const followed = { stored, confirmed: withConfirmedPlacement(record, { wasReported: true }), hasLeftOwnNode, guard };
  await writeConfirmedRecord(deps, { ...followed, notes: [...ownNotes, ...notes] }, signal);
};

/**
 * Removes the record of a VM that has moved to a project whose name another project has now, or whose move cannot be
 * verified. The members of neither project may get the VM, so it becomes an unmanaged VM.
 */
const removeRecord = async (deps: VmsDeps, { value, modRevision }: StoredVm, signal: AbortSignal): Promise<void> => {
  const { events, store } = deps;
  const { id, name } = value.spec;
  const detail = `VM ${name} was moved to another project after the cluster backup, and its record was removed`;
  const event = await events.toPut({ type: 'vm.moved', ...toVmSubject(value.spec), detail }, signal);
  const then = [event, ...store.remove(name), store.operations.removeForVm(id)];
  await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal });
};

const writeConfirmedRecord = async (
  deps: VmsDeps,
  { stored: { value: record, modRevision }, confirmed, hasLeftOwnNode, guard, notes = [] }: Confirmation,
  signal: AbortSignal,
): Promise<void> => {
  const { claims, events, store } = deps;
  const { id, name } = record.spec;
  const newName = confirmed.spec.name;
  const hasChangedNode = confirmed.node !== record.node;
  const isRenamed = newName !== name;
  const difference = hasChangedNode ? `instead of ${record.node}` : 'with another name, project or address';
  const summary = `VM ${newName} was found on node ${confirmed.node} ${difference}, and its record was updated.`;
  const event = { type: 'vm.adopted', ...toVmSubject(confirmed.spec), detail: [summary, ...notes].join(' ') } as const;
  const compares = [
    store.unchanged(name, modRevision),
    ...(isRenamed ? [store.unchanged(newName, 0n)] : []),
    // The claim of a former node must not keep the record there. No VM starts while that claim exists.
    ...(hasChangedNode && !hasLeftOwnNode ? [await claims.unclaimedByOthers(id, confirmed.node, signal)] : []),
    ...(guard?.compares ?? []),
  ];
  const then = [
    store.put(confirmed),
    ...(isRenamed ? store.remove(name) : []),
    // The operations are outdated too. For example, the VM may use the volumes of an in-place restore by now.
    store.operations.removeForVm(id),
    ...(hasChangedNode || isRenamed || notes.length > 0 ? [await events.toPut(event, signal)] : []),
    ...(guard?.then ?? []),
  ];
  if ((await commit(deps, { compares, then }, { signal })).ok || !hasChangedNode) return;
  if ((await store.get(name, signal))?.modRevision === modRevision && (await claims.isClaimed(id, signal)))
    throw new AppError('VM_BUSY', {
      message: `VM ${name} is still running under an HA lease held by node ${record.node}`,
    });
};
