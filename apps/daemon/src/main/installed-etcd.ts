/**
 * What lets etcd be exchanged for another version. The file may be another one since the last start, also while this daemon runs: so each start asks
 * it anew, and what could not serve is told while the etcd that can is still there.
 */
import { stat } from 'node:fs/promises';
import { type EtcdData, type EtcdVerdict, judgeEtcdChange } from '@quorate/core/cluster/etcd-change';
import { AppError } from '@quorate/core/errors/app-error';
import { quotaAtStart } from '@quorate/core/health/database-room';
import type { EtcdFlags } from '@quorate/etcd/api';
import { databaseFileOf, readEtcdData } from '@quorate/etcd/etcd-data';
import { etcdVersion } from '@quorate/etcd/version';
import { markOf } from '@quorate/kit/file-mark';
import { runLoop } from '@quorate/kit/loop';
import { mendMemberRecords } from '../modules/cluster/membership/member-records';
import { knownIdentity } from './ask-rejoin';
import { findOwnEtcd, type Host } from './host';
import type { ReplicaContext } from './replica-context';
import type { RunOptions } from './run-options';

/** Some small reads each time; the program is asked only when it has changed. */
const LOOK_EVERY_MS = 5_000;

type Here = Pick<RunOptions, 'config' | 'paths' | 'searchPath'> & Partial<Pick<Host, 'versionOf'>>;
type Installed = {
  readonly binary: string;
  readonly version: string;
  readonly data: EtcdData | null;
  readonly verdict: EtcdVerdict;
};

/** The etcd that this host would start now, and what it would do with the data of this replica. Throws ETCD_NOT_FOUND, ETCD_VERSION_UNSUPPORTED. */
const judgeInstalled = async ({ config, paths, searchPath, versionOf = etcdVersion }: Here): Promise<Installed> => {
  const { binary } = await findOwnEtcd({ config, paths, searchPath });
  // Of damaged data etcd itself says what is wrong.
  const [{ text: version }, data] = await Promise.all([
    versionOf(binary),
    readEtcdData(paths.etcdDataDir).catch(() => null),
  ]);
  if (data === null) return { binary, version, data, verdict: { kind: 'serves' } };
  return {
    binary,
    version,
    data,
    verdict: judgeEtcdChange({ servedBy: (await knownIdentity(paths.dataDir))?.servedBy ?? null, next: version, data }),
  };
};

/** For each start of etcd. Throws ETCD_CHANGE_REFUSED, before anything is touched. */
export const flagsOfInstalled = async (here: Here): Promise<Pick<EtcdFlags, 'binary' | 'version'>> => {
  const { binary, version, verdict } = await judgeInstalled(here);
  if (verdict.kind === 'serves') return { binary, version };
  throw new AppError('ETCD_CHANGE_REFUSED', {
    message: verdict.why,
    hint: verdict.fix,
    data: { reason: verdict.reason, version },
  });
};

/** While a replica serves: its database is kept fit for newer versions, and one that was installed and is not fit for it is a condition. */
export const watchEtcdVersions = (context: ReplicaContext, { versionOf }: Pick<Host, 'versionOf'>): void => {
  const logger = context.logger.child({ component: 'membership' });
  const here = { ...context, versionOf };
  let judged: { readonly binary: string; readonly mark: string | null } | null = null;
  const look = async (signal: AbortSignal): Promise<void> => {
    const { binary, version, data, verdict } = await judgeInstalled(here);
    if (judged?.binary !== binary) judged = { binary, mark: null };
    context.setEtcdVersions({
      etcdUnfit: verdict.kind === 'refused' ? { version, why: verdict.why, fix: verdict.fix } : null,
      etcdData: data,
    });
    await mendMemberRecords({ etcd: context.etcd, logger }, data?.flaws ?? [], signal);
  };
  const common = { everyMs: LOOK_EVERY_MS, signal: context.signal, logger };
  const loop = runLoop({ ...common, name: 'etcd versions', calm: context.observer.unwatched, run: look });
  // Who installs a package and then looks once is to be told at that look.
  const lookAtProgram = async (): Promise<void> => {
    if (judged === null) return;
    const before = judged;
    judged = { binary: before.binary, mark: await markOf(before.binary) };
    if (judged.mark !== before.mark) loop.wake();
  };
  runLoop({ ...common, name: 'etcd binary check', run: lookAtProgram });
};

/** The quota that etcd is started with, by the size of its database. For each start. */
export const quotaHere = async ({ config, paths }: Pick<RunOptions, 'config' | 'paths'>): Promise<number> => {
  const database = await stat(databaseFileOf(paths.etcdDataDir)).catch(() => null);
  return quotaAtStart(config.etcd.quota_backend_bytes, database?.size ?? 0);
};
