/** Returns a changed record to the VM's real node, if that node connects late. See "Late copies" in DESIGN.md. */
import { AppError } from '@quorate/core/errors/app-error';
import type { StoredVm } from '../../resources/definitions/vm';
import { followCopy, toDesiredState } from './confirm-restored-records';
import type { VmsDeps } from './deps';
import { hasEnded } from './former-nodes';
import { fetchCopies, isTrusted, requireNotMigrating } from './node-copies';

/**
 * Updates a confirmed record that has no active job from the copy on `node`, if that copy proves that the record was
 * confirmed on a node that no longer had the VM.
 *
 * @returns True if the caller must read the record again.
 * @throws AppError `NODE_UNREACHABLE` if the node does not return its copy, or `VM_BUSY` while the VM is being migrated
 *   or both nodes hold a claim.
 */
export const followLateCopy = async (
  deps: VmsDeps,
  { stored, node }: { readonly stored: StoredVm; readonly node: string },
  signal: AbortSignal,
): Promise<boolean> => {
  const { value: record } = stored;
  const { confirmedOn, spec } = record;
  // A VM that a user has moved to another project must not return to its former members.
  if (confirmedOn?.node !== record.node || confirmedOn.project !== spec.project) return false;
  if (confirmedOn.generation !== deps.generation || record.provisional !== undefined) return false;
  const [copy] = (await fetchCopies(deps, { id: spec.id, nodes: [node] }, signal)).copies;
  // The caller would remove a stopped copy.
  if (copy === undefined)
    throw new AppError('NODE_UNREACHABLE', { message: `node ${node} did not return the record of VM ${spec.name}` });
  if (!isTrusted(copy)) return false;
  const { verified } = copy;
  if (verified.generation === deps.generation || hasEnded(verified, record)) return false;
  // A failover counts even if a user has turned HA off since.
  if (!hasEnded({ ...confirmedOn, spec: { ...spec, ha: true } }, verified)) return false;
  // The source of a migration removes its copy. After a failover, an honest node still has one.
  const wasMigrated = verified.formerNodes?.some((entry) => entry.node === record.node && !entry.isFailover) ?? false;
  const wasFalseReport = confirmedOn.wasReported && wasMigrated && (await wasKnownAtRestore(deps, node, signal));
  if (!wasFalseReport && !(await deps.claims.isClaimedBy(spec.id, { node, signal }))) return false;
  requireNotMigrating(copy);

  // The order keeps the record open for a later copy, like that of a node to which the VM has moved next.
  const provisional = { order: String(verified.order), hasNewerMetadata: confirmedOn.hasNewerMetadata };
  const isCrashedHaVm = verified.spec.ha && copy.status.state === 'crashed';
  const desired = isCrashedHaVm ? record.desired : toDesiredState(copy.status);
  const confirmed = { ...record, desired, task: null, change: undefined, provisional };
  const notes = [`Changes that were applied on node ${record.node} since the restore or recovery were discarded.`];
  await followCopy(deps, { stored, confirmed, newest: copy, hasLeftOwnNode: wasFalseReport, notes }, signal);
  return true;
};

/** An honest source keeps its copy if the cluster does not know the target of the migration. */
const wasKnownAtRestore = async (deps: VmsDeps, node: string, signal: AbortSignal): Promise<boolean> =>
  (await deps.nodes(signal)).some(
    ({ name, joinedAt }) => name === node && Date.parse(joinedAt) < (deps.generationSinceMs ?? 0),
  );
