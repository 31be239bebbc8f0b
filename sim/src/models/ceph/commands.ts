/** The commands of Ceph's monitors and its manager. An output has only the fields that Quorate reads. */
import { EPOCH_MS, world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { note } from '../../timeline';
import { CEPH_VERSION, type CephCluster, DISK_BYTES, MAX_GROUPS, MIN_SIZE, type Osd, SIZE } from './cluster';

/** The arguments of all commands. Each command has only some of them. */
export type Command = Readonly<
  Record<'prefix' | 'key' | 'val' | 'uuid' | 'name' | 'pool' | 'flags' | 'entity', string>
> &
  Readonly<Record<'id' | 'weight' | 'ratio' | 'pg_num', number>> &
  Readonly<Record<'ids' | 'who', readonly string[]>>;

/** Returns the output, a negative error number, or nothing. */
type Handler = (ceph: CephCluster, command: Command) => object | number | undefined;

/** The keys of the daemons and the administrator are not verified. */
export const KEY = 'AQAAAAAAAAAAABAAAAAAAAAAAAAAAAAAAAAAAA==';
const ENOENT = -2;
const EAGAIN = -11;
const EBUSY = -16;
const ENOTEMPTY = -39;
const GROUP_BYTES = 2 ** 28;
const GROUP_OBJECTS = 64;

const findOsd = ({ osds }: CephCluster, id: number | string | undefined): Osd | undefined =>
  osds.find((osd) => osd.id === Number(String(id).replace('osd.', '')));
const countGroups = ({ report }: CephCluster, state: RegExp): number =>
  report.filter((group) => state.test(group.state)).length;
const toAddresses = (address: string, port: number) => ({ addrvec: [{ addr: `${address}:${port}` }] });

const describeOsd = ({ id, uuid, isUp, isIn, isDestroyed, location }: Osd, flag: string | undefined) => {
  const addresses = toAddresses(location?.address ?? '0.0.0.0', 6_800 + id);
  return {
    ...{ osd: id, up: Number(isUp), in: Number(isIn), up_from: location === undefined || isDestroyed ? 0 : 1 },
    uuid: isDestroyed ? '00000000-0000-0000-0000-000000000000' : uuid,
    state: [isDestroyed ? 'destroyed' : 'exists', ...(flag === undefined ? [] : [flag])],
    public_addr: `${addresses.addrvec[0]?.addr}/1`,
    ...{ public_addrs: addresses, cluster_addrs: addresses },
    ...{ heartbeat_back_addrs: addresses, heartbeat_front_addrs: addresses },
  };
};

const listPools = ({ pool, copies }: CephCluster) =>
  (pool === null ? [] : [pool]).map(({ name, isInitialized }) => ({
    ...{ pool_name: name, size: SIZE, min_size: MIN_SIZE, flags_names: 'hashpspool', crush_rule: 0 },
    pg_num_target: copies.length,
    application_metadata: isInitialized ? { rbd: {} } : {},
  }));

const readUsage: Handler = ({ pool, copies, osds }) => {
  const stored = copies.length * GROUP_BYTES;
  const free = osds.filter(({ weight }) => weight > 0).length * DISK_BYTES - SIZE * stored;
  const stats = { stored, bytes_used: SIZE * stored, stored_raw: SIZE * stored, avail_raw: free, quota_bytes: 0 };
  return { pools: pool === null ? [] : [{ name: pool.name, stats }] };
};

const READS: Readonly<Record<string, Handler>> = {
  quorum_status: ({ monitors, quorum }) => ({
    quorum_names: quorum.map(({ name }) => name),
    monmap: {
      mons: monitors.map(({ name, address }) => ({ name, addr: `${address}:3300/0` })),
    },
  }),
  fsid: ({ fsid }) => ({ fsid }),
  'auth ls': ({ users }) => ({ auth_dump: [...users].map(([entity, key]) => ({ entity, key })) }),
  'mon getmap': ({ fsid, epoch, monitors }) => ({ fsid, epoch, monitors }),
  'mon dump': ({ monitors }) => ({
    mons: monitors.map(({ address }) => ({ public_addrs: toAddresses(address, 3_300) })),
  }),
  'mgr dump': ({ manager }) => ({ active_addrs: toAddresses(manager?.host.storageAddress ?? '0.0.0.0', 6_900) }),
  'mgr metadata': (ceph) => ceph.listManagers().map((name) => ({ name })),
  'osd dump': (ceph) => ({
    fsid: ceph.fsid,
    ...Object.fromEntries(Object.entries(ceph.ratios).map(([name, ratio]) => [`${name}_ratio`, ratio])),
    crush_node_flags: Object.fromEntries([...ceph.flags].map(([name, flag]) => [name, [flag]])),
    osds: ceph.osds.map((osd) => describeOsd(osd, ceph.flags.get(`osd.${osd.id}`))),
    osd_xinfo: ceph.osds.map(({ id, downAtMs }) => ({ osd: id, down_stamp: new Date(EPOCH_MS + downAtMs) })),
    pools: listPools(ceph),
  }),
  'osd pool ls': listPools,
  // Without rules, Quorate takes the free space as reported.
  'osd crush dump': () => ({ rules: [], buckets: [] }),
  'osd metadata': ({ osds }) =>
    osds.map(({ id, location }) => ({ id, ceph_version_short: location === undefined ? undefined : CEPH_VERSION })),
  'config dump': () => [],
  'config-key dump': ({ keys }, { key }) => Object.fromEntries([...keys].filter(([name]) => name.startsWith(key))),
  status: (ceph) => ({
    health: { checks: {} },
    mgrmap: { available: ceph.managers.size > 0 },
    pgmap: {
      num_pgs: ceph.report.length,
      pgs_by_state: [...new Set(ceph.report.map(({ state }) => state))].map((name) => ({
        state_name: name,
        count: ceph.report.filter(({ state }) => state === name).length,
      })),
      num_objects: ceph.report.length * GROUP_OBJECTS,
      degraded_objects: countGroups(ceph, /degraded/) * GROUP_OBJECTS,
      misplaced_objects: countGroups(ceph, /remapped/) * GROUP_OBJECTS,
      recovering_objects_per_sec: countGroups(ceph, /backfilling/) > 0 ? GROUP_OBJECTS : 0,
    },
  }),
  df: readUsage,
  'osd df': ({ osds, copies }) => ({
    nodes: osds.map((osd) => ({
      id: osd.id,
      kb: DISK_BYTES / 1_024,
      kb_used: (copies.filter((group) => group.includes(osd)).length * GROUP_BYTES) / 1_024,
    })),
  }),
  // Only finished writes count, so a disk that hangs shows no latency.
  'osd perf': ({ osds }) => {
    const toStats = ({ latencyMs }: Osd) => ({ commit_latency_ms: Number.isFinite(latencyMs) ? latencyMs + 1 : 0 });
    return { osdstats: { osd_perf_infos: osds.map((osd) => ({ id: osd.id, perf_stats: toStats(osd) })) } };
  },
  'osd ok-to-stop': ({ report }, { ids }) => {
    const stays = ({ id }: Osd): boolean => !ids.includes(`${id}`);
    const isSafe = report.every(({ acting }) => acting.every(stays) || acting.filter(stays).length >= MIN_SIZE);
    return isSafe ? undefined : EBUSY;
  },
  'osd safe-to-destroy': (ceph, { ids }) => checkDestruction(ceph, findOsd(ceph, ids[0])),
};

/** Follows `DaemonServer::_handle_command`. An OSD that is down may have data that an unclean group needs. */
const checkDestruction = (ceph: CephCluster, osd: Osd | undefined): number | undefined => {
  if (osd === undefined) return undefined;
  if (ceph.report.some(({ up, acting }) => up.includes(osd) || acting.includes(osd))) return EBUSY;
  return osd.isUp || countGroups(ceph, /clean/) === ceph.report.length ? undefined : EAGAIN;
};

const destroy = (ceph: CephCluster, { prefix, id }: Command): number | undefined => {
  const osd = findOsd(ceph, id);
  const error = prefix === 'osd purge-new' ? undefined : checkDestruction(ceph, osd);
  if (osd === undefined || error !== undefined) return error;
  if (osd.isUp) return EBUSY;
  note(`${prefix} ${id}`, 'ceph');
  osd.isDestroyed = true;
  ceph.copies = ceph.copies.map((group) => group.filter((other) => other !== osd));
  if (prefix === 'osd destroy') return undefined;
  ceph.osds = ceph.osds.filter((other) => other !== osd);
  return void ceph.flags.delete(`osd.${id}`);
};

const createOsd: Handler = (ceph, { uuid }) => {
  const existing = ceph.osds.find((osd) => osd.uuid === uuid);
  if (existing !== undefined) return { osdid: existing.id };
  let id = 0;
  while (findOsd(ceph, id) !== undefined) id += 1;
  const straws = Array.from({ length: MAX_GROUPS }, () => Math.log(world.random.next()));
  const state = { weight: 0, isUp: false, isIn: true, isDestroyed: false, seenAtMs: 0, downAtMs: world.nowMs };
  ceph.osds = [...ceph.osds, { id, uuid, straws, primaryAffinity: 1, latencyMs: 0, ...state }].sort(
    (a, b) => a.id - b.id,
  );
  return { osdid: id };
};

/** A new group has the copies of the group that it was split from. */
const setGroupCount = (ceph: CephCluster, length: number): undefined => {
  if (length > MAX_GROUPS) throw unmodeled(`${length} placement groups`);
  const { copies } = ceph;
  ceph.copies = Array.from({ length }, (_, group) => copies[group % copies.length] ?? ceph.place(group));
};

const CHANGES: Readonly<Record<string, Handler>> = {
  'auth get': () => ({ key: KEY }),
  'auth get-or-create-key': ({ users }, { entity }) => {
    if (!users.has(entity)) users.set(entity, `AQ${`${Math.round(world.nowMs)}x${users.size}`.padStart(36, 'A')}==`);
    return { key: users.get(entity) };
  },
  'auth rm': ({ users }, { entity }) => {
    note(`auth rm ${entity}`, 'ceph');
    return void users.delete(entity);
  },
  // The model always uses Quorate's timers.
  'config set': () => undefined,
  'config-key set': ({ keys }, { key, val }) => void keys.set(key, val),
  'config-key rm': ({ keys }, { key }) => void keys.delete(key),
  'mon rm': (ceph, { name }) => {
    note(`mon rm ${name}`, 'ceph');
    const remains = (monitor: { readonly name: string }): boolean => monitor.name !== name;
    const { monitors, quorum, epoch } = ceph;
    Object.assign(ceph, { monitors: monitors.filter(remains), quorum: quorum.filter(remains), epoch: epoch + 1 });
    return undefined;
  },
  'mon set election_strategy': (ceph) => void Object.assign(ceph, { strategy: 'connectivity' }),
  'osd primary-affinity': (ceph, { id, weight }) => {
    const osd = findOsd(ceph, id);
    if (osd === undefined) return ENOENT;
    if (osd.primaryAffinity !== weight) ceph.startPeering();
    note(`osd.${osd.id} has the primary affinity ${weight}`, 'ceph');
    return void Object.assign(osd, { primaryAffinity: weight });
  },
  'osd new': createOsd,
  'osd down': (ceph, { ids }) => {
    for (const osd of ceph.osds) if (ids.includes(`${osd.id}`)) ceph.markDown(osd);
    return undefined;
  },
  'osd destroy': destroy,
  'osd purge': destroy,
  'osd purge-new': destroy,
  'osd crush reweight': (ceph, { name, weight }) => {
    const osd = findOsd(ceph, name);
    return osd?.location === undefined ? ENOENT : void Object.assign(osd, { weight });
  },
  'osd crush rm': ({ osds, flags }, { name }) =>
    osds.some(({ location }) => location?.bucket === name) ? ENOTEMPTY : void flags.delete(name),
  'osd set-group': ({ flags }, command) => void flags.set(`${command.who[0]}`, command.flags),
  'osd unset-group': ({ flags }, { who }) => void flags.delete(`${who[0]}`),
  'osd set-nearfull-ratio': ({ ratios }, { ratio }) => void Object.assign(ratios, { nearfull: ratio }),
  'osd set-backfillfull-ratio': ({ ratios }, { ratio }) => void Object.assign(ratios, { backfillfull: ratio }),
  'osd set-full-ratio': ({ ratios }, { ratio }) => void Object.assign(ratios, { full: ratio }),
  'osd pool create': (ceph, { pool, pg_num: count }) => {
    if (ceph.pool !== null) return undefined;
    ceph.pool = { name: pool, isInitialized: false };
    return setGroupCount(ceph, count);
  },
  'osd pool set': (ceph, { val }) => setGroupCount(ceph, Number(val)),
};

export const isRead = ({ prefix }: Command): boolean => prefix in READS;

/** Runs a command. `code` is 0 or a negative error number. */
export const runCommand = (ceph: CephCluster, command: Command): { code: number; output: string } => {
  const handler = READS[command.prefix] ?? CHANGES[command.prefix];
  if (handler === undefined) throw unmodeled(`ceph ${command.prefix}`);
  const result = handler(ceph, command);
  return typeof result === 'number' ? { code: result, output: '' } : { code: 0, output: JSON.stringify(result) ?? '' };
};
