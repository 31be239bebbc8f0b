/** The files that make a host a member of the Ceph cluster, and the interface that runs its daemons. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { DeviceReservation } from '@quorate/core/hosts/devices';
import type { DiskSelection } from '@quorate/core/hosts/disks';
import { CEPH_MONITOR_PORT, CEPH_PORTS, type CephPreflight, MoveStateSchema } from '@quorate/core/storage/ceph';
import { MONITOR_MEMORY_BYTES } from '@quorate/core/storage/memory';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import type { ConnectionEnds } from '../../open-connections';
import type { RadosClient } from '../../rados/client';

// @stored host/ceph/member.json
export const MemberSchema = z.object({
  v: z.literal(1),
  fsid: z.uuid(),
  name: z.string(),
  address: z.ipv4(),
  /** A daemon listens on its address until it restarts, and a reverted network change brings that address back. */
  formerAddresses: z.array(z.ipv4()).optional(),
  monitors: z.array(z.ipv4()),
  peers: z.array(z.ipv4()),
  move: MoveStateSchema.optional(),
  /** `founding` is the first monitor of a new cluster, and `joining` any other monitor before its first quorum. */
  monitor: z.enum(['none', 'founding', 'joining', 'joined']),
  /** An OSD is recorded before its disk is erased. It is complete before it first starts, so others have no data. */
  osds: z.array(z.object({ uuid: z.uuid(), diskId: z.string(), id: z.number().nullable(), isComplete: z.boolean() })),
});
export type Member = z.infer<typeof MemberSchema>;
export type FilterRules = Pick<Member, 'address' | 'formerAddresses' | 'peers'>;

/** `name` is also the name of the daemon's directory. Only an OSD has a `uuid`. */
export type Daemon = { readonly name: string; readonly command: readonly string[]; readonly uuid?: string };
export type OsdDisk = { readonly path: string; readonly sizeBytes: number };

/** Runs Ceph's daemons as systemd units on an installed host, or as child processes in the lab. */
export type CephPlatform = {
  readonly dir: string;
  /** Further lines for the section `global` of ceph.conf. */
  readonly settings: readonly string[];
  /** The user that owns the daemons' files, or null for the current user. */
  readonly user: string | null;
  readonly memoryBytes: number;
  readonly inspect: () => Promise<
    Pick<CephPreflight, 'problem' | 'isInstalled' | 'version' | 'isClockSynchronized' | 'addresses'>
  >;
  /** Starts a daemon unless it is running, and again after every exit and boot. */
  readonly enable: (daemon: Daemon) => Promise<void>;
  /** Stops a daemon permanently, and waits until it has exited. */
  readonly disable: (daemon: Daemon) => Promise<void>;
  /** Lets only the member's peers reach Ceph's ports. Null removes the filter. */
  readonly filter: (member: FilterRules | null) => Promise<void>;
  /** Lists the TCP connections from or to one of Ceph's ports that are in backoff. */
  readonly listWaitingConnections: () => Promise<readonly ConnectionEnds[]>;
  /** Resets connections, whichever process has them. */
  readonly closeConnections: (connections: readonly ConnectionEnds[]) => Promise<void>;
  /** Throws `NOT_FOUND`. */
  readonly findDisk: (id: string) => Promise<OsdDisk>;
  /** Checks and erases a disk like `withErasedDisks`, and throws the same errors. */
  readonly withErasedDisk: (
    selection: DiskSelection,
    steps: { readonly beforeErase: (disk: OsdDisk) => Promise<void>; readonly use: (disk: OsdDisk) => Promise<void> },
    reserved: readonly DeviceReservation[],
  ) => Promise<void>;
};

/** `client` is the administrator's connection to the cluster. */
export type CephRuntime = CephPlatform & { readonly client: RadosClient };

export const getConfigPath = ({ dir }: Pick<CephRuntime, 'dir'>): string => join(dir, 'ceph.conf');
export const getAdminKeyringPath = ({ dir }: CephPlatform): string => join(dir, 'admin.keyring');
export const getMemberPath = ({ dir }: CephPlatform): string => join(dir, 'member.json');
export const getOsdSocketPath = ({ dir }: CephPlatform, uuid: string): string => join(dir, `osd-${uuid}`, 'admin.sock');
export const toMonitorAddress = (address: string): string => `[v2:${address}:${CEPH_MONITOR_PORT}]`;
export const isCephPort = (port: number): boolean =>
  port === CEPH_PORTS.monitor || (port >= CEPH_PORTS.first && port <= CEPH_PORTS.last);
/** The prefix keeps a host from taking the name of another CRUSH bucket, such as `default`. */
export const BUCKET_PREFIX = 'host-';
export const renderKeyring = (entity: string, key: string): string => `[${entity}]\n\tkey = ${key}\n`;

/** Returns the options that all of Ceph's daemons get, also when they create their data. */
export const getDaemonOptions = (runtime: CephPlatform, id: string): string[] => [
  ...['--conf', getConfigPath(runtime), '--id', id],
  ...(runtime.user === null ? [] : ['--setuser', runtime.user, '--setgroup', runtime.user]),
];

export const describeDaemon = (runtime: CephPlatform, kind: 'mon' | 'mgr', { name }: Member): Daemon => ({
  name: kind,
  command: [`ceph-${kind}`, '--foreground', ...getDaemonOptions(runtime, name)],
});

export const describeOsd = (runtime: CephPlatform, { uuid, id }: Member['osds'][number]): Daemon => {
  const name = `osd-${uuid}`;
  const options = [...getDaemonOptions(runtime, `${id}`), '--osd-data', join(runtime.dir, name)];
  return { name, uuid, command: ['ceph-osd', '--foreground', ...options] };
};

const MESSENGER_MODES = ['cluster', 'service', 'client', 'mon_cluster', 'mon_service', 'mon_client'];

/** Only version 2 of Ceph's protocol can encrypt, so version 1 is disabled. */
const renderConfig = (runtime: CephRuntime, { fsid, name, address, monitors }: Member): string =>
  [
    '# Quorate manages this file, and overwrites changes. Change other settings with "ceph config set".',
    '[global]',
    `fsid = ${fsid}`,
    `mon_host = ${monitors.map(toMonitorAddress).join(',')}`,
    'ms_bind_msgr1 = false',
    ...MESSENGER_MODES.map((mode) => `ms_${mode}_mode = secure`),
    'auth_allow_insecure_global_id_reclaim = false',
    'osd_pool_default_pg_autoscale_mode = off',
    'admin_socket =',
    // On Debian 13, each start of a manager writes about 27 crash reports, which `ceph-crash` would try to post forever.
    'crash_dir =',
    'log_to_file = false',
    'mon_cluster_log_to_file = false',
    ...runtime.settings,
    '[client]',
    `keyring = ${getAdminKeyringPath(runtime)}`,
    '[mon]',
    `mon_data = ${runtime.dir}/mon`,
    `public_addrv = ${toMonitorAddress(address)}`,
    `mon_memory_target = ${MONITOR_MEMORY_BYTES / 2}`,
    // The monitor logs errors unless this cache, whose default is 512 MiB, is smaller than its target.
    `rocksdb_cache_size = ${MONITOR_MEMORY_BYTES / 8}`,
    // By default, a monitor warns below 30% of free space and refuses to start below 5%, however large the disk is.
    // Quorate pauses guests before they fill the disk.
    'mon_data_avail_warn = 5',
    'mon_data_avail_crit = -1',
    // Ceph 18.2.7 rejects a restarted monitor until it has made as many connection attempts as its previous process
    // (ceph/ceph pull request 64122). With the default of 15 seconds between attempts, that took over six minutes.
    'ms_max_backoff = 0.2',
    'mgr_initial_modules =',
    '[mgr]',
    `mgr_data = ${runtime.dir}/mgr`,
    `public_addr = ${address}`,
    '[osd]',
    `public_addr = ${address}`,
    `cluster_addr = ${address}`,
    `crush_location = root=default host=${BUCKET_PREFIX}${name}`,
    'admin_socket = $osd_data/admin.sock',
    'osd_fast_shutdown_notify_mon = true',
    // BlueStore's checksums show which copy is corrupt.
    'osd_scrub_auto_repair = true',
    'osd_mclock_profile = high_client_ops',
    '',
  ].join('\n');

/** Returns null if the host is not a member. */
export const readMember = async (runtime: CephPlatform): Promise<Member | null> => {
  const text = await readFileIfExists(getMemberPath(runtime));
  return text === null ? null : MemberSchema.parse(JSON.parse(text));
};

/** Like `readMember`, but throws `CONFLICT` if the host belongs to another cluster. */
export const findMember = async (runtime: CephRuntime, fsid: string): Promise<Member | null> => {
  const member = await readMember(runtime);
  if (member === null || member.fsid === fsid) return member;
  throw new AppError('CONFLICT', { message: `the host belongs to another Ceph cluster (${member.fsid})` });
};

/** Like `findMember`, but throws `NOT_FOUND` if the host is not a member. */
export const requireMember = async (runtime: CephRuntime, fsid: string): Promise<Member> => {
  const member = await findMember(runtime, fsid);
  if (member !== null) return member;
  throw new AppError('NOT_FOUND', { message: 'the host does not run replicated storage' });
};

/** Writes a file that everyone may read, unless it has this content. Returns true if the file has changed. */
export const writeIfChanged = async (path: string, text: string): Promise<boolean> => {
  if ((await readFileIfExists(path)) === text) return false;
  await writeFileAtomic(path, text, { mode: 0o644 });
  return true;
};

/** Stores the member's record after the configuration that is derived from it, and returns the record. */
export const saveMember = async (runtime: CephRuntime, member: Member): Promise<Member> => {
  await mkdir(runtime.dir, { recursive: true, mode: 0o755 });
  if (await writeIfChanged(getConfigPath(runtime), renderConfig(runtime, member))) runtime.client.disconnect();
  await writeIfChanged(getMemberPath(runtime), `${JSON.stringify(member)}\n`);
  return member;
};
