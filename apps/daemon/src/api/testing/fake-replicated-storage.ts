/** A fake service for the replicated storage of three hosts. Its jobs finish immediately, and its removals never do. */

import type { StoragePlan } from '@quorate/core/api/storage';
import { AppError } from '@quorate/core/errors/app-error';
import { failed, listBlockingChecks, passed } from '@quorate/core/plans/check';
import { computeCapacity } from '@quorate/core/storage/capacity';
import { describeRelease } from '@quorate/core/storage/release';
import type { CandidateDisk, StorageDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { DISABLED_STORAGE } from '../../modules/storage/replicated/status';
import type { ApiServices } from '../../platform/rpc/services';
import { type AddTask, fakeOperations } from './fake-operations';

type Selection = readonly { readonly host: string; readonly id: string }[];

const DISK_BYTES = 2 ** 40;
const RELEASE = describeRelease(['18.2.7'], null, 0);
const CANDIDATES: CandidateDisk[] = ['quorate-0', 'quorate-1', 'quorate-2'].flatMap((host, index) =>
  ['b', 'c'].map((letter) => ({
    ...{ host, id: `SERIAL-${letter.toUpperCase()}${index}`, path: `/dev/sd${letter}`, model: 'Example SSD' },
    ...{ sizeBytes: DISK_BYTES, isRotational: false, contents: [], fingerprint: letter.repeat(32) },
  })),
);

const listDisks = ({ hosts }: StorageStatus) =>
  hosts.flatMap(({ name, disks }) => disks.map((disk) => ({ ...disk, host: name })));
const includes = (disks: Selection, { host, id }: Selection[number]): boolean =>
  disks.some((disk) => disk.host === host && disk.id === id);

const planDisks = (status: StorageStatus, selection: Selection): StoragePlan => {
  const candidates = CANDIDATES.filter((disk) => !includes(listDisks(status), disk));
  const disks = candidates.filter((disk) => includes(selection, disk));
  const capacity = computeCapacity([...listDisks(status), ...disks]);
  const verdict =
    capacity.usableBytes > 0
      ? passed('Three hosts store the data.')
      : failed('Select a disk on each of at least three hosts.');
  return { candidates, disks, checks: [{ id: 'hosts', ...verdict }], capacity, release: RELEASE };
};

const withDisks = (status: StorageStatus, selection: Selection): StorageStatus => {
  const first = listDisks(status).length;
  const added = selection.map(({ host, id }, index) => ({
    ...{ host, id, osd: first + index },
    ...{ state: 'up' as const, sizeBytes: DISK_BYTES, usedBytes: 0, latencyMs: 2 },
  }));
  const all = [...listDisks(status), ...added];
  const hosts = [...new Set(all.map(({ host }) => host))].map((name) => ({
    ...{ name, isOnline: true, monitor: 'up' as const },
    disks: all.flatMap(({ host, ...disk }) => (host === name ? [disk] : [])),
  }));
  const capacity = { usedBytes: 0, isReserveReleased: false, ...status.capacity, ...computeCapacity(all) };
  return { ...status, state: 'enabled', health: 'healthy', release: status.release ?? RELEASE, hosts, capacity };
};

/** The storage is disabled at first. `setStatus` and `setPlan` override fields of the later responses. */
export const fakeReplicatedStorage = (addTask: AddTask = fakeOperations().add) => {
  let status = DISABLED_STORAGE;
  let planFields: Partial<StoragePlan> = {};
  const setStatus = (fields: Partial<StorageStatus>): StorageStatus => {
    status = { ...status, ...fields };
    return status;
  };
  const setPlan = (fields: Partial<StoragePlan>): void => {
    planFields = fields;
  };
  const plan = (disks: Selection): StoragePlan => ({ ...planDisks(status, disks), ...planFields });
  const requireEnabled = (): void => {
    if (status.state === 'disabled')
      throw new AppError('STORAGE_NOT_ENABLED', { message: 'replicated storage is not enabled' });
  };
  const mark = (state: StorageDisk['state'], isSelected: (osd: number, host: string) => boolean): StorageStatus => {
    requireEnabled();
    if (!listDisks(status).some(({ osd, host }) => isSelected(osd, host)))
      throw new AppError('NOT_FOUND', { message: 'replicated storage has no such disk' });
    const hosts = status.hosts.map((host) => ({
      ...host,
      disks: host.disks.map((disk) => (isSelected(disk.osd, host.name) ? { ...disk, state } : disk)),
    }));
    return setStatus({ hosts });
  };
  const add = async ({ disks, acceptWarnings }: { readonly disks: Selection; readonly acceptWarnings: boolean }) => {
    const [problem] = listBlockingChecks(plan(disks).checks, acceptWarnings);
    if (problem && disks.length > 0) throw new AppError('STORAGE_CHECK_FAILED', { message: problem.detail });
    const task = addTask({ kind: 'storage.add-disks', title: 'Addition of disks to replicated storage' });
    setStatus({ ...withDisks(status, disks), taskId: task.id });
    return task;
  };
  const service: ApiServices['storage'] = {
    status: async () => status,
    plan: async ({ disks }) => plan(disks),
    enable: async (input) => {
      const started = await add(input);
      setStatus({ pool: input.pool, network: input.network ?? null });
      return started;
    },
    addDisks: async (input) => {
      requireEnabled();
      const started = await add(input);
      if (input.replaces !== undefined) mark('removing', (osd) => osd === input.replaces);
      return started;
    },
    removeDisk: async (input) => mark('removing', (osd) => osd === input.osd),
    keepDisk: async (input) => mark('up', (osd) => osd === input.osd),
    removeHost: async ({ name }) => mark('removing', (_, host) => host === name),
    restartDaemon: async ({ daemon }) => {
      requireEnabled();
      return daemon.startsWith('osd.') ? mark('down', (osd) => daemon === `osd.${osd}`) : status;
    },
    attach: async ({ pool }) => {
      const disks = listDisks(status).length > 0 ? [] : CANDIDATES.filter(({ path }) => path === '/dev/sdb');
      return setStatus({ ...withDisks(status, disks), pool, problems: [] });
    },
    setReserve: async ({ isReleased }) => {
      requireEnabled();
      return setStatus({ capacity: status.capacity && { ...status.capacity, isReserveReleased: isReleased } });
    },
    acknowledgeRelease: async () => {
      requireEnabled();
      return setStatus({ release: status.release && { ...status.release, isAcknowledged: true } });
    },
  };
  return { ...service, setStatus, setPlan };
};
