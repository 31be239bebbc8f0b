/** The host service's operations on the Ceph cluster of the replicated storage. See DESIGN.md. */
import { mkdir, readFile, rm } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import type { CephCallInput, CephMembership, cephCalls } from '@quorate/core/storage/ceph';
import { getReservedMemory } from '@quorate/core/storage/memory';
import { removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createMutex, shareNextRun } from '@quorate/kit/mutex';
import { freeBytes, measureFsync, nearestDirectory } from '../../disk';
import { listConnections } from '../../open-connections';
import { createRadosClient } from '../../rados/client';
import type { HostContext, HostHandlers } from '../context';
import { run } from '../disks/programs';
import { probeOsd } from './bypass';
import { applyChange, isSafeToStop, listUsers, readConnection } from './changes';
import { rotateKey } from './key-rotation';
import {
  type CephPlatform,
  type CephRuntime,
  findMember,
  getAdminKeyringPath,
  getConfigPath,
  getMemberPath,
  isCephPort,
  type Member,
  readMember,
  renderKeyring,
  requireMember,
  saveMember,
} from './local';
import { addMonitor, deleteMonitor, deleteRemovedMonitor, foundCluster } from './monitor';
import { isStranded, moveMember, readStoredMap } from './move';
import { createOsd, deleteRemovedOsds } from './osds';
import { startReconnects } from './reconnect';
import { restartDaemon, startDiskWatch, startWatchdog } from './restarts';
import { createStateReader, requireNoQuorum } from './state';

export const createCeph = (platform: CephPlatform, context: Pick<HostContext, 'logger' | 'signal'>) => {
  const { signal } = context;
  const runtime: CephRuntime = { ...platform, client: createRadosClient(getConfigPath(platform), signal) };
  const ownChanges = createMutex();
  // The removal of another host's disk must not wait while this host creates a daemon.
  const clusterChanges = createMutex();
  const change = <T>(fsid: string, work: (member: Member) => Promise<T>): Promise<T> =>
    ownChanges(async () => work(await requireMember(runtime, fsid)), signal);
  const read = <T>(fsid: string, work: () => Promise<T>): Promise<T> => requireMember(runtime, fsid).then(work);
  const readSharedState = shareNextRun(createStateReader(runtime));
  const observe = async (): Promise<CephMembership | null> => describeMembership(runtime, await readMember(runtime));
  const takeRestarts = startWatchdog(runtime, context);
  startDiskWatch(runtime, context);
  startReconnects(runtime, context);
  // After an upgrade, each daemon must find this version's settings at its next start.
  ownChanges(async () => readMember(runtime).then((member) => member && saveMember(runtime, member)), signal).catch(
    (err: unknown) => context.logger.warn({ err }, "failed to update Ceph's configuration"),
  );
  const done = () => ({});

  const handlers: HostHandlers<keyof typeof cephCalls> = {
    preflightCeph: async () => {
      const dir = await nearestDirectory(runtime.dir);
      return {
        ...(await runtime.inspect()),
        membership: await observe(),
        memoryBytes: runtime.memoryBytes,
        syncLatencyMs: (await measureFsync(dir, { signal })).p99Ms,
        freeBytes: await freeBytes(dir),
        nowMs: Date.now(),
      };
    },
    readCephMembership: async () => ({ membership: await observe() }),
    createCeph: (input) => ownChanges(() => createCluster(runtime, input, signal), signal).then(done),
    readCephAdminKey: ({ fsid }) => read(fsid, async () => ({ adminKey: await readAdminKey(runtime) })),
    joinCeph: (input) => ownChanges(() => joinCluster(runtime, input), signal).then(done),
    configureCeph: (input) => change(input.fsid, (member) => configure(runtime, member, input)).then(done),
    readCephMonitorMap: ({ fsid }) => change(fsid, async (member) => ({ map: await readStoredMap(runtime, member) })),
    moveCeph: (input) => change(input.fsid, (member) => moveMember(runtime, { ...input, member }, signal)).then(done),
    addCephMonitor: ({ fsid }) => change(fsid, (member) => addMonitor(runtime, member, signal)).then(done),
    createOsd: ({ fsid, disk, reserved }) =>
      change(fsid, (member) => createOsd(runtime, { member, selection: disk, reserved }, signal)),
    cleanUpCeph: ({ fsid, mayLeave }) => change(fsid, (member) => cleanUp(runtime, member, mayLeave)).then(done),
    abandonCeph: ({ fsid }) => change(fsid, (member) => abandon(runtime, member)).then(done),
    readCeph: ({ fsid }) => read(fsid, readSharedState),
    changeCeph: (input) =>
      read(input.fsid, async () => ({
        isApplied: await clusterChanges(() => applyChange(runtime, input.change), signal),
      })),
    checkCephStop: ({ fsid, host }) => read(fsid, async () => ({ isSafe: await isSafeToStop(runtime, host) })),
    restartCephDaemon: ({ fsid, daemon }) =>
      // A restart must not wait for other changes, because the caller's check would then be outdated.
      requireMember(runtime, fsid).then((member) =>
        restartDaemon(runtime, { member, name: daemon }, signal).then(done),
      ),
    rotateCephKey: ({ fsid, daemon }) =>
      change(fsid, (member) => rotateKey(runtime, { member, name: daemon }, signal)).then(done),
    takeCephRestarts: ({ fsid }) => read(fsid, async () => ({ daemons: takeRestarts() })),
    probeOsd: ({ fsid, uuid }) => read(fsid, async () => ({ latencyMs: await probeOsd(runtime, uuid) })),
    readCephConnection: ({ fsid, user }) => read(fsid, () => readConnection(runtime, user)),
    listCephUsers: ({ fsid }) => read(fsid, async () => ({ users: await listUsers(runtime) })),
  };
  return { handlers, observe };
};

const describeMembership = ({ memoryBytes }: CephRuntime, member: Member | null): CephMembership | null =>
  member && {
    fsid: member.fsid,
    address: member.address,
    monitors: member.monitors,
    ...(member.move && { move: member.move }),
    hasMonitor: member.monitor !== 'none',
    isMonitorIncomplete: member.monitor === 'founding' || member.monitor === 'joining',
    osds: member.osds.map(({ uuid, diskId, isComplete }) => ({ uuid, diskId, isComplete })),
    reservedMemoryBytes: getReservedMemory(memoryBytes, member.osds.length),
  };

const readAdminKey = async (runtime: CephRuntime): Promise<string> =>
  /key = (\S+)/.exec(await readFile(getAdminKeyringPath(runtime), 'utf8'))?.[1] ?? '';

/** The key and the packet filter precede the record, so every member has both. */
const addMember = async (runtime: CephRuntime, member: Omit<Member, 'v' | 'osds'>, adminKey: string) => {
  const { problem, addresses } = await runtime.inspect();
  if (problem !== null) throw new AppError('UNSUPPORTED', { message: problem });
  if (!addresses.some(({ address }) => address === member.address))
    throw new AppError('INVALID_INPUT', { message: `the host does not have the address ${member.address}` });
  await mkdir(runtime.dir, { recursive: true, mode: 0o755 });
  await writeFileAtomic(getAdminKeyringPath(runtime), renderKeyring('client.admin', adminKey));
  await runtime.filter(member);
  return saveMember(runtime, { v: 1, ...member, osds: [] });
};

const createCluster = async (runtime: CephRuntime, input: CephCallInput<'createCeph'>, signal: AbortSignal) => {
  const member =
    (await findMember(runtime, input.fsid)) ??
    (await addMember(
      runtime,
      { ...input, monitors: [input.address], monitor: 'founding' },
      (await run('ceph-authtool', ['--gen-print-key'])).trim(),
    ));
  // Any other member belongs to a cluster that exists already.
  if (member.monitor === 'founding') await foundCluster(runtime, member, signal);
};

const joinCluster = async (runtime: CephRuntime, { adminKey, ...input }: CephCallInput<'joinCeph'>) => {
  const member = await findMember(runtime, input.fsid);
  await (member ? configure(runtime, member, input) : addMember(runtime, { ...input, monitor: 'none' }, adminKey));
};

/** A restored cluster may not know a node that still runs VMs, so a connected peer stays unless it is revoked. */
const configure = async (runtime: CephRuntime, member: Member, input: CephCallInput<'configureCeph'>) => {
  const former = member.peers.filter((address) => !input.peers.includes(address) && !input.revoked?.includes(address));
  const connections =
    former.length === 0 ? [] : (await listConnections()).filter(({ local }) => isCephPort(local.port));
  const connected = former.filter((address) => connections.some(({ remote }) => remote.address === address));
  const monitors = input.monitors?.toSorted() ?? member.monitors;
  const peers = [...new Set([...input.peers, ...connected, ...monitors])].sort();
  const move = (await isStranded(runtime, member, monitors)) ? 'started' : member.move;
  const changed: Member = { ...member, monitors, peers, move };
  await runtime.filter(changed);
  await saveMember(runtime, changed);
};

const cleanUp = async (runtime: CephRuntime, before: Member, mayLeave: boolean): Promise<void> => {
  const member = await deleteRemovedMonitor(runtime, await deleteRemovedOsds(runtime, before));
  if (mayLeave && member.monitor === 'none' && member.osds.length === 0) await leave(runtime);
};

const abandon = async (runtime: CephRuntime, member: Member): Promise<void> => {
  if (member.osds.length > 0) throw new AppError('CONFLICT', { message: 'the host has a disk of the Ceph cluster' });
  if (member.monitor !== 'none') await requireNoQuorum(runtime).then(() => deleteMonitor(runtime, member));
  await leave(runtime);
};

const leave = async (runtime: CephRuntime): Promise<void> => {
  runtime.client.disconnect();
  await runtime.filter(null);
  await removeFile(getMemberPath(runtime));
  await rm(runtime.dir, { recursive: true, force: true });
};
