/** Reads a Ceph cluster's capacity, addresses and recovery from its monitors. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { estimateLimit } from '@quorate/core/storage/capacity';
import { COPIES } from '@quorate/core/storage/ceph';
import type { CephDaemons, CephRecovery } from '@quorate/core/storage/rbd';
import * as z from 'zod';
import { type CephTools, toCephError } from './ceph-tools';

const PoolsSchema = z.array(
  z.object({ pool_name: z.string(), size: z.number(), flags_names: z.string(), crush_rule: z.number() }),
);
const StepSchema = z.object({ op: z.string(), item: z.number().optional(), type: z.string().optional() });
const CrushSchema = z.object({
  rules: z.array(z.object({ rule_id: z.number(), steps: z.array(StepSchema) })),
  buckets: z.array(
    z.object({
      id: z.number(),
      type_name: z.string(),
      items: z.array(z.object({ id: z.number(), weight: z.number() })),
    }),
  ),
});
const PoolStatsSchema = z.object({
  stored_raw: z.number(),
  avail_raw: z.number(),
  quota_bytes: z.number(),
});
const UsageSchema = z.object({ pools: z.array(z.object({ name: z.string(), stats: PoolStatsSchema })) });
const AddressesSchema = z.object({ addrvec: z.array(z.object({ addr: z.string() })) });
const MonitorsSchema = z.object({ mons: z.array(z.object({ public_addrs: AddressesSchema })) });
const ManagerSchema = z.object({ active_addrs: AddressesSchema });
const OsdSchema = z.object({
  public_addrs: AddressesSchema,
  cluster_addrs: AddressesSchema,
  heartbeat_back_addrs: AddressesSchema,
  heartbeat_front_addrs: AddressesSchema,
});
const QuorumSchema = z.object({ quorum_names: z.array(z.string()), monmap: z.object({ mons: z.array(z.unknown()) }) });
const StatusSchema = z.object({
  mgrmap: z.object({ available: z.boolean() }),
  pgmap: z.object({
    num_pgs: z.number(),
    pgs_by_state: z.array(z.object({ state_name: z.string(), count: z.number() })),
    recovering_objects_per_sec: z.number().default(0),
  }),
});

/** Ceph sets the flag `full` if the pool has reached its quota, or if one of its OSDs has reached the full ratio. */
const readPool = async ({ query, cephPool }: CephTools) => {
  const found = (await query(['osd', 'pool', 'ls', 'detail'], PoolsSchema)).find((pool) => pool.pool_name === cephPool);
  return found && { copies: found.size, rule: found.crush_rule, isFull: found.flags_names.split(',').includes('full') };
};

export const readFsid = async ({ query }: CephTools): Promise<string> =>
  (await query(['fsid'], z.object({ fsid: z.string() }))).fsid;

export const isFull = async (ceph: CephTools): Promise<boolean> => (await readPool(ceph))?.isFull === true;

/** Throws `POOL_FULL` if Ceph blocks writes to the pool. QEMU would then wait indefinitely, even to read an image. */
export const requireNotFull = async (ceph: CephTools): Promise<void> => {
  if (await isFull(ceph))
    throw new AppError('POOL_FULL', {
      message: `storage pool ${ceph.pool.name} is full, so Ceph blocks all writes`,
      hint: 'Check "ceph health detail". Add capacity, raise the quota of the Ceph pool, or delete VMs or disks.',
    });
};

/**
 * Returns the share of Ceph's free space that a pool with three copies on different hosts can use. Ceph assumes that each
 * host gets data in proportion to its size, but a large host can hold only one copy. Other layouts return 1.
 */
export const getUsableShare = (
  { rules, buckets }: z.infer<typeof CrushSchema>,
  { copies, rule }: { readonly copies: number; readonly rule: number },
): number => {
  const [take, choose, ...rest] = rules.find(({ rule_id: id }) => id === rule)?.steps ?? [];
  const hosts = buckets.find(({ id }) => id === take?.item)?.items ?? [];
  const areHosts = hosts.every((host) => buckets.some(({ id, type_name: type }) => id === host.id && type === 'host'));
  if (copies !== COPIES || choose?.type !== 'host' || rest.length !== 1 || !areHosts) return 1;
  const weights = hosts.map(({ weight }) => weight);
  const limit = estimateLimit(weights);
  return limit === 0 ? 1 : Math.min(1, (limit * COPIES) / weights.reduce((sum, weight) => sum + weight, 0));
};

/**
 * Returns the space for data after replication in bytes, within the pool's quota. A full pool has no free space.
 *
 * Ceph computes `stored` and `max_avail` by dividing raw bytes by the number of copies that are up, so both are too high
 * while an OSD is down. This function divides by the configured number. Source: `PGMapDigest::dump_object_stat_sum`.
 */
export const readSpace = async (ceph: CephTools) => {
  const [pool, usage, crush] = await Promise.all([
    readPool(ceph),
    ceph.query(['df', 'detail'], UsageSchema),
    ceph.query(['osd', 'crush', 'dump'], CrushSchema),
  ]);
  const stats = usage.pools.find(({ name }) => name === ceph.cephPool)?.stats;
  if (pool === undefined || stats === undefined)
    throw toCephError(ceph.pool, { errno: undefined, output: `Ceph reports no statistics for pool ${ceph.cephPool}` });
  const storedBytes = Math.round(stats.stored_raw / pool.copies);
  const capacityBytes = storedBytes + Math.floor((stats.avail_raw / pool.copies) * getUsableShare(crush, pool));
  const totalBytes = Math.min(capacityBytes, stats.quota_bytes || Number.POSITIVE_INFINITY);
  return { totalBytes, freeBytes: pool.isFull ? 0 : Math.max(0, totalBytes - storedBytes) };
};

/** Returns the IPv4 addresses and the ports of the monitors, the OSDs and the active manager. */
export const readDaemons = async ({ query }: CephTools): Promise<CephDaemons> => {
  const readManager = () => query(['mgr', 'dump'], ManagerSchema);
  const [{ mons }, { osds }, manager] = await Promise.all([
    query(['mon', 'dump'], MonitorsSchema),
    query(['osd', 'dump'], z.object({ osds: z.array(OsdSchema) })),
    // An open connection lacks the permissions that the user has got since. A failure replaces the connection.
    readManager()
      .catch(readManager)
      .catch((error: unknown) => {
        // `profile rbd` alone does not permit this command. Managers usually share their hosts with monitors.
        if (!isAppError(error) || error.data['isFinal'] !== true) throw error;
        return { active_addrs: { addrvec: [] } };
      }),
  ]);
  const hosts = new Set<string>();
  const ports = new Set<number>();
  for (const { addrvec } of [...mons, ...osds, manager].flatMap((daemon) => Object.values(daemon)))
    for (const { addr } of addrvec) {
      const [, host, port] = /^([1-9][\d.]+):([1-9]\d*)$/.exec(addr) ?? [];
      if (host === undefined) continue;
      hosts.add(host);
      ports.add(Number(port));
    }
  return { hosts: [...hosts].sort(), ports: [...ports].sort((a, b) => a - b) };
};

/** A stale state is the last one that an OSD reported before it failed. */
const isClean = (state: string): boolean => {
  const flags = state.split('+');
  return flags.includes('active') && flags.includes('clean') && !/stale|undersized|degraded|remapped/.test(state);
};

/** Reads the state of the whole Ceph cluster. Without a manager, the monitors repeat its last, outdated report. */
export const readRecovery = async ({ query }: Pick<CephTools, 'query'>): Promise<CephRecovery> => {
  const [quorum, { mgrmap, pgmap }] = await Promise.all([
    query(['quorum_status'], QuorumSchema),
    query(['status'], StatusSchema),
  ]);
  const clean = pgmap.pgs_by_state.reduce((sum, group) => sum + (isClean(group.state_name) ? group.count : 0), 0);
  return {
    absentMonitors: quorum.monmap.mons.length - quorum.quorum_names.length,
    cleanPercent: mgrmap.available && pgmap.num_pgs > 0 ? Math.floor((100 * clean) / pgmap.num_pgs) : null,
    isCopying: pgmap.recovering_objects_per_sec > 0,
  };
};
