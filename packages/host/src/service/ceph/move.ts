/** Lets this host's daemons follow new addresses of the host and of the monitors. See "Address changes" in DESIGN.md. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { type CephCallInput, type MonitorMap, MonitorMapSchema } from '@quorate/core/storage/ceph';
import { pathExists } from '@quorate/kit/atomic-file';
import { run } from '../disks/programs';
import { giveToCeph, runCommands, waitUntil } from './commands';
import {
  type CephRuntime,
  describeDaemon,
  describeOsd,
  getDaemonOptions,
  type Member,
  saveMember,
  toMonitorAddress,
} from './local';
import { readMaps, requireNoQuorum } from './state';

const MAX_FORMER_ADDRESSES = 8;

/** The file is in the monitor's directory, because `ceph-mon` accesses it as the daemons' user. */
const getMapPath = ({ dir }: CephRuntime): string => join(dir, 'mon', 'edited.monmap');
const hasDatabase = ({ dir }: CephRuntime): Promise<boolean> => pathExists(join(dir, 'mon'));

const runMonitor = (runtime: CephRuntime, { name }: Member, option: '--extract-monmap' | '--inject-monmap') =>
  run('ceph-mon', [...getDaemonOptions(runtime, name), option, getMapPath(runtime)]);

const parseMapFile = async (runtime: CephRuntime): Promise<MonitorMap> => {
  const text = await run('monmaptool', ['--print', getMapPath(runtime)]);
  const lines = [...text.matchAll(/^\d+: \[?v2:([\d.]+):\S+ mon\.(\S+)/gm)];
  const monitors = lines.map(([, address, name]) => ({ name, address }));
  return MonitorMapSchema.parse({ epoch: Number(/^epoch (\d+)$/m.exec(text)?.[1]), monitors });
};

/** Stops the monitor while `use` runs. The monitor's stored map is then also in the map file. */
const withStoredMap = async <T>(runtime: CephRuntime, member: Member, use: (stored: MonitorMap) => Promise<T>) => {
  const monitor = describeDaemon(runtime, 'mon', member);
  try {
    await runtime.disable(monitor);
    await rm(getMapPath(runtime), { force: true });
    await runMonitor(runtime, member, '--extract-monmap');
    return await use(await parseMapFile(runtime));
  } finally {
    await runtime.enable(monitor);
  }
};

/** Implements `readCephMonitorMap`. Throws `CONFLICT` or `HOST_COMMAND_FAILED`. */
export const readStoredMap = async (runtime: CephRuntime, member: Member): Promise<MonitorMap | null> => {
  if (!(await hasDatabase(runtime))) return null;
  await requireNoQuorum(runtime);
  // The mark makes the replicas start the monitor again if this process dies.
  await saveMember(runtime, { ...member, move: 'started' });
  const map = await withStoredMap(runtime, member, async (stored) => stored);
  await saveMember(runtime, member);
  return map;
};

/** Each injection raises the stored epoch by one, whatever the file says. */
const injectMap = (runtime: CephRuntime, member: Member, map: MonitorMap): Promise<void> =>
  withStoredMap(runtime, member, async (stored) => {
    if (isDeepStrictEqual(stored, map)) return;
    if (stored.epoch >= map.epoch)
      throw new AppError('CONFLICT', { message: `the monitor has another map with the epoch ${stored.epoch}` });
    // The order of the additions determines the ranks, on which all monitors must agree.
    const path = getMapPath(runtime);
    await run('monmaptool', [...stored.monitors.flatMap(({ name }) => ['--rm', name]), path]);
    for (const { name, address } of map.monitors)
      await run('monmaptool', ['--addv', name, toMonitorAddress(address), path]);
    await giveToCeph(runtime, path);
    for (let epoch = stored.epoch; epoch < map.epoch; epoch += 1) await runMonitor(runtime, member, '--inject-monmap');
  });

/** The quorum commits the address even if it is unchanged, which also replaces an injected map on all monitors. */
const followQuorum = async (runtime: CephRuntime, member: Member, signal: AbortSignal): Promise<void> => {
  const { name, address } = member;
  const listed = (await readMaps(runtime)).monitors.find((monitor) => monitor.name === name);
  // `cleanUpCeph` deletes a monitor that Ceph has removed.
  if (listed === undefined) return;
  if (listed.isInQuorum && listed.address !== address)
    throw new AppError('CONFLICT', { message: `the monitor ${name} is in the quorum at ${listed.address}` });
  await runCommands(runtime, { prefix: 'mon set-addrs', name, addrs: toMonitorAddress(address) });
  if (listed.isInQuorum) return;
  // The monitors respond to that command before they have committed their new map.
  const isCommitted = async () =>
    (await readMaps(runtime)).monitors.some((monitor) => monitor.name === name && monitor.address === address);
  await waitUntil(`the new address of the monitor ${name}`, isCommitted, signal);
  const [current = ''] = await runCommands(runtime, { prefix: 'mon getmap' });
  await withStoredMap(runtime, member, async (stored) => {
    await writeFile(getMapPath(runtime), current);
    await giveToCeph(runtime, getMapPath(runtime));
    if (!isDeepStrictEqual(stored.monitors, (await parseMapFile(runtime)).monitors))
      await runMonitor(runtime, member, '--inject-monmap');
  });
};

/** Returns true if the host's daemons cannot find the monitors, because all other monitors have new addresses. */
export const isStranded = async (runtime: CephRuntime, member: Member, monitors: readonly string[]) => {
  const known = member.monitors.filter((address) => address !== member.address);
  if (known.length === 0 || known.some((address) => monitors.includes(address))) return false;
  // If the host's monitor is in the quorum, the host already knows the new addresses, and its OSDs need no restart.
  const maps = await readMaps(runtime).catch(() => null);
  return !maps?.monitors.some(({ name, isInQuorum }) => name === member.name && isInQuorum);
};

/** Throws `CONFLICT` unless the host has the new address and has lost the old one. */
const requireAddress = async (runtime: CephRuntime, member: Member, address: string): Promise<void> => {
  if (address === member.address) return;
  const own = (await runtime.inspect()).addresses.map((link) => link.address);
  if (own.includes(member.address))
    throw new AppError('CONFLICT', { message: `the host still has the address ${member.address}` });
  if (!own.includes(address))
    throw new AppError('CONFLICT', { message: `the host does not have the address ${address}` });
};

/** Implements `moveCeph`. Throws `CONFLICT`, `HOST_COMMAND_FAILED` or `STORAGE_UNAVAILABLE`. */
export const moveMember = async (
  runtime: CephRuntime,
  { member: before, ...input }: CephCallInput<'moveCeph'> & { readonly member: Member },
  signal: AbortSignal,
) => {
  const { address, map } = input;
  await requireAddress(runtime, before, address);
  const monitors = input.monitors.toSorted();
  const needsRestart = before.move !== 'injected' || address !== before.address || map !== undefined;
  const former = [before.address, ...(before.formerAddresses ?? [])].filter((other) => other !== address);
  const member: Member = {
    ...before,
    address,
    formerAddresses: former.slice(0, MAX_FORMER_ADDRESSES),
    monitors,
    peers: [...new Set([...before.peers, ...input.peers, ...monitors])].sort(),
    move: needsRestart ? 'started' : before.move,
  };
  await runtime.filter(member);
  await saveMember(runtime, member);
  if (await hasDatabase(runtime)) await (map ? injectMap(runtime, member, map) : followQuorum(runtime, member, signal));
  // A running daemon neither binds to a new address nor reads the monitors' addresses again.
  const daemons = [
    ...(member.monitor === 'joined' ? [describeDaemon(runtime, 'mgr', member)] : []),
    ...member.osds.filter(({ isComplete }) => isComplete).map((osd) => describeOsd(runtime, osd)),
  ];
  for (const daemon of needsRestart ? daemons : []) {
    await runtime.disable(daemon);
    await runtime.enable(daemon);
  }
  await saveMember(runtime, { ...member, move: map && 'injected' });
};
