/** The requests and arguments that several commands of `quorate storage` share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { type StorageDisk, type StorageStatus, StorageStatusSchema } from '@quorate/core/storage/schemas';
import type { Api, CallOptions } from '../client';
import type { Session } from '../session';
import { createProgressDisplay, type Progress } from '../view/progress';
import { formatRemainingTime } from '../view/storage';
import { isRetryableQueryError } from './command';

export type HostedDisk = StorageDisk & { readonly host: string };

export const DISK_ARGUMENT = ['<disk>', 'OSD number or HOST:ID of the disk, from "quorate storage status"'] as const;
const POLL_MS = 2_000;

/** Makes a call that returns the status. */
export const requestStatus = async (session: Session, call: (api: Api, options: CallOptions) => Promise<unknown>) =>
  (await session.connect()).request(StorageStatusSchema, call);

export const readStatus = (session: Session): Promise<StorageStatus> =>
  requestStatus(session, (api, call) => api.storage.status.query(undefined, call));

/** @throws AppError `STORAGE_NOT_ENABLED` in any other state than `enabled`. */
export const readEnabledStatus = async (session: Session): Promise<StorageStatus> => {
  const status = await readStatus(session);
  if (status.state === 'enabled') return status;
  throw new AppError('STORAGE_NOT_ENABLED', {
    message: `replicated storage is ${status.state}`,
    hint: `Run "quorate storage ${status.state === 'detached' ? 'enable --attach' : 'enable'}" first.`,
  });
};

export const listDisks = ({ hosts }: StorageStatus): HostedDisk[] =>
  hosts.flatMap(({ name, disks }) => disks.map((disk) => ({ ...disk, host: name })));

/** The status lists no disks while Ceph does not respond, which must not be mistaken for their removal. */
const hasCephResponded = (status: StorageStatus): boolean => listDisks(status).length > 0;

/** @throws AppError `STORAGE_UNAVAILABLE`. */
export const requireCephResponse = (status: StorageStatus): void => {
  if (status.state === 'disabled')
    throw new AppError('STORAGE_NOT_ENABLED', { message: 'replicated storage is not enabled' });
  if (!hasCephResponded(status)) throw new AppError('STORAGE_UNAVAILABLE', { message: 'Ceph has reported no disks' });
};

/**
 * Finds the disk that a value of `DISK_ARGUMENT` names.
 * @throws AppError `NOT_FOUND`, or `INVALID_INPUT` if a disk is listed twice because it has replaced its own OSD.
 */
export const findDisk = (status: StorageStatus, value: string): HostedDisk => {
  requireCephResponse(status);
  const [disk, other] = listDisks(status).filter(({ osd, host, id }) =>
    [`${osd}`, `osd.${osd}`, `${host}:${id}`].includes(value),
  );
  if (disk === undefined)
    throw new AppError('NOT_FOUND', {
      message: `replicated storage has no disk ${JSON.stringify(value)}`,
      hint: 'Specify an OSD number or HOST:ID from "quorate storage status".',
    });
  if (other === undefined) return disk;
  throw new AppError('INVALID_INPUT', {
    message: `disk ${value} is listed as OSD ${disk.osd} and as OSD ${other.osd}`,
    hint: 'Specify the OSD number.',
  });
};

export const nameDisk = ({ host, id, osd }: HostedDisk): string => `${host}:${id} (OSD ${osd})`;

const describeRemoval = (status: StorageStatus, remaining: readonly HostedDisk[]): Progress => {
  const { recovery, health } = status;
  if (!hasCephResponded(status)) return { message: 'waiting for Ceph to respond', percent: null };
  if (remaining.length === 0) return { message: 'moving the monitor to another host', percent: null };
  if (recovery !== null && recovery.remainingSeconds !== null)
    return { message: `copying data, ${formatRemainingTime(recovery)}`, percent: recovery.percent };
  const advice = health === 'degraded' ? ', which may require a replacement disk' : '';
  return { message: `waiting until the other disks have all data${advice}`, percent: recovery?.percent ?? null };
};

/**
 * Prints the progress until Ceph has deleted the disks and the monitor of `host`, and returns the status then. A removal can take hours, so
 * retryable errors are ignored.
 *
 * @throws AppError `CONFLICT` if the removal is canceled.
 */
export const waitForRemoval = async (
  session: Session,
  {
    disks,
    host,
    first,
  }: { readonly disks: readonly HostedDisk[]; readonly host: string | null; readonly first: StorageStatus },
): Promise<StorageStatus> => {
  const display = createProgressDisplay(session.terminal);
  try {
    let wasKept = false;
    for (let status = first; ;) {
      const remaining = listDisks(status).filter(({ osd, id }) =>
        disks.some((disk) => disk.osd === osd && disk.id === id),
      );
      const hasOnlyMonitor = status.hosts.some((other) => other.name === host && other.disks.length === 0);
      if (remaining.length === 0 && !hasOnlyMonitor && hasCephResponded(status) && !status.isStale) return status;
      // After a failover, the first response of another replica can come from a read that preceded the request.
      const kept = status.isStale ? undefined : remaining.find(({ state }) => state !== 'removing');
      if (kept !== undefined && wasKept)
        throw new AppError('CONFLICT', {
          message: `disk ${nameDisk(kept)} is no longer being removed`,
          hint: 'Run "quorate storage status" to see its state.',
        });
      wasKept = kept !== undefined;
      if (!session.isJson) display.update(describeRemoval(status, remaining));
      await sleep(POLL_MS, undefined, { signal: session.signal });
      status = await readStatus(session).catch((error: unknown) =>
        isRetryableQueryError(toAppError(error)) ? { ...status, isStale: true } : Promise.reject(error),
      );
    }
  } finally {
    display.end();
    if (session.signal.aborted && !session.isJson) session.terminal.err('Stopped waiting. The removal continues.\n');
  }
};
