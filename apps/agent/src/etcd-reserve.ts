/**
 * Measures the space that a replica's etcd needs, and sizes the reserve file that keeps this space from guests. See
 * "The space that etcd needs" in pools/DESIGN.md. Access is synchronous, so that it never waits for the thread pool.
 */

import { existsSync, readdirSync, rmSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { MIB } from '@quorate/core/units';
import type { AgentContext } from './context';

export type EtcdDirectories = Pick<AgentContext, 'dir' | 'etcdDir'>;

/** The state of etcd's file system. */
export type EtcdSpace = {
  /** An existing directory on the file system. */
  readonly path: string;
  /** Null if the agent's directory, which contains the reserve file, is on another file system. */
  readonly file: string | null;
  readonly fileBytes: number;
  readonly totalBytes: number;
  /** The free space, including that of the reserve file. */
  readonly availableBytes: number;
  /** The part of its space that etcd is using for a copy of its database. */
  readonly copyBytes: number;
  /** The space that etcd needs to restart, and to copy its database, without `copyBytes`. */
  readonly neededBytes: number;
  /** Guests are paused while less than this is available. */
  readonly pauseBytes: number;
  /** Guests resume automatically when this much is available. */
  readonly resumeBytes: number;
  /** Every other writer leaves at least this much, so that it causes no pause. */
  readonly keptBytes: number;
};

/** etcd allocates 64 MiB for each file of its write-ahead log, and keeps the next file ready. */
const WAL_BYTES = 128 * MIB;
/** What guests may write between a measurement and their pause. */
const MARGIN_BYTES = 128 * MIB;
const HYSTERESIS_BYTES = 64 * MIB;
const PROJECT_MARGIN_BYTES = 1_024 * MIB;
/** What other writers, such as concurrent uploads, may write between two of their checks. */
const SLACK_BYTES = 128 * MIB;
/** The files that etcd writes next to its database while it defragments, and while it receives a snapshot. */
const DATABASE_COPY = /^db\.tmp|^tmp|\.snap\.db$/;
/** A file system can take this long to report a replaced database as free. */
const COPY_RELEASE_MS = 10_000;
/** The next check of the free space is due before writes of 8 GiB per second could have used it. */
export const MAX_BYTES_PER_MS = (8 * 2 ** 30) / 1_000;
/** The size of the reserve file is a multiple of this. */
export const RESERVE_CHUNK_BYTES = 4 * MIB;

export const getFileBytes = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** Returns how much more than the limit for a pause must be free before guests resume. */
export const getHysteresisBytes = (totalBytes: number): number => Math.min(HYSTERESIS_BYTES, totalBytes / 16);

/** Returns the space that is left for other projects when vms/crowding.ts pauses one project. */
export const getProjectMarginBytes = (totalBytes: number): number => Math.min(PROJECT_MARGIN_BYTES, totalBytes / 32);

/** Returns the space that writers other than guests leave, in addition to what etcd needs. */
export const getGuestMarginBytes = (totalBytes: number): number =>
  getProjectMarginBytes(totalBytes) + Math.min(SLACK_BYTES, totalBytes / 16);

const readCopyBytes = (snapDir: string): number =>
  (existsSync(snapDir) ? readdirSync(snapDir) : [])
    .filter((name) => DATABASE_COPY.test(name))
    .reduce((sum, name) => sum + getFileBytes(join(snapDir, name)), 0);

/** Returns null if this host is not a replica, or if the file system cannot be read. */
export const readEtcdSpace = ({ dir, etcdDir }: EtcdDirectories): EtcdSpace | null => {
  if (etcdDir === undefined) return null;
  try {
    // The directory is missing before the first start, and while a restore replaces it.
    const path = existsSync(etcdDir) ? etcdDir : dirname(etcdDir);
    const { bavail, blocks, bsize } = statfsSync(path);
    const totalBytes = blocks * bsize;
    const file = statSync(dir).dev === statSync(path).dev ? join(dir, 'etcd-reserve') : null;
    const fileBytes = file === null ? 0 : getFileBytes(file);
    const snapDir = join(etcdDir, 'member', 'snap');
    const databaseBytes = getFileBytes(join(snapDir, 'db'));
    // The fractions leave more than half of a small file system usable.
    const reservedBytes = Math.min(WAL_BYTES + databaseBytes, totalBytes / 4);
    const copyBytes = Math.min(readCopyBytes(snapDir), databaseBytes, reservedBytes);
    const neededBytes = reservedBytes - copyBytes;
    const pauseBytes = neededBytes + Math.min(MARGIN_BYTES, totalBytes / 8);
    return {
      path,
      file,
      fileBytes,
      totalBytes,
      availableBytes: bavail * bsize + fileBytes,
      copyBytes,
      neededBytes,
      pauseBytes,
      resumeBytes: pauseBytes + getHysteresisBytes(totalBytes),
      keptBytes: pauseBytes + getGuestMarginBytes(totalBytes),
    };
  } catch {
    // The health checks of the replica report a data directory that cannot be read.
    return null;
  }
};

/** Returns a `readEtcdSpace` whose `pauseBytes` stays low for a moment after a copy has replaced the database. */
export const createEtcdSpaceReader = (agent: EtcdDirectories & Pick<AgentContext, 'clock'>) => {
  let duringCopy = { atMs: Number.NEGATIVE_INFINITY, pauseBytes: 0 };
  return (): EtcdSpace | null => {
    const space = readEtcdSpace(agent);
    if (space === null) return null;
    const nowMs = agent.clock.monotonic();
    if (space.copyBytes > 0) duringCopy = { atMs: nowMs, pauseBytes: space.pauseBytes };
    if (nowMs - duringCopy.atMs > COPY_RELEASE_MS) return space;
    return { ...space, pauseBytes: Math.min(space.pauseBytes, duringCopy.pauseBytes) };
  };
};

/** Returns the size of the reserve file: what etcd needs, but only as far as the same amount stays free. */
export const planReserveBytes = ({ availableBytes, neededBytes }: EtcdSpace): number => {
  const bytes = Math.max(0, Math.min(neededBytes, availableBytes - neededBytes));
  return bytes - (bytes % RESERVE_CHUNK_BYTES);
};

/** Frees the part of the reserve file that exceeds `maxBytes`. */
export const shrinkReserve = ({ file, fileBytes }: EtcdSpace, maxBytes: number): void => {
  if (file === null || fileBytes <= maxBytes) return;
  if (maxBytes === 0) rmSync(file, { force: true });
  else truncateSync(file, maxBytes);
};

/** Frees what etcd needs, for a replica that starts after guests have filled its file system while it was down. */
export const releaseEtcdReserve = (directories: EtcdDirectories): void => {
  const space = readEtcdSpace(directories);
  try {
    if (space !== null) shrinkReserve(space, planReserveBytes(space));
  } catch {
    // The next steps of the start report a read-only file system with its remedy.
  }
};
