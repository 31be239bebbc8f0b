/** The host service, which runs as root and manages the host's operating system for the replicas. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { untilAborted } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import { acquireLock } from '@quorate/kit/file-lock';
import { createCeph } from './ceph/service';
import { createSystemdRuntime } from './ceph/systemd';
import type { HostContext, HostHandlers } from './context';
import { createKernelWriter } from './devices/kernel';
import { startDevices } from './devices/service';
import { findOpenFiles } from './disks/inspect';
import { readDiskContents } from './disks/needed-disks';
import { createDisks } from './disks/service';
import { startNetwork } from './network/topic';
import { serveHostCalls } from './socket';
import { createSystem } from './system';
import { startUpdates } from './updates';

type ServiceOptions = Omit<HostContext, 'run'> & { readonly onListening: () => void };

const ENV = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C.UTF-8' };

/**
 * Runs the service until the signal aborts.
 *
 * @throws AppError `DATA_DIR_LOCKED` if another service uses the run directory.
 */
export const runHostService = async ({ onListening, ...options }: ServiceOptions): Promise<void> => {
  const context: HostContext = { ...options, run: (file, args, more) => exec(file, args, { env: ENV, ...more }) };
  for (const dir of [context.runDir, context.stateDir]) await mkdir(dir, { recursive: true, mode: 0o700 });
  const lock = await acquireLock(join(context.runDir, 'lock'));
  try {
    const stop = await serveHostCalls(context.runDir, await startTopics(context));
    context.logger.info('the host service is running');
    onListening();
    await untilAborted(context.signal);
    await stop();
  } finally {
    await lock.release();
  }
};

const startTopics = async (context: HostContext): Promise<HostHandlers> => {
  const disks = createDisks(context);
  const network = startNetwork(context);
  const system = await createSystem(context);
  const updates = await startUpdates(context);
  const listLinks = async () => (await network.observe()).links;
  const ceph = createCeph(createSystemdRuntime({ eraseDisk: disks.eraseDisk, listLinks }), context);
  const { findNeededDisks: findDiskUses, deactivateDisks } = disks;
  const kernel = {
    ...createKernelWriter(context),
    findOpenFiles,
    findDiskUses,
    readDiskContents,
    deactivateDisks,
    listLinks,
  };
  const devices = startDevices(context, kernel);
  return {
    observe: async () => ({
      ...(await ceph.observe().then((membership) => membership && { ceph: membership })),
      devices: await devices.observe(),
      disks: await disks.observe(),
      network: await network.observe(),
      system: await system.observe(),
      updates: await updates.observe(),
    }),
    ...ceph.handlers,
    ...devices.handlers,
    ...disks.handlers,
    ...network.handlers,
    ...system.handlers,
    ...updates.handlers,
  };
};
