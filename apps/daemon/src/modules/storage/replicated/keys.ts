/** Gives each node of the pool its own Ceph user, and deletes the users that no node needs. See "Keys" in DESIGN.md. */
import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { CEPH_POOL } from '@quorate/core/storage/ceph';
import { planRevocations, RECOVERY_USER, type Revocation, toHostUser } from '@quorate/core/storage/keys';
import { cephUsersCall } from '@quorate/core/storage/rbd';
import { withTimeout } from '@quorate/kit/abort';
import { type NodeRecord, nodeResource } from '../../resources/definitions/node';
import type { ReadHostKey } from '../pools/deps';
import { isLeader, readRecord, type StorageDeps } from './deps';
import { type Ceph, type CephObserver, changeCeph, unavailableError } from './observe';
import { findStoragePool, storeRecoveryKey } from './pool';

/** A guest that is starting, or a node that is being added to the pool, shows that it needs a key within this time. */
const UNUSED_MS = 60_000;
const ASK_TIMEOUT_MS = 5_000;

/** A replacement keeps the record, but not these fields. A node that is not a replica could report any `agentId`. */
const getUser = ({ id, name, publicKeyPem, facts }: NodeRecord): string => {
  const hash = createHash('sha256').update(`${id} ${publicKeyPem ?? facts.agentId}`);
  return toHostUser(name, hash.digest('hex'));
};

/** Every replica must call `reconcile` periodically, so that it serves the keys without a request to Ceph. */
export const createHostKeys = (deps: StorageDeps, observer: CephObserver) => {
  /** The keys in Ceph, by the ID of the Ceph cluster and the user. */
  let secrets = new Map<string, string>();
  const revoke = createRevoker(deps);

  const read: ReadHostKey = async ({ pool, node }, signal) => {
    const record = pool.place.path === CEPH_POOL ? (await readRecord(deps, signal))?.value : undefined;
    if (record === undefined || record.fsid !== pool.ceph?.fsid) return null;
    const { fsid } = record;
    const host = (await deps.resources.of(nodeResource).read(signal)).get(node)?.value;
    if (host === undefined || host.isVacant)
      throw new AppError('NODE_UNREACHABLE', { message: `host ${node} is not registered yet` });
    const user = getUser(host);
    const known = secrets.get(`${fsid} ${user}`);
    if (known !== undefined) return { user, secret: known };
    const last = observer.getLast();
    const reading = last?.ceph?.fsid === fsid ? last : await observer.readRecent(signal);
    // Ceph can still run on hosts outside the cluster, as after the loss of the control plane.
    if (reading?.isAbsent) return null;
    if (!reading?.ceph) throw unavailableError();
    const { secret } = await deps.calls(reading.ceph.source).call('readCephConnection', { fsid, user }, signal);
    secrets.set(`${fsid} ${user}`, secret);
    return { user, secret };
  };

  const reconcile = async (signal: AbortSignal): Promise<void> => {
    const { ceph, isAbsent } = observer.getLast() ?? {};
    if (isAbsent) secrets.clear();
    if (!ceph || !deps.gate.isOpen()) return;
    const { fsid, source } = ceph;
    const record = (await readRecord(deps, signal))?.value;
    const pool = record?.fsid === fsid ? await findStoragePool(deps, fsid, signal) : undefined;
    if (record === undefined || pool === undefined) return;
    const { users } = await deps.calls(source).call('listCephUsers', { fsid }, signal);
    secrets = new Map(users.map(({ user, secret }) => [`${fsid} ${user}`, secret]));
    // Restored records can lack hosts that run guests, until these hosts have connected.
    if (!isLeader(deps) || (await deps.restoreHold.read(signal)) !== null) return;
    await storeRecoveryKey(
      deps,
      { ceph, name: pool.place.name, known: secrets.get(`${fsid} ${RECOVERY_USER}`) },
      signal,
    );
    const nodes = (await deps.resources.of(nodeResource).read(signal)).all().map(({ value }) => value);
    const pools = (await deps.pools.known(signal)).filter((other) => other.ceph?.fsid === fsid);
    const revocations = planRevocations({
      users: users.map(({ user }) => user),
      storedUsers: pools.flatMap((other) => other.ceph?.user ?? []),
      nodes: nodes
        .filter(({ isVacant }) => !isVacant)
        .map((node) => ({ name: node.name, user: getUser(node), isInPool: pool.nodes.includes(node.name) })),
      knownNames: [...nodes.map(({ name }) => name), ...(record.admitted ?? []).map(({ node }) => node)],
    });
    await revoke({ ceph, pool: pool.place.name, revocations }, signal);
  };
  return { read, reconcile };
};

type RevokeRequest = { readonly ceph: Ceph; readonly pool: string; readonly revocations: readonly Revocation[] };

const createRevoker = (deps: StorageDeps) => {
  const { clock, events, links, logger } = deps;
  /** When each user was first and last found unused, on the monotonic clock. */
  let unused = new Map<string, { readonly firstMs: number; readonly lastMs: number }>();
  /** A node that does not respond may run guests. */
  const isUsed = async (pool: string, { user, unlessUsedOn }: Revocation, signal: AbortSignal): Promise<boolean> => {
    for (const node of unlessUsedOn) {
      const response = await links
        .call({ node, call: cephUsersCall }, { pool }, { signal: withTimeout(signal, ASK_TIMEOUT_MS) })
        .catch((err: unknown) => logger.debug({ node, err }, 'failed to ask a node for its Ceph users'));
      if (!response || response.users.includes(user)) return true;
    }
    return false;
  };
  return async ({ ceph, pool, revocations }: RevokeRequest, signal: AbortSignal): Promise<void> => {
    const previous = unused;
    unused = new Map();
    for (const revocation of revocations) {
      const { user, unlessUsedOn } = revocation;
      if (await isUsed(pool, revocation, signal)) continue;
      const lastMs = clock.monotonic();
      const earlier = previous.get(user);
      const firstMs = earlier !== undefined && lastMs - earlier.lastMs < UNUSED_MS ? earlier.firstMs : lastMs;
      unused.set(user, { firstMs, lastMs });
      if (unlessUsedOn.length > 0 && lastMs - firstMs < UNUSED_MS) continue;
      await changeCeph(deps, { ceph, change: { kind: 'removeUser', user } }, signal);
      const detail = unlessUsedOn.length > 0 ? 'No guest uses the key anymore' : 'Its host was removed or replaced';
      events.record({ type: 'storage.key-revoked', subject: `client.${user}`, detail });
    }
  };
};
