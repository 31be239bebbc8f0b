/** Keeps the signed copies on the nodes equal to the VM records. See "Signed records" in DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import type { NodeCall } from '@quorate/core/nodes/link';
import type { SignedVm } from '@quorate/core/vms/signed-vm';
import type { VmSpec } from '@quorate/core/vms/vm';
import { MAX_CHANGED_VMS, vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import { startReconciler } from '../../../platform/resources/reconciler';
import { createProjectsStore } from '../../resources/definitions/project';
import type { StoredVm } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { getSignedFields, getVmDigest, signVm } from './vm-signature';

type VmOnNode = { readonly id: string; readonly node: string };

const CALL_TIMEOUT_MS = 5_000;
const MAX_CONCURRENT_NODES = 16;
const RETRY_DELAY_MS = 2_000;
const KEY_CHECK_INTERVAL_MS = 30_000;
/** A node that skips a copy for longer gets the copy with the call that defines the VM or ends its migration. */
const MAX_TRIES = 30;

/** Throws the retryable error `CLUSTER_KEY_MISSING` if this replica has no cluster key. */
export const requireClusterKey = ({ clusterKey }: Pick<VmsDeps, 'clusterKey'>): ClusterKey => {
  const key = clusterKey();
  if (key === null)
    throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key yet' });
  return key;
};

/**
 * Reads the fencing offset, and then updates the caches. `sign` must get a record from the cache after this read,
 * because a new offset would give an older record a higher order than a later one. It throws `CLUSTER_KEY_MISSING`.
 */
export const readSigner = async (deps: VmsDeps, signal: AbortSignal) => {
  const offset = await deps.fencing.raiseAbove(0n);
  const [projects] = await Promise.all([createProjectsStore(deps.resources).read(signal), deps.store.read(signal)]);
  const getProjectId = ({ project }: VmSpec) => projects.get(project)?.metadata.id ?? null;
  const sign = ({ value, modRevision }: StoredVm, spec: VmSpec = value.spec): SignedVm =>
    signVm(requireClusterKey(deps), { ...value, spec }, { order: modRevision + offset, projectId: getProjectId(spec) });
  const getDigest = ({ value }: StoredVm): string =>
    getVmDigest(requireClusterKey(deps), value, getProjectId(value.spec));
  return { offset, sign, getDigest };
};

/** An unconfirmed record is never signed, because the node's copy may be newer than the record. */
const findSignable = ({ store }: VmsDeps, { id, node }: VmOnNode): StoredVm | undefined =>
  store.cache.find('id', id).find(({ value }) => value.node === node && value.unconfirmedAbove === undefined);

/** Signs a VM's current record, optionally with the spec of its job. Undefined unless the record names the node. */
export const signCurrentRecord = async (
  deps: VmsDeps,
  { spec, ...target }: VmOnNode & { readonly spec?: VmSpec },
  signal: AbortSignal,
): Promise<SignedVm | undefined> => {
  const { sign } = await readSigner(deps, signal);
  const vm = findSignable(deps, target);
  return vm && sign(vm, spec);
};

/** Returns the input of a job's call to `node`, with the signed record if the call stores a spec. */
export const withSignedRecord = async <I extends z.ZodType>(
  deps: VmsDeps,
  { node, call, input }: { readonly node: string; readonly call: NodeCall<I, z.ZodType>; readonly input: z.input<I> },
  signal: AbortSignal,
): Promise<z.input<I>> => {
  if (!(call.input instanceof z.ZodObject && 'signed' in call.input.shape)) return input;
  const fields = input as { readonly id: string; readonly spec: VmSpec };
  const signed = await signCurrentRecord(deps, { id: fields.id, spec: fields.spec, node }, signal);
  if (signed !== undefined) return { ...fields, signed } as z.input<I>;
  throw new AppError('JOB_LEASE_LOST', {
    message: `VM ${fields.spec.name} is no longer assigned to host ${node}`,
    data: { isFinal: true },
  });
};

/**
 * Sends a node the signed records of these VMs.
 *
 * @returns The IDs that the node has skipped, because it does not have those VMs or is migrating them.
 * @throws AppError `NODE_UNREACHABLE` or `CLUSTER_KEY_MISSING`, and the errors of etcd.
 */
export const deliverRecords = async (
  deps: VmsDeps,
  { node, ids }: { readonly node: string; readonly ids: readonly string[] },
  signal: AbortSignal,
): Promise<string[]> => {
  const skipped: string[] = [];
  for (let start = 0; start < ids.length; start += MAX_CHANGED_VMS) {
    const { sign } = await readSigner(deps, signal);
    const vms = ids.slice(start, start + MAX_CHANGED_VMS).flatMap((id) => {
      const vm = findSignable(deps, { id, node });
      return vm === undefined ? [] : [{ id, signed: sign(vm) }];
    });
    if (vms.length === 0) continue;
    const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
    skipped.push(...(await deps.links.call({ node, call: vmCalls.storeSigned }, { vms }, options)).skippedIds);
  }
  return skipped;
};

/** Reconciles all nodes when the cluster key changes, so that their copies do not depend on a former key. */
export const reconcileAfterKeyRotation = (deps: VmsDeps, reconcile: (node: string) => void): void => {
  const { links, logger, signal } = deps;
  let lastKeyId = deps.clusterKey()?.keyId;
  const run = (): void => {
    const keyId = deps.clusterKey()?.keyId;
    if (keyId !== lastKeyId) for (const node of links.connectedNodes()) reconcile(node);
    lastKeyId = keyId;
  };
  runLoop({ name: 'vm-signing-key', everyMs: KEY_CHECK_INTERVAL_MS, signal, logger, run });
};

/** Sends a record to its node whenever a signed field changes. A disconnected node is updated when it is reconciled. */
export const startRecordDelivery = (deps: VmsDeps): void => {
  /** The number of tries that are left for each VM ID, by node. */
  const pending = new Map<string, Map<string, number>>();
  const enqueue = (node: string, id: string, tries: number): void =>
    void pending.set(node, (pending.get(node) ?? new Map<string, number>()).set(id, tries));

  const request = startReconciler(deps, {
    name: 'vm-signed-records',
    concurrency: MAX_CONCURRENT_NODES,
    reconcile: async (node, signal) => {
      await deps.restoreHold.untilNodesReported(signal);
      const batch = pending.get(node) ?? new Map<string, number>();
      pending.delete(node);
      if (!deps.links.connectedNodes().includes(node)) return undefined;
      const skipped = await deliverRecords(deps, { node, ids: [...batch.keys()] }, signal).catch((error: unknown) => {
        for (const id of batch.keys()) enqueue(node, id, MAX_TRIES);
        throw error;
      });
      for (const id of skipped) {
        const tries = (batch.get(id) ?? 0) - 1;
        if (tries > 0 && !pending.get(node)?.has(id)) enqueue(node, id, tries);
      }
      return pending.has(node) ? RETRY_DELAY_MS : undefined;
    },
  });
  // The job that creates a VM and the change that renames a VM send the record together with the spec.
  deps.store.subscribe(({ before, after }) => {
    if (before === undefined || after === undefined || before === after) return;
    if (isDeepStrictEqual(getSignedFields(before.value), getSignedFields(after.value))) return;
    enqueue(after.value.node, after.value.spec.id, MAX_TRIES);
    request(after.value.node);
  });
};
