/** Keeps the ordinary RBD storage pool through which VMs use the replicated storage. */

import { poolKind } from '@quorate/core/api/pools';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { CEPH_MONITOR_PORT, CEPH_POOL } from '@quorate/core/storage/ceph';
import { RECOVERY_USER } from '@quorate/core/storage/keys';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import { listRunningHosts } from '@quorate/core/storage/reconcile';
import { toJobMutation } from '../../resources/api/writer';
import { poolResource } from '../../resources/definitions/pool';
import type { KnownPool } from '../pools/deps';
import { isTrusted, listNodes, type StorageDeps } from './deps';
import type { Ceph, Observation } from './observe';

/** Finds the pool by its Ceph cluster, whatever its name is. */
export const findStoragePool = async ({ pools }: Pick<StorageDeps, 'pools'>, fsid: string, signal: AbortSignal) =>
  (await pools.known(signal)).find(({ ceph, place }) => ceph?.fsid === fsid && place.path === CEPH_POOL);

const readConnection = ({ calls }: StorageDeps, { fsid, source }: Ceph, signal: AbortSignal) =>
  calls(source).call('readCephConnection', { fsid, user: RECOVERY_USER }, signal);

const requireCipher = ({ clusterKey }: StorageDeps) => {
  const key = clusterKey();
  if (key !== null) return key.cipher;
  throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key' });
};

/** Writes the key for recovery kits to the pool's record, unless the record has it. `known` is that key, if Ceph has one. */
export const storeRecoveryKey = async (
  deps: StorageDeps,
  { ceph, name, known }: { readonly ceph: Ceph; readonly name: string; readonly known: string | undefined },
  signal: AbortSignal,
): Promise<void> => {
  const cipher = requireCipher(deps);
  const context = cephSecretContext(name);
  const secret = known ?? (await readConnection(deps, ceph, signal)).secret;
  await deps.resources.of(poolResource).modify(
    name,
    (current) => {
      if (current?.value.ceph?.fsid !== ceph.fsid) return null;
      const { ceph: stored, encryptedSecret = '' } = current.value;
      if (stored.user === RECOVERY_USER && `${cipher.decrypt(encryptedSecret, context)}` === secret) return null;
      const fields = { ceph: { ...stored, user: RECOVERY_USER }, encryptedSecret: cipher.encrypt(secret, context) };
      return { record: { ...current.value, ...fields } };
    },
    { signal },
  );
};

/** Returns the ID of the Ceph cluster if its set-up had finished and all recorded hosts have since lost its files. */
export const getLostFsid = (observation: Observation | null): string | undefined => {
  if (observation === null) return undefined;
  const { record, isAbsent } = observation;
  return record.setUp === null && isAbsent ? record.fsid : record.setUp?.lostFsid;
};

/** Returns the nodes whose stored reports name a Ceph cluster, whether or not the record lists them. */
export const listReportingNodes = async (deps: StorageDeps, fsid: string | undefined, signal: AbortSignal) => {
  if (fsid === undefined) return [];
  const [nodes, records] = await Promise.all([listNodes(deps, signal), deps.readRecords(signal)]);
  return nodes.flatMap(({ name }) => (records.get(name)?.report?.ceph?.fsid === fsid ? name : []));
};

/** Returns the storage pool of a lost Ceph cluster, unless a node can still use it, as from hosts outside the cluster. */
export const findLostPool = async (deps: StorageDeps, fsid: string | undefined, signal: AbortSignal) => {
  const pool = fsid === undefined ? undefined : await findStoragePool(deps, fsid, signal);
  if (pool === undefined) return undefined;
  // Unlike a list, `get` does not use the values that were cached before the loss.
  const { status } = await deps.pools.pools.get(pool.place.name, signal);
  return status.nodes.some(({ state }) => state === 'ready') ? undefined : pool;
};

/**
 * Connects the storage pool of a lost Ceph cluster to the new one, if it has this name. Its VMs can then be deleted and
 * restored, which requires a pool that responds. The API never lets a pool change its Ceph cluster.
 *
 * @throws AppError `CONFLICT` if a host of the lost cluster has returned during the set-up.
 */
export const reuseLostPool = async (
  deps: StorageDeps,
  { ceph, name, lostFsid }: { readonly ceph: Ceph; readonly name: string; readonly lostFsid: string | undefined },
  signal: AbortSignal,
): Promise<void> => {
  if ((await findLostPool(deps, lostFsid, signal))?.place.name !== name) return;
  const [survivor] = await listReportingNodes(deps, lostFsid, signal);
  if (survivor !== undefined)
    throw new AppError('CONFLICT', {
      message: `${survivor} still has the Ceph files of storage pool ${name}, so the pool was not changed`,
      hint: advice`To give up the pool's data, remove ${survivor} from the cluster, and run ${step('enable-storage')} to resume.`,
    });
  const { fsid, state } = ceph;
  const cipher = requireCipher(deps);
  const { secret, ...settings } = await readConnection(deps, ceph, signal);
  const fields = { ceph: { fsid, ...settings }, encryptedSecret: cipher.encrypt(secret, cephSecretContext(name)) };
  await deps.resources.of(poolResource).modify(
    name,
    (current) => {
      if (current === null || current.value.ceph?.fsid !== lostFsid) return null;
      const nodes = [...new Set([...current.value.nodes, ...listRunningHosts(state)])];
      return { record: { ...current.value, ...fields, nodes } };
    },
    { signal },
  );
  const detail = `The pool now uses the empty Ceph cluster ${fsid} instead of the lost cluster ${lostFsid}`;
  deps.events.record({ type: 'pool.changed', subject: name, detail });
};

/** Throws `CONFLICT` if the storage pool has yet to be created, and another one has its name. */
export const requirePoolName = async (
  deps: StorageDeps,
  { fsid, pool }: { readonly fsid: string; readonly pool: string },
  signal: AbortSignal,
): Promise<void> => {
  const isTaken = (await deps.pools.known(signal)).some(({ place }) => place.name === pool);
  if (isTaken && (await findStoragePool(deps, fsid, signal)) === undefined)
    throw new AppError('CONFLICT', {
      message: `storage pool ${pool} already exists`,
      hint: 'Choose another name with --pool.',
      data: { reason: NAME_TAKEN },
    });
};

/**
 * Creates the pool as the default pool, unless it exists. It starts with the storage hosts, and then gets each replica and
 * trusted node that passes the pool's test.
 *
 * @returns The pool's name.
 * @throws AppError `CONFLICT`, and the errors of the pool's test on a storage host.
 */
export const registerPool = async (
  deps: StorageDeps,
  { ceph, name, by }: { readonly ceph: Ceph; readonly name: string; readonly by: string },
  signal: AbortSignal,
): Promise<string> => {
  const { fsid, state } = ceph;
  const existing = await findStoragePool(deps, fsid, signal);
  if (existing !== undefined) return existing.place.name;
  const alive = (await listNodes(deps, signal)).filter(({ node }) => node?.isAlive);
  const nodes = alive.map((host) => host.name).filter((node) => listRunningHosts(state).includes(node));
  if (nodes.length === 0) throw new AppError('NODE_UNREACHABLE', { message: 'no storage host is ready' });
  const connection = await readConnection(deps, ceph, signal);
  const spec = { type: 'rbd', path: CEPH_POOL, ceph: connection, nodes, default: true };
  // With the ID of the Ceph cluster, the pool's test already uses each node's own key.
  const managed = { ceph: { fsid, monitors: connection.monitors, user: connection.user } };
  const input = poolKind.createSchema.parse({ metadata: { name }, spec });
  await deps.pools.pools.create(input, toJobMutation(by, signal), managed);
  // The loop retries the nodes that fail, and logs their errors.
  for (const { name: node } of alive.filter((host) => isTrusted(host) && !nodes.includes(host.name)))
    await addPoolNode(deps, { name, node }, signal).catch(() => signal.throwIfAborted());
  return name;
};

/** Throws the errors of the pool's test, and `CONFLICT` if another request changes the pool concurrently. */
export const addPoolNode = async (
  { pools: { pools } }: StorageDeps,
  { name, node }: { readonly name: string; readonly node: string },
  signal: AbortSignal,
): Promise<void> => {
  const { metadata, spec } = await pools.get(name, signal);
  const nodes = [...new Set([...(spec.nodes ?? []), node])];
  const update = { name, metadata: { resourceVersion: metadata.resourceVersion }, spec: { nodes } };
  await pools.update(update, toJobMutation('quorate', signal), { testedNode: node });
};

/** One node that passes the pool's test is enough, because a node that fails it must not leave all with old monitors. */
export const setPoolMonitors = async (
  { pools: { pools } }: StorageDeps,
  { ceph: { state }, pool }: { readonly ceph: Ceph; readonly pool: KnownPool },
  signal: AbortSignal,
): Promise<void> => {
  const monitors = state.monitors.map(({ address }) => `${address}:${CEPH_MONITOR_PORT}`).sort();
  const update = poolKind.updateSchema.parse({ name: pool.place.name, spec: { ceph: { monitors } } });
  const updateOn = (testedNode: string | undefined) =>
    pools.update(update, toJobMutation('quorate', signal), { testedNode });
  const [first, second] = listRunningHosts(state).filter((host) => pool.nodes.includes(host));
  await updateOn(first).catch(() => {
    signal.throwIfAborted();
    return updateOn(second);
  });
};
