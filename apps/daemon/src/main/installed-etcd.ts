/**
 * Checks that the installed etcd version is compatible with this replica's data. The binary can be replaced at any
 * time, even while the daemon runs. It is therefore checked before each start of etcd, and periodically, so that an
 * incompatible version is reported while the previous version is still running.
 */
import { stat } from 'node:fs/promises';
import { type EtcdData, type EtcdVerdict, evaluateEtcdChange } from '@quorate/core/cluster/etcd-change';
import { AppError } from '@quorate/core/errors/app-error';
import { getStartupQuota } from '@quorate/core/health/database-space';
import type { EtcdFlags } from '@quorate/etcd/api';
import { databaseFilePath, readEtcdData } from '@quorate/etcd/etcd-data';
import { readEtcdVersion } from '@quorate/etcd/version';
import { findEtcd } from '@quorate/host/executable';
import { readFileStamp } from '@quorate/kit/file-stamp';
import { runLoop } from '@quorate/kit/loop';
import { repairMemberRecords } from '../modules/cluster/membership/member-records';
import type { Host } from './host';
import { tryReadIdentity } from './rejoin-client';
import type { ReplicaContext } from './replica-context';
import type { RunOptions } from './run-options';

/** Each check does a few small reads. The binary is run only if it has changed. */
const CHECK_INTERVAL_MS = 5_000;
/** Another binary can appear earlier in the search path at any time. */
const MAX_PAUSE_MS = 30_000;

type InstalledEtcdOptions = Pick<RunOptions, 'config' | 'paths' | 'searchPath'> & Partial<Pick<Host, 'readVersion'>>;
type InstalledEtcd = {
  readonly binary: string;
  readonly version: string;
  readonly data: EtcdData | null;
  readonly verdict: EtcdVerdict;
};

/**
 * Finds the etcd binary that this host would start now, and evaluates whether it can serve this replica's data.
 *
 * @throws AppError `ETCD_NOT_FOUND` or `ETCD_VERSION_UNSUPPORTED`.
 */
const evaluateInstalledEtcd = async ({
  config,
  paths,
  searchPath,
  readVersion: versionOf = readEtcdVersion,
}: InstalledEtcdOptions): Promise<InstalledEtcd> => {
  const binary = await findEtcd(config.etcd.binary, searchPath);
  // Read errors are ignored here, because etcd itself reports what is wrong with corrupt data.
  const [{ text: version }, data] = await Promise.all([
    versionOf(binary),
    readEtcdData(paths.etcdDataDir).catch(() => null),
  ]);
  if (data === null) return { binary, version, data, verdict: { kind: 'serves' } };
  return {
    binary,
    version,
    data,
    verdict: evaluateEtcdChange({
      servedBy: (await tryReadIdentity(paths.dataDir))?.servedBy ?? null,
      next: version,
      data,
    }),
  };
};

/**
 * Returns the binary and version for the next start of etcd. Does not modify any data.
 *
 * @throws AppError `ETCD_CHANGE_REFUSED` if that version is incompatible with the data.
 */
export const requireCompatibleEtcd = async (
  options: InstalledEtcdOptions,
): Promise<Pick<EtcdFlags, 'binary' | 'version'>> => {
  const { binary, version, verdict } = await evaluateInstalledEtcd(options);
  if (verdict.kind === 'serves') return { binary, version };
  throw new AppError('ETCD_CHANGE_REFUSED', {
    message: verdict.message,
    hint: verdict.fix,
    data: { reason: verdict.reason, version },
  });
};

/**
 * Starts the loops that check the installed etcd while the replica serves. They repair member records that newer etcd
 * versions would reject, and raise a health check if the installed version is incompatible with the data.
 */
export const watchEtcdVersions = (
  context: ReplicaContext,
  { readVersion: versionOf }: Pick<Host, 'readVersion'>,
): void => {
  const logger = context.logger.child({ component: 'membership' });
  const options = { ...context, readVersion: versionOf };
  let lastChecked: { readonly binary: string; readonly stamp: string | null } | null = null;
  const checkVersion = async (signal: AbortSignal): Promise<void> => {
    const { binary, version, data, verdict } = await evaluateInstalledEtcd(options);
    if (lastChecked?.binary !== binary) lastChecked = { binary, stamp: null };
    context.setEtcdVersions({
      incompatibleEtcd: verdict.kind === 'refused' ? { version, reason: verdict.message, fix: verdict.fix } : null,
      etcdData: data,
    });
    await repairMemberRecords({ etcd: context.etcd, logger }, data?.flaws ?? [], signal);
  };
  const loopOptions = { everyMs: CHECK_INTERVAL_MS, signal: context.signal, logger };
  const loop = runLoop({
    ...loopOptions,
    name: 'etcd versions',
    pause: { until: context.observer.changes, unless: context.observer.isViewed, maxMs: MAX_PAUSE_MS },
    run: checkVersion,
  });
  // The loop above pauses while the cluster is idle. Wake it when the binary changes, so that
  // an administrator who installs a package sees the result in the next status request.
  const checkBinary = async (): Promise<void> => {
    if (lastChecked === null) return;
    const previous = lastChecked;
    lastChecked = { binary: previous.binary, stamp: await readFileStamp(previous.binary) };
    if (lastChecked.stamp !== previous.stamp) loop.wake();
  };
  runLoop({ ...loopOptions, name: 'etcd binary check', run: checkBinary });
};

/** Returns the quota for the next start of etcd in bytes, based on the configured quota and the database size. */
export const getStartupQuotaBytes = async ({
  config,
  paths,
}: Pick<RunOptions, 'config' | 'paths'>): Promise<number> => {
  const database = await stat(databaseFilePath(paths.etcdDataDir)).catch(() => null);
  return getStartupQuota(config.etcd.quota_backend_bytes, database?.size ?? 0);
};
