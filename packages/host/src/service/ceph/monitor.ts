/** Creates and deletes this host's monitor and manager, which always exist together. */
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { pathExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import { run } from '../disks/programs';
import { removeMonitor } from './changes';
import { ensureUser, giveToCeph, runCommands, waitUntil } from './commands';
import {
  type CephRuntime,
  describeDaemon,
  getAdminKeyringPath,
  getDaemonOptions,
  type Member,
  renderKeyring,
  saveMember,
  toMonitorAddress,
} from './local';
import { readMaps } from './state';
import { tune } from './tuning';

type Seed = { readonly keyring: string; readonly monmap: string };

/** Creates the monitor's database unless it exists. It is renamed into place, so an existing one is complete. */
const createDatabase = async (runtime: CephRuntime, { name }: Member, writeSeed: (seed: Seed) => Promise<void>) => {
  if (await pathExists(join(runtime.dir, 'mon'))) return;
  const work = join(runtime.dir, 'mon.new');
  const seed = { keyring: join(work, 'keyring'), monmap: join(work, 'monmap') };
  await rm(work, { recursive: true, force: true });
  await mkdir(work, { mode: 0o700 });
  await mkdir(join(work, 'data'), { mode: 0o700 });
  await writeSeed(seed);
  await giveToCeph(runtime, work);
  const options = ['--mkfs', '--mon-data', join(work, 'data'), '--keyring', seed.keyring, '--monmap', seed.monmap];
  await run('ceph-mon', [...getDaemonOptions(runtime, name), ...options]);
  await rename(join(work, 'data'), join(runtime.dir, 'mon'));
  await syncDirectory(runtime.dir);
  await rm(work, { recursive: true });
};

const startMonitor = async (runtime: CephRuntime, member: Member, signal: AbortSignal): Promise<void> => {
  await runtime.enable(describeDaemon(runtime, 'mon', member));
  const isInQuorum = async () =>
    (await readMaps(runtime)).monitors.some((monitor) => monitor.name === member.name && monitor.isInQuorum);
  await waitUntil(`the monitor of ${member.name} to join the quorum`, isInQuorum, signal);
};

const startManager = async (runtime: CephRuntime, member: Member): Promise<void> => {
  const entity = `mgr.${member.name}`;
  const key = await ensureUser(runtime, entity, ['mon', 'profile mgr', 'osd', 'allow *', 'mds', 'allow *']);
  const dir = join(runtime.dir, 'mgr');
  await mkdir(dir, { recursive: true, mode: 0o700 });
  await writeFileAtomic(join(dir, 'keyring'), renderKeyring(entity, key));
  await giveToCeph(runtime, dir);
  await runtime.enable(describeDaemon(runtime, 'mgr', member));
  await saveMember(runtime, { ...member, monitor: 'joined' });
};

/** Starts the first monitor of a new cluster. Throws `HOST_COMMAND_FAILED` or `STORAGE_UNAVAILABLE`. */
export const foundCluster = async (runtime: CephRuntime, member: Member, signal: AbortSignal): Promise<void> => {
  await createDatabase(runtime, member, async ({ keyring, monmap }) => {
    const allowAll = ['mon', 'mgr', 'osd', 'mds'].flatMap((service) => ['--cap', service, 'allow *']);
    await run('ceph-authtool', ['--create-keyring', keyring, '--gen-key', '-n', 'mon.', '--cap', 'mon', 'allow *']);
    await run('ceph-authtool', [keyring, '--import-keyring', getAdminKeyringPath(runtime)]);
    await run('ceph-authtool', [keyring, '-n', 'client.admin', ...allowAll]);
    const address = toMonitorAddress(member.address);
    await run('monmaptool', ['--create', '--fsid', member.fsid, '--addv', member.name, address, monmap]);
  });
  await startMonitor(runtime, member, signal);
  await tune(runtime);
  await startManager(runtime, member);
};

/** Implements `addCephMonitor`. Throws `CONFLICT`, `HOST_COMMAND_FAILED` or `STORAGE_UNAVAILABLE`. */
export const addMonitor = async (runtime: CephRuntime, current: Member, signal: AbortSignal): Promise<void> => {
  if (current.monitor === 'founding') return foundCluster(runtime, current, signal);
  // A monitor that was removed from the cluster never joins again with its old database.
  const before = current.monitor === 'joined' ? await deleteRemovedMonitor(runtime, current) : current;
  if (before.monitor === 'none') await removeFormerMonitor(runtime, before.name);
  const member = await saveMember(runtime, {
    ...before,
    monitor: before.monitor === 'none' ? 'joining' : before.monitor,
  });
  await createDatabase(runtime, member, async (seed) => {
    const getKeyring = { prefix: 'auth get', entity: 'mon.', format: 'plain' };
    const [keyring = '', monmap = ''] = await runCommands(runtime, getKeyring, { prefix: 'mon getmap' });
    await writeFile(seed.keyring, keyring);
    await writeFile(seed.monmap, monmap);
  });
  await startMonitor(runtime, member, signal);
  await startManager(runtime, member);
};

/** Removes the monitor of a former host that had this host's name. */
const removeFormerMonitor = async (runtime: CephRuntime, name: string): Promise<void> => {
  if ((await readMaps(runtime)).monitors.some((monitor) => monitor.name === name && monitor.isInQuorum))
    throw new AppError('CONFLICT', {
      message: `another host runs a Ceph monitor with the name ${name}`,
      hint: 'Power off the former host.',
    });
  await removeMonitor(runtime, name);
};

/** Deletes the monitor and the manager if the cluster does not list the monitor. Returns the new record. */
export const deleteRemovedMonitor = async (runtime: CephRuntime, member: Member): Promise<Member> => {
  const isListed = async () =>
    (await readMaps(runtime)).monitors.some(({ name, address }) => name === member.name && address === member.address);
  // During a move, the cluster can still list the monitor at its former address.
  if (member.monitor === 'none' || member.move !== undefined || (await isListed())) return member;
  const monitor = describeDaemon(runtime, 'mon', member);
  await runtime.disable(monitor);
  // A joining monitor can have entered the map in the meantime, and the quorum may then depend on it.
  if (member.monitor === 'joining' && (await isListed().catch(() => true)))
    return runtime.enable(monitor).then(() => member);
  return deleteMonitor(runtime, member);
};

/** Deletes the monitor and the manager without asking the cluster. Returns the new record. */
export const deleteMonitor = async (runtime: CephRuntime, member: Member): Promise<Member> => {
  for (const kind of ['mon', 'mgr'] as const) await runtime.disable(describeDaemon(runtime, kind, member));
  await rm(join(runtime.dir, 'mon.new'), { recursive: true, force: true });
  if (await pathExists(join(runtime.dir, 'mon'))) await rename(join(runtime.dir, 'mon'), join(runtime.dir, 'mon.new'));
  for (const name of ['mon.new', 'mgr']) await rm(join(runtime.dir, name), { recursive: true, force: true });
  return saveMember(runtime, { ...member, monitor: 'none' });
};
