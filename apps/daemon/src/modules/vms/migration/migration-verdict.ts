/**
 * Determines the outcome of a migration for a node that has marked a VM and asks what to do with it. All replicas give
 * the same verdict, based on the stored records. See `MigrationVerdict` for the possible outcomes.
 */
import type { MigrationMark, MigrationVerdict } from '@quorate/core/vms/migration-calls';
import { getOwnedVolumes, includesVolume } from '@quorate/core/vms/vm';
import { commit } from '../../../platform/store/txn';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from '../state/deps';
import { fetchVmStatuses } from '../state/queries';
import { getPendingJob, isJobActive } from '../state/tasks';

type VerdictRequest = {
  readonly id: string;
  readonly mark: MigrationMark;
  readonly node: string;
  readonly signal: AbortSignal;
};

/** `id` is the ID of the VM. */
type AttemptId = { readonly id: string; readonly attempt: string };

const UNDECIDED = { kind: 'open' } as const;
const STAYS_HERE = { kind: 'keep', spec: null } as const;

/** Finds a VM by ID. `isCertain` is false if an unreadable record could be that VM's. */
const findVmById = async ({ store }: VmsDeps, id: string, signal: AbortSignal) => {
  const cache = await store.read(signal);
  return { found: cache.find('id', id)[0], isCertain: cache.unreadable().length === 0 };
};

/** Returns the operation that names a migration attempt. Without one, the attempt has committed or can never commit. */
export const findAttempt = async ({ store }: VmsDeps, { id, attempt }: AttemptId, signal: AbortSignal) =>
  (await store.operations.listForVm(id, signal)).find(
    ({ value: { progress } }) => progress.step === 'migrating' && progress.attempt === attempt,
  );

/** Returns the record with the VM also allocated on `targetNode`. Undefined releases that allocation. */
export const withTargetNode = (record: VmRecord, targetNode: string | undefined): VmRecord => ({
  ...record,
  task: record.task && { ...record.task, targetNode },
});

/** Deletes the operation of a migration attempt. Afterwards the attempt has either committed or can never commit. */
export const abandonMigration = async (deps: VmsDeps, attemptId: AttemptId, signal: AbortSignal): Promise<void> => {
  const { store } = deps;
  for (;;) {
    const operation = await findAttempt(deps, attemptId, signal);
    if (operation === undefined) return;
    const compares = [store.operations.unchanged(operation.value, operation.modRevision)];
    const then = [store.operations.write(operation.value, null)];
    const { found } = await findVmById(deps, attemptId.id, signal);
    if (found?.value.task?.jobId === operation.value.jobId) {
      compares.push(store.unchanged(found.value.spec.name, found.modRevision));
      then.push(store.put(withTargetNode(found.value, undefined)));
    }
    if ((await commit(deps, { compares, then }, { signal })).ok) return;
  }
};

/**
 * Returns what a node must do with a VM that it has marked. If the migration's job has ended without a commit, the
 * attempt is abandoned first.
 */
export const getMigrationVerdict = async (deps: VmsDeps, request: VerdictRequest): Promise<MigrationVerdict> => {
  const { id, mark, signal } = request;
  // The operation is read first. If the attempt has ended, the VM's record then shows whether it has committed.
  const operation = await findAttempt(deps, { id, attempt: mark.attempt }, signal);
  const { found, isCertain } = await findVmById(deps, id, signal);
  const record = found?.value;
  if (record === undefined && !isCertain) return UNDECIDED;
  // After a cluster restore, the tombstone may belong to an earlier VM whose backup was restored with the same ID.
  const isTombstoneCurrent = record === undefined && mark.generation === deps.generation;
  if (isTombstoneCurrent && (await deps.store.wasDeleted({ id }, signal))) return elsewhere(mark, record);
  if (operation === undefined) return VERDICT_BY_ROLE[mark.role](deps, request, record);
  if (
    record?.task?.jobId === operation.value.jobId &&
    record.task.generation === deps.generation &&
    isJobActive(await getPendingJob(deps, record, signal))
  )
    return UNDECIDED;
  await abandonMigration(deps, { id, attempt: mark.attempt }, signal);
  return getMigrationVerdict(deps, request);
};

const elsewhere = ({ volumes }: MigrationMark, record: VmRecord | undefined): MigrationVerdict => ({
  kind: 'remove',
  unused: volumes.filter((volume) => record === undefined || !includesVolume(getOwnedVolumes(record.spec), volume)),
});

const VERDICT_BY_ROLE = {
  both: ({ generation }, { mark, node }, record) => {
    // A restored record that includes the commit names the new volumes, and is newer than the node's signed copy.
    const isCurrent = mark.generation === generation || record?.lastMigration?.attempt === mark.attempt;
    if (!isCurrent || record === undefined) return STAYS_HERE;
    return record.node === node ? { kind: 'keep', spec: record.spec } : elsewhere(mark, record);
  },
  target: (_, { mark, node }, record) => {
    // Compare the attempt too, because a failover may also have assigned an HA VM to this node.
    if (record?.node !== node || record.lastMigration?.attempt !== mark.attempt) return elsewhere(mark, record);
    return { ...STAYS_HERE, isStale: record.spec.ha && record.lastMigration.report.jobId !== record.task?.jobId };
  },
  source: async (deps, { id, mark, node, signal }, record) => {
    const isRestored = mark.generation !== deps.generation;
    if (!isRestored && record !== undefined && record.node !== mark.peer) {
      if (record.node !== node) return elsewhere(mark, record);
      // An HA VM may have left this node and returned by failover, with different volumes.
      const hasLeft =
        record.lastMigration?.attempt === mark.attempt ||
        mark.volumes.some((volume) => !includesVolume(getOwnedVolumes(record.spec), volume));
      return hasLeft ? { kind: 'keep', spec: record.spec, isStale: true } : STAYS_HERE;
    }
    // The source keeps its disks until the target has taken over. One node therefore always has the complete VM,
    // whatever a restored record says.
    const peerVms = (await fetchVmStatuses(deps, [mark.peer], signal)).get(mark.peer);
    if ((peerVms?.get(id)?.state ?? 'migrating') !== 'migrating') return elsewhere(mark, record);
    if (record !== undefined && record.node !== node) return { kind: 'reserved' };
    if (peerVms !== undefined) return STAYS_HERE;
    // If the target node was deleted along with the record, the source has the only copy. That copy stays stopped and
    // gets a new record.
    return (await deps.nodes(signal)).some(({ name }) => name === mark.peer)
      ? UNDECIDED
      : { ...STAYS_HERE, isStale: true };
  },
} satisfies Record<
  MigrationMark['role'],
  (deps: VmsDeps, request: VerdictRequest, record: VmRecord | undefined) => Promise<MigrationVerdict> | MigrationVerdict
>;
