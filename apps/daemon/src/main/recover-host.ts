/**
 * Connects quorum recovery to this host, for both `quorated recover` and the running daemon. It reports on the local
 * data, probes the other members, and provides the dependencies that rebuild the local etcd member.
 */

import {
  type OtherMember,
  planRecovery,
  type RecoveryPlan,
} from '@quorate/core/cluster-restore/recovery/recovery-plan';
import { type SurvivorReport, SurvivorReportSchema } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { firstRestoredRevision, maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { type inspectWal, readWal } from '@quorate/etcd/wal';
import { findEtcdutl } from '@quorate/host/executable';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { probeTcp } from '@quorate/host/tcp';
import { systemClock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import { readUserText } from '@quorate/kit/user-file';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readTrust } from '@quorate/pki/ca-trust';
import type { ReplicaPaths } from '../config/paths';
import { openReplicaClient } from '../modules/certificates/keyring';
import { type CachedMember, readMemberCache } from '../modules/cluster/status/member-cache';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { getPkiDir } from '../modules/cluster/supervisor/prepare-member';
import { fetchGeneration } from '../modules/cluster-restore/recovery/fence';
import { readLatestOtherGeneration } from '../modules/cluster-restore/recovery/generation-evidence';
import {
  OFFLINE_REQUESTER,
  openRecoveryJournal,
  type RecoveryJournal,
} from '../modules/cluster-restore/recovery/journal';
import { findRebuildPauseWarning } from '../modules/cluster-restore/recovery/rebuild-member';
import type { RecoverDeps, RecoveryParams } from '../modules/cluster-restore/recovery/recover-member';
import { readRecoveryState } from '../modules/cluster-restore/recovery/recovery-state';
import { resumeRecoveryAtBoot } from '../modules/cluster-restore/recovery/run-recovery';
import { reportSurvivor } from '../modules/cluster-restore/recovery/survivor';
import { openJournal } from '../modules/cluster-restore/restore/journal';
import { resolveHost } from './host';

const DIAL_TIMEOUT_MS = 1_500;

/** The settings of the host on which a recovery runs. */
export type RecoverHost = { readonly config: Config; readonly paths: ReplicaPaths; readonly searchPath: string };
/** `pauseWarning` describes how the recovery can pause this host's VMs, and is null if it cannot. */
export type HostRecoveryPlan = RecoveryPlan & { readonly pauseWarning: string | null };

/**
 * Reports which data this host has. Only reads files.
 *
 * @param readLog - Reads etcd's WAL. The daemon passes the faster `inspectWal`, because it is polled and must respond
 *   within seconds. The rebuild verifies the whole WAL in any case.
 */
export const createHostReport = async (
  { paths }: RecoverHost,
  readLog: typeof inspectWal = readWal,
): Promise<SurvivorReport> => {
  const [identity, wal, ca, members] = await Promise.all([
    readIdentity(paths.dataDir),
    readLog(paths.etcdDataDir),
    readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }),
    readMemberCache(paths.dataDir),
  ]);
  return reportSurvivor({
    identity,
    wal,
    hasCaKey: ca !== null && ca.keyPem !== null,
    members,
    nowMs: systemClock.now(),
  });
};

/**
 * Plans a recovery from this host. Compares the local data with the reports of other hosts, and probes which members
 * still respond. Changes nothing.
 *
 * @throws AppError `INVALID_INPUT` if a report file is unreadable or invalid.
 */
export const planHostRecovery = async (
  host: RecoverHost,
  reportFiles: readonly string[],
  signal: AbortSignal,
): Promise<HostRecoveryPlan> => {
  const [localReport, reports, others, state] = await Promise.all([
    createHostReport(host),
    Promise.all(reportFiles.map(readReport)),
    probeOtherMembers(host, signal),
    readRecoveryState(host.paths.dataDir),
  ]);
  const plan = planRecovery({
    local: localReport,
    reports,
    others,
    usedGeneration: Math.max(state?.toGeneration ?? 0, await readLatestOtherGeneration(host.paths.dataDir)),
  });
  return { ...plan, pauseWarning: await findRebuildPauseWarning(host.paths) };
};

const readReport = async (file: string): Promise<SurvivorReport> => {
  const text = await readUserText(file);
  try {
    return SurvivorReportSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new AppError('INVALID_INPUT', {
      message: `--report: ${file} is not a recovery report`,
      hint: 'Create the report by running "quorated recover report --json" on that host.',
      cause,
    });
  }
};

/** Probes every other member in the member cache, to find out which ones respond and at which generation. */
export const probeOtherMembers = async (
  { config, paths }: RecoverHost,
  signal: AbortSignal,
): Promise<OtherMember[]> => {
  const others = (await readMemberCache(paths.dataDir)).filter(({ name }) => name !== config.etcd.name);
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile });
  // Without a usable certificate, only the ports are probed.
  const client = ca === null ? null : await openClient(paths, ca);
  try {
    return await Promise.all(
      others.map((other) => probeMember(other, { client, clusterId: ca?.clusterId ?? '', signal })),
    );
  } finally {
    client?.close();
  }
};

const openClient = async (paths: ReplicaPaths, ca: Parameters<typeof readTrust>[1]): Promise<ReplicaClient | null> => {
  try {
    // During a CA rotation, the trust bundle contains both CAs.
    const { pem } = await readTrust(paths.caCertFile, ca);
    return openReplicaClient(getPkiDir(paths.dataDir), { certPem: pem });
  } catch {
    return null;
  }
};

type ProbeDeps = {
  readonly client: Pick<ReplicaClient, 'call'> | null;
  readonly clusterId: string;
  readonly signal: AbortSignal;
};

/** Probes which of a member's URLs accept connections, and asks the member for its generation. */
export const probeMember = async (
  { id, name, peerUrls, replicaUrl }: CachedMember,
  { client, clusterId, signal }: ProbeDeps,
): Promise<OtherMember> => {
  const urls = [...peerUrls, ...(replicaUrl === null ? [] : [replicaUrl])];
  const [probes, generation] = await Promise.all([
    Promise.all(urls.map(async (url) => ({ url, isOpen: await acceptsConnections(url, signal) }))),
    client === null || replicaUrl === null
      ? null
      : fetchGeneration({ client, clusterId }, replicaUrl, signal).then((response) => response?.generation ?? null),
  ]);
  return { id, name, generation, reachableAddresses: probes.filter(({ isOpen }) => isOpen).map(({ url }) => url) };
};

const acceptsConnections = async (url: string, signal: AbortSignal): Promise<boolean> => {
  const { hostname, port } = new URL(url);
  return (
    await probeTcp({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port),
      timeoutMs: DIAL_TIMEOUT_MS,
      readBytes: 0,
      signal,
    })
  ).ok;
};

/**
 * Records a recovery that a command completed. The next start reports it in the same way as a recovery that was
 * requested through the API.
 */
export const recordCompletedRecovery = async ({ paths }: RecoverHost, parameters: RecoveryParams): Promise<void> => {
  const journal = await openRecoveryJournal({ dataDir: paths.dataDir, clock: systemClock, failpoint: () => undefined });
  const { memberName, peerUrl, clusterToken, fromGeneration, toGeneration, losses } = parameters;
  await journal.recordCompleted({
    by: OFFLINE_REQUESTER,
    parameters: { memberName, peerUrl, clusterToken, fromGeneration, toGeneration, losses: [...losses] },
  });
};

/**
 * Returns the first revision of this host's latest restore or recovery, or 0 if there was none. If that operation was
 * undone, the local data has a much lower revision. Corrupt state files are ignored.
 */
export const readReachedRevision = async (dataDir: string): Promise<bigint> => {
  const [journal, recovery] = await Promise.all([
    openJournal({ dataDir, clock: systemClock, failpoint: () => undefined }).catch(() => null),
    readRecoveryState(dataDir).catch(() => null),
  ]);
  return maxRevision([firstRestoredRevision(journal?.current()?.operation), BigInt(recovery?.firstRevision ?? 0)]);
};

/** Returns the generation and the first revision of this host's latest recovery that produced data. */
export const readLastRecovery = async (
  dataDir: string,
): Promise<{ generation: number; firstRevision: string } | undefined> => {
  const state = await readRecoveryState(dataDir).catch(() => null);
  return state?.firstRevision === undefined
    ? undefined
    : { generation: state.toGeneration, firstRevision: state.firstRevision };
};

/** The failpoint hook, progress callback and abort signal of a recovery. */
export type RecoveryHooks = {
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
  readonly signal: AbortSignal;
};

/**
 * Builds the dependencies that rebuild this host's etcd member.
 *
 * @throws AppError `ETCD_NOT_FOUND` if etcd or etcdutl is missing.
 */
export const createRecoverDeps = async (
  host: RecoverHost,
  hooks: RecoveryHooks,
): Promise<RecoverDeps & { readonly peerUrl: string }> => {
  const { config, paths, searchPath } = host;
  const { binary, urls } = await resolveHost(config, { paths, searchPath, peers: [] }, hooks.signal);
  const identity = await readIdentity(paths.dataDir);
  const { clusterId } = identity ??
    (await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile })) ?? { clusterId: '' };
  return {
    ...hooks,
    etcd: binary,
    etcdutl: await findEtcdutl(binary, searchPath),
    searchPath,
    clock: systemClock,
    paths: { dataDir: paths.dataDir, etcdDir: paths.etcdDataDir, pkiDir: getPkiDir(paths.dataDir) },
    peerUrl: urls.peer,
    reached: await readReachedRevision(paths.dataDir),
    writeIdentity: (generation) =>
      writeIdentity(paths.dataDir, {
        v: 1,
        clusterId,
        memberName: config.etcd.name,
        generation,
        generationSinceMs: systemClock.now(),
        peerUrl: urls.peer,
        joinId: null,
        hasServed: true,
      }),
  };
};

/**
 * Continues a recovery that was requested through the API. Call this before anything reads etcd's data.
 *
 * @throws AppError `RECOVERY_UNFINISHED` if a command has partly moved the data.
 */
export const resumeRecovery = (
  host: RecoverHost,
  journal: RecoveryJournal,
  { report, ...hooks }: RecoveryHooks,
): Promise<void> => {
  const reportAndRecord = (line: string): void => {
    report(line);
    void journal.note(line).catch(() => undefined);
  };
  return resumeRecoveryAtBoot(journal, {
    dataDir: host.paths.dataDir,
    createRecoverDeps: () => createRecoverDeps(host, { ...hooks, report: reportAndRecord }),
  });
};
