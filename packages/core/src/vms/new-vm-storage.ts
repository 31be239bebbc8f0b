/** The rules for the storage pools of a new VM. */

/** A pool that the VM may use. */
type CandidatePool = {
  readonly name: string;
  readonly isShared: boolean;
  readonly isDefault?: boolean | undefined;
  readonly nodes: readonly string[];
};

/** The fields of a request that concern its pools. */
type StorageRequest = {
  readonly ha?: boolean | undefined;
  readonly node?: string | undefined;
  readonly pool?: string | undefined;
  readonly disks?: readonly { readonly pool?: string | undefined }[] | undefined;
  readonly devices?: readonly unknown[] | undefined;
};

/** Returns why the VM's disks rule out high availability, or null. A pool that is not in `pools` is not checked. */
export const findHaStorageProblem = (request: StorageRequest, pools: readonly CandidatePool[]): string | null => {
  const named = [request, ...(request.disks ?? [])].map(({ pool }) => pool);
  const unshared = pools.find(({ name, isShared }) => !isShared && named.includes(name));
  const requirement = 'high availability requires a shared storage pool';
  if (unshared !== undefined) return `${requirement}, but pool ${unshared.name} is not shared`;
  const hasPool = request.pool !== undefined || pools.some(({ isShared }) => isShared);
  return hasPool ? null : `${requirement}, but the project has none`;
};

/** Returns the default pool, unless the requested node lacks it, or the VM requires HA and the pool is not shared. */
export const findDefaultPool = <Pool extends CandidatePool>(
  { ha, node }: StorageRequest,
  pools: readonly Pool[],
): Pool | undefined =>
  pools.find(
    ({ isDefault, isShared, nodes }) => isDefault && (isShared || !ha) && (node === undefined || nodes.includes(node)),
  );

/** Returns whether a VM in the default pool, which `request.pool` names, gets HA if the request omits `ha`. */
export const isHaByDefault = (request: StorageRequest, pools: readonly CandidatePool[]): boolean =>
  !request.devices?.length && findHaStorageProblem(request, pools) === null;
